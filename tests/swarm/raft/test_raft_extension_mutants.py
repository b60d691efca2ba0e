"""The fuzzer finds bugs planted in membership, snapshots, pre-vote, transfers and reads."""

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
from tests.swarm.raft.planted_bugs import Bug, assert_found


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


# ── rules without which the group gets stuck ─────────────────────────────────────────────────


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


def transfer_waits_for_a_heartbeat(patch):
    def mutant(raft, target):
        raft.transferee = target
        raft.transfer_ends = raft.ticks + raft.config.election_ticks

    patch.setattr(leader, "transfer", mutant)


def read_waits_for_a_heartbeat(patch):
    patch.setattr(reads, "on_heartbeat_due", reads._begin_probe_round)
    patch.setattr(reads, "confirm_waiting_reads", lambda raft: None)


def change_waits_for_a_heartbeat(patch):
    propose = reconfigure.propose

    def mutant(raft, change):
        was_due = raft.append_due
        index = propose(raft, change)
        raft.append_due = was_due
        return index

    patch.setattr(reconfigure, "propose", mutant)


BUGS = [
    Bug(two_changes_at_once, "one membership change at a time"),
    Bug(new_half_decides_alone, "a quorum stores what is committed", 12),
    Bug(learners_are_counted, "a quorum elects a leader", 21),
    Bug(learners_commit, "a quorum stores what is committed"),
    Bug(log_proves_nothing, "one membership change at a time", 853),
    Bug(snapshot_without_membership, "a snapshot agrees with the log"),
    Bug(membership_is_not_restored, "the applied entries determine the configuration"),
    Bug(old_snapshot_is_installed, "a snapshot moves a member forward"),
    Bug(conflicting_end_survives_a_snapshot, "log matching", 513),
    Bug(snapshot_is_acknowledged_before_it_is_stored, "an acknowledgement is durable"),
    Bug(compaction_passes_what_is_applied, "a quorum stores what is committed"),
    Bug(pre_vote_forgets_the_vote, "a vote lasts for its term"),
    Bug(pre_votes_are_counted_as_votes, "a quorum elects a leader"),
    Bug(follower_reads_before_it_has_applied, "reads are linearizable", 76),
    Bug(read_before_an_entry_of_the_own_term, "reads are linearizable", 388),
    Bug(read_without_asking_anybody, "a quorum confirms a read after it began"),
    Bug(
        joint_configuration_is_left_only_at_the_first_try,
        "at rest, no transfer or change is under way",
    ),
    Bug(removed_leader_stays, "at rest, no transfer or change is under way"),
    Bug(snapshot_is_sent_once, "at rest, all members have applied everything", 247),
    Bug(transfer_waits_for_a_heartbeat, "a transfer needs no tick"),
    Bug(read_waits_for_a_heartbeat, "a read needs no tick"),
    Bug(change_waits_for_a_heartbeat, "a change needs no tick"),
]


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS, ids=str)
def test_the_fuzzer_finds_the_bug(bug, monkeypatch):
    assert_found(bug, monkeypatch)
