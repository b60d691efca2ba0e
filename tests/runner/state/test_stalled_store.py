"""`converged` doesn't pass on a state that the leader can't update, and a run notes a stall."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.sweeps.notes import describe_run

pytestmark = pytest.mark.slow

PARTITION = "{id: cut, at: 10s, partition: [[w1]]}, {id: it, at: 50s, heal: cut}"
SCALE = "{id: it, at: 10s, scale: {api: 7}}"


def run_events(events, *, latency, workers=3, seed=1, until=None):
    return simswarm.run(
        "simswarm: 1\nbegin: converged\n"
        f"cluster: {{managers: 3, leader: m1, workers: {workers}, "
        f"network: {{latency: {latency}}}}}\n"
        "stack:\n  services:\n    api:\n      image: thesis/api:1\n      networks: [default]\n"
        "      deploy: {replicas: 6, placement: {constraints: [node.role==worker]}}\n"
        f"events: [{events}]\nexpect: [{{converged: {{after: it, within: 60s}}}}]\n",
        seed,
        until=until,
    )


def list_stall_notes(run):
    return [note for note in run.result["warnings"] if "store stalled" in note]


def test_a_node_that_is_ready_only_because_a_write_is_stuck_leaves_convergence_undecided():
    run = run_events(PARTITION, latency="400ms", workers=2, seed=2)
    (converged,) = run.expectations
    assert (converged.verdict, converged.measured) == ("undecided", None)
    assert "w1 counted as ready although its session had expired" in converged.message
    assert "m1's store was stalled" in converged.message
    (note,) = list_stall_notes(run)
    assert "m1 at 50.3 s" in note
    (summary,) = (note for note in describe_run(run) if "store stalled" in note)
    assert "never recorded on Docker" in note
    assert "never recorded on Docker" in summary


def test_a_change_that_is_not_committed_yet_leaves_convergence_undecided():
    (converged,) = run_events(SCALE, latency="300ms", until=60).expectations
    assert converged.verdict == "undecided"
    assert "command was still waiting for m1 to commit" in converged.message


def test_a_stall_before_the_scenario_began_is_noted():
    (note,) = list_stall_notes(run_events(SCALE, latency="400ms", until=20))
    assert "before t = 0" in note


def test_a_slow_network_on_which_writes_are_committed_passes_without_a_note():
    run = run_events(SCALE, latency="200ms")
    assert run.result["verdict"] == "pass"
    assert not list_stall_notes(run)
