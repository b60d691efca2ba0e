"""Random runs catch bugs planted in membership, snapshots, pre-vote, transfers and reads.

Each mutant names the invariant that is violated first, or all candidates if that varies.
`check_invariants` is disabled, so that only the data that members send, apply and store counts.

Some bugs are too rare to occur here within seconds, and are covered only by unit tests: the
membership bug of 2015, an election by the new half of a joint configuration, a transfer that never
ends, a dropped pre-vote of a smaller term, and a response to an earlier round of probes.
"""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import (
    Log,
    Membership,
    RawNode,
    Role,
    leader,
    quorum,
    reads,
    reconfigure,
)
from simswarm.swarm.raft import follower as follower_rules
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.messages import (
    InstallSnapshot,
    ReadReply,
)
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.step import RULES
from tests.swarm.raft.observer import InvariantViolation
from tests.swarm.raft.reconfiguring_soup import run_random_reconfigurations
from tests.swarm.raft.soup import EVENTS, run_random_events

SEEDS = 300
READING = EVENTS | {"read": 20, "tick": 20, "cut": 1, "heal": 1}


def two_changes_at_once(patch):
    """M02."""
    propose = reconfigure.propose

    def mutant(raft, wanted):
        raft.pending_change = 0
        return propose(raft, wanted)

    patch.setattr(reconfigure, "propose", mutant)
    refusal = reconfigure.get_refusal_reason

    def agreed(raft, wanted):
        raft.pending_change = 0
        return refusal(raft, wanted)

    patch.setattr(reconfigure, "get_refusal_reason", agreed)


def new_half_decides_alone(patch):
    """M05."""
    track_members = Raft.track_members

    def mutant(raft):
        track_members(raft)
        raft.outgoing_voting = ()

    patch.setattr(Raft, "track_members", mutant)


def learners_are_counted(patch):
    """E17."""

    def mutant(votes, config):
        everybody = members.member_ids(config)
        return quorum._tally_voter_set(votes, everybody)

    patch.setattr(quorum, "tally", mutant)

    def asks(raft, membership):
        adopt(raft, membership)
        raft.voter_peers = raft.peers

    adopt = Raft.adopt
    patch.setattr(Raft, "adopt", asks)


def learners_commit(patch):
    track_members = Raft.track_members

    def mutant(raft):
        track_members(raft)
        raft.voting = tuple(raft.progress.values())
        raft.outgoing_voting = ()

    patch.setattr(Raft, "track_members", mutant)


def log_proves_nothing(patch):
    """A restart without its commit index stands in a configuration of long ago."""
    patch.setattr(Log, "commit_proven_changes", lambda log: None)


def snapshot_without_membership(patch):
    """N03."""
    make = RawNode.make_snapshot

    def mutant(node, data):
        made = make(node, data)
        node.raft.snapshot = replace(made, membership=Membership(node.raft.config.members))
        return node.raft.snapshot

    patch.setattr(RawNode, "make_snapshot", mutant)


def membership_is_not_restored(patch):
    """N03 at the receiver."""
    on_snapshot = follower_rules.on_snapshot

    def mutant(raft, message):
        before = raft.membership
        on_snapshot(raft, message)
        raft.adopt(before)

    patch.setitem(RULES[Role.FOLLOWER], InstallSnapshot, mutant)


def old_snapshot_is_installed(patch):
    """N09, N01."""

    def mutant(raft, message):
        raft.leader = message.source
        log, snapshot = raft.log, message.snapshot
        log._entries.clear()
        log.compacted_index, log.compacted_term = snapshot.index, snapshot.term
        log.committed = log.applied = log.last_index = log.submitted_index = snapshot.index
        log.persisted = min(log.persisted, snapshot.index)
        raft.adopt(snapshot.membership)
        raft.snapshot = raft.pending_snapshot = snapshot
        raft.needs_slow_path = True

    patch.setitem(RULES[Role.FOLLOWER], InstallSnapshot, mutant)


def conflicting_end_survives_a_snapshot(patch):
    """N02: the log is kept although it doesn't have the snapshot's last entry."""

    def mutant(log, snapshot):
        kept = [e for e in log._entries if e.index > snapshot.index]
        restore(log, snapshot)
        log._entries.extend(kept)
        log.last_index = log.submitted_index = snapshot.index + len(kept)

    restore = Log.restore
    patch.setattr(Log, "restore", mutant)


def snapshot_is_acknowledged_before_it_is_stored(patch):
    def mutant(raft, message):
        on_snapshot(raft, message)
        raft.messages[-1] = replace(raft.messages[-1], durable_first=False)

    on_snapshot = follower_rules.on_snapshot
    patch.setitem(RULES[Role.FOLLOWER], InstallSnapshot, mutant)


def compaction_passes_what_is_applied(patch):
    def mutant(node, index):
        log = node.raft.log
        if log.last_index > log.compacted_index:
            log.applied = log.committed = max(log.committed, log.last_index)
            log.compact(log.last_index)

    patch.setattr(RawNode, "compact", mutant)


def pre_vote_forgets_the_vote(patch):
    """E08."""
    become = Raft.become_precandidate

    def mutant(raft):
        become(raft)
        raft.vote = 0

    patch.setattr(Raft, "become_precandidate", mutant)


