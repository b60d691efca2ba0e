"""With frequent snapshots, every invariant holds and runs stay deterministic."""

from __future__ import annotations

import pytest

import simswarm

SCENARIO = """
simswarm: 1
name: compacted
stack: {services: {web: {image: "nginx:1", deploy: {replicas: 2}}}}
cluster:
  managers: 3
  leader: m1
  workers: 2
  raft: {snapshot_interval: 5, log_entries_for_slow_followers: 2}
events:
  - {id: away, at: 5s, crash: {target: m3, lose: unsynced}}
  - {at: 10s, scale: {web: 9}}
  - {at: 20s, scale: {web: 3}}
  - {at: 40s, restart: m3}
  - {at: 50s, crash: {target: leader, lose: unsynced}}
  - {at: 80s, restart: m1}
  - {at: 90s, scale: {web: 6}}
expect:
  - {name: work goes on, converged: {after: away, within: 130s}}
  - {name: nothing committed is lost, raft: {committed_lost: 0}}
"""


@pytest.fixture(scope="module")
def ran(tmp_path_factory):
    file = tmp_path_factory.mktemp("scenario") / "compacted.yaml"
    file.write_text(SCENARIO)
    return file, simswarm.run(file, seed=3)


def test_invariants_hold_over_snapshots_made_and_installed(ran):
    _, run = ran
    assert all(invariant.holds for invariant in run.invariants)
    assert run.verdict == "pass"
    fields = [(r.node, dict(r.fields)) for r in run.trace if r.kind == "raft.snapshot"]
    actions = {(node, made["action"]) for node, made in fields}
    assert {("m1", "made"), ("m2", "made"), ("m3", "made"), ("m3", "installed")} <= actions
    assert all(made["bytes"] > 0 for _, made in fields)


def test_runs_with_snapshots_are_equal(ran):
    file, run = ran
    assert simswarm.run(file, seed=3).digest == run.digest
