"""Connects a manager's store to its member of the Raft group.

    Store ──changes──> propose ──> Consensus ──committed entries──> Store.apply, finish

A write to the store becomes one log entry, a `Proposal`. Every manager applies every committed
entry to its store's tables (one per kind of object). The one that proposed it needn't decode the
changes, and tells the store that the write is done.

Becoming leader has two steps. After a won election (`on_elected`) this manager may be missing
entries that its predecessors committed. It leads (`on_leading`) and proposes once it has applied
everything that was in its log at that moment, including its own no-op.

Invariants:
    I1. Leadership is announced when applied >= last index at the moment of election.
    I2. At most one proposal is in progress. If leadership is lost, its owner is notified that it
        failed. The entry may still be committed, and is then applied like any other.

If a write waits too long for its commit, and blocks all others, the leader transfers its
leadership: the other managers may still reach each other. Writes wait during a transfer, because it
may fail: a control loop whose write is refused assumes that leadership is lost, and stops.

Source: swarmkit manager/state/raft/raft.go (processInternalRaftRequest, caughtUp, Run).
Raft and its log are implemented in `raftmember/`, the leader's work in `manager.py`, and the
admission of members in `raft_membership.py`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

import msgspec

from simswarm.swarm.base.effects import Channel, Outbox
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import NotLeader, ProposalTooLarge, StorageCorrupt
from simswarm.swarm.base.records import frame_file, recover
from simswarm.swarm.base.time import Instant, Now
from simswarm.swarm.base.trace.consensus import StoreWedged
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import Member, NodeConfig, RaftMemberConfig
from simswarm.swarm.model.defaults import MAX_PROPOSAL_BYTES, WEDGED_HANDOVER_PERIOD
from simswarm.swarm.model.objects import StoredObject
from simswarm.swarm.pki.datakeys import parse_unlock_key
from simswarm.swarm.raft import (
    Entry,
    EntryKind,
    Index,
    RaftConfig,
    ReadState,
    Role,
    SoftState,
    Term,
)
from simswarm.swarm.raftmember.consensus import Consensus
from simswarm.swarm.raftmember.group import Capture, GroupSettings
from simswarm.swarm.store import ObjectChange, Store
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.codec import DECODE_ERRORS, Proposal

SLICE_OBJECTS = 200
"""The number of objects per snapshot slice. Encoding one slice takes about a millisecond."""

_encode = msgspec.msgpack.Encoder().encode
_objects: msgspec.msgpack.Decoder[tuple[StoredObject, ...]] = msgspec.msgpack.Decoder(
    tuple[StoredObject, ...]
)


def encode_objects(
    tables: Sequence[Mapping[str, StoredObject]], slice_objects: int = SLICE_OBJECTS
) -> Capture:
    """Encode the store for a snapshot: a sequence of slices, each framed as a record.

    The same state gives the same data on all managers, because kinds and ids are sorted.
    `tables`: the result of `Store.capture()`. Source: swarmkit api Snapshot.
    """
    objects = [rows[id] for rows in tables for id in sorted(rows)]
    slices = [_encode(tuple(objects[:slice_objects]))]
    for start in range(slice_objects, len(objects), slice_objects):
        yield
        slices.append(_encode(tuple(objects[start : start + slice_objects])))
    return frame_file(tuple(slices))


def decode_objects(data: bytes) -> tuple[StoredObject, ...]:
    """Decode a snapshot's data.

    Raises:
        StorageCorrupt: the data is damaged, or contains an object of an unknown kind.
    """
    recovered = recover(data, "snapshot")
    if recovered.torn_bytes or not data:
        raise StorageCorrupt("snapshot: the data is not whole")
    objects: list[StoredObject] = []
    for record in recovered.records:
        try:
            objects += _objects.decode(record)
        except DECODE_ERRORS as error:
            raise StorageCorrupt(f"snapshot with an object of an unknown kind: {error}") from None
    return tuple(objects)


LOST_LEADERSHIP = "raft: failed to process the request: node lost leader status"
"""Source: swarmkit manager/state/raft/raft.go ErrLostLeadership."""
TOO_LARGE = "raft: raft message is too large and can't be sent"
"""Source: swarmkit manager/state/raft/raft.go ErrRequestTooLarge."""

_PROPOSALS_PER_TERM = 1 << 32


class LeadershipListener(Protocol):
    """The callbacks through which a replica reports leadership and membership changes."""

    def on_elected(self) -> None:
        """Handle a won election. The store may still be missing committed entries."""

    def on_leading(self) -> None:
        """Start a leader's work, now that the store is up to date."""

    def on_leadership_lost(self) -> None:
        """Handle the loss of leadership, which may happen before `on_leading` was called.

        All queued store writes are refused after this call.
        """

    def on_members_changed(self) -> None:
        """Handle a change of the Raft group's members."""

    def on_removed(self) -> None:
        """Handle this manager's removal from the Raft group."""


