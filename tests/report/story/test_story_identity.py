"""The reports tell apart nodes with one name and runs of one job, and report the end of faults."""

from __future__ import annotations

from pathlib import Path

import pytest

import simswarm
from simswarm.cli.replay import _print_swarm_state_at
from simswarm.cli.state import state
from simswarm.report.story.story import Story
from simswarm.report.task_path import TaskPaths
from simswarm.report.viewer.tracks import Tracks
from simswarm.runner.seek import replay_until
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.record import TraceRecord

pytestmark = pytest.mark.slow

WIPE = "{at: 10s, crash: {target: m3, lose: disk}}"
REJOIN = "{at: 50s, join: {node: m3, role: manager}}"


def write_scenario(directory: Path, *events: str, head: str = "") -> Path:
    path = directory / "scenario.yaml"
    path.write_text(f"simswarm: 1\n{head}\nevents: [{', '.join(events)}]\n")
    return path


def build_scenario(directory: Path, *events: str, head: str = "") -> Scenario:
    return load_scenario(write_scenario(directory, *events, head=head))


def trace(scenario: Scenario, seconds: int) -> list[TraceRecord]:
    return list(replay_until(scenario, seconds * SECOND).world.trace)


def tell(records: list[TraceRecord]) -> str:
    return "\n".join(line.text for line in Story().tell(records))


def deploy(service: str) -> str:
    return f"begin: converged\nstack: {{services: {{app: {service}}}}}"


def test_a_manager_that_rejoins_without_removal_is_a_fourth_member(tmp_path, capsys):
    scenario = build_scenario(tmp_path, WIPE, REJOIN)
    state.reset()
    _print_swarm_state_at(scenario, 60 * SECOND)
    output = capsys.readouterr().out
    assert "m3 joins the Raft group: 4 managers" in output
    rows = [line.split()[:3] for line in output.splitlines() if line.startswith("  m3 ")]
    assert rows == [["m3", "manager", "ready"], ["m3", "manager", "down"]]


def test_a_rejoined_machine_is_not_down_when_its_old_node_is(tmp_path):
    records = trace(build_scenario(tmp_path, "{at: 1s, leave: w1}", "{at: 3s, join: w1}"), 40)
    assert "the old w1 is down" in tell(records)
    _, view = Tracks(records).nodes["w1"][-1]
    assert view.status == "ready"


def test_a_wiped_manager_that_joins_by_itself_is_reported(tmp_path):
    events = WIPE, "{at: 40s, demote: m3}", "{at: 50s, remove: m3}", "{at: 60s, restart: m3}"
    story = tell(trace(build_scenario(tmp_path, *events), 70))
    assert "m3 joins the swarm again as a manager, with a new node ID\n" in story


@pytest.mark.parametrize(
    ("mode", "task", "count"),
    [("replicated-job", "app.0", "1 task"), ("global-job", "app.w1", "6 tasks")],
)
def test_each_run_of_an_unchanged_job_is_counted_separately(tmp_path, mode, task, count):
    head = deploy(f"{{image: 'job:1', deploy: {{mode: {mode}}}}}")
    events = [f"{{at: {at}s, docker: service update -d app}}" for at in (10, 30)]
    records = trace(build_scenario(tmp_path, *events, head=head), 50)
    story = tell(records)
    assert story.count("the job runs again") == story.count(f"is done: {count} complete") == 2
    request = TaskPaths(records).find(task).steps[0]
    assert request.t // SECOND == 30
    assert "service update" in request.text


def test_the_registry_is_up_again_after_its_last_outage(tmp_path):
    events = [f"{{at: {at}s, registry: {{down: true}}, for: 4s}}" for at in (1, 2)]
    lines = Story().tell(trace(build_scenario(tmp_path, *events), 10))
    assert [line.t for line in lines if line.text == "the registry is up again"] == [6 * SECOND]


def test_a_partial_replay_shows_requests_that_time_out_later(tmp_path, capsys):
    head = deploy("{image: 'web:1', ports: ['80:80']}") + "\ntraffic: [{to: app, rate: 5/s}]"
    scenario = build_scenario(tmp_path, "{at: 5s, crash: all}", head=head)
    state.reset()
    _print_swarm_state_at(scenario, 6 * SECOND)
    assert "requests to app fail" in capsys.readouterr().out


def test_an_action_key_in_the_event_gets_a_hint(tmp_path):
    with pytest.raises(ScenarioError, match=r"crash: \{target: m1, lose: disk\}"):
        simswarm.run(write_scenario(tmp_path, "{at: 1s, crash: m1, lose: disk}"))
