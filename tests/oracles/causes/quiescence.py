"""Tracks when each node became quiescent: no fault is active and recovery timeouts have expired.

After a fault (see `disturbances.py`), an election or a role change, nodes reconnect and timeouts
expire. During this recovery period, sessions may legitimately end and nodes may be marked down.
"""

from __future__ import annotations

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.committed import NodeRoleChanged
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.nodes import NodeLeft
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.model.defaults import HEARTBEAT_PERIOD, UNKNOWN_GRACE_MULTIPLIER
from simswarm.swarm.node.node import Node
from simswarm.swarm.pki.verify import Untrusted, verify
from tests.oracles.base import RunContext
from tests.oracles.disturbances import SWARM, find_leaving_nodes
from tests.oracles.operations.machines import is_unaware_of_removal

RECOVERY_TIME: Duration = 45 * SECOND
"""The base time that a node is given to recover after a fault.

The Raft and dispatcher timeouts are added to it. It covers the slowest case: a removed manager
waits 32 s for its new role, and then 13 s for a session.
"""
SHORTEST_TICK: Duration = 50 * MILLISECOND
"""The shortest Raft tick at which a slow write on a healthy disk cannot cause an election."""
QUIESCENCE_KINDS = (RaftRoleChanged, NodeRoleChanged, NodeLeft, EventFired)
"""The trace record kinds that must be passed to `QuiescenceTracker.on_record`."""


class QuiescenceTracker:
    """Tracks when each node became quiescent: no fault is active, and recovery is complete."""

    def __init__(self, run: RunContext) -> None:
        self._run = run
        self.leader = ""
        """The manager that was elected last."""
        self._changed_at: dict[str, Instant] = {}
        """Node → the time at which it joined; `SWARM` → the time of the last role change."""
        self._leaving: set[str] = set()
        self._period: Duration = 0
        """The longest heartbeat period so far: a node learns a new one only with a heartbeat."""

    def on_record(self, record: TraceRecord) -> None:
        """Track elections, role changes and nodes that are leaving the swarm."""
        self._period = self._get_max_heartbeat_period()
        match record:
            case RaftRoleChanged():
                self.leader = self._run.view.truth.leader or self.leader
                self._changed_at[SWARM] = self._run.clock()
            case NodeRoleChanged():
                scope = SWARM if record.previous else record.subject
                self._changed_at[scope] = self._run.clock()
            case EventFired():
                self._leaving.update(find_leaving_nodes(record, self._run.view.nodes))
            case NodeLeft():
                self._leaving.discard(record.node)

    def get_running_member(self, name: str) -> Node | None:
        """Return the named node if it is a running swarm member, and None otherwise.

        The node and the leader must also accept each other's certificates.
        """
        run = self._run
        host, leader = run.world.hosts.get(name), run.world.hosts.get(self.leader)
        node = None if host is None else host.node
        if host is None or leader is None or not isinstance(node, Node) or node.is_stopping:
            return None
        if node.node_id not in run.view.committed.nodes or is_unaware_of_removal(run, node):
            return None
        try:
            for presenter, verifier in ((host, leader), (leader, host)):
                verify(presenter.port.chain, verifier.port.trust, verifier.wall(run.world.now))
        except Untrusted:
            return None
        return node

    def quiescent_since(self, name: str) -> Instant | None:
        """Return the time at which a node became quiescent, or None if it is not quiescent yet."""
        run = self._run
        changes = (self._changed_at.get(scope, 0) for scope in (SWARM, name))
        last = max(run.disturbances.fault_free_since(name), *changes)
        # A newly formed swarm has nothing to recover from, so it is quiescent from t = 0.
        since = last + self._compute_recovery_time() if last else 0
        if run.clock() <= since or run.scenario.cluster.raft.tick < SHORTEST_TICK:
            return None
        # A missing manager or a pending role change can still cause an election or end a session.
        managers = [self.get_running_member(manager) for manager in run.view.members]
        if name in self._leaving or any(
            manager is None or manager.manager is None for manager in managers
        ):
            return None
        objects = [facts.node for facts in run.view.committed.nodes.values()]
        is_changing = any(node.role is not node.spec.role for node in objects)
        return None if is_changing or self.get_running_member(name) is None else since

    def _compute_recovery_time(self) -> Duration:
        raft, period = self._run.scenario.cluster.raft, self._get_max_heartbeat_period()
        return (
            RECOVERY_TIME + UNKNOWN_GRACE_MULTIPLIER * period + 2 * raft.election_tick * raft.tick
        )

    def _get_max_heartbeat_period(self) -> Duration:
        cluster = self._run.view.committed.cluster
        present = 0 if cluster is None else cluster.spec.dispatcher_heartbeat or HEARTBEAT_PERIOD
        return max(self._period, present)
