"""Verdicts after the managers' disks are lost."""

import pytest

import simswarm


@pytest.mark.parametrize(
    ("managers", "verdicts"),
    [
        ("m3", ["pass", "pass"]),
        ("m2, m3", ["undecided", "pass"]),
        ("m1, m2, m3", ["fail", "undecided"]),
    ],
)
def test_the_store_is_not_intact_without_the_disks_that_held_it(managers, verdicts):
    run = simswarm.run(f"""\
simswarm: 1
cluster: {{managers: 3, workers: 0}}
events: [{{at: 1s, crash: {{target: [{managers}], lose: disk}}}}]
expect: [raft: {{committed_lost: 0}}, at_end: raft.members == 3]
until: 5s
""")

    assert [result.verdict for result in run.expectations] == verdicts


@pytest.mark.usefixtures("raft_mutants")
def test_managers_that_boot_without_their_state_leave_the_log_unchecked():
    run = simswarm.run("""\
simswarm: 1
cluster: {managers: 3, workers: 0}
x-mutant: D12
events: [{at: 5s, docker: network create -d overlay n1}, {at: 10s, crash: managers, for: 5s}]
expect: [raft: {committed_lost: 0}]
until: 60s
""")

    [result] = run.expectations
    assert result.verdict == "undecided"
    assert "can't be checked, because no manager runs there" in result.message


def test_a_window_counts_the_entries_that_its_own_event_has_lost():
    run = simswarm.run("""\
simswarm: 1
cluster: {managers: 3, workers: 0}
events:
  - {id: nightly, at: 1s, backup: m1}
  - {at: 2s, docker: network create -d overlay n1}
  - {id: lost, at: 5s, crash: {target: managers, lose: disk}}
  - {id: restored, at: 7s, restore: {node: m1, from: nightly}}
  - {at: 7s, restart: m1}
  - {id: forced, at: 15s, docker: --host m1 swarm init --force-new-cluster}
expect:
  - raft: {committed_lost: 0, during: 0s..lost}
  - raft: {committed_lost: 0, during: lost..end}
  - raft: {committed_lost: 0, during: restored..end}
  - raft: {committed_lost: 0, during: forced..end}
  - raft: {committed_lost: 0, during: 25s..end}
until: 30s
""")

    verdicts = [result.verdict for result in run.expectations]
    assert verdicts == ["pass", "fail", "fail", "fail", "pass"]
