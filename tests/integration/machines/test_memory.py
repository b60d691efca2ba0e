"""Declared memory usage in whole runs: limits, the kernel's victims, and their reports."""

from __future__ import annotations

from pathlib import Path

import pytest

import simswarm
from simswarm.report.story.story import Story
from simswarm.report.task_path.follower import TaskPaths
from simswarm.report.viewer.tracks import MemoryView, Tracks
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.shipped import get_shipped_directory
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND
from simswarm.sweeps.notes import describe_run
from tests.paths import DATA

REPORT = DATA / "oom-kills" / "memory-runs-out.yaml"
INCIDENT = get_shipped_directory() / "incidents" / "out-of-memory-cascade.yaml"
MIB = 2**20


def create(name: str, flags: str = "", at: str = "1s") -> str:
    """Return an event that creates a service, which isn't restarted, from the image `NAME:1`."""
    command = f"service create -d --name {name} --restart-condition none {flags} {name}:1"
    return f'{{at: {at}, docker: "{command}"}}'


def others(used: str, at: str = "10s", more: str = "") -> str:
    return f"{{at: {at}, memory: {{target: m1, used: {used}}}, {more}}}"


def scenario(images: dict[str, str], *events: str, node: str = "node: {memory: 1000m}") -> str:
    entries = ", ".join(f'"{name}:1": {{memory: {usage}}}' for name, usage in images.items())
    return f"""
simswarm: 1
cluster: {{managers: 1, workers: 0, engine: "28", {node}}}
images: {{{entries}}}
events: [{", ".join(events)}]
until: 30s
expect: [{{at_end: "size(services) > 0"}}]
"""


def run(text: str | Path, seed: int = 1) -> simswarm.Run:
    return simswarm.run(load_scenario(text), seed=seed)


def kills(done: simswarm.Run) -> list[str]:
    return [
        f"{kill.get('service')} {kill.get('cause')}" for kill in done.trace.records("memory.kill")
    ]


def lifetimes(done: simswarm.Run) -> list[float]:
    """Return the seconds for which each killed container has run."""
    records = done.trace.records("engine.container")
    starts = {
        record.get("task"): record.t_ns for record in records if record.get("action") == "start"
    }
    return [
        (kill.t_ns - starts[kill.get("task")]) / SECOND
        for kill in done.trace.records("memory.kill")
    ]


A, B = create("a"), create("b", at="5s")
LIMITED = create("a", "--limit-memory 100m")
CASES = {
    "exactly at the limit": ({"a": "100m"}, [LIMITED], []),
    "above the limit": ({"a": "101m"}, [LIMITED], ["a limit"]),
    "a leak that stops at the limit": ({"a": "{from: 0, to: 100m, over: 5s}"}, [LIMITED], []),
    "a limit without usage": ({}, [LIMITED], []),
    "above the reservation": ({"a": "900m"}, [create("a", "--reserve-memory 10m")], []),
    "an exactly full node": ({"a": "600m", "b": "400m"}, [A, B], []),
    "the largest is older": ({"a": "600m", "b": "500m"}, [A, B], ["a node"]),
    "the largest is newer": ({"a": "500m", "b": "600m"}, [A, B], ["b node"]),
    "equal sizes": ({"a": "600m", "b": "600m"}, [A, B], ["a node"]),
    "a kill at a limit spares the others": (
        {"a": "700m", "b": "600m"},
        [A, create("b", "--limit-memory 100m", "5s")],
        ["b limit"],
    ),
    "an adjustment that is too small": (
        {"a": "600m", "b": "500m"},
        [A, create("b", "--oom-score-adj 99", "5s")],
        ["a node"],
    ),
    "an adjustment that decides": (
        {"a": "600m", "b": "500m"},
        [A, create("b", "--oom-score-adj 101", "5s")],
        ["b node"],
    ),
    "an exempt container on a full node": (
        {"a": "{from: 900m, to: 2g, over: 10s}", "b": "50m"},
        [create("a", "--oom-score-adj -1000"), create("b")],
        ["b node"],
    ),
    "an exempt container above its limit": (
        {"a": "200m"},
        [create("a", "--oom-score-adj -1000 --limit-memory 100m")],
        ["a limit"],
    ),
    "kills repeat until the rest fits": (
        {"a": "400m", "b": "300m", "c": "200m"},
        [A, B, create("c"), others("700m")],
        ["a node", "b node"],
    ),
    "other processes alone exceed the node": ({"a": "1m"}, [A, B, others("2g")], ["a node"]),
    "overlapping events": (
        {"a": "500m"},
        [A, others("300m", more="for: 5s"), others("300m", "14s")],
        ["a node"],
    ),
    "consecutive events": (
        {"a": "500m"},
        [A, others("300m", "15s"), others("300m", more="for: 5s")],
        [],
    ),
    "memory is freed before a leak needs it": (
        {"a": "{from: 0, to: 900m, over: 20s}"},
        [A, others("500m", "2s", "for: 5s")],
        [],
    ),
    "a paused node": ({"a": "600m"}, [A, "{at: 8s, pause: m1}", others("500m")], ["a node"]),
    "dockerd is down": (
        {"a": "600m"},
        [A, "{at: 8s, crash: {target: m1, containers: run}}", others("500m")],
        ["a node"],
    ),
    "a power loss frees all memory": (
        {"a": "{from: 600m, to: 2g, over: 40s}", "b": "600m"},
        [A, "{at: 5s, crash: m1, for: 1s}", create("b", at="25s")],
        [],
    ),
    "an update lowers the limit": (
        {"a": "200m"},
        [A, "{at: 10s, update: {service: a, limits: {memory: 100m}}}"],
        ["a limit"],
    ),
    "a stop-first update": ({"a": "600m"}, [A, "{at: 9s, update: {service: a, force: true}}"], []),
    "a start-first update": (
        {"a": "600m"},
        [create("a", "--update-order start-first"), "{at: 9s, update: {service: a, force: true}}"],
        ["a node"],
    ),
    "an image event spares running containers": (
        {"a": "100m"},
        [A, "{at: 10s, image: {'a:1': {memory: 2g}}}"],
        [],
    ),
    "an image event": ({}, ["{at: 0s, image: {'library/a:1': {memory: 2g}}}", A], ["a node"]),
    "a push": ({"a": "100m"}, ["{at: 0s, push: {'a:1': {memory: 2g}}}", A], ["a node"]),
}


