"""`run` and `check` agree on the routes that Traefik's table of all labels leaves."""

from __future__ import annotations

import json
from typing import Any

import pytest

from simswarm.runner.runner import play
from simswarm.runner.traffic import router_table
from simswarm.scenario.loading.traefik import TraefikMistake, list_traefik_mistakes
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.traefik import faults
from simswarm.scenario.programs.traefik.settings import extract_provider_options, read_provider
from simswarm.swarm.model.specs import ContainerSpec
from tests.integration.traffic.traefik import load
from tests.scenario.programs import traefik_tables as tables
from tests.scenario.programs.traefik_tables import CASES, USES_ZIP, ZIP, site

FILE = "--providers.file.directory=/routes"


def build(*services: list[str], version: int = 3, flags: tuple[str, ...] = ()) -> dict[str, Any]:
    data = tables.build_scenario(tables.build_services(services, "s", version), version, *flags)
    return data | {"traffic": [{"to": "s0", "through": "traefik", "rate": "1/s"}], "until": "3s"}


def list_mistakes(data: dict[str, Any]) -> list[TraefikMistake]:
    scenario = load(data)
    mistakes = list_traefik_mistakes(Services(scenario), scenario)
    return [mistake for mistake in mistakes if mistake.service.name == "s0"]


def find_fault(data: dict[str, Any]) -> type | None:
    certain = (type(mistake.fault) for mistake in list_mistakes(data) if mistake.failing_proxy)
    return next(certain, None)


def count_failures(data: dict[str, Any]) -> int:
    (flow,) = play(load(data)).result["traffic"]
    assert flow["requests"] >= 2
    return int(flow["failed"])


@pytest.mark.parametrize("version", [2, 3])
@pytest.mark.parametrize("name", CASES)
def test_check_finds_the_fault(name: str, version: int) -> None:
    assert find_fault(build(*CASES[name].services, version=version)) is CASES[name].fault


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_requests_fail_exactly_with_a_fault(name: str) -> None:
    assert bool(count_failures(build(*CASES[name].services))) == bool(CASES[name].fault)


def test_a_broken_router_beside_a_working_one_is_a_warning() -> None:
    (mistake,) = list_mistakes(build(*CASES["one of two routers works"].services))
    assert mistake.message.startswith("Traefik drops a router of 's0': no service defines")


@pytest.mark.parametrize(
    ("reference", "flag", "fault"),
    [
        ("auth@file", FILE, None),
        ("auth@redis", FILE, faults.WrongProvider),
        ("auth", FILE, faults.Undefined),
        ("auth@docker", "--providers.docker", None),
        ("%zip@docker", "--providers.docker", faults.WrongProvider),
    ],
)
def test_a_middleware_may_come_from_an_enabled_provider(
    reference: str, flag: str, fault: type | None
) -> None:
    data = build(site("a", f".middlewares={reference}", ZIP), flags=(flag,))
    assert (find_fault(data), bool(count_failures(data))) == (fault, bool(fault))


@pytest.mark.parametrize(
    ("services", "fault"),
    [
        ([site("a", ".entrypoints=any", ".middlewares=auth@file")], None),
        ([site("a"), site("b", router="a")], faults.Conflict),
        ([USES_ZIP, [ZIP]], faults.Dropped),
    ],
)
def test_invisible_settings_hide_only_what_they_decide(
    services: list[list[str]], fault: type | None
) -> None:
    data = build(*services)
    data["stack"]["services"]["traefik"]["command"] = ["--configFile=/etc/edge.yml"]
    assert (find_fault(data), bool(count_failures(data))) == (fault, bool(fault))


@pytest.mark.parametrize("key", ["entrypoints", "middlewares", "service"])
@pytest.mark.parametrize("value", ["unset-name", "auth@unset-provider", "-auth", "@own", "a--b"])
def test_a_reference_with_an_unset_variable_is_taken_to_be_right(key: str, value: str) -> None:
    if (key, value) == ("entrypoints", "@own"):
        value = ""
    assert not list_mistakes(build(site("a", f".{key}={value}")))


def test_an_unset_variable_causes_no_conflict() -> None:
    assert not list_mistakes(build(site("a", router="unset-x"), site("b", router="unset-x")))
    assert not list_mistakes(build(site("a"), site("unset-x", router="a", balancer="a")))


def test_a_middleware_vanishes_with_the_last_task_that_defines_it() -> None:
    events = [{"at": "0s", "scale": {"s1": 0}}, {"at": "30s", "scale": {"s1": 1}}]
    data = build(USES_ZIP, site("b", ZIP)) | {"events": events, "until": "70s"}
    run = play(load(data))
    assert 29 <= run.result["traffic"][0]["failed"] <= 31  # two intervals
    first, *_ = run.trace.records("request.failed")
    assert "in the labels of s1, which Traefik ignores (it has no running task)" in first.cause


def test_a_new_task_of_traefik_has_its_own_middlewares_at_once() -> None:
    data = build(USES_ZIP) | {"until": "40s"}
    labels = ["traefik.http.services.own.loadbalancer.server.port=80"]
    labels.append(f"traefik.{ZIP}".replace("%", "s"))
    data["stack"]["services"]["traefik"]["deploy"] = {"labels": labels}
    data["events"] = [{"at": "0s", "container": {"target": "traefik.1", "exit": 1}}]
    trace = play(load(data)).trace
    causes = [record.cause or "" for record in trace.records("request.failed")]
    assert causes
    assert not any("middleware" in cause for cause in causes)


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_later_deploy_conflicts_only_with_a_service_that_stays(is_removed: bool) -> None:
    rival = tables.build_services(([], site("b", router="a")), "s", 3)["s1"]
    stack = {"services": {"web": rival}, "networks": {"front": {"external": True}}}
    events: list[dict[str, Any]] = [{"at": "2s", "deploy": {"name": "blog", "stack": stack}}]
    if is_removed:
        events.insert(0, {"at": "1s", "remove": {"service": "s0"}})
    mistakes = list_mistakes(build(site("a")) | {"events": events})
    assert ["blog_web and s0" in mistake.message for mistake in mistakes] == [True][is_removed:]
    assert not any(mistake.failing_proxy for mistake in mistakes)


def test_unchanged_labels_are_read_once(monkeypatch: pytest.MonkeyPatch) -> None:
    read: list[str] = []
    read_labels = router_table.read_labels

    def record(provider: Any, spec: Any) -> Any:
        read.append(spec.name)
        return read_labels(provider, spec)

    monkeypatch.setattr(router_table, "read_labels", record)
    events = [{"at": "1s", "update": {"service": "s1", "image": "app:2"}}]
    count_failures(build(site("a"), site("b")) | {"events": events, "until": "60s"})
    assert sorted(read) == ["s0", "s1", "traefik"]


@pytest.mark.parametrize(
    ("flags", "names"),
    [((), ("http", "traefik")), (("--entryPoints.Web.address=:80",), ("Web", "traefik"))],
)
def test_traefik_has_default_entry_points(flags: tuple[str, ...], names: tuple[str, ...]) -> None:
    container = ContainerSpec(image="traefik:3", args=("--providers.swarm", *flags))
    assert read_provider(container, {}).entry_points == names


def test_the_excerpt_of_a_file_keeps_only_the_names_of_entry_points() -> None:
    options = {"providers": {"swarm": {}}, "entryPoints": {"webSecure": {"address": "10.1.2.3:1"}}}
    excerpt = extract_provider_options("traefik.yml", json.dumps(options).encode()) or b""
    assert b"entryPoints.webSecure" in excerpt
    assert b"10.1.2.3" not in excerpt
