"""Verdicts, notes and the story when `--force-new-cluster` leaves two Raft groups."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.cli.replay import _print_swarm_state_at
from simswarm.report.story.story import Story
from simswarm.swarm.base.time import SECOND

pytestmark = pytest.mark.slow

SPLIT = """
simswarm: 1
cluster: {managers: 3, workers: 1}
until: 150s
events:
  - {at: 1s, docker: service create -d --name web nginx}
  - {at: 10s, crash: [m1, m3]}
  - {at: 20s, docker: --host m2 swarm init --force-new-cluster}
  - {at: 70s, restart: [m1, m3]}
"""
M2_DIES = "  - {id: lost, at: 69s, crash: m2}\n"


def run_split(events: str, *expectations: str) -> simswarm.Run:
    return simswarm.run(f"{SPLIT}{events}expect: [{', '.join(expectations)}]\n")


def list_verdicts(run: simswarm.Run) -> list[str]:
    return [result.verdict for result in run.expectations]


def list_notes(run: simswarm.Run) -> list[str]:
    return [note for note in run.result["warnings"] if "split brain" in note]


def test_the_managers_state_decides_nothing_while_only_the_abandoned_group_has_a_leader():
    run = run_split(
        M2_DIES,
        "{at_end: nodes.m1.status == 'ready'}",
        "{at_end: nodes.m2.status == 'ready'}",
        "{always: raft.members == 1, during: 30s..end}",
        "{running: {service: web, exactly: 1, after: 140s}}",
        "{converged: {after: 120s, within: 20s}}",
        "{leader_elected: {after: 130s, within: 10s}}",
    )
    assert list_verdicts(run) == ["undecided"] * 6
    assert all("split brain" in result.message for result in run.expectations)
    assert "out of date" in list_notes(run)[0]


def test_actual_states_and_earlier_windows_keep_their_verdicts():
    run = run_split(
        M2_DIES,
        "{at_end: nodes.m1.up && raft.leader != ''}",
        "{leader_elected: {after: lost, within: 60s}}",
        "{running: {service: web, at_least: 9, seen_by: engines}}",
        "{always: raft.members == 1, during: 30s..60s}",
        "{always: raft.members == 3}",
    )
    assert list_verdicts(run) == ["pass", "pass", "fail", "pass", "fail"]


def test_the_managers_state_counts_again_when_the_forced_group_has_a_leader_again():
    events = M2_DIES + "  - {at: 110s, restart: m2}\n"
    run = run_split(events, "{at_end: nodes.m2.status == 'ready'}", "{always: raft.members > 0}")
    assert list_verdicts(run) == ["pass", "undecided"]


def test_a_run_names_the_group_that_it_follows_if_both_have_a_leader():
    events = "  - {at: 60s, partition: [[m1, m3], [m2, w1]]}\n"
    run = run_split(events, "{at_end: nodes.m1.status == 'down'}")
    assert list_verdicts(run) == ["pass"]
    assert "follow the group that m2 formed" in list_notes(run)[0]


def test_an_election_of_the_abandoned_managers_counts_only_without_a_forced_leader():
    stable = "{raft: {leader_changes: 0, during: 60s..end}}"
    run = run_split("  - {at: 60s, partition: [[m1, m3], [m2, w1]]}\n", stable)
    assert list_verdicts(run) == ["pass"]
    assert "not counting 1 among the abandoned managers" in run.expectations[0].message
    assert any("leader of the abandoned managers" in line.text for line in Story().tell(run.trace))
    assert list_verdicts(run_split(M2_DIES, stable)) == ["fail"]


def test_a_replay_says_that_the_managers_view_is_out_of_date(capsys):
    _print_swarm_state_at(run_split(M2_DIES).scenario, 140 * SECOND)
    assert "out of date" in capsys.readouterr().out


def test_the_story_says_when_the_abandoned_managers_stop():
    run = run_split("")
    stops = [
        (record.t_ns, f"{record.node} stops being a manager")
        for record in run.trace
        if record.kind == "node.manager" and record.get("action") == "stop"
    ]
    lines = [(line.t, line.text) for line in Story().tell(run.trace)]
    assert stops
    assert set(stops) <= set(lines)
    assert not any("steps down" in text for _, text in lines)
    assert not list_notes(run)


def test_a_leader_that_stops_being_a_manager_leaves_the_swarm_without_a_leader():
    run = simswarm.run(
        "simswarm: 1\nuntil: 60s\ncluster: {managers: 3}\n"
        "events: [{at: 5s, docker: --host m1 swarm leave --force}]"
    )
    assert any(line.text.startswith("no leader for") for line in Story().tell(run.trace))


def test_managers_that_lost_their_disks_before_the_force_are_not_abandoned_when_they_join_again():
    run = simswarm.run("""
simswarm: 1
cluster: {managers: 3, workers: 0}
events:
  - {at: 1s, crash: {target: [m2, m3], lose: disk}}
  - {at: 2s, docker: --host m1 swarm init --force-new-cluster}
  - {at: 50s, docker: --host m1 node rm m2 m3}
  - {at: 55s, join: {node: m2, role: manager}}
  - {at: 60s, join: {node: m3, role: manager}}
  - {at: 70s, crash: m1}
""")
    story = "\n".join(line.text for line in Story().tell(run.trace))
    assert len(run.result["raft"]["leader_changes"]) >= 2
    assert "abandoned" not in story
