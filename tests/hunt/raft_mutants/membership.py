"""Planted bugs in Raft's membership changes (group M).

`@bug` replaces the functions listed in `changes` with the decorated function, which receives the
original as its first argument. `caught_by` lists the invariants that should detect the bug.

Source: the report linked from each bug; THESIS 4; etcd-io/raft confchange/, doc.go;
https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.hunt.mutants.examples import SPLIT_BRAIN
from simswarm.hunt.mutants.patch import bug
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import Entry, EntryKind, Role, quorum, reconfigure
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.membership import ConfChange
from simswarm.swarm.raft.messages import Membership, RaftMessage, RequestVote
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raft.quorum import VoteResult
from simswarm.swarm.raft.raft import Raft
from tests.hunt.raft_mutants.helpers import set_attributes_after_call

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


def _find_validation_error(raft: Raft, change: ConfChange) -> str:
    try:
        members.change(raft.membership, change)
    except InvalidSpec as error:
        return error.message
    return ""


def _can_accept_changes(raft: Raft) -> bool:
    return raft.config.dynamic and raft.role is Role.LEADER and raft.is_voter


@bug(
    "M01",
    "a leader changes the membership before it has committed anything",
    caught_by=SPLIT_BRAIN,
    changes="swarm.raft.reconfigure.get_refusal_reason",
    rule="the single-server bug of 2015",
    report="https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E",
)
def _change_membership_before_first_commit(original: Any, raft: Raft, change: ConfChange) -> str:
    if _can_accept_changes(raft) and raft.log.term_at(raft.log.committed) != raft.term:
        own = [entry for entry in raft.log.entries() if entry.term == raft.term]
        under_way = any(entry.kind is EntryKind.CONFIG for entry in own)
        return (
            "raft: another change is under way"
            if under_way
            else _find_validation_error(raft, change)
        )
    return str(original(raft, change))


bug(
    "M03",
    "a member with an unapplied membership change starts an election",
    caught_by=SPLIT_BRAIN,
    changes="swarm.raft.candidate._is_latest_config_applied",
    rule="no election while a committed membership change is not applied",
    report="https://github.com/etcd-io/etcd/pull/7625",
    equivalent="the caller processes all of Raft's pending work at the end of every step, so "
    "every committed entry is applied before the next tick or message arrives, and "
    "the rule never applies. Work is deferred only while the disk's encryption keys "
    "are not yet durable, and then the log is empty",
)(lambda *_: True)


@bug(
    "M05",
    "in a joint configuration, only the new voters form the quorum",
    caught_by=(
        "elections follow a pre-vote",
        "leaders commit only what a quorum stores",
        *SPLIT_BRAIN,
    ),
    changes="swarm.raft.quorum.tally",
    also={"swarm.raft.raft.Raft.track_members": set_attributes_after_call(outgoing_voting=())},
    rule="THESIS 4.3: separate majorities from both configurations",
)
def _count_only_new_voters(_: Any, votes: Mapping[int, bool], membership: Membership) -> VoteResult:
    return quorum._tally_voter_set(votes, membership.voters)


@bug(
    "M06",
    "leaving a joint configuration is never retried",
    caught_by=STALLED,
    changes="swarm.raft.reconfigure.leave_joint",
    rule="every leader tries until the joint configuration has ended",
    report="https://github.com/etcd-io/etcd/issues/12359",
)
def _never_retry_leaving_joint_config(original: Any, raft: Raft) -> None:
    log = raft.log
    if log.compacted_index < log.applied and log.entry(log.applied).kind is EntryKind.CONFIG:
        original(raft)


@bug(
    "M07",
    "a removed leader doesn't step down",
    caught_by=(*STALLED, "quorums overlap", ASSERTION_FAILS),
    changes="swarm.raft.reconfigure.apply",
    rule="THESIS 4.2.2: a removed leader steps down once the change is committed",
    report="https://github.com/etcd-io/etcd/issues/11038",
)
def _keep_leading_after_removal(_: Any, raft: Raft, committed: Sequence[Entry]) -> None:
    for entry in committed:
        if entry.kind is EntryKind.CONFIG:
            after = reconfigure.compute_next_config(raft, raft.membership, entry)
            if after is not None:
                reconfigure._switch_to_config(raft, after)
    reconfigure.leave_joint(raft)


@bug(
    "M09",
    "vote requests of removed servers are handled like those of members",
    caught_by=("live leaders keep their followers", *STALLED),
    changes="swarm.raft.step._adopt_term",
    rule="THESIS 4.2.3: disruptive servers",
    report="https://github.com/hashicorp/raft/issues/524",
)
def _accept_vote_requests_from_removed_members(
    original: Any, raft: Raft, message: RaftMessage
) -> bool:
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
    caught_by=(*SPLIT_BRAIN, ASSERTION_FAILS),
    changes="swarm.raft.reconfigure.propose",
    also={"swarm.raft.reconfigure.compute_next_config": _accept_repeated_change},
    rule="a change takes effect when it is applied: an uncommitted one can be truncated",
    report="https://datafuselabs.github.io/openraft/effective-membership.html",
)
def _apply_change_on_append(original: Any, raft: Raft, change: ConfChange) -> Any:
    before = raft.membership
    index = original(raft, change)
    if index is not None:
        raft.adopt(members.change(before, change))
        raft.track_members()
    return index


@bug(
    "M13",
    "a new member is immediately treated as caught up",
    caught_by=STALLED,
    changes="swarm.raft.progress.Progress.update_catch_up_round",
    rule="THESIS 4.2.1: catch up before voting",
    report="https://github.com/ongardie/dissertation",
    equivalent="this affects only timing: the group waits no longer than the new member needs to "
    "catch up. Raft never promotes a learner by itself, and callers may promote "
    "early, as Docker Swarm does: its managers vote from their first entry on",
)
def _treat_new_member_as_caught_up(
    _: Any, progress: Progress, last: int, ticks: int, limit: int
) -> None:
    progress.caught_up = True


@bug(
    "M14",
    "a leader accepts membership changes without checking preconditions",
    caught_by=SPLIT_BRAIN,
    changes="swarm.raft.reconfigure.get_refusal_reason",
    rule="THESIS 4.1; the single-server bug of 2015",
    report="https://github.com/rethinkdb/rethinkdb/issues/5289",
)
def _accept_change_without_validation(_: Any, raft: Raft, change: ConfChange) -> str:
    if not _can_accept_changes(raft):
        return "raft: only the leader changes the membership"
    return _find_validation_error(raft, change)


bug(
    "M15",
    "a restart doesn't commit the changes that its log proves to be committed",
    caught_by=SPLIT_BRAIN,
    changes="swarm.raft.log.Log.commit_proven_changes",
    rule="a restarted member is at most one membership change behind",
    equivalent="entries and the commit index are written in one record, and a leader appends a "
    "change only after the previous change is applied. The message that carries the "
    "second change therefore also commits the first, and both are persisted together. "
    "The rule matters only if the commit index is stored separately or not at all",
)(lambda *_: None)


@bug(
    "M16",
    "learners' acknowledgements count",
    caught_by=(
        "leaders commit only what a quorum stores",
        "leaders commit what a quorum stores",
        *SPLIT_BRAIN,
    ),
    changes="swarm.raft.raft.Raft.track_members",
    rule="THESIS 4.2.1: a learner is not counted for commitment",
)
def _count_learners_for_commit(original: Any, raft: Raft) -> None:
    original(raft)
    raft.voting = tuple(
        raft.progress[id] for id in (*raft.membership.voters, *raft.membership.learners)
    )


@bug(
    "M17",
    "the old majority is enough after a voter is added",
    caught_by=(
        "leaders commit only what a quorum stores",
        "leaders commit what a quorum stores",
        *SPLIT_BRAIN,
    ),
    changes="swarm.raft.leader.maybe_commit",
    rule="THESIS 4.1: majorities of the current configuration",
)
def _commit_with_old_majority(_: Any, raft: Raft) -> None:
    match_indexes = sorted(progress.match for progress in raft.voting)
    needed = quorum.majority(len(raft.config.members))
    index = match_indexes[max(0, len(match_indexes) - needed)]
    if index > raft.log.committed and raft.log.term_at(index) == raft.term:
        raft.log.commit_to(index)
        raft.append_due = raft.needs_slow_path = True


bug(
    "M18",
    "a demoted voter is forgotten, not made a learner",
    caught_by=("members agree on the configuration", *STALLED),
    changes="swarm.raft.membership._leave_joint_config",
    rule="staged learners join when the joint configuration is left",
    report="https://github.com/etcd-io/raft/blob/main/confchange/confchange.go",
)(lambda original, membership: original(replace(membership, learners_next=())))


bug(
    "M19",
    "a new leader doesn't wait for pending membership changes of earlier terms",
    caught_by=SPLIT_BRAIN,
    changes="swarm.raft.raft.Raft.become_leader",
    rule="any unapplied entry may be a membership change",
    report="https://github.com/etcd-io/raft/blob/main/raft.go",
    equivalent="a leader proposes no change until it has committed an entry of its own term, "
    "which also commits all entries of its predecessors. Committed entries are "
    "applied by the end of the step, so the awaited index has always been reached",
)(set_attributes_after_call(pending_change=0))


bug(
    "M20",
    "a non-voting member starts elections",
    caught_by=("only voters start elections", *SPLIT_BRAIN, *STALLED, ASSERTION_FAILS),
    changes="swarm.raft.candidate.may_campaign",
    rule="THESIS 4.2.1: only voters start elections",
)(lambda _, raft: raft.membership.voters)
