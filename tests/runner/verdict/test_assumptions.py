"""A verdict names the assumptions that it rests on, each with the key that sets it."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

import simswarm
from simswarm.cli.app import run as command
from simswarm.parallel import executor
from simswarm.runner.results.result import NO_REQUESTS, OTHER_CALLS
from simswarm.scenario.assumptions import Assumption, format_assumption_lines
from simswarm.scenario.text.settings import parse_setting
from simswarm.testing.items import _describe_failures

UPDATE = """
simswarm: 1
until: 14s
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "shop/web:1.0", ports: ["80:80"]}}}
images: {"shop/web:1.0": {start: 1s}, "unused:1": {pull: 1s}}
traffic: [{to: web, rate: 1/s}, {name: phones, to: web, rate: 1/s}]
events: [{at: 7s, update: {service: web, image: "shop/web:2.0"}}]
expect: [running: {service: web, at_least: 1}]
"""
PLAIN = """
simswarm: 1
until: 5s
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web", ports: ["80:80"]}, db: {image: "db:1"}}}
"""
CONVERGES = "expect: [running: {service: web, at_least: 1}]\n"
TRAFFIC = "traffic: [{to: web, rate: 1/s}]\n"


def assumed(run: simswarm.Run) -> list[str]:
    return run.result["model"]["assumptions"]


def keys(assumptions) -> set[str]:
    return {str(assumption).partition("=")[0] for assumption in assumptions}


@pytest.fixture(scope="module")
def update():
    return simswarm.run(UPDATE)


def test_the_result_lists_the_assumptions_that_the_scenario_does_not_state(update):
    assert assumed(update) == [
        'images["shop/web:1.0"].listen=2s',
        'images["shop/web:1.0"].sigterm=drop',
        'images["shop/web:1.0"].pull=2s',
        "applications.web.takes=10ms",
        "applications.web.capacity=null (no limit)",
        "traffic.0.balancer={check: 2s, failures: 3}",
        "traffic.phones.balancer={check: 2s, failures: 3}",
        "model.image_health_check=none (the image of web has no HEALTHCHECK or, with `healthy`, "
        "one without an interval or retries; for Docker's default, add "
        "healthcheck: {interval: 30s})",
        "cluster.engine=29 (to see yours: docker version -f '{{.Server.Version}}')",
    ]


def test_setting_each_key_to_its_assumption_gives_the_same_run_without_that_assumption(update):
    texts = (text for text in assumed(update) if not text.startswith("model."))
    settings = dict(parse_setting(text.partition(" (")[0]) for text in texts)
    stated = simswarm.run(UPDATE, set=settings)
    assert stated.digest == update.digest
    assert keys(assumed(stated)) == {"applications.web.capacity", "model.image_health_check"}


def test_a_locked_scenario_has_the_same_assumptions(update):
    assert assumed(simswarm.run(update.lock())) == assumed(update)


def test_sigterm_bears_on_a_verdict_only_if_a_container_was_stopped():
    update = simswarm.run(UPDATE, set={'images["shop/web:2.0"]': {}})
    assert keys(assumed(update)) - keys(update.assumptions) == {'images["shop/web:2.0"].sigterm'}


def test_a_key_names_the_entry_that_describes_the_image():
    run = simswarm.run(PLAIN + 'images: {"web:latest": {listen: 1s, pull: 1s, start: 1s}}')
    assert [text for text in assumed(run) if '"web' in text] == [
        'images["web:latest"].sigterm=drop'
    ]


@pytest.mark.parametrize(
    ("expectation", "fields"),
    [
        ("raft: {leader_changes: 0}", set()),
        ("always: raft.term < 9", set()),
        ("eventually: services.web.running == 1", {"pull", "start", "image_health_check"}),
        (
            "availability: {service: web, max_downtime: 9s}",
            {"pull", "start", "listen", "image_health_check"},
        ),
    ],
)
def test_only_assumptions_that_can_bear_on_the_expectations_are_shown(expectation, fields):
    run = simswarm.run(f"{PLAIN}expect: [{{{expectation}}}]")
    assert {assumption.field for assumption in run.assumptions} == fields


def test_listen_bears_on_convergence_only_through_a_health_check():
    check = {"stack.services.db.healthcheck": {"test": ["CMD", "ping"]}}
    run = simswarm.run(PLAIN + CONVERGES, set=check)
    assert [assumption.key for assumption in run.assumptions if assumption.field == "listen"] == [
        'images["db:1"].listen'
    ]


def test_images_that_started_only_before_time_0_are_left_to_the_result():
    run = simswarm.run(f"{PLAIN}{CONVERGES}begin: converged")
    assert not run.assumptions
    assert 'images["web"].pull=2s' in assumed(run)


@pytest.mark.parametrize(
    ("settings", "calls"),
    [
        ({}, ["[] (dependencies are unknown: none is declared, and none could be inferred)"]),
        ({"applications.web.calls": []}, []),
        ({"stack.services.web.environment": {"DB_HOST": "db"}}, ["[db] (DB_HOST=db)"]),
    ],
)
def test_dependencies_are_declared_inferred_or_said_to_be_unknown(settings, calls):
    lines = simswarm.run(PLAIN + TRAFFIC, set=settings).assumption_lines()
    found = [line for line in lines if ".calls=" in line]
    assert found == [f"applications.web.calls={text}" for text in calls]


def test_assumptions_about_nodes_are_shown_without_any_expectation():
    reserves = {"stack.services.db.deploy.resources.reservations.memory": "1g"}
    lines = simswarm.run(PLAIN, set=reserves).assumption_lines()
    assert lines == ["cluster.node.memory=8g (db reserves memory)"]


def test_the_list_of_unmodeled_behavior_depends_on_traffic(update):
    limits = [set(run.result["model"]["not_modelled"]) for run in (update, simswarm.run(PLAIN))]
    assert (limits[0] - limits[1], limits[1] - limits[0]) == ({OTHER_CALLS}, {NO_REQUESTS})


def test_equal_assumptions_share_a_line():
    assumptions = [
        Assumption(f'images["a.b/app:{number}"].{field}', "2s")
        for number in range(9)
        for field in ("listen", "pull")
    ]
    assumptions += [
        Assumption("applications.web.calls", "[db]", "A=db"),
        Assumption("cluster.node.boot", "5s"),
    ]
    others = ", ".join(f"a.b/app:{number}" for number in range(1, 7))
    assert format_assumption_lines(assumptions * 2) == [
        f'images["a.b/app:0"].listen=2s, .pull=2s; also for {others} and 2 more',
        "applications.web.calls=[db] (A=db)",
        "cluster.node.boot=5s",
    ]


def test_pytest_and_the_page_name_the_assumptions(update):
    assert "assumed  applications.web.takes=10ms" in _describe_failures(update)
    assert "<code>applications.web.takes=10ms</code>" in update.view().html


def test_a_quiet_pass_and_a_sweep_name_their_assumptions(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    pool = executor.Workers(ThreadPoolExecutor(1), 1)
    monkeypatch.setattr(executor, "open_workers", lambda *_, **__: pool)
    (tmp_path / "plain.yaml").write_text(PLAIN + CONVERGES)
    line = 'assumed images["db:1"].pull=2s, .start=500ms; also for web\n'
    assert command(["run", "plain.yaml", "-q"]) == 0
    assert "assumed: start-up times, no health check in the images;" in capsys.readouterr().out
    assert command(["run", "plain.yaml", "-v"]) == 0
    assert line in capsys.readouterr().out
    assert command(["sweep", "plain.yaml", "--seeds", "1..2"]) == 0
    assert "assumed: start-up times, no health check in the images;" in capsys.readouterr().out
    assert command(["sweep", "plain.yaml", "--seeds", "1..2", "-v"]) == 0  # resumed
    assert line in capsys.readouterr().out
    assert command(["sweep", "plain.yaml", "--seeds", "1..2", "--format", "json"]) == 0  # resumed
    assert 'images["web"].pull=2s' in json.loads(capsys.readouterr().out)["assumptions"]