class _PendingProposal(Value, frozen=True):
    """The proposal in progress, with the content of its entry."""

    term: Term
    index: Index
    changes: tuple[ObjectChange, ...]


class Replica:
    """One manager's replica of the cluster state: its store and its Raft member."""

    def __init__(
        self,
        config: NodeConfig,
        disk: Mapping[str, bytes],
        out: Outbox,
        entropy: Entropy,
        owner: LeadershipListener,
        raft_member: RaftMemberConfig,
    ) -> None:
        """Recover from the node's files.

        Raises:
            StorageCorrupt: log or keys are damaged in a way that no crash explains.
            WrongKey: the keys are locked, and the unlock key is missing or wrong.
            InvalidSpec, Unsupported: the configuration can't work.
        """
        self._out = out
        self._owner = owner
        self.is_leading = False
        """True if this manager leads and its tables contain everything committed before."""
        self._role: Role | None = None
        self._catch_up: Index | None = None
        """After a won election, the index to apply before leadership is announced."""
        self._under_way: _PendingProposal | None = None
        self._proposals = 0
        self.has_dropped_large_write = False
        """True once a write was too large for a Raft entry."""
        self._entropy = entropy.fork("successor")
        self._next_handover: Instant = 0
        """Earliest time at which a blocked store may cause another transfer of leadership."""
        self.store = Store(self, self._now)
        self.consensus = Consensus(
            _build_consensus_settings(config, raft_member),
            disk,
            out,
            entropy,
            state_machine=self,
            owner=self,
        )
        self._raft = self.consensus.raw.raft

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def on_timer(self, name: str) -> None:
        self.consensus.on_timer(name)
        self.store.pump()  # a transfer may have timed out
        if self.is_leading and self.store.is_wedged():
            self._on_store_wedged()

    def shutdown(self) -> None:
        """Stop leading, and shut the Raft member down."""
        self.is_leading = False
        self.consensus.shutdown()

    def check_invariants(self) -> None:
        """Assert the invariants that must hold between steps. Cheap enough to run on every step."""
        raft = self._raft
        self.consensus.check_invariants()
        if not self.consensus.halted:
            assert self.store.index == raft.applied
        if self.is_leading:
            assert raft.role is Role.LEADER
            assert self._catch_up is None
        if self._under_way is not None:
            assert self.is_leading
            assert raft.applied < self._under_way.index <= raft.last_index

    def transfer_leadership(self) -> Member | None:
        """Start to transfer leadership to a random reachable voter; return it, or None on failure.

        Swarm tries to choose the member that has been active longest, but never stores the time of
        the first one that it looks at. So it keeps that one, and the order is arbitrary (swarmkit
        manager/state/raft/transport, longestActive).
        """
        raft = self._raft
        consensus = self.consensus
        others = (peer for peer in sorted(raft.voter_peers) if peer != raft.id)
        candidates = [peer for peer in others if consensus.is_reachable(peer)]
        if not candidates:
            return None
        chosen = self._entropy.choice(candidates)
        return (
            consensus.group.members[chosen] if consensus.raw.transfer_leadership(chosen) else None
        )

    def _on_store_wedged(self) -> None:
        now = self._out.now.mono
        if now < self._next_handover:
            return
        self._next_handover = now + WEDGED_HANDOVER_PERIOD
        successor = self.transfer_leadership()
        self._out.observe(StoreWedged(successor=None if successor is None else successor.name))

    # ── the store's proposer ─────────────────────────────────────────────────────────────────

    def can_propose(self) -> bool:
        return self.is_leading and not self.consensus.halted and not self._raft.transferee

    def commit_index(self) -> Index:
        return self._raft.commit

    def propose(self, name: str, changes: Sequence[ObjectChange]) -> None:
        """Append one write's changes to the log."""
        assert self._under_way is None
        assert self._proposals < _PROPOSALS_PER_TERM
        self._proposals += 1
        term = self._raft.term
        proposal = Proposal(term * _PROPOSALS_PER_TERM + self._proposals, name, tuple(changes))
        data = self._out.share(codec.encode_proposal(self._out.share(proposal)))
        if len(data) > MAX_PROPOSAL_BYTES:
            self.has_dropped_large_write = True
            self.store.drop(ProposalTooLarge(TOO_LARGE))
            return
        index = self.consensus.raw.propose(data)
        if index is None:
            self.store.drop(NotLeader(LOST_LEADERSHIP))
            return
        self._under_way = _PendingProposal(term, index, proposal.changes)

    # ── callbacks of the Raft member ─────────────────────────────────────────────────────────

    def on_soft_state(self, soft: SoftState) -> None:
        previous_role = self._role
        self._role = soft.role
        if soft.role is Role.LEADER and previous_role is not Role.LEADER:
            self._catch_up = self._raft.last_index
            self._proposals = 0
            self._owner.on_elected()
        elif previous_role is Role.LEADER and soft.role is not Role.LEADER:
            self._catch_up = None
            self.is_leading = False
            self._under_way = None
            self._owner.on_leadership_lost()
            self.store.refuse(NotLeader(LOST_LEADERSHIP))

    def on_idle(self) -> bool:
        """Assume leadership if this manager is elected and has caught up. Return True if it did."""
        if self._catch_up is None or self._raft.applied < self._catch_up:
            return False
        self._catch_up = None
        # control loops may have left writes in the queue when this manager last led
        self.store.refuse(NotLeader(LOST_LEADERSHIP))
        self.is_leading = True
        self._owner.on_leading()
        self.store.pump()
        return True

    def on_read(self, state: ReadState) -> None:
        """Do nothing: managers read from the leader's tables, without Raft's ReadIndex."""

    def on_members_changed(self) -> None:
        self._owner.on_members_changed()
        self.store.pump()  # the target of a transfer may be gone

    def on_removed(self) -> None:
        self._owner.on_removed()

    # ── the replicated state ─────────────────────────────────────────────────────────────────

    def apply(self, entry: Entry) -> None:
        """Apply one committed entry.

        Raises:
            StorageCorrupt: the entry's kind is unknown to this version.
        """
        pending = self._under_way
        if pending is not None and pending.index == entry.index and pending.term == entry.term:
            self._under_way = None
            self.store.apply(pending.changes, entry.index)
            self.store.finish()
        else:
            self.store.apply(self._decode_changes(entry), entry.index)

    def capture(self) -> Capture:
        """Return an encoder of the store's current state."""
        return self._encode_snapshot(self.store.capture()[1])

    def restore(self, index: Index, data: bytes) -> None:
        """Replace the tables with the content of a snapshot.

        Raises:
            StorageCorrupt: the data is damaged.
        """
        self.store.restore(decode_objects(data), index)

    def _encode_snapshot(self, tables: Sequence[Mapping[str, StoredObject]]) -> Capture:
        data = yield from encode_objects(tables)
        return self._out.share(data)

    def _decode_changes(self, entry: Entry) -> tuple[ObjectChange, ...]:
        """Return an entry's changes.

        Raises:
            StorageCorrupt: the entry's kind is unknown. Skipping it would make replicas diverge.
        """
        if entry.kind is not EntryKind.NORMAL or not entry.data:
            return ()
        return self._out.share(codec.decode_proposal(entry.data)).changes

    def _now(self) -> Now:
        return self._out.now


def _build_consensus_settings(config: NodeConfig, raft_member: RaftMemberConfig) -> GroupSettings:
    settings = config.raft
    raft = RaftConfig(
        raft_member.raft_id,
        tuple(member.raft_id for member in raft_member.founders),
        settings.election_ticks,
        settings.heartbeat_ticks,
        settings.check_quorum,
        settings.pre_vote,
        dynamic=True,
    )
    return GroupSettings(
        raft,
        (*raft_member.founders, *raft_member.members),
        settings.tick,
        parse_unlock_key(config.unlock_key) if config.unlock_key else b"",
        segment_bytes=settings.segment_bytes,
        snapshot_interval=settings.snapshot_interval,
        snapshot_keep=settings.snapshot_keep,
        heartbeat_channel=Channel.CONSENSUS,  # swarmkit has one queue for each peer.
    )
