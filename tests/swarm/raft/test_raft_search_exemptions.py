"""Each exemption of the fuzzer has a run of the correct Raft that passes only with it."""

from __future__ import annotations

import inspect

import pytest

from simswarm.swarm.raft import RaftConfig
from simswarm.swarm.raft.membership import add_voter, remove
from tests.swarm.raft.search import exemptions, runs
from tests.swarm.raft.search.bare_quorum import BareQuorum
from tests.swarm.raft.search.group import Group
from tests.swarm.raft.search.liveness_laws import come_to_rest, stay_idle
from tests.swarm.raft.search.settings import Settings
from tests.swarm.raft.search.violation import Violation

ELECTION_TICKS = 5


def start(size, **options):
    """Start a group that m1 leads."""
    config = RaftConfig(1, tuple(range(1, size + 1)), ELECTION_TICKS, dynamic=True, **options)
    group = Group(Settings(config), seed=0)
    group.start()
    while not group.hosts[1].is_leader:
        group.tick(group.hosts[1])
        group.settle()
    return group


def commit(group, *changes, leader=1):
    for change in changes:
        assert group.change(group.hosts[leader], change)
        group.settle()


def connect(group, *ids):
    quorum = BareQuorum(group)
    quorum.connect(set(ids))
    return quorum


def isolate_with_a_high_term(group, id):
    group.network.partition = {id}
    for _ in range(30):
        group.campaign(group.hosts[id])
    group.settle()


def sole_voter_uses_a_term_twice():
    group = start(1)
    for _ in range(2):
        group.restart(group.hosts[1])
        group.campaign(group.hosts[1])
        group.write(group.hosts[1])


def test_a_leader_may_read_before_it_applies_a_change_again():
    group = start(1)
    commit(group, add_voter(2))
    group.restart(group.hosts[1])
    group.campaign(group.hosts[1])
    group.read(group.hosts[1])
    group.settle()


def forwarded_read_is_lost():
    group = start(2)
    group.read(group.hosts[2])
    group.queue.clear()
    come_to_rest(connect(group, 1, 2))


def lease_holder_is_cut_off():
    group = start(1, lease_reads=True)
    commit(group, add_voter(2), add_voter(3))
    connect(group, 1, 2, 3).tick()
    assert group.hosts[1].node.has_lease
    come_to_rest(connect(group, 2, 3))


def last_voter_loses_the_commit_index_of_a_removal():
    group = start(2)
    commit(group, remove(2))
    group.restart(group.hosts[1])
    come_to_rest(connect(group, 1))


def leader_is_elected_in_the_previous_configuration():
    group = start(4, check_quorum=False)
    commit(group, remove(4))
    group.restart(group.hosts[1])
    group.campaign(group.hosts[1])
    while not group.hosts[1].is_leader:
        group.advance(1)
    come_to_rest(connect(group, 1, 2))


def voter_misses_the_addition_of_the_candidate():
    group = start(3)
    isolate_with_a_high_term(group, 3)
    commit(group, add_voter(4), remove(2))
    come_to_rest(connect(group, 3, 4))


def voter_misses_the_addition_of_the_leader():
    group = start(3, check_quorum=False)
    isolate_with_a_high_term(group, 3)
    commit(group, add_voter(4), add_voter(5))
    group.transfer(group.hosts[1], 4)
    group.settle()
    commit(group, remove(1), remove(2), leader=4)
    come_to_rest(connect(group, 3, 4, 5))


def partition_ends_just_before_the_quorum_check():
    group = start(2)
    alone = connect(group, 1)
    for _ in range(2 * ELECTION_TICKS - 1):
        alone.tick()
    quorum = connect(group, 1, 2)
    stay_idle(quorum, come_to_rest(quorum))


def members_catch_up_through_reordered_appends():
    """Need 10,040 deliveries, with one entry per message and a window of 99."""
    seed = 465700472709
    plan = runs.draw_plan(seed)
    runs.play(plan, Group(plan.settings, seed))


NO_LEADER = "a quorum elects a lasting leader"
CASES = {
    "forget_unwritten_terms": (sole_voter_uses_a_term_twice, "log matching"),
    "is_read_losable": (forwarded_read_is_lost, "all reads have ended"),
    "is_pause_unsafe": (lease_holder_is_cut_off, "no leader is elected during a lease"),
    "get_stale_membership": (last_voter_loses_the_commit_index_of_a_removal, NO_LEADER),
    "is_leader_outdated": (leader_is_elected_in_the_previous_configuration, "applied everything"),
    "is_candidate_ignored": (voter_misses_the_addition_of_the_candidate, NO_LEADER),
    "is_leader_ignored": (voter_misses_the_addition_of_the_leader, NO_LEADER),
    "count_unstable_ticks": (partition_ends_just_before_the_quorum_check, "a group stays at rest"),
    "count_resends": (members_catch_up_through_reordered_appends, "the members fall silent"),
}
"""For each exemption, a run and the law that the run would violate."""


@pytest.mark.parametrize("exemption", CASES)
def test_a_correct_run_passes_only_with_the_exemption(exemption, monkeypatch):
    play, law = CASES[exemption]
    play()
    monkeypatch.setattr(exemptions, exemption, lambda *arguments: False)
    with pytest.raises(Violation, match=law):
        play()


def test_every_exemption_has_a_case():
    assert set(CASES) == {name for name, _ in inspect.getmembers(exemptions, inspect.isfunction)}
