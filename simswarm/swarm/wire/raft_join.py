"""Messages by which a new manager joins the Raft group.

    new manager ──JoinRaft──> any manager ──JoinRaftRefused(leader)──> new manager asks the leader
    leader ──MemberHealthCheck──> the given address ──MemberHealthy──> leader
    leader ──(committed)──> RaftJoined ──> new manager

Source: swarmkit api/raft.proto (RaftMembership.Join), api/health.proto. There a manager that
doesn't lead forwards the request; here it answers with the leader's address.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Address
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import RaftMemberConfig


class JoinRaft(Value, frozen=True, tag=115):
    """Ask to become a member of the group; the sender's role must be manager."""

    node_id: str
    name: str
    address: Address
    """The address for the other managers."""


class RaftJoined(Value, frozen=True, tag=116):
    """The sender of the request is now a member."""

    member: RaftMemberConfig


class JoinRaftRefused(Value, frozen=True, tag=117):
    """The request failed, perhaps only for now. If `leader` is set, ask there."""

    code: str
    message: str
    leader: Address = ""


class MemberHealthCheck(Value, frozen=True, tag=118):
    """Check that the leader can reach the given address."""


class MemberHealthy(Value, frozen=True, tag=119):
    """Confirm that the address is reachable."""


JoinRaftMessage = JoinRaft | RaftJoined | JoinRaftRefused | MemberHealthCheck | MemberHealthy
