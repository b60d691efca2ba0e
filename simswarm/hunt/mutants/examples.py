"""Classic mistakes in implementing Raft, which a user can plant to see a test or a hunt fail.

`@bug` replaces the functions listed in `changes` with the decorated function, which receives the
original as its first argument. `caught_by` lists the invariants that should detect the bug. The
first letter of an id names its subject: elections (E), replication (R), disks (D), snapshots (N)
or membership (M).

Source: the rule and the report that each bug names. PAPER is the Raft paper, and THESIS is
Ongaro's dissertation.
"""

from __future__ import annotations

from typing import Any

from simswarm.hunt.mutants.patch import bug
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import HardState, follower, leader, quorum
from simswarm.swarm.raft.membership import ConfChange
from simswarm.swarm.raft.messages import AppendEntries, AppendEntriesReply, InstallSnapshot
from simswarm.swarm.raft.quorum import VoteResult
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.rawnode import RawNode

UNSAFE_VOTES = (
    "one vote per term",
    "durable before acknowledged",
    "election safety",
    "leader completeness",
    "elected by a majority",
    "no impossible state (AssertionError)",
)
WRONG_LEADERS = ("leader completeness", "state machine safety", "committed entries are durable")
WRONG_MAJORITY = (
    "elected by a majority",
    "elections follow a pre-vote",
    "election safety",
    "committed entries are durable",
)
WRONG_LOGS = (
    "log matching",
    "leader completeness",
    "state machine safety",
    "committed entries are durable",
    "durable index is correct",
    "durable before acknowledged",
    "no conflict with committed entries",
    "entries come from leaders",
    "only elected leaders are followed",
    "follower progress is correct",
)
WRONG_COMMITS = (
    "committed entries are durable",
    "commits need a current-term entry",
    "state machine safety",
    "leader completeness",
)
PREMATURE_DURABILITY = (
    "durable index is correct",
    "durable before acknowledged",
    "committed entries are durable",
    "one vote per term",
)
UNCHECKED = {"swarm.raft.raft.Raft.check_invariants": lambda *_: None}
"""Disables Raft's internal assertions, so that the hunt's own checks must detect the bug."""
ASSERTION_FAILS = "no impossible state (AssertionError)"
DATA_LOSS = (
    "committed entries are durable",
    "state machine safety",
    "leader completeness",
    "log matching",
    "durable index is correct",
    "durable before acknowledged",
    "no conflict with committed entries",
    "snapshots retain later entries",
    "entries come from leaders",
    ASSERTION_FAILS,
    "no impossible state (StorageCorrupt)",
    "no impossible state (IndexError)",
)
SPLIT_BRAIN = (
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


@bug(
    "E01",
    "a vote is not stored",
    caught_by=UNSAFE_VOTES,
    changes="swarm.raft.rawnode.RawNode._take_hard_state",
    rule="PAPER fig. 2: votedFor is persistent",
    report="https://github.com/seaweedfs/raft/pull/9",
    rare=True,
)
def _skip_persisting_vote(original: Any, node: RawNode, *args: Any) -> HardState | None:
    state = original(node, *args)
    return HardState(state.term, 0, state.commit) if state else None


@bug(
    "E05",
    "duplicate replies from one voter count as separate votes",
    caught_by=(*WRONG_MAJORITY, "a leader is elected"),
    changes="swarm.raft.raft.Raft.record_vote",
    rule="PAPER 5.2: votes from a majority of servers",
    report="https://github.com/ktoso/akka-raft/issues/45",
)
def _count_duplicate_votes(_: Any, raft: Raft, voter: int, granted: bool) -> VoteResult:
    raft.votes[voter + 1000 * len(raft.votes)] = granted
    yes = sum(raft.votes.values())
    return quorum.vote_result(yes, len(raft.votes) - yes, len(raft.membership.voters))


bug(
    "E23",
    "the longer log wins, whatever its terms",
    caught_by=("only up-to-date logs get votes", *WRONG_LEADERS),
    changes="swarm.raft.log.Log.is_up_to_date",
    rule="PAPER 5.4.1: the later term, then the longer log",
)(lambda _, log, index, term: index >= log.last_index)


@bug(
    "R02",
    "the previous entry is not compared",
    caught_by=("followers reject what doesn't match", *WRONG_LOGS),
    changes="swarm.raft.follower.on_append",
    rule="PAPER fig. 2, AppendEntries 2",
)
def _skip_previous_entry_check(original: Any, raft: Raft, message: AppendEntries) -> None:
    term = raft.log.term_at(message.previous_index)
    if term is not None:
        message = replace(message, previous_term=term)
    original(raft, message)


@bug(
    "R06",
    "entries of earlier terms are committed by counting",
    caught_by=WRONG_COMMITS,
    changes="swarm.raft.leader.maybe_commit",
    rule="PAPER 5.4.2, fig. 8",
    report="https://github.com/etcd-io/raft/blob/main/log.go",
    rare=True,
)
def _commit_entries_of_earlier_terms(_: Any, raft: Raft) -> None:
    index = quorum.committed_index([progress.match for progress in raft.voting])
    if raft.outgoing_voting:
        index = min(
            index, quorum.committed_index([progress.match for progress in raft.outgoing_voting])
        )
    if raft.log.commit_to(index):
        raft.append_due = True


@bug(
    "R20",
    "a single acknowledgement commits an entry",
    caught_by=WRONG_COMMITS,
    changes="swarm.raft.leader.maybe_commit",
    rule="PAPER 5.3: a majority",
    rare=True,
)
def _commit_on_first_acknowledgement(_: Any, raft: Raft) -> None:
    index = max(progress.match for progress in raft.progress.values())
    if index > raft.log.committed and raft.log.term_at(index) == raft.term:
        raft.log.commit_to(index)
        raft.append_due = True


@bug(
    "D01",
    "a leader counts its own entry before it is durable",
    caught_by=("leaders commit only what a quorum stores", *PREMATURE_DURABILITY),
    changes="swarm.raft.leader.append",
    also={**UNCHECKED, "swarm.raft.leader.on_persisted": lambda _, raft: leader.maybe_commit(raft)},
    rule="THESIS 10.2.1: a leader counts its own entry once it is durable",
    report="https://github.com/etcd-io/etcd/issues/14370",
)
def _count_own_entry_before_durable(original: Any, raft: Raft, *args: Any) -> int:
    index: int = original(raft, *args)
    raft.progress[raft.id].match = index
    return index


bug(
    "D03",
    "messages are sent before the disk write completes",
    caught_by=PREMATURE_DURABILITY,
    changes="swarm.raft.raft.Raft.send_durable",
    rule="PAPER fig. 2: persistent before responding",
    report="https://github.com/etcd-io/raft/blob/main/doc.go",
    rare=True,
)(lambda _, raft, message: raft.send(message))


bug(
    "D14",
    "an acknowledgement doesn't wait for the disk",
    caught_by=PREMATURE_DURABILITY,
    changes="swarm.raft.follower._acknowledge_append",
    rule="PAPER fig. 2: persistent before responding",
    rare=True,
)(lambda _, raft, source, index: raft.send(AppendEntriesReply(raft.term, raft.id, source, index)))


def install_snapshot(raft: Raft, message: InstallSnapshot) -> None:
    """Replace a follower's log with a snapshot, without any of the checks that Raft requires."""
    snapshot = raft.snapshot = raft.pending_snapshot = message.snapshot
    raft.log.restore(snapshot)
    raft.adopt(snapshot.membership)
    raft.needs_slow_path = True
    follower._acknowledge_append(raft, message.source, snapshot.index)


@bug(
    "N01",
    "a snapshot discards the whole log, even the entries after it",
    caught_by=DATA_LOSS,
    changes="swarm.raft.follower.on_snapshot",
    rule="PAPER fig. 13, InstallSnapshot 6: keep the entries after the snapshot",
    report="https://github.com/camunda/camunda/issues/6092",
)
def _discard_entries_after_snapshot(original: Any, raft: Raft, message: InstallSnapshot) -> None:
    log = raft.log
    snapshot = message.snapshot
    if log.committed < snapshot.index and log.term_at(snapshot.index) == snapshot.term:
        follower.record_leader_contact(raft, message.source)
        install_snapshot(raft, message)
    else:
        original(raft, message)


@bug(
    "M02",
    "a change may be proposed while another is under way",
    caught_by=SPLIT_BRAIN,
    changes="swarm.raft.reconfigure.get_refusal_reason",
    rule="THESIS 4.1: one change at a time",
    report="https://github.com/etcd-io/raft/blob/main/raft.go",
)
def _allow_overlapping_changes(original: Any, raft: Raft, change: ConfChange) -> str:
    pending = raft.pending_change
    raft.pending_change = 0
    try:
        return str(original(raft, change))
    finally:
        raft.pending_change = pending
