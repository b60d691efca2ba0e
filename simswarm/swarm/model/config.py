"""The settings that one node starts with. It learns everything else from its disk and its peers.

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


class RaftSettings(Value, frozen=True):
    """Raft's clock and limits, named as in Swarm. `tick` is in nanoseconds, `…_ticks` count ticks,
    and `snapshot_…` count log entries."""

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
    """The members before the first entry of the log: the same for all members."""
    members: tuple[Member, ...] = ()
    """The members at the time when this one joined."""
    node_id: str = ""
    """The manager's node id; empty in a bootstrap member list without ids."""


class NodeConfig(Value, frozen=True):
    """The settings that a node starts with."""

    name: str
    address: Address
    role: NodeRole
    managers: tuple[Address, ...]
    """Managers that this node asks to join the swarm."""
    members: tuple[Member, ...] = ()
    """The bootstrap member list; empty for workers."""
    campaign: bool = False
    """Start an election at the first start without waiting: this node initialises the swarm."""
    description: NodeDescription = NodeDescription()
    raft: RaftSettings = RaftSettings()
    cluster: ClusterSpec = ClusterSpec()
    """The cluster object's initial spec, used by the first leader."""
    unlock_key: str = ""
    """Unlocks a manager's keys, in the form `SWMKEY-1-…`; empty if it isn't locked."""
    join_token: str = ""
    """Lets this node join at its first start, with the role that the token grants."""
    gossip: bool = False
    """Take part in the swarm's networks: publish tasks, and resolve the names of others."""
    lifeguard: bool = True
    """False: gossip detects failures as plain SWIM does."""
    long_timer_speedup: int = 1
    """Divides the waits of hours and more: for renewing a certificate, rotating the gossip keys and
    orphaning the tasks of a node that is down."""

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
        own = [member for member in self.members if member.name == self.name]
        if len(own) != 1:
            raise InvalidSpec(f"{self.name} is not in its own member list")
        return RaftMemberConfig(own[0].raft_id, self.members, node_id=own[0].node_id)
