"""Comparison of recorded and simulated swarms: equal runs match, planted differences don't."""

import gzip
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from simswarm.live.compare.evaluation import MIN_SEEDS, Comparison, compare
from simswarm.live.compare.facts import Name, extract_facts
from simswarm.live.compare.history import History
from simswarm.live.compare.phases import find_shared_steps, split_into_phases
from simswarm.live.compare.steps import ScenarioStep
from simswarm.live.validate.runs import simulate_in_process
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.errors import ScenarioError
from tests.paths import DATA, ROOT
from tools.recordings import read_recording

RECORDING = DATA / "recordings" / "c-worker-crash.jsonl.gz"
SCENARIO = ROOT / "scenarios" / "fidelity" / "c-worker-crash.yaml"
SEEDS = range(1, 25)
Records = list[dict[str, Any]]


def played(seeds: range = SEEDS, **settings: Any) -> list[History]:
    named = {path.replace("__", "."): value for path, value in settings.items()}
    samples = simulate_in_process(
        format_locked_scenario(load_scenario(SCENARIO, named, runnable=True)), seeds
    )
    return [sample.history for sample in samples]


@pytest.fixture(scope="module")
def simulated() -> list[History]:
    return played()


def rewritten(folder: Path, change: Callable[[Records], Records | None]) -> Path:
    """The recording with something changed in every run."""
    records = [json.loads(line) for line in gzip.decompress(RECORDING.read_bytes()).splitlines()]
    changed = change(records)
    path = folder / "changed.jsonl"
    lines = [json.dumps(record) for record in (records if changed is None else changed)]
    path.write_text("\n".join(lines))
    return path


def wrong(found: Comparison) -> set[str]:
    return {f"{row.name.subject}: {row.name.what}" for row in found.differences}


@pytest.mark.slow
def test_recorded_and_simulated_worker_crash_are_the_same(simulated: list[History]) -> None:
    found = compare(read_recording(RECORDING), simulated)
    assert wrong(found) == set()
    assert found.same
    kinds = {row.name.kind for row in found.rows}
    assert kinds == {"count", "order", "timer", "work"}


@pytest.mark.slow
def test_names_of_nodes_slots_and_images_do_not_matter(
    simulated: list[History], tmp_path: Path
) -> None:
    def rename(records: Records) -> Records:
        text = json.dumps(records).replace("lab/web:v1", "registry/shop:2026")
        text = text.replace("node-", "host-").replace('"slot": 5', '"slot": 12')
        return json.loads(text)  # type: ignore[no-any-return]

    assert compare(read_recording(rewritten(tmp_path, rename)), simulated).same


def tasks(records: Records, name: str) -> Records:
    return [
        record for record in records if record["kind"] == "task" and record["task"].endswith(name)
    ]


def never_replaced(records: Records) -> Records:
    replacements = [task["task"] for task in tasks(records, "#2") if task["service"] == "web"]
    return [record for record in records if record.get("task") not in replacements]


def ends_well(records: Records) -> None:
    for record in records:
        if record.get("state") == "failed":
            record.update(state="complete", err="", exit=0)


def told_otherwise(records: Records) -> None:
    for record in records:
        if record.get("state") == "failed":
            record["err"] = "task: it went wrong"


def replaced_too_early(records: Records) -> None:
    for task in tasks(records, "#2"):
        if task["service"] == "web":
            task["created"] -= 6


def started_without_delay(records: Records) -> None:
    for task in tasks(records, "#2"):
        task["desired"] = "running"


def delayed_too_long(records: Records) -> None:
    for task in tasks(records, "#2"):
        if task["service"] == "web" and task["desired"] == "running":
            task["t"] += 2
            task["ts"] += 2


def came_back_to_its_node(records: Records) -> None:
    for task in tasks(records, "#2"):
        task["node"] = "node-5"


def noticed_at_once(records: Records) -> None:
    for record in records:
        if record["kind"] == "node" and record["status"] == "down":
            record["t"] -= 8


def never_noticed(records: Records) -> Records:
    return [record for record in records if not (record["kind"] == "node" and record["t"] > 5)]


def one_more_task(records: Records) -> None:
    more = [dict(task, task="web.7#1", slot=7) for task in tasks(records, "web.1#1")]
    records += more


PLANTED = [
    (never_replaced, "web: tasks made"),
    (ends_well, "web: at the end complete"),
    (told_otherwise, "web: at the end failed: task: non-zero exit (255)"),
    (replaced_too_early, "web: the old task was to stop / a new one was made"),
    (started_without_delay, "web: replacement had to wait"),
    (delayed_too_long, "web: replacement had to wait"),
    (came_back_to_its_node, "web: on the node of 'boot'"),
    (noticed_at_once, "swarm: down after 'crash'"),
    (never_noticed, "swarm: the node of 'crash' becomes down"),
    (one_more_task, "web: at the end running"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("plant", "caught"), PLANTED, ids=lambda one: getattr(one, "__name__", ""))
def test_planted_difference_in_a_recording_is_caught(
    simulated: list[History],
    tmp_path: Path,
    plant: Callable[[Records], Records | None],
    caught: str,
) -> None:
    assert caught in wrong(compare(read_recording(rewritten(tmp_path, plant)), simulated))


@pytest.mark.slow
def test_step_that_only_one_side_has_is_reported(simulated: list[History], tmp_path: Path) -> None:
    path = rewritten(
        tmp_path, lambda records: [record for record in records if record["kind"] != "fault"]
    )
    found = compare(read_recording(path), simulated)
    assert "'crash' of a worker was simulated, not recorded" in found.steps
    assert not found.same


@pytest.mark.slow
def test_other_settings_of_the_swarm_are_caught() -> None:
    simulated = played(range(1, MIN_SEEDS + 1), cluster__dispatcher_heartbeat="2s", until="30s")
    differences = compare(read_recording(RECORDING), simulated).differences
    (down,) = [row for row in differences if row.name.what == "down after 'crash'"]
    assert down.name.subject == "swarm"
    assert down.simulated != "not seen"


@pytest.mark.slow
def test_a_service_that_was_not_recorded_is_a_difference(tmp_path: Path) -> None:
    simulated = played(range(1, 3))
    report = compare(read_recording(RECORDING), simulated)
    assert report.same
    assert report.rows
    less = rewritten(tmp_path, lambda records: [row for row in records if "glob" not in str(row)])
    found = compare(read_recording(less), simulated)
    assert not found.same
    assert "'create' of glob was simulated, not recorded" in found.steps


@pytest.mark.parametrize("took", [0.4, 5.0])
def test_leader_of_a_forced_cluster_belongs_to_that_command_however_slow(took: float) -> None:
    crash = ScenarioStep(18.0, "crash", "m1", "crash m1", on_node=True)
    force = ScenarioStep(
        30.0, "init", "m2", "swarm init --force-new-cluster", on_node=True, took=took
    )
    leaders, managers = ((0.0, "m1"), (30.1, "m2")), frozenset({"m1", "m2"})
    history = History("run", (crash, force), (), (), (), leaders, managers, end=60.0)
    _, phases = split_into_phases(find_shared_steps([history], []), history)
    elected = Name("swarm", "leaders elected", "count")
    assert [extract_facts(history, phase, phase.end)[elected] for phase in phases] == [0, 1]


def test_file_that_is_no_recording_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "no.jsonl"
    path.write_text('{"kind": "task"}\n')
    with pytest.raises(ScenarioError, match="not a valid record"):
        read_recording(path)
