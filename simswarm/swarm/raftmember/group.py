"""The members of a Raft group with their addresses, and the interfaces of a member's owner.

    StateMachine     applies entries, and produces and loads snapshots
    ConsensusOwner   is notified of roles, reads and changes of membership
    Group            names and addresses of the members, and which of them can't be reached

If membership may change, the change that adds a member contains its name and address (its
`context`). Every snapshot contains the members that were added in this way, and the removed ones: a
removed id never becomes a member again.

Invariants:
    I1. An address belongs to one member, and a member has one address.
    I2. `content` depends on the applied entries alone: it is the same on all members.

Not here: the member itself (`consensus.py`), the right to vote (`raft/membership.py`).
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping
from typing import Protocol, get_args

import msgspec

from simswarm.swarm.base.effects import Address, Channel
from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import Member
from simswarm.swarm.model.defaults import (
    LOG_ENTRIES_FOR_SLOW_FOLLOWERS,
    RAFT_TICK,
    SNAPSHOT_INTERVAL,
    SNAPSHOT_PIECE_BYTES,
    WAL_SEGMENT_BYTES,
)
from simswarm.swarm.raft import (
    Entry,
    Index,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    Membership,
    Raft,
    RaftConfig,
    RaftID,
    RaftMessage,
    ReadProbe,
    ReadProbeReply,
    ReadState,
    SoftState,
)
from simswarm.swarm.raft import membership as memberships
from simswarm.swarm.raft.membership import ConfChange
from simswarm.swarm.wire.codec import DECODE_ERRORS
from simswarm.swarm.wire.consensus import SnapshotChunk, TransportMessage

CHUNK_BYTES = 1 << 20


Capture = Generator[None, None, bytes]
"""Encodes the state at one index. It pauses after each slice, so that later entries can be applied
meanwhile, and returns the encoded state."""


class StateMachine(Protocol):
    """The replicated state machine."""

    def apply(self, entry: Entry) -> None:
        """Apply the next committed entry.

        An entry without data, or of another kind than NORMAL, only changes the index.

        Raises:
            StorageCorrupt: this version doesn't know the entry. Stop then; never skip it.
        """

    def capture(self) -> Capture:
        """Capture the current state for a snapshot, in constant time."""

    def restore(self, index: Index, data: bytes) -> None:
        """Replace the state by that of a snapshot at `index`.

        Raises:
            StorageCorrupt: not a snapshot's state.
        """


class ConsensusOwner(Protocol):
    """The component that runs a member, and is notified of its events."""

    def on_soft_state(self, soft: SoftState) -> None:
        """Called when role, leader or term changed, before entries of this Ready are applied."""

    def on_read(self, state: ReadState) -> None:
        """Called when a linearizable read can be answered from the state machine, or has failed."""

    def on_members_changed(self) -> None:
        """Called when a change of membership was applied."""

    def on_removed(self) -> None:
        """Called when this member was removed and has stopped. There are no calls after this."""

    def on_idle(self) -> bool:
        """Called after a leader's last output of a step; True if the owner gave it new work."""


class GroupSettings(Value, frozen=True):
    """The settings of one member."""

    raft: RaftConfig
    members: tuple[Member, ...]
    """Names and addresses of `raft.members`, and of others that may join."""
    tick: Duration = RAFT_TICK
    unlock: bytes = b""
    """The unlock key that decrypts the data keys; empty if the swarm isn't locked."""
    encrypted: bool = True
    """Encrypt log and snapshots with this member's own data key."""
    segment_bytes: int = WAL_SEGMENT_BYTES
    snapshot_interval: int = SNAPSHOT_INTERVAL
    """Number of entries between two snapshots; 0 for no snapshots."""
    snapshot_keep: int = LOG_ENTRIES_FOR_SLOW_FOLLOWERS
    """Number of entries before a snapshot that stay in the log, for slow followers."""
    chunk_bytes: int = SNAPSHOT_PIECE_BYTES
    """Maximum number of bytes of a snapshot in one message."""
    datagrams: bool = False
    """Send everything as datagrams, which may be lost, duplicated and reordered."""
    records: bool = True
    """Record commit and apply indexes in the trace."""


SILENT_TICKS_LIMIT = 3
"""A member from which nothing was heard for more ticks than this counts as unreachable.
Source: swarmkit manager/state/raft/transport/peer.go: a heartbeat a tick, and 2 s to deliver it."""

CHANNELS: Mapping[type, Channel] = {
    **dict.fromkeys(get_args(RaftMessage | TransportMessage), Channel.CONSENSUS),
    LeaderHeartbeat: Channel.HEARTBEAT,
    LeaderHeartbeatReply: Channel.HEARTBEAT,
    ReadProbe: Channel.HEARTBEAT,
    ReadProbeReply: Channel.HEARTBEAT,
    SnapshotChunk: Channel.BULK,
}
"""The stream for each message type."""


class SnapshotContent(Value, frozen=True):
    """The data of a snapshot: changes to the list of members, and the state machine's state."""

    joined: tuple[Member, ...]
    """Members that were added since the group started."""
    removed: tuple[RaftID, ...]
    """Ids of all members that were ever removed."""
    state: bytes
    """The encoded state of the state machine."""


_encode = msgspec.msgpack.Encoder().encode
_decode_content = msgspec.msgpack.Decoder(SnapshotContent).decode
_decode_members = msgspec.msgpack.Decoder(tuple[Member, ...]).decode