def pre_votes_are_counted_as_votes(patch):
    """E09."""

    def mutant(raft):
        before = dict(raft.votes)
        become(raft)
        raft.votes.update(before)

    become = Raft.become_candidate
    patch.setattr(Raft, "become_candidate", mutant)


def read_before_an_entry_of_the_own_term(patch):
    """L01."""
    patch.setattr(reads, "_has_committed_in_term", lambda raft: True)


def read_without_asking_anybody(patch):
    patch.setattr(reads, "has_lease", lambda raft: raft.role is Role.LEADER)


def follower_reads_before_it_has_applied(patch):
    """L04."""

    def mutant(raft, message):
        on_reply(raft, message)
        reads = raft.reads
        reads.confirmed = [(min(at, raft.log.applied), request) for at, request in reads.confirmed]

    on_reply = reads.on_reply
    patch.setitem(RULES[Role.FOLLOWER], ReadReply, mutant)


UNSAFE = [
    (two_changes_at_once, "I11"),
    (new_half_decides_alone, "I9 I4"),
    (learners_are_counted, "I1 I4 I9"),
    (learners_commit, "I9"),
    (log_proves_nothing, "I11"),
    (snapshot_without_membership, "I16"),
    (membership_is_not_restored, "I16"),
    (old_snapshot_is_installed, "I6"),
    (conflicting_end_survives_a_snapshot, "I3 I9 I8 I4 I11"),
    (snapshot_is_acknowledged_before_it_is_stored, "I8"),
    (compaction_passes_what_is_applied, "I6"),
    (pre_vote_forgets_the_vote, "I7"),
    (pre_votes_are_counted_as_votes, "I1 I4 I9"),
    (follower_reads_before_it_has_applied, "I15"),
]


def first_violation(first_seed: int) -> str:
    for seed in range(first_seed, first_seed + SEEDS):
        try:
            run_random_reconfigurations(seed)
        except InvariantViolation as violation:
            return str(violation)
    return f"none in {SEEDS} storms"


FIRST_SEEDS = {
    learners_are_counted: 79,
    log_proves_nothing: 55,
    conflicting_end_survives_a_snapshot: 244,
}
"""The search for a rare bug begins with a seed that is known to find it."""


@pytest.mark.slow
@pytest.mark.parametrize(("mutant", "names"), UNSAFE, ids=[m.__name__ for m, _ in UNSAFE])
def test_the_observer_catches_the_mutant(mutant, names, monkeypatch):
    monkeypatch.setattr(RawNode, "check_invariants", lambda node: None)
    mutant(monkeypatch)
    assert first_violation(FIRST_SEEDS.get(mutant, 0)).split()[0] in names.split()


OLD_READS = [
    read_before_an_entry_of_the_own_term,
    read_without_asking_anybody,
    follower_reads_before_it_has_applied,
]


@pytest.mark.parametrize("mutant", OLD_READS)
def test_stale_reads_are_caught(mutant, monkeypatch):
    mutant(monkeypatch)
    caught = "nothing"
    for seed in range(SEEDS):
        try:
            run_random_events(seed, 3000, events=READING, check_quorum=False)
        except InvariantViolation as violation:
            caught = str(violation)
            break
    assert caught.split()[0] == "I15"


# ── rules without which the group gets stuck: the fault-free phase shows it ──────────────────


def joint_configuration_is_left_only_at_the_first_try(patch):
    """M06."""

    def mutant(raft):
        if raft.membership.auto_leave and raft.role is Role.LEADER and not raft.pending_change:
            reconfigure.propose(raft, members.LEAVE)

    patch.setattr(reconfigure, "leave_joint", mutant)


def removed_leader_stays(patch):
    """M07."""
    apply = reconfigure.apply

    def mutant(raft, committed):
        apply(raft, committed)

    patch.setattr(reconfigure, "apply", mutant)
    become = Raft.become_follower

    def stays(raft, term, who):
        if raft.role is Role.LEADER and not raft.is_voter and term == raft.term:
            return
        become(raft, term, who)

    patch.setattr(Raft, "become_follower", stays)


def snapshot_is_sent_once(patch):
    """N07."""
    patch.setattr(leader, "_maybe_expire_snapshot", lambda raft, progress: False)
    patch.setattr(leader, "report_snapshot", lambda raft, peer, arrived: None)


STUCK = [
    (joint_configuration_is_left_only_at_the_first_try, "V5"),
    (removed_leader_stays, "V1 V3 V4 V5"),
    (snapshot_is_sent_once, "V4 V5 V1"),
]


def first_disagreement() -> str:
    for seed in range(SEEDS):
        soup = run_random_reconfigurations(seed)
        try:
            soup.run_without_faults(rounds=120)
            soup.check_agreement()
        except InvariantViolation as violation:
            return str(violation)
    return f"none in {SEEDS} storms"


@pytest.mark.slow
@pytest.mark.parametrize(("mutant", "names"), STUCK, ids=[m.__name__ for m, _ in STUCK])
def test_a_fault_free_period_exposes_the_mutant(mutant, names, monkeypatch):
    monkeypatch.setattr(RawNode, "check_invariants", lambda node: None)
    mutant(monkeypatch)
    assert first_disagreement().split()[0] in names.split()
