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
