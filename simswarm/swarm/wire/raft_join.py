"""Messages by which a new manager joins the Raft group.

    new manager ──JoinRaft──> any manager ──JoinRaftRefused(leader)──> new manager asks the leader
    leader ──MemberHealthCheck──> the given address ──MemberHealthy──> leader
    leader ──(committed)──> RaftJoined ──> new manager

Source: swarmkit api/raft.proto (RaftMembership.Join), api/health.proto. There a manager that
doesn't lead forwards the request; here it responds with the leader's address.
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
    """The response to `JoinRaft`, confirming that the requester is now a Raft member."""

    member: RaftMemberConfig


class JoinRaftRefused(Value, frozen=True, tag=117):
    """The response to a failed `JoinRaft` request; the failure may be temporary.

    If `leader` is set, the requester should retry at that address.
    """

    code: str
    message: str
    leader: Address = ""


class MemberHealthCheck(Value, frozen=True, tag=118):
    """The leader's probe of a joining manager, to verify that its address is reachable."""


class MemberHealthy(Value, frozen=True, tag=119):
    """The response to `MemberHealthCheck`, which confirms that the manager is reachable."""


JoinRaftMessage = JoinRaft | RaftJoined | JoinRaftRefused | MemberHealthCheck | MemberHealthy
