"""The keys of `images`, and the events that change images and containers, in whole runs."""

from __future__ import annotations

import warnings

import pytest

import simswarm
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND
from simswarm.sweeps.sweep import plan

CHECK = "healthcheck: {test: curl localhost, interval: 1s, retries: 10}"
UNHEALTHY = "{at: 10s, container: {target: web.1, unhealthy: true}}"


def scenario(service: str = "", image: str = "{}", events: str = "", more: str = "") -> str:
    return f"""
simswarm: 1
cluster: {{managers: 1, workers: 0}}
stack: {{services: {{web: {{image: "web:1", {service}}}}}}}
images: {{"web:1": {image}}}
events: [{events}]
until: 35s
{more}
"""


def ends(done: simswarm.Run) -> list[tuple[str, int]]:
    """Return the final state and the exit code of each task that has ended."""
    return [
        (record.get("to"), record.get("exit_code"))
        for record in done.trace.records("task.state")
        if record.get("to") in ("complete", "failed") and record.get("from") != record.get("to")
    ]


@pytest.mark.parametrize(
    ("image", "listens", "healthy"),
    [
        ("{}", [2], [2]),
        ("{listen: 0s}", [0], [1]),
        ("{listen: 5s}", [5], [5]),
        ("{listen: 5s, healthy: 0s}", [5], [1]),
        ("{listen: never, healthy: 3s}", [], [3]),
    ],
)
def test_a_container_is_healthy_once_it_listens_unless_healthy_is_written(image, listens, healthy):
    trace = simswarm.run(scenario(CHECK, image)).trace
    (start,) = [
        record for record in trace.records("engine.container") if record.get("action") == "start"
    ]
    for kind, expected in (("engine.listen", listens), ("engine.health", healthy)):
        assert [(record.t_ns - start.t_ns) / SECOND for record in trace.records(kind)] == expected


def test_an_image_event_changes_sigterm_for_later_containers():
    force = "docker: service update --force web"
    events = f'{{at: 5s, image: {{"web:1": {{sigterm: ignore}}}}}}, {{at: 6s, {force}}}'
    done = simswarm.run(scenario(events=f"{events}, {{at: 18s, {force}}}"))
    records = done.trace.records("engine.container")
    assert [record.get("exit_code") for record in records if record.get("action") == "die"] == [
        0,
        137,
    ]


@pytest.mark.parametrize("service", ["", CHECK, "healthcheck: {disable: true}"])
def test_an_unhealthy_container_is_stopped_and_replaced(service):
    expect = """expect:
  - {always: "services.web.healthy == 0 && services.web.running == 1", during: 10100ms..11s}
  - {at_end: "services.web.healthy == 1"}
  - {availability: {service: web, max_downtime: 500ms, during: 9s..11s}}
"""
    done = simswarm.run(scenario(service, "{stop: 3s}", UNHEALTHY, expect))
    assert [expectation["verdict"] for expectation in done.result["expectations"]] == [
        "pass",
        "pass",
        "fail",
    ]
    assert ends(done) == [("complete", 0)]
    assert any("web.1 turns unhealthy on m1" in line for line in done.story())


@pytest.mark.parametrize(
    ("image", "end", "running"),
    [("{}", ("complete", 0), 0), ("{sigterm: ignore}", ("failed", 137), 1)],
)
def test_on_failure_restarts_an_unhealthy_container_only_if_it_is_killed(image, end, running):
    service = "deploy: {restart_policy: {condition: on-failure}}"
    expect = f'expect: [at_end: "services.web.running == {running}"]'
    done = simswarm.run(scenario(service, image, UNHEALTHY, expect))
    assert (ends(done), done.verdict) == ([end], "pass")


def test_a_container_that_is_made_unhealthy_while_it_starts_never_becomes_healthy():
    done = simswarm.run(scenario(CHECK, "{listen: 8s, stop: 5s}", UNHEALTHY.replace("10s", "7s")))
    first, *_ = health = done.trace.records("engine.health")
    assert [one.get("healthy") for one in health if one.get("task") == first.get("task")] == [False]


def test_a_container_that_turned_unhealthy_without_its_engine_is_stopped_later():
    crash = "{at: 8s, for: 4s, crash: {target: m1, containers: run}}"
    assert ends(simswarm.run(scenario(events=f"{crash}, {UNHEALTHY}"))) == [("complete", 0)]


def test_the_locked_scenario_repeats_an_unhealthy_container():
    done = simswarm.run(scenario(events=UNHEALTHY))
    assert simswarm.run(done.lock()).digest == done.digest


@pytest.mark.parametrize(
    ("keys", "message"),
    [("exit: 1, unhealthy: true", "can't be combined"), ("unhealthy: false", "healthy again")],
)
def test_a_container_event_does_one_thing(keys, message):
    with pytest.raises(ScenarioError, match=message):
        load_scenario(scenario(events=f"{{at: 1s, container: {{target: web.1, {keys}}}}}"))


@pytest.mark.parametrize(("at", "count"), [("0s", 0), ("10s", 1)])
def test_healthy_never_says_that_it_spares_running_containers(at, count):
    done = simswarm.run(scenario(events=f'{{at: {at}, image: {{"web:1": {{healthy: never}}}}}}'))
    hint = "container: {target: web.1, unhealthy: true}"
    assert sum(hint in note for note in done.result["warnings"]) == count


def test_a_sweep_names_an_image_that_no_cell_runs():
    misspelt = load_scenario(scenario().replace('{"web:1"', '{"wbe:1"'))
    (note,) = plan(misspelt, [1]).notes
    assert note.endswith("'wbe:1', so its entry has no effect: did you mean 'web:1'?")
    assert plan(misspelt, [1], {"stack.services.web.image": ["web:1", "wbe:1"]}).notes == ()


@pytest.mark.parametrize(("name", "count"), [("wbe:1", 1), ("web", 0), ("web:2", 0), ("job", 0)])
def test_a_cluster_warns_of_a_misspelt_image(name, count):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        simswarm.Cluster(1, 0, stack={"services": {"web": {"image": "web:1"}}}, images={name: {}})
    assert sum("did you mean 'web:1'?" in str(one.message) for one in caught) == count
