"""Planted bugs of changes of membership (group M).

`bug` replaces the functions named under `changes` by the one that it decorates, whose first
argument is the original. `caught_by` lists invariants; at least one should be violated.

Source: the reports named with each; THESIS 4; etcd-io/raft confchange/, doc.go;
https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.hunt.mutants.patch import bug, then_set
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import Entry, EntryKind, Role, quorum, reconfigure
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.membership import ConfChange
from simswarm.swarm.raft.messages import Membership, RaftMessage, RequestVote
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raft.quorum import VoteResult
from simswarm.swarm.raft.raft import Raft

SPLIT = (
    "quorums overlap",
    "members agree on the configuration",
    "one membership change at a time",
    "elected by a majority",
    "election safety",
    "committed entries are durable",
    "leader completeness",
    "state machine safety",
    "no conflict with committed entries",
)
STALLED = (
    "joint configurations end",
    "progress",
    "members catch up",
    "a leader is elected",
    "a stable leader",
    "no follower is stuck",
    "learners are promoted",
)
ASSERTION_FAILS = "no impossible state (AssertionError)"


def _valid(raft: Raft, wanted: ConfChange) -> str:
    try:
        members.change(raft.membership, wanted)
    except InvalidSpec as error:
        return error.message
    return ""


def _takes_changes(raft: Raft) -> bool:
    return raft.config.dynamic and raft.role is Role.LEADER and raft.is_voter


@bug(
    "M01",
    "a leader changes the membership before it has committed anything",
    caught_by=SPLIT,
    changes="swarm.raft.reconfigure.refusal",
    rule="the single-server bug of 2015",
    report="https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E",
)
def _change_before_own_commit(original: Any, raft: Raft, wanted: ConfChange) -> str:
    if _takes_changes(raft) and raft.log.term_at(raft.log.committed) != raft.term:
        own = [entry for entry in raft.log.entries() if entry.term == raft.term]
        under_way = any(entry.kind is EntryKind.CONFIG for entry in own)
        return "raft: another change is under way" if under_way else _valid(raft, wanted)
    return str(original(raft, wanted))


@bug(
    "M02",
    "a change may be proposed while another is under way",
    caught_by=SPLIT,
    changes="swarm.raft.reconfigure.refusal",
    rule="THESIS 4.1: one change at a time",
    report="https://github.com/etcd-io/raft/blob/main/raft.go",
)
def _changes_overlap(original: Any, raft: Raft, wanted: ConfChange) -> str:
    pending, raft.pending_change = raft.pending_change, 0
    try:
        return str(original(raft, wanted))
    finally:
        raft.pending_change = pending


bug(
    "M03",
    "a member with an unapplied membership change starts an election",
    caught_by=SPLIT,
    changes="swarm.raft.candidate._is_informed",
    rule="no election while a committed membership change is not applied",
    report="https://github.com/etcd-io/etcd/pull/7625",
    equivalent="an owner takes all of Raft's work at the end of every step, so that between "
    "steps, when ticks and messages come, all that is committed is applied: the rule never has "
    "anything to forbid. Only on a disk whose keys are not durable yet is no work taken, and "
    "then the log is empty",
)(lambda *_: True)


@bug(
    "M05",
    "while joint, the new half alone decides",
    caught_by=SPLIT,
    changes="swarm.raft.quorum.tally",
    also={"swarm.raft.raft.Raft.track_members": then_set(outgoing_voting=())},
    rule="THESIS 4.3: separate majorities from both configurations",
)
def _new_half_decides(_: Any, votes: Mapping[int, bool], membership: Membership) -> VoteResult:
    return quorum._tally(votes, membership.voters)


@bug(
    "M06",
    "a joint configuration is left at the first attempt or never",
    caught_by=STALLED,
    changes="swarm.raft.reconfigure.leave_joint",
    rule="every leader tries until the joint configuration has ended",
    report="https://github.com/etcd-io/etcd/issues/12359",
)
def _joint_is_left_once(original: Any, raft: Raft) -> None:
    log = raft.log
    if log.compacted_index < log.applied and log.entry(log.applied).kind is EntryKind.CONFIG:
        original(raft)


@bug(
    "M07",
    "a leader that was removed stays",
    caught_by=(*STALLED, "quorums overlap", ASSERTION_FAILS),
    changes="swarm.raft.reconfigure.apply",
    rule="THESIS 4.2.2: it steps down once the change is committed",
    report="https://github.com/etcd-io/etcd/issues/11038",
)
def _removed_leader_stays(_: Any, raft: Raft, committed: Sequence[Entry]) -> None:
    for entry in committed:
        if entry.kind is EntryKind.CONFIG:
            after = reconfigure.outcome(raft, raft.membership, entry)
            if after is not None:
                reconfigure._put_in_force(raft, after)
    reconfigure.leave_joint(raft)


@bug(
    "M09",
    "vote requests of removed servers are handled like those of members",
    caught_by=("live leaders keep their followers", *STALLED),
    changes="swarm.raft.step._adopt_term",
    rule="THESIS 4.2.3: disruptive servers",
    report="https://github.com/hashicorp/raft/issues/524",
)
def _removed_members_disrupt(original: Any, raft: Raft, message: RaftMessage) -> bool:
    if isinstance(message, RequestVote) and message.source not in raft.peers:
        message = replace(message, transfer=True)
    return bool(original(raft, message))


def _accept_repeated_change(original: Any, raft: Raft, before: Membership, entry: Entry) -> Any:
    try:
        return members.change(before, members.decode_change(entry.data))
    except InvalidSpec:
        return before if raft.role is Role.LEADER else original(raft, before, entry)


@bug(
    "M11",
    "a leader applies a membership change as soon as it is in its log",
    caught_by=(*SPLIT, ASSERTION_FAILS),
    changes="swarm.raft.reconfigure.propose",
    also={"swarm.raft.reconfigure.outcome": _accept_repeated_change},
    rule="a change takes effect when it is applied: an uncommitted one can be truncated",
    report="https://datafuselabs.github.io/openraft/effective-membership.html",
)
def _change_at_once(original: Any, raft: Raft, wanted: ConfChange) -> Any:
    before = raft.membership
    index = original(raft, wanted)
    if index is not None:
        raft.adopt(members.change(before, wanted))
        raft.track_members()
    return index


@bug(
    "M13",
    "a newcomer counts as caught up from the start",
    caught_by=STALLED,
    changes="swarm.raft.progress.Progress.update_round",
    rule="THESIS 4.2.1: catch up before voting",
    report="https://github.com/ongardie/dissertation",
    equivalent="only a matter of time: a group that waits for a newcomer's log waits no longer "
    "than the newcomer needs to get it. Raft promotes nobody by itself, and whoever does may do "
    "so early, as Docker's swarm, whose managers vote from their first entry on",
)
def _caught_up_at_once(_: Any, progress: Progress, last: int, ticks: int, limit: int) -> None:
    progress.caught_up = True


@bug(
    "M14",
    "any leader makes any change at any time",
    caught_by=SPLIT,
    changes="swarm.raft.reconfigure.refusal",
    rule="THESIS 4.1; the single-server bug of 2015",
    report="https://github.com/rethinkdb/rethinkdb/issues/5289",
)
def _any_change_at_any_time(_: Any, raft: Raft, wanted: ConfChange) -> str:
    if not _takes_changes(raft):
        return "raft: only the leader changes the membership"
    return _valid(raft, wanted)


bug(
    "M15",
    "a restart doesn't commit the changes that its log proves to be committed",
    caught_by=SPLIT,
    changes="swarm.raft.log.Log.commit_proven_changes",
    rule="a restart is at most one change behind",
    equivalent="a member of ours writes entries and commit index as one record, and a leader "
    "appends a change only once the one before it is applied: whatever brings the second says that "
    "the first is committed, and both are on the disk together. The rule is for owners that store "
    "the commit index apart, or not at all",
)(lambda *_: None)


@bug(
    "M16",
    "learners' acknowledgements count",
    caught_by=SPLIT,
    changes="swarm.raft.raft.Raft.track_members",
    rule="THESIS 4.2.1: a learner is not counted for commitment",
)
def _learners_count(original: Any, raft: Raft) -> None:
    original(raft)
    raft.voting = tuple(
        raft.progress[id] for id in (*raft.membership.voters, *raft.membership.learners)
    )


@bug(
    "M17",
    "the old majority is enough after a voter is added",
    caught_by=SPLIT,
    changes="swarm.raft.leader.maybe_commit",
    rule="THESIS 4.1: majorities of the configuration in force",
)
def _old_majority_is_enough(_: Any, raft: Raft) -> None:
    held = sorted(seen.match for seen in raft.voting)
    needed = quorum.majority(len(raft.config.members))
    index = held[max(0, len(held) - needed)]
    if index > raft.log.committed and raft.log.term_at(index) == raft.term:
        raft.log.commit_to(index)
        raft.append_due = raft.rare_output_due = True


bug(
    "M18",
    "a demoted voter is forgotten, not made a learner",
    caught_by=("members agree on the configuration", *STALLED),
    changes="swarm.raft.membership._leave",
    rule="staged learners join when the joint configuration is left",
    report="https://github.com/etcd-io/raft/blob/main/confchange/confchange.go",
)(lambda original, membership: original(replace(membership, learners_next=())))


bug(
    "M19",
    "a new leader doesn't wait for changes that its predecessors left",
    caught_by=SPLIT,
    changes="swarm.raft.raft.Raft.become_leader",
    rule="any entry not applied yet may be a change",
    report="https://github.com/etcd-io/raft/blob/main/raft.go",
    equivalent="a leader proposes no change before it has committed an entry of its own term, and "
    "with it all that its predecessors left; what is committed is applied by the end of the step. "
    "The index that is waited for is always reached by then",
)(then_set(pending_change=0))


bug(
    "M20",
    "a member without a vote starts elections",
    caught_by=("only voters start elections", *SPLIT, *STALLED, ASSERTION_FAILS),
    changes="swarm.raft.candidate.may_campaign",
    rule="THESIS 4.2.1: only voters start elections",
)(lambda _, raft: raft.membership.voters)
