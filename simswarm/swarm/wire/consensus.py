"""Messages between Raft members besides Raft's own: snapshot transfer, removal.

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
    """One chunk of a leader's snapshot; all chunks together replace an `InstallSnapshot`."""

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
    """All chunks of a snapshot have arrived, or they could not be assembled."""

    index: Index
    arrived: bool


class MemberRemoved(Value, frozen=True, tag=122):
    """The member `target` was removed from the group and must stop asking for votes."""

    source: RaftID
    target: RaftID


TransportMessage = SnapshotChunk | SnapshotStatus | MemberRemoved
