"""An address that is empty for lack of a variable is an unknown call."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.scenario.loading.load import load_data, load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario_data
from simswarm.scenario.programs.services import Services

URL = {"environment": {"DATABASE_URL": "${DATABASE_URL}"}}


def build(web, **keys):
    services = {
        "front": {"image": "front:1", "environment": {"API_URL": "http://web"}},
        "web": {"image": "web:1", **web},
        "db": {"image": "postgres:16"},
    }
    return {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 0},
        "begin": "converged",
        "stack": {"services": services},
        "until": "2s",
        "expect": [{"availability": {"service": "web", "max_downtime": "1s"}}],
        **keys,
    }


def list_causes(scenario):
    return [address.variable for address in Services(scenario).by_name["web"].empty_addresses]


@pytest.mark.parametrize(
    "web",
    [
        {"environment": {"DATABASE_URL": "${X}"}},
        {"environment": ["DB_HOST=$X"]},
        {"environment": {"DB": "postgres://app:${PASSWORD}@${X}:5432/shop"}},
        {"environment": {"CONNECTION": "Host=${X};Database=shop"}},
        {"environment": {"REDIS_ADDR": "${X}:6379"}},
        {"environment": {"DB_HOST": "${X}_db"}},
        {"environment": {"DB_HOST": "tasks.${X}"}},
        {"command": "serve --db-host ${X}"},
        {"entrypoint": ["serve", "--cache=redis://${X}"]},
    ],
)
def test_a_variable_in_the_place_of_a_host_is_found(web):
    assert list_causes(load_data(build(web))) == ["X"]
    for value in ("db", ""):
        assert list_causes(load_data(build(web, env={"X": value}))) == []


@pytest.mark.parametrize(
    "web",
    [
        {"environment": ["DATABASE_URL"]},
        {"environment": {"DATABASE_URL": None}},
        {"environment": {"STORE": "${DATABASE_URL}"}},
        {"command": "serve ${DATABASE_URL}"},
    ],
)
def test_the_name_of_the_variable_can_tell_that_it_is_an_address(web):
    assert list_causes(load_data(build(web))) == ["DATABASE_URL"]


@pytest.mark.parametrize(
    "environment",
    [
        {"LOG_LEVEL": "${X}", "DB_PASSWORD": "${X}", "DB_HOST_PORT": "${X}"},
        {"DB_HOST": "${X:-db}", "CACHE_HOST": "${X:-}", "API_HOST": "$${X}"},
        {"DATABASE_URL": "postgres://${X}:${X}@db:${X}/${X}"},
        {"DB_HOST": "${X}db"},
        {"API_URL": "https://api.${X}", "BASE_URL": "https://${DOMAIN}"},
        {"VITE_API_URL": "${X}", "SENTRY_DSN": "${X}", "HOST": "${X}", "CACHE_BACKEND": "${X}"},
    ],
)
def test_other_variables_hide_no_call(environment):
    assert list_causes(load_data(build({"environment": environment}))) == []


@pytest.mark.parametrize(
    ("lines", "causes"),
    [
        ("DATABASE_URL=${LATER}\nLATER=postgres://db\n", ["LATER"]),
        ("DATABASE_URL=postgres://app:hunter2x@${DB}:5432/shop\n", ["DB"]),
        ("A=${DB}\nDATABASE_URL=postgres://${A}/shop\n", ["DB"]),
        ("DATABASE_URL=postgres://app:${PASSWORD}@db/shop\n", []),
        ("DATABASE_URL=\n", []),
    ],
)
def test_an_env_file_passes_the_lack_of_a_value_on_to_bundles(tmp_path, lines, causes):
    (tmp_path / "vars.env").write_text(lines)
    (tmp_path / "s.yaml").write_text(format_scenario_data(build(URL, env_file="vars.env")))
    scenario = load_scenario(tmp_path / "s.yaml")
    locked = format_locked_scenario(scenario)
    assert list_causes(scenario) == list_causes(load_locked(locked)) == causes
    assert "hunter2x" not in locked


def test_a_later_file_can_replace_the_address(tmp_path):
    for name, value in (("a", "${X}"), ("b", "postgres://db")):
        web = {"image": "web:1", "environment": {"DATABASE_URL": value}}
        stack = {"version": "3.9", "services": {"web": web}}
        (tmp_path / f"{name}.yml").write_text(format_scenario_data(stack))
    for files, causes in (("[a.yml, b.yml]", []), ("[b.yml, a.yml]", ["X"])):
        (tmp_path / "s.yaml").write_text(f"simswarm: 1\nstack: {files}\n")
        assert list_causes(load_scenario(tmp_path / "s.yaml")) == causes


def expect(**limits):
    return {"expect": [{"availability": limits}]}


@pytest.mark.parametrize(
    ("keys", "verdict"),
    [
        ({}, "undecided"),
        (expect(service="front", max_downtime="1s"), "undecided"),
        (
            expect(flow="f", failed_requests=0)
            | {"traffic": [{"name": "f", "to": "front", "via": "vip", "rate": "2/s"}]},
            "undecided",
        ),
        (expect(service="db", max_downtime="1s"), "pass"),
        (expect(service="web", min=1), "pass"),
        ({"env": {"DATABASE_URL": ""}}, "pass"),
        ({"env": {"DATABASE_URL": "postgres://db"}}, "pass"),
        ({"applications": {"web": {"calls": []}}}, "pass"),
    ],
)
def test_only_the_availability_that_needs_the_service_is_undecided(keys, verdict):
    assert simswarm.run(build(URL, **keys), seed=1).verdict == verdict


def test_the_verdict_names_the_line_to_add_and_every_empty_variable():
    web = {"environment": {"DATABASE_URL": "${DATABASE_URL}", "THEME": "${THEME}"}}
    text = " ".join(remark.message for remark in simswarm.run(build(web), seed=1).remarks)
    assert "applications: {web: {calls: [db]}}" in text
    assert "no value, so empty: DATABASE_URL, THEME" in text