@pytest.mark.parametrize("case", CASES)
@pytest.mark.slow
def test_the_kernel_kills_exactly_the_expected_containers(case):
    images, events, expected = CASES[case]
    assert kills(run(scenario(images, *events))) == expected


def test_one_kill_is_enough_when_two_leaks_fill_a_node_together():
    images = dict.fromkeys("ab", "{from: 0, to: 600m, over: 10s}")
    assert len(kills(run(scenario(images, A, create("b"))))) == 1


def test_a_node_has_its_own_size():
    size = "node: {memory: 1g}, nodes: {m1: {memory: 4g}}"
    assert kills(run(scenario({"a": "3g"}, A, node=size))) == []


def test_a_leak_is_killed_at_its_crossing_measured_from_each_start():
    event = '{at: 1s, docker: "service create -d --name a --limit-memory 100m a:1"}'
    done = run(scenario({"a": "{from: 50m, to: 250m, over: 20s}"}, event))
    assert lifetimes(done) == pytest.approx([5, 5], abs=1e-6)
    assert len(list(done.trace.records("memory.usage"))) == 5  # starts and kills; no polling


def test_a_stopping_container_keeps_its_memory():
    events = (A, "{at: 10s, remove: a}", create("b", at="11s"))
    text = scenario({"a": "500m, sigterm: ignore", "b": "600m"}, *events)
    assert kills(run(text)) == ["b node"]


def test_a_short_job_above_its_limit_fails():
    job = create("a", "--mode replicated-job --limit-memory 100m")
    records = run(scenario({"a": "200m, job: 10ms"}, job)).trace.records("task.state")
    states = {record.get("to") for record in records}
    assert "failed" in states
    assert "complete" not in states


def test_a_scenario_without_usage_has_no_memory_records_or_assumptions():
    done = run(scenario({}, LIMITED, node=""))
    assert not [*done.trace.records("memory.usage")]
    assert not [text for text in done.result["model"]["assumptions"] if "memory" in text]


def test_the_verdict_names_the_default_node_size_and_images_without_usage():
    assumptions = run(scenario({"a": "1g"}, A, B, node="")).result["model"]["assumptions"]
    assert [text.partition(" ")[0] for text in assumptions if "memory" in text] == [
        'images["b:1"].memory=0',
        "cluster.node.memory=8g",
    ]


def test_the_locked_scenario_replays_and_the_digest_covers_usage():
    text = scenario({"a": "{from: 1m, to: 5m, over: 9s}"}, A, others("1m"))
    done = run(text)
    assert run(format_locked_scenario(load_scenario(text))).digest == done.digest
    assert run(text.replace("5m", "6m")).digest != done.digest


def test_the_story_and_the_path_of_a_task_name_the_cause():
    events = (A, B, create("c", "--limit-memory 10m"), others("300m"))
    records = list(run(scenario({"a": "600m", "b": "200m", "c": "20m"}, *events)).trace.records())
    full = (
        "m1 is out of memory (1000MiB): the kernel kills a.1, which uses 600MiB; "
        "also in use: b.1 200MiB, other processes 300MiB"
    )
    limit = "c.1 is out of memory on m1: the kernel kills it at its limit of 10MiB"
    assert {full, limit} <= {line.text for line in Story().tell(records)}
    assert full in [step.text for step in TaskPaths(records).find("a.1").steps]


