"""Transport messages between Raft members: snapshot transfer, and notice of removal.

A leader sends a snapshot in chunks (`SnapshotChunk`) on a separate stream. The receiver reports
when it has all of them (`SnapshotStatus`). This isn't Raft's acknowledgement yet, which waits for
the disk.

Source: swarmkit api/raft.proto (StreamRaftMessage), manager/state/raft/transport/peer.go;
raft.go (ErrMemberRemoved).
"""

from __future__ import annotations

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import Index, Membership, PeerMessage, RaftID, Term


class SnapshotChunk(PeerMessage, frozen=True, tag=120):
    """One chunk of an `InstallSnapshot` message that was split for transfer."""

    index: Index
    index_term: Term
    membership: Membership
    size: int
    """Size of the whole data in bytes."""
    checksum: int
    """CRC-32 of the whole data."""
    offset: int
    data: bytes


class SnapshotStatus(PeerMessage, frozen=True, tag=121):
    """A follower's report that it received a complete snapshot, or failed to assemble it."""

    index: Index
    arrived: bool


class MemberRemoved(Value, frozen=True, tag=122):
    """A notification that the member `target` was removed from the Raft group.

    The member must stop requesting votes.
    """

    source: RaftID
    target: RaftID


TransportMessage = SnapshotChunk | SnapshotStatus | MemberRemoved