def encode_members(members: Iterable[Member]) -> bytes:
    """Encode the members that a change adds, as its context."""
    return _encode(tuple(members))


def decode_members(context: bytes) -> tuple[Member, ...]:
    """Decode the members that a change adds from its context, which may be empty.

    Raises:
        StorageCorrupt: a context of another kind.
    """
    try:
        return _decode_members(context) if context else ()
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"change of membership of an unknown kind: {error}") from None


def decode_content(data: bytes) -> SnapshotContent:
    """Decode the data of a snapshot.

    Raises:
        StorageCorrupt: not a snapshot's data.
    """
    try:
        return _decode_content(data)
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"snapshot of an unknown kind: {error}") from None


class Group:
    """The list of members, as one member knows it."""

    def __init__(self, members: Iterable[Member]) -> None:
        """`members`: all members that the configuration names at boot."""
        self.members: dict[RaftID, Member] = {}
        self.by_address: dict[Address, RaftID] = {}
        self._joined: dict[RaftID, Member] = {}
        """Members that were added since the group started."""
        self.removed: dict[RaftID, None] = {}
        """Ids of all members that were ever removed."""
        self.unreachable: dict[RaftID, None] = {}
        """Members whose stream broke and that have not been heard since."""
        self._too_slow: dict[Address, tuple[int, int]] = {}
        """The term and tick at which a member last was too slow for any message."""
        for member in members:
            self.add(member)

    def add(self, member: Member) -> None:
        """Note the name and address of a member; they replace older ones."""
        known = self.members.get(member.raft_id)
        if known is not None:
            self.by_address.pop(known.address, None)
        self.members[member.raft_id] = member
        self.by_address[member.address] = member.raft_id

    def change(self, before: Membership, change: ConfChange) -> Membership:
        """Apply a change, and return the membership after it.

        Raises:
            StorageCorrupt: the change's context is of an unknown kind.
        """
        try:
            after = memberships.change(before, change)
        except InvalidSpec:
            return before  # All members ignore an invalid change.
        self.join(decode_members(change.context))
        new_ids = memberships.member_ids(after)
        for raft_id in memberships.member_ids(before):
            if raft_id not in new_ids:
                self.leave(raft_id)
        return after

    def join(self, members: Iterable[Member]) -> None:
        """Add the members that a change or a snapshot names, except removed ones."""
        for member in members:
            if member.raft_id not in self.removed:
                self._joined[member.raft_id] = member
                self.add(member)

    def leave(self, raft_id: RaftID) -> None:
        """Note that a member was removed. Its address is kept, so that it can be notified."""
        self.removed[raft_id] = None
        self._joined.pop(raft_id, None)

    def content(self) -> SnapshotContent:
        """Return the data of a snapshot, still without the state machine's state."""
        joined = tuple(self._joined[raft_id] for raft_id in sorted(self._joined))
        return SnapshotContent(joined, tuple(sorted(self.removed)), b"")

    def capture(self, state: Capture) -> Capture:
        """Encode the data of a snapshot: the list of members as it is now, and a state."""
        content = self.content()
        return _encode(replace(content, state=(yield from state)))

    def restore(self, content: SnapshotContent) -> None:
        """Apply the changes of membership that a snapshot contains."""
        for raft_id in content.removed:
            self.leave(raft_id)
        self.join(content.joined)

    def at(self, address: Address) -> RaftID | None:
        """Return the id of the member at an address, even if it was removed."""
        return self.by_address.get(address)

    def is_member(self, address: Address) -> bool:
        """True if this is the address of a member that wasn't removed."""
        return self.by_address.get(address, 0) not in (0, *self.removed)

    def in_order(self) -> tuple[Member, ...]:
        """Return all members, in order of their Raft ids."""
        return tuple(
            self.members[raft_id] for raft_id in sorted(self.members) if raft_id not in self.removed
        )

    def heard(self, raft_id: RaftID) -> None:
        """Note that a message from a member arrived."""
        self.unreachable.pop(raft_id, None)

    def lost(self, raft_id: RaftID) -> None:
        """Note that the stream to a member broke."""
        self.unreachable[raft_id] = None

    def mark_too_slow(self, raft: Raft, address: Address) -> None:
        """Count a member as unreachable for some ticks, even if its own messages arrive."""
        self._too_slow[address] = raft.term, raft.ticks

    def reachable(self, raft: Raft, raft_id: RaftID) -> bool:
        """True if the leader `raft` has recently heard from a member."""
        if raft_id == raft.id:
            return True
        progress = raft.progress.get(raft_id)
        if progress is None or raft_id in self.unreachable:
            return False
        for address, (term, ticks) in self._too_slow.items():
            is_recent = term == raft.term and 0 <= raft.ticks - ticks <= SILENT_TICKS_LIMIT
            if is_recent and self.at(address) == raft_id:
                return False
        return raft.ticks - max(progress.heard, 0) <= SILENT_TICKS_LIMIT


def differences(before: Membership, after: Membership) -> Iterator[tuple[RaftID, str]]:
    """Yield (Raft id, action) for each member whose status changed, in order of ids."""
    old_ids, new_ids = memberships.member_ids(before), memberships.member_ids(after)
    for raft_id in sorted(frozenset(old_ids + new_ids)):
        if raft_id not in new_ids:
            yield raft_id, "remove"
        elif raft_id not in old_ids:
            yield raft_id, "add"
        elif raft_id in before.voters and raft_id not in after.voters:
            yield raft_id, "demote"
        elif raft_id in after.voters and raft_id not in before.voters:
            yield raft_id, "promote"