def test_the_path_of_a_replacement_names_the_kill_of_its_predecessor():
    event = '{at: 1s, docker: "service create -d --name a --limit-memory 10m a:1"}'
    path = TaskPaths(run(scenario({"a": "20m"}, event)).trace.records()).find("a.1")
    assert "to replace task" in path.steps[1].text
    assert "out of memory" in path.steps[1].text


def test_the_viewer_gets_the_growth_of_a_leak_and_its_end():
    done = run(scenario({"a": "{from: 100m, to: 200m, over: 10s}"}, A))
    views = [view.memory for _, view in Tracks(done.trace.records()).nodes["m1"] if view.memory]
    assert [view._replace(since=0) for view in views] == [
        MemoryView(100 * MIB, 1000 * MIB, 10 * MIB, 0),
        MemoryView(200 * MIB, 1000 * MIB, 0, 0),
    ]


@pytest.mark.parametrize(
    ("usage", "error"),
    [
        ("lots", r"4:\d+: error\[E114\]"),
        ("{from: 1g, to: 2x, over: 1h}", r"4:\d+: error\[E114\]"),
        ("{from: 1g, to: 2g}", "'over' is missing"),
        ("{from: 2g, to: 1g, over: 1h}", "must not be less than 'from'"),
        ("{from: 1g, to: 2g, over: 0s}", "longer than 0s"),
    ],
)
def test_invalid_usage_is_an_error(usage, error):
    with pytest.raises(ScenarioError, match=error):
        load_scenario(scenario({"a": usage}, A))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "seed"),
    [(REPORT, 1), (REPORT, 2), (INCIDENT, 2)],  # test_shipped_scenarios.py runs the incident's seed
    ids=["report-1", "report-2", "incident-2"],
)
def test_the_reported_cases_pass(path, seed):
    assert run(path, seed).verdict == "pass"


@pytest.mark.slow
def test_the_second_crash_of_the_incident_also_cascades_without_reservations():
    text = INCIDENT.read_text().replace("reservations: {memory", "limits: {memory")
    done = run(text)
    late = {
        kill.get("service")
        for kill in done.trace.records("memory.kill")
        if kill.t_ns > 120 * SECOND
    }
    assert late == {"db", "search"}
    assert done.verdict == "fail"


@pytest.mark.parametrize(
    ("final", "flags", "words"),
    [
        ("600m", "--limit-memory 300m", "at its memory limit, at about 5m"),
        ("2000m", "", "when the node's memory is full, at about 5m"),
        ("600m", "", None),
    ],
)
def test_a_note_predicts_a_kill_after_the_end_of_the_run(final, flags, words):
    done = run(scenario({"a": f"{{from: 0, to: {final}, over: 10m}}"}, create("a", flags)))
    notes = [note for note in done.result["warnings"] if "memory leak" in note]
    assert len(notes) == (words is not None)
    assert all(f"a.1 on m1 would be killed {words}" in note for note in notes)
    assert all("`until: 7m`" in note for note in notes)
    assert any("memory leak" in note for note in describe_run(done)) == (words is not None)


def test_no_note_predicts_a_kill_for_a_service_that_has_had_one():
    event = create("a", "--limit-memory 300m --restart-condition any")
    done = run(scenario({"a": "{from: 0, to: 600m, over: 30s}"}, event))
    assert len(kills(done)) == 1
    assert [note for note in done.result["warnings"] if "memory leak" in note] == []


@pytest.mark.slow
def test_a_predicted_kill_counts_from_the_convergence_of_the_swarm():
    text = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: {services: {a: {image: "a:1", deploy: {resources: {limits: {memory: 100m}}}}}}
images: {"a:1": {listen: 20s, memory: {from: 0, to: 200m, over: 100s}}}
"""
    (kill,) = run(text + "until: 40s").trace.records("memory.kill")
    (note,) = [note for note in run(text + "until: 5s").result["warnings"] if "leak" in note]
    assert f"at about {kill.t_ns // SECOND}s;" in note


@pytest.mark.parametrize(
    ("usage", "used"), [("600", "1m"), ("{from: 600, to: 1g, over: 1m}", "1m"), ("1m", "600")]
)
def test_a_small_size_without_a_unit_is_refused(usage, used):
    with pytest.raises(ScenarioError, match="600 has no unit"):
        load_scenario(scenario({"a": usage}, A, others(used)))


def test_small_sizes_with_units_survive_locking():
    text = scenario({"a": "600b", "b": "{from: 0, to: 5k, over: 9s}"}, A, B, others("4k"))
    assert run(format_locked_scenario(load_scenario(text))).digest == run(text).digest


def test_the_story_distinguishes_the_tasks_of_one_slot():
    update = "{at: 10s, docker: service update -d --force --update-order start-first a}"
    done = run(scenario({"a": "600m"}, A, update))
    assert any("also in use: another a.1 600MiB" in line for line in done.story())
