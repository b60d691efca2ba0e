"""A node's startup configuration. All other state comes from the node's disk and its peers.

A machine starts outside any swarm. It then initialises or joins one on command, or joins by itself
if it has a token. Where Raft is tested alone, managers start from a common member list, and one of
them (`campaign`) starts an election at once; their certificates are on their disks already
(`node/credentials.py`).
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Address
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.defaults import (
    ELECTION_TICKS,
    HEARTBEAT_TICKS,
    LOG_ENTRIES_FOR_SLOW_FOLLOWERS,
    RAFT_TICK,
    SNAPSHOT_INTERVAL,
    WAL_SEGMENT_BYTES,
)
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.specs import ClusterSpec, NodeRole
from simswarm.swarm.model.strategies import SPREAD, Strategy


class RaftSettings(Value, frozen=True):
    """Raft's timing parameters and size limits, named as in Swarm.

    `tick` is in nanoseconds, `…_ticks` count ticks, and `snapshot_…` count log entries.
    """

    tick: Duration = RAFT_TICK
    election_ticks: int = ELECTION_TICKS
    heartbeat_ticks: int = HEARTBEAT_TICKS
    check_quorum: bool = True
    pre_vote: bool = False
    snapshot_interval: int = SNAPSHOT_INTERVAL
    snapshot_keep: int = LOG_ENTRIES_FOR_SLOW_FOLLOWERS
    segment_bytes: int = WAL_SEGMENT_BYTES


class Member(Value, frozen=True):
    """A manager that is a member of the Raft group."""

    raft_id: int
    name: str
    address: Address
    node_id: str = ""
    """The id of its node object; empty in a bootstrap member list, which has only names."""


class RaftMemberConfig(Value, frozen=True):
    """A manager's membership in the Raft group. A manager that rejoins gets a new one."""

    raft_id: int
    founders: tuple[Member, ...]
    """The initial members, before the first log entry. Every member has the same list."""
    members: tuple[Member, ...] = ()
    """The members of the group at the time when this manager joined."""
    node_id: str = ""
    """The manager's node id; empty in a bootstrap member list without ids."""


class NodeConfig(Value, frozen=True):
    """The settings that a node starts with."""

    name: str
    address: Address
    role: NodeRole
    managers: tuple[Address, ...]
    """The addresses of the managers through which this node joins the swarm."""
    members: tuple[Member, ...] = ()
    """The bootstrap member list; empty for workers."""
    campaign: bool = False
    """If True, this node initialises the swarm and starts an election on its first boot."""
    description: NodeDescription = NodeDescription()
    raft: RaftSettings = RaftSettings()
    cluster: ClusterSpec = ClusterSpec()
    """The cluster object's initial spec, used by the first leader."""
    unlock_key: str = ""
    """The autolock key (`SWMKEY-1-…`) that decrypts a manager's keys; empty if not locked."""
    join_token: str = ""
    """The token with which the node joins the swarm on its first start; it determines the role."""
    gossip: bool = False
    """If True, the node runs the gossip protocol for service discovery and overlay networks."""
    lifeguard: bool = True
    """If False, gossip uses plain SWIM failure detection, without the Lifeguard extensions."""
    long_timer_speedup: int = 1
    """The factor by which timers that normally last hours or days are shortened.

    These are certificate renewal, gossip key rotation, and the orphaning of a down node's tasks.
    """
    strategy: Strategy = SPREAD
    """The placement strategy that this node uses whenever it is the leader."""

    def with_cluster(self, spec: ClusterSpec) -> NodeConfig:
        """Return the settings for creating a swarm with this spec."""
        defaults = (SNAPSHOT_INTERVAL, LOG_ENTRIES_FOR_SLOW_FOLLOWERS)
        if (spec.snapshot_interval, spec.snapshot_keep) == defaults:
            return replace(self, cluster=spec)  # the node's own snapshot settings apply
        raft = replace(
            self.raft, snapshot_interval=spec.snapshot_interval, snapshot_keep=spec.snapshot_keep
        )
        return replace(self, cluster=spec, raft=raft)

    @property
    def bootstrap_member(self) -> RaftMemberConfig:
        """This node's membership according to the bootstrap member list.

        Raises:
            InvalidSpec: it is not in the list.
        """
        matches = [member for member in self.members if member.name == self.name]
        if len(matches) != 1:
            raise InvalidSpec(f"{self.name} is not in its own member list")
        return RaftMemberConfig(matches[0].raft_id, self.members, node_id=matches[0].node_id)
