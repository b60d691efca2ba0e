"""The member list of a Raft group, and the interfaces between Raft and its application.

    StateMachine     applies entries, and produces and loads snapshots
    ConsensusListener   is notified of roles, reads and changes of membership
    Group            names and addresses of the members, and which of them can't be reached

If membership may change, the change that adds a member contains its name and address (its
`context`). Every snapshot contains the members that were added in this way, and the removed ones: a
removed id never becomes a member again.

Invariants:
    I1. An address belongs to one member, and a member has one address.
    I2. `content` depends on the applied entries alone: it is the same on all members.

The member is implemented in `consensus.py`. Voting rights are tracked in `raft/membership.py`.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping
from typing import Protocol, get_args

import msgspec

from simswarm.swarm.base.effects import Address, Channel
from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.trace.consensus import MembershipAction
from simswarm.swarm.base.values import Value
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
"""A generator that serializes the state at one index. It yields after each slice, so that later
entries can be applied meanwhile, and returns the serialized state.
"""


class StateMachine(Protocol):
    """The replicated state machine."""

    def apply(self, entry: Entry) -> None:
        """Apply the next committed entry.

        An entry without data, or of another kind than NORMAL, only changes the index.

        Raises:
            StorageCorrupt: The entry can't be decoded. The caller must halt, and never skip it.
        """

    def capture(self) -> Capture:
        """Capture the current state for a snapshot, in constant time."""

    def restore(self, index: Index, data: bytes) -> None:
        """Replace the state by that of a snapshot at `index`.

        Raises:
            StorageCorrupt: The data is not a valid serialized state.
        """


class ConsensusListener(Protocol):
    """The callbacks of the component that runs a Raft member."""

    def on_soft_state(self, soft: SoftState) -> None:
        """Handle a change of role, leader or term, before the entries of this Ready are applied."""

    def on_read(self, state: ReadState) -> None:
        """Handle a linearizable read that can now be served, or that has failed."""

    def on_members_changed(self) -> None:
        """Handle a membership change that has been applied."""

    def on_removed(self) -> None:
        """Handle the removal of this member, which has stopped. This is the last callback."""

    def on_idle(self) -> bool:
        """Run deferred work after the leader has processed all pending Raft output.

        Return True if the callback created new work for Raft.
        """


class GroupSettings(Value, frozen=True):
    """The settings of one Raft group member: peers, timing, encryption and snapshots."""

    raft: RaftConfig
    members: tuple[Member, ...]
    """The names and addresses of the initial Raft members, and of nodes that may join later."""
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
    heartbeat_channel: Channel = Channel.HEARTBEAT
    """The stream for heartbeats. On a separate one, they can overtake appends and votes."""


SILENT_TICKS_LIMIT = 3
"""The number of ticks without a response after which a member counts as unreachable.
Source: swarmkit manager/state/raft/transport/peer.go: a heartbeat a tick, and 2 s to deliver it."""


def choose_channels(settings: GroupSettings) -> Mapping[type, Channel]:
    """Return the channel for each message type."""
    types = get_args(RaftMessage | TransportMessage)
    if settings.datagrams:
        return dict.fromkeys(types, Channel.DATAGRAM)
    heartbeats = (LeaderHeartbeat, LeaderHeartbeatReply, ReadProbe, ReadProbeReply)
    return {
        **dict.fromkeys(types, Channel.CONSENSUS),
        **dict.fromkeys(heartbeats, settings.heartbeat_channel),
        SnapshotChunk: Channel.BULK,
    }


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
    """Encode a list of new members as the `context` of a configuration change."""
    return _encode(tuple(members))


def decode_members(context: bytes) -> tuple[Member, ...]:
    """Decode the list of new members from the `context` of a configuration change.

    The context may be empty.

    Raises:
        StorageCorrupt: The context is not an encoded list of members.
    """
    try:
        return _decode_members(context) if context else ()
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"change of membership of an unknown kind: {error}") from None


def decode_snapshot_content(data: bytes) -> SnapshotContent:
    """Decode the data of a snapshot.

    Raises:
        StorageCorrupt: The data is not an encoded `SnapshotContent`.
    """
    try:
        return _decode_content(data)
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"snapshot of an unknown kind: {error}") from None


class Group:
    """One member's view of the group: the names, addresses and reachability of all members."""

    def __init__(self, members: Iterable[Member]) -> None:
        """Start with the members that the configuration lists at boot."""
        self.members: dict[RaftID, Member] = {}
        self.by_address: dict[Address, RaftID] = {}
        self._current: tuple[Member, ...] = ()
        self._joined: dict[RaftID, Member] = {}
        """Members that were added since the group started."""
        self.removed: dict[RaftID, None] = {}
        """Ids of all members that were ever removed."""
        self.unreachable: dict[RaftID, None] = {}
        """Members whose stream broke and that have sent no message since."""
        self._too_slow: dict[Address, tuple[int, int]] = {}
        """The term and tick at which even the smallest message to a member last timed out."""
        for member in members:
            self.add(member)

    def add(self, member: Member) -> None:
        """Record the name and address of a member, replacing any earlier ones."""
        known = self.members.get(member.raft_id)
        if known is not None:
            self.by_address.pop(known.address, None)
        self.members[member.raft_id] = member
        self.by_address[member.address] = member.raft_id
        self._update_current_members()

    def change(self, before: Membership, change: ConfChange) -> Membership:
        """Apply a configuration change to the member list, and return the new configuration.

        Raises:
            StorageCorrupt: The change's context is of an unknown kind.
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
        """Add members to the member list, skipping any that were removed earlier."""
        for member in members:
            if member.raft_id not in self.removed:
                self._joined[member.raft_id] = member
                self.add(member)

    def leave(self, raft_id: RaftID) -> None:
        """Mark a member as removed, but keep its address so that it can be notified."""
        self.removed[raft_id] = None
        self._joined.pop(raft_id, None)
        self._update_current_members()

    def capture(self, state: Capture) -> Capture:
        """Serialize the current member list and the state machine's state for a snapshot."""
        joined = tuple(self._joined[raft_id] for raft_id in sorted(self._joined))
        removed = tuple(sorted(self.removed))
        data = yield from state
        return _encode(SnapshotContent(joined, removed, data))

    def restore(self, content: SnapshotContent) -> None:
        """Apply the changes of membership that a snapshot contains."""
        for raft_id in content.removed:
            self.leave(raft_id)
        self.join(content.joined)

    def find_id_by_address(self, address: Address) -> RaftID | None:
        """Return the id of the member at an address, even if it was removed."""
        return self.by_address.get(address)

    def is_member(self, address: Address) -> bool:
        """Return True if this is the address of a member that wasn't removed."""
        return self.by_address.get(address, 0) not in (0, *self.removed)

    def list_members(self) -> tuple[Member, ...]:
        """Return all members, in order of their Raft ids."""
        return self._current

    def _update_current_members(self) -> None:
        self._current = tuple(
            self.members[raft_id] for raft_id in sorted(self.members) if raft_id not in self.removed
        )

    def mark_reachable(self, raft_id: RaftID) -> None:
        """Mark a member as reachable, because a message from it has arrived."""
        self.unreachable.pop(raft_id, None)

    def mark_unreachable(self, raft_id: RaftID) -> None:
        """Mark a member as unreachable, because the stream to it broke."""
        self.unreachable[raft_id] = None

    def mark_temporarily_unreachable(self, raft: Raft, address: Address) -> None:
        """Temporarily mark a member as unreachable, even if messages from it still arrive."""
        self._too_slow[address] = raft.term, raft.ticks

    def is_reachable(self, raft: Raft, raft_id: RaftID) -> bool:
        """Return True if the leader `raft` has recently received a response from a member."""
        if raft_id == raft.id:
            return True
        progress = raft.progress.get(raft_id)
        if progress is None or raft_id in self.unreachable:
            return False
        for address, (term, ticks) in self._too_slow.items():
            is_recent = term == raft.term and 0 <= raft.ticks - ticks <= SILENT_TICKS_LIMIT
            if is_recent and self.find_id_by_address(address) == raft_id:
                return False
        return raft.ticks - max(progress.last_contact, 0) <= SILENT_TICKS_LIMIT


def diff_memberships(
    before: Membership, after: Membership
) -> Iterator[tuple[RaftID, MembershipAction]]:
    """Yield (Raft id, action) for each member that differs between two configurations.

    The members are yielded in order of id.
    """
    old_ids = memberships.member_ids(before)
    new_ids = memberships.member_ids(after)
    for raft_id in sorted(frozenset(old_ids + new_ids)):
        if raft_id not in new_ids:
            yield raft_id, "remove"
        elif raft_id not in old_ids:
            yield raft_id, "add"
        elif raft_id in before.voters and raft_id not in after.voters:
            yield raft_id, "demote"
        elif raft_id in after.voters and raft_id not in before.voters:
            yield raft_id, "promote"
