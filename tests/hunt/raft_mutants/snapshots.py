"""Planted bugs in Raft's log compaction and snapshots (group N).

`@bug` replaces the functions listed in `changes` with the decorated function, which receives the
original as its first argument. `caught_by` lists the invariants that should detect the bug.

Source: the report linked from each bug; PAPER section 7; THESIS 5; etcd-io/raft raft.go (restore).
"""

from __future__ import annotations

from typing import Any

from simswarm.hunt.mutants.examples import DATA_LOSS, install_snapshot
from simswarm.hunt.mutants.patch import Patch, bug, patched_bug
from simswarm.swarm.base.effects import WriteMode
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import follower
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    Membership,
    RaftMessage,
    Snapshot,
)
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.rawnode import RawNode
from simswarm.swarm.raftmember.group import Capture
from simswarm.swarm.raftmember.snapshots import (
    SnapshotReceiver,
    Snapshotter,
    _SnapshotOrigin,
    encode_snapshot_records,
    snapshot_file_name,
)
from simswarm.swarm.wire.consensus import SnapshotChunk

WRONG_STATES = (
    "snapshots match the log",
    "applied entries match the log",
    "linearizable",
    "state machine safety",
    *DATA_LOSS,
)
WRONG_MEMBERS = (
    "members agree on the configuration",
    "snapshots match the log",
    "elected by a majority",
    "committed entries are durable",
    "members catch up",
)
STALLED = ("members catch up", "progress", "a leader is elected", "no follower is stuck")
MAX_SNAPSHOT_BYTES = 256
"""The size of the largest snapshot that is still sent with bug N11."""


@bug(
    "N02",
    "conflicting entries stay in the log after a snapshot",
    caught_by=("snapshots replace other logs", *DATA_LOSS),
    changes="swarm.raft.log.Log.restore",
    rule="PAPER fig. 13, InstallSnapshot 7: discard the entire log",
    report="https://github.com/databendlabs/openraft/pull/753",
)
def _keep_conflicting_entries_after_snapshot(original: Any, log: Log, snapshot: Snapshot) -> None:
    behind = log.entries(snapshot.index + 1) if log.last_index > snapshot.index else ()
    persisted = log.persisted
    original(log, snapshot)
    for entry in behind:
        log.append(entry)
    log.submitted_index = log.last_index
    log.persisted = min(max(persisted, log.persisted), log.last_index)


@patched_bug(
    "N03",
    "a snapshot contains the initial configuration",
    caught_by=WRONG_MEMBERS,
    changes="swarm.raftmember.snapshots.Snapshotter.begin",
    rule="PAPER section 7: the latest configuration is in the snapshot",
    report="https://github.com/moby/swarmkit/issues/217",
)
def _store_initial_membership_in_snapshots(patch: Patch) -> None:
    make, begin = RawNode.make_snapshot, Snapshotter.begin

    def first(raft: Raft) -> Membership:
        return Membership(tuple(sorted(raft.config.members)))

    def mutant(node: RawNode, data: bytes) -> Snapshot:
        raft = node.raft
        raft.snapshot = replace(make(node, data), membership=first(raft))
        return raft.snapshot

    def mutant_begin(
        snapshots: Snapshotter, index: int, term: int, _: Membership, capture: Capture
    ) -> None:
        begin(snapshots, index, term, first(snapshots._raw.raft), capture)

    patch.attribute(RawNode, "make_snapshot", mutant)
    patch.attribute(Snapshotter, "begin", mutant_begin)


@bug(
    "N05",
    "a compacted log accepts an append at index 0",
    caught_by=("followers store what matches", *DATA_LOSS),
    changes="swarm.raft.follower.on_append",
    rule="PAPER fig. 2, AppendEntries 2: the consistency check applies at index 0 too",
    report="https://github.com/RedisLabs/raft/issues/49",
)
def _accept_any_append_at_index_zero(original: Any, raft: Raft, message: AppendEntries) -> None:
    if message.previous_index == 0 and message.entries and raft.log.compacted_index > 0:
        follower.record_leader_contact(raft, message.source)
        for entry in message.entries:
            after = raft.log.last_index + 1
            raft.log.append(replace(entry, index=after))
        follower._acknowledge_append(raft, message.source, len(message.entries))
    else:
        original(raft, message)


bug(
    "N06",
    "the term of the last compacted entry is forgotten",
    caught_by=("candidates ask every voter", "snapshots replace other logs", *DATA_LOSS, *STALLED),
    changes="swarm.raft.log.Log.term_at",
    rule="PAPER section 7: last included term",
    report="https://github.com/hashicorp/raft/issues/86",
)(lambda original, log, index: None if index == log.compacted_index > 0 else original(log, index))


bug(
    "N07",
    "a leader waits indefinitely for the reply to a lost snapshot",
    caught_by=STALLED,
    changes="swarm.raft.leader._maybe_expire_snapshot, swarm.raft.leader.report_snapshot",
    rule="after a failed snapshot the follower is probed",
    report="https://github.com/etcd-io/etcd/issues/10225",
)(lambda *_: False)


