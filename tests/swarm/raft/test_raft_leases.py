"""Leases under bounded clock drift, with pauses, crashes and partitions.

Random runs of a few seconds rarely test that a lease promise survives a crash, so a test in
`test_raft_reads.py` covers that.
"""

from __future__ import annotations

import pytest

from simswarm.swarm.raft import RawNode, Role, reads
from simswarm.swarm.raft.raft import Raft
from tests.swarm.raft.search import state_laws
from tests.swarm.raft.search.violation import Violation
from tests.swarm.raft.timed_group import run

SHORT = 30_000
LEASE_LAWS = (
    "no leader is elected during a lease",
    "no later term commits during a lease",
    "reads are linearizable",
)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
def test_a_lease_holder_serves_no_stale_read(seed):
    run(seed, SHORT)


def test_the_runs_have_enough_leases_and_leader_changes_to_be_meaningful():
    runs = [run(seed, SHORT) for seed in range(6)]
    assert sum(timed.leases for timed in runs) > 1000
    assert sum(len(timed.group.history.elections) for timed in runs) > 20


@pytest.mark.slow
@pytest.mark.parametrize("groups", [5, pytest.param(200, marks=pytest.mark.soak)])
def test_groups_serve_no_stale_read_in_longer_runs(groups):
    for seed in range(100, 100 + groups):
        run(seed)


def nobody_says_how_long_it_slept(patch):
    patch.setattr(RawNode, "report_missed_ticks", lambda node, ticks: None)


def lease_lasts_twice_as_long(patch):
    def mutant(raft):
        young = (
            raft.ticks + raft.reads.missed_ticks - raft.reads.lease_from
            <= 2 * raft.config.election_ticks
        )
        return raft.role is Role.LEADER and young and not raft.sent_timeout_now

    patch.setattr(reads, "has_lease", mutant)


def lease_begins_with_the_answer(patch):
    confirm = reads._complete_confirmed_reads

    def mutant(raft):
        before = raft.reads.lease_from
        confirm(raft)
        if raft.reads.lease_from > before:
            raft.reads.lease_from = raft.ticks + raft.reads.missed_ticks

    patch.setattr(reads, "_complete_confirmed_reads", mutant)


def lease_outlives_a_transfer(patch):
    reset = Raft.__setattr__

    def mutant(raft, name, value):
        reset(raft, name, False if name == "sent_timeout_now" else value)

    patch.setattr(Raft, "__setattr__", mutant, raising=False)


def anybody_may_be_voted_for_at_any_time(patch):
    patch.setattr(Raft, "in_lease", property(lambda raft: False))


WRONG = [
    (nobody_says_how_long_it_slept, 5, 5),
    (lease_lasts_twice_as_long, 5, 1),
    (lease_begins_with_the_answer, 5, 13),
    (lease_outlives_a_transfer, 5, 3),
    (anybody_may_be_voted_for_at_any_time, 10, 17),
]
"""Each bug, an election timeout with which it shows soon, and a seed that is known to find it."""


@pytest.mark.slow
@pytest.mark.parametrize(("mutant", "ticks", "first_seed"), WRONG)
def test_a_wrong_lease_is_caught(mutant, ticks, first_seed, monkeypatch):
    # The step rules would report the bug before a read goes wrong, which this test is about.
    monkeypatch.setattr(state_laws, "check_steps", lambda host: None)
    mutant(monkeypatch)
    caught = "nothing"
    for seed in range(first_seed, first_seed + 80):
        try:
            run(seed, SHORT, election_ticks=ticks)
        except Violation as violation:
            caught = str(violation)
            break
    assert caught in LEASE_LAWS
