"""Planted bugs in Raft's log replication, commit rules and flow control (group R).

`@bug` replaces the functions listed in `changes` with the decorated function, which receives the
original as its first argument. `caught_by` lists the invariants that should detect the bug.
`equivalent` explains why a bug can't be detected. PAPER is the Raft paper (Ongaro and Ousterhout).

Source: the report linked from each bug; PAPER 5.3, 5.4, figures 2 and 8; etcd-io/raft tracker/.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from simswarm.hunt.mutants.examples import WRONG_COMMITS, WRONG_LOGS
from simswarm.hunt.mutants.patch import bug
from simswarm.swarm.raft import Role, leader
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    RaftMessage,
)
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.step import RULES

STALLED = ("members catch up", "progress", "a leader is elected", "no follower is stuck")
"""The liveness invariants that stalled replication violates."""
ASSERTION_FAILS = ("no impossible state (AssertionError)",)


@bug(
    "R05",
    "stale rejections move a follower's progress back",
    caught_by=(*ASSERTION_FAILS, *STALLED),
    changes="swarm.raft.leader._on_append_rejected",
    rule="a stale rejection changes nothing",
    report="https://github.com/etcd-io/etcd/pull/1207",
)
def _accept_stale_rejections(
    _: Any, raft: Raft, message: AppendEntriesReply, progress: Progress
) -> None:
    progress.next = min(message.hint_index, raft.log.last_index) + 1


bug(
    "R08",
    "no empty entry at the start of a term",
    caught_by=("a term begins with an entry", *STALLED),
    changes="swarm.raft.leader.start_leadership",
    rule="PAPER section 8: a no-op at the start of a term",
    report="https://github.com/RedisLabs/redisraft/pull/22",
)(lambda _, raft: raft.become_leader())


bug(
    "R09",
    "no probe is sent while the window is full",
    caught_by=STALLED,
    changes="swarm.raft.leader._send_append",
    rule="with a full in-flight window, each heartbeat response still triggers a probe",
    report="https://github.com/etcd-io/etcd/pull/7042",
)(
    lambda original, raft, peer, progress: (
        not progress.is_full() and bool(original(raft, peer, progress))
    )
)


@bug(
    "R13",
    "an empty append has the wrong previous log index",
    caught_by=("appends come from the log",),
    changes="swarm.raft.leader._send_append",
    rule="PAPER fig. 2: prevLogIndex precedes the new entries",
    report="https://github.com/mofa-org/mofa/issues/1126",
)
def _send_empty_append_with_wrong_index(
    original: Any, raft: Raft, peer: int, progress: Progress
) -> bool:
    log = raft.log
    if progress.paused or progress.next <= log.last_index:
        return bool(original(raft, peer, progress))
    raft.send(AppendEntries(raft.term, raft.id, peer, progress.next, raft.term, log.committed))
    progress.sent_commit = log.committed
    return True


@bug(
    "R15",
    "after a rejection the leader goes back one entry",
    caught_by=("few probes per term", *STALLED),
    changes="swarm.raft.leader._on_append_rejected",
    rule="PAPER 5.3, end: backtrack by one term per rejection, not by one entry",
    report="https://github.com/etcd-io/raft/blob/main/raft.go",
)
def _backtrack_one_entry_per_rejection(
    _: Any, raft: Raft, message: AppendEntriesReply, progress: Progress
) -> None:
    if progress.on_rejected(message.index, message.index - 1):
        leader._send_append(raft, message.source, progress)


bug(
    "R18",
    "rejections are ignored",
    caught_by=STALLED,
    changes="swarm.raft.leader._on_append_rejected",
    rule="PAPER fig. 2: on inconsistency decrement nextIndex and retry",
)(lambda *_: None)


@bug(
    "R19",
    "heartbeat responses don't trigger retransmission",
    caught_by=STALLED,
    changes="swarm.raft.leader.on_heartbeat_reply",
    rule="PAPER 5.3: retries indefinitely",
)
def _skip_retransmission_on_heartbeat_response(
    _: Any, raft: Raft, message: LeaderHeartbeatReply
) -> None:
    raft.progress[message.source].last_contact = raft.ticks


@bug(
    "R24",
    "heartbeats carry no commit index",
    caught_by=STALLED,
    changes="swarm.raft.leader._send_heartbeats",
    rule="PAPER fig. 2: leaderCommit in heartbeats too",
)
def _send_heartbeat_without_commit_index(_: Any, raft: Raft) -> None:
    for peer in raft.peers:
        raft.send(LeaderHeartbeat(raft.term, raft.id, peer, 0))


@bug(
    "R01",
    "a stale append truncates the follower's log",
    caught_by=("followers store what matches", *WRONG_LOGS, *ASSERTION_FAILS),
    changes="swarm.raft.log.Log.merge",
    rule="PAPER fig. 2, AppendEntries 3: truncate only at a conflicting entry",
    report="https://github.com/ktoso/akka-raft/issues/66",
    rare=True,
)
def _truncate_log_on_stale_append(original: Any, log: Log, entries: Sequence[Entry]) -> None:
    if entries and log.committed < entries[0].index <= log.last_index:
        log._truncate(entries[0].index)
    original(log, entries)


@bug(
    "R03",
    "a follower commits up to its own last entry",
    caught_by=("followers commit only what matches",),
    changes="swarm.raft.follower.on_append",
    rule="PAPER fig. 2, AppendEntries 5: the last new entry",
    report="https://github.com/atomix/copycat/issues/265",
)
def _commit_up_to_own_last_index(original: Any, raft: Raft, message: AppendEntries) -> None:
    original(raft, message)
    log = raft.log
    if log.term_at(message.previous_index) == message.previous_term:
        log.commit_to(min(message.commit, log.last_index))


@bug(
    "R04",
    "a follower acknowledges its last index instead of the appended entries",
    caught_by=("followers acknowledge what matches",),
    changes="swarm.raft.follower._acknowledge_append",
    rule="a successful response acknowledges only the entries of its request",
    report="https://github.com/microsoft/CCF/pull/6001",
)
def _acknowledge_own_last_index(_: Any, raft: Raft, source: int, index: int) -> None:
    raft.send_durable(AppendEntriesReply(raft.term, raft.id, source, raft.log.last_index))


@bug(
    "R11",
    "truncated entries remain in the in-memory log",
    caught_by=(
        "followers store what matches",
        *WRONG_LOGS,
        *ASSERTION_FAILS,
        "members catch up",
        "progress",
    ),
    changes="swarm.raft.log.Log._truncate",
    rule="cached indexes are truncated with the log",
    report="https://github.com/cockroachdb/cockroach/pull/63475",
)
def _keep_truncated_entries(_: Any, log: Log, index: int) -> None:
    kept = log.last_index = index - 1
    log.submitted_index = min(log.submitted_index, kept)
    log.persisted = min(log.persisted, kept)
    for write in log._writes:
        write.durable_index = min(write.durable_index, kept)


@bug(
    "R12",
    "heartbeats carry the leader's commit index, even beyond the follower's match",
    caught_by=(
        "heartbeats commit only what matches",
        "no conflict with committed entries",
        "state machine safety",
        *ASSERTION_FAILS,
    ),
    changes="swarm.raft.leader._send_heartbeats",
    rule="a heartbeat's commit index is at most the follower's match index",
    report="https://github.com/etcd-io/etcd/issues/13509",
)
def _send_heartbeat_with_uncapped_commit_index(_: Any, raft: Raft) -> None:
    for peer in raft.peers:
        raft.send(LeaderHeartbeat(raft.term, raft.id, peer, raft.log.committed))


@bug(
    "R17",
    "a conflicting entry is not deleted",
    caught_by=("followers store what matches", *WRONG_LOGS),
    changes="swarm.raft.log.Log.merge",
    rule="PAPER fig. 2, AppendEntries 3: delete conflicting entries",
)
def _keep_conflicting_entry(original: Any, log: Log, entries: Sequence[Entry]) -> None:
    original(log, [entry for entry in entries if entry.index > log.last_index])


@bug(
    "R21",
    "appends from earlier terms are accepted",
    caught_by=("outdated messages change nothing", *WRONG_LOGS, *ASSERTION_FAILS),
    changes="swarm.raft.step._on_stale_term_message",
    rule="PAPER fig. 2, AppendEntries 1",
)
def _accept_stale_appends(original: Any, raft: Raft, message: RaftMessage) -> None:
    rule = RULES[raft.role].get(type(message))
    if isinstance(message, AppendEntries) and rule is not None:
        rule(raft, message)
    else:
        original(raft, message)


@bug(
    "R22",
    "acknowledgements of earlier terms are counted",
    caught_by=("outdated messages change nothing", *WRONG_COMMITS, *WRONG_LOGS, *ASSERTION_FAILS),
    changes="swarm.raft.step._on_stale_term_message",
    rule="PAPER 5.1: stale terms are rejected",
    report="https://github.com/etcd-io/raft/blob/main/testdata/"
    "async_storage_writes_append_aba_race.txt",
)
def _count_stale_acknowledgements(original: Any, raft: Raft, message: RaftMessage) -> None:
    if isinstance(message, AppendEntriesReply) and raft.role is Role.LEADER:
        if message.source in raft.progress:
            leader.on_append_reply(raft, message)
    else:
        original(raft, message)


@bug(
    "R23",
    "sent entries count as replicated",
    caught_by=(
        "leaders commit only what a quorum stores",
        "match indexes are acknowledged",
        *WRONG_COMMITS,
        *ASSERTION_FAILS,
    ),
    changes="swarm.raft.progress.Progress.on_sent",
    rule="PAPER fig. 2: matchIndex is known to be replicated",
)
def _count_sent_entries_as_replicated(original: Any, progress: Progress, entries: int) -> None:
    original(progress, entries)
    if entries and progress.inflight:
        progress.on_acknowledged(progress.inflight[-1])