@bug(
    "N09",
    "an old snapshot replaces a newer state",
    caught_by=WRONG_STATES,
    changes="swarm.raft.follower.on_snapshot",
    rule="PAPER section 7: a snapshot that covers only committed entries is ignored",
    report="https://github.com/etcd-io/raft/blob/main/raft.go",
)
def _install_stale_snapshot(original: Any, raft: Raft, message: InstallSnapshot) -> None:
    log, snapshot = raft.log, message.snapshot
    if snapshot.index < log.committed:
        log.committed = log.applied = min(log.applied, snapshot.index)
        log.persisted = min(log.persisted, snapshot.index)
        log.committed -= 1
        install_snapshot(raft, message)
    else:
        original(raft, message)


@bug(
    "N10",
    "a leader's snapshot is written in place, in two writes",
    caught_by=("no impossible state (StorageCorrupt)", *DATA_LOSS),
    changes="swarm.raftmember.snapshots.Snapshotter._write_snapshot",
    rule="a crash leaves the old state or the new one",
    report="https://github.com/tikv/tikv/issues/12470",
)
def _write_snapshot_in_place(
    original: Any, snapshots: Snapshotter, snapshot: Snapshot, origin: Any
) -> None:
    if origin is _SnapshotOrigin.LEADER:
        head = encode_snapshot_records(snapshot, snapshots._keys.encrypter)[:1]
        snapshots._out.write(snapshot_file_name(snapshot.index), WriteMode.REPLACE, head)
    original(snapshots, snapshot, origin)


@bug(
    "N11",
    "a large snapshot is never sent",
    caught_by=STALLED,
    changes="swarm.raft.leader._send_snapshot",
    rule="snapshots of any size are sent",
    report="https://github.com/moby/swarmkit/issues/2374",
)
def _skip_sending_large_snapshot(original: Any, raft: Raft, peer: int, progress: Progress) -> bool:
    if raft.snapshot is not None and len(raft.snapshot.data) > MAX_SNAPSHOT_BYTES:
        return False
    return bool(original(raft, peer, progress))


@bug(
    "N12",
    "a snapshot is acknowledged before it is durable",
    caught_by=DATA_LOSS,
    changes="swarm.raft.raft.Raft.send_durable",
    rule="PAPER fig. 13: write data into the snapshot file, then reply",
)
def _acknowledge_snapshot_before_durable(original: Any, raft: Raft, message: RaftMessage) -> None:
    if isinstance(message, AppendEntriesReply) and raft.pending_snapshot is not None:
        raft.send(message)
    else:
        original(raft, message)


@bug(
    "N13",
    "a snapshot's last included index is one too high",
    caught_by=WRONG_STATES,
    changes="swarm.raft.leader._send_snapshot",
    rule="PAPER section 7: last included index",
)
def _send_snapshot_with_index_off_by_one(
    original: Any, raft: Raft, peer: int, progress: Progress
) -> bool:
    snapshot = raft.snapshot
    if snapshot is not None and snapshot.index < raft.log.committed:
        after = snapshot.index + 1
        term = raft.log.term_at(after) or snapshot.term
        raft.snapshot = replace(snapshot, index=after, term=term)
    try:
        return bool(original(raft, peer, progress))
    finally:
        raft.snapshot = snapshot


@bug(
    "N14",
    "a snapshot whose last term differs counts as a prefix of the log",
    caught_by=("snapshots replace other logs", *DATA_LOSS),
    changes="swarm.raft.follower.on_snapshot",
    rule="PAPER fig. 13, InstallSnapshot 6: same index and term",
)
def _skip_snapshot_term_check(original: Any, raft: Raft, message: InstallSnapshot) -> None:
    log, snapshot = raft.log, message.snapshot
    if log.committed < snapshot.index <= log.last_index:
        follower.record_leader_contact(raft, message.source)
        log.commit_to(snapshot.index)
        follower._acknowledge_append(raft, message.source, snapshot.index)
    else:
        original(raft, message)


@bug(
    "N15",
    "the log is compacted beyond the snapshot's last index",
    caught_by=DATA_LOSS,
    changes="swarm.raft.rawnode.RawNode.compact",
    rule="PAPER section 7: up to the last included index",
)
def _compact_log_beyond_snapshot(_: Any, node: RawNode, index: int) -> None:
    log = node.raft.log
    if node.raft.snapshot is not None and log.applied > log.compacted_index:
        log.compact(log.applied)


@bug(
    "N16",
    "a received snapshot is marked durable before it is written",
    caught_by=DATA_LOSS,
    changes="swarm.raft.log.Log.restore",
    rule="only a completed write makes entries durable",
)
def _mark_unwritten_snapshot_durable(original: Any, log: Log, snapshot: Snapshot) -> None:
    original(log, snapshot)
    log.persisted = snapshot.index


@bug(
    "N17",
    "a half-received snapshot blocks all later snapshots of its sender",
    caught_by=("members catch up", "no follower is stuck", "progress"),
    changes="swarm.raftmember.snapshots.SnapshotReceiver.add_chunk",
    rule="PAPER fig. 13, InstallSnapshot 2: the first chunk begins a new snapshot",
    report="https://github.com/camunda/camunda/issues/4784",
)
def _keep_partial_snapshot(original: Any, receiver: SnapshotReceiver, chunk: SnapshotChunk) -> Any:
    partial = receiver._by_source.get(chunk.source)
    if partial is not None and (chunk.term, chunk.index) != (
        partial.first.term,
        partial.first.index,
    ):
        return None
    return original(receiver, chunk)
