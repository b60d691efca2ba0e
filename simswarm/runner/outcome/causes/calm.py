"""Tells since when nothing has been wrong for a node, nor may still follow from a past fault.

After a fault (`disturbances.py`), an election or a change of roles, connections are tried again and
deadlines pass. Sessions may end in that time, and nodes be marked down.
"""

from __future__ import annotations

from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.disturbances import SWARM, leaving_nodes
from simswarm.runner.outcome.operations.machines import is_stranded
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.defaults import HEARTBEAT_PERIOD, UNKNOWN_GRACE_MULTIPLIER
from simswarm.swarm.node.node import Node
from simswarm.swarm.pki.verify import Untrusted, verify

AFTERMATH: Duration = 45 * SECOND
"""The time that a removed manager waits for its new role (32 s) and then for a session (13 s). The
deadlines of Raft and of the dispatcher are added."""
SHORTEST_TICK: Duration = 50 * MILLISECOND
"""With shorter ticks, a slow write on a healthy disk may cause an election."""
CALM_KINDS = ("raft.role", "node.role", "node.left", "event")
"""The kinds of records that `Calm` needs."""


class Calm:
    """The members of a swarm, and the times at which nothing may go wrong for them."""

    def __init__(self, run: Observed) -> None:
        self._run = run
        self.leader = ""
        """The manager that was elected last."""
        self._changed_at: dict[str, Instant] = {}
        """Node or `SWARM` → the last time at which it joined, or a role changed."""
        self._leaving: set[str] = set()
        self._period: Duration = 0
        """The longest heartbeat period so far: a node learns a new one only with a heartbeat."""

    def on_record(self, record: TraceRecord) -> None:
        """Follow a trace record."""
        self._period = self._longest_period()
        match record.kind:
            case "raft.role":
                self.leader = self._run.view.truth.leader or self.leader
                self._changed_at[SWARM] = self._run.clock()
            case "node.role":
                scope = SWARM if record.get("from") else record.get("subject")
                self._changed_at[scope] = self._run.clock()
            case "event":
                self._leaving.update(leaving_nodes(record, self._run.view.nodes))
            case "node.left":
                self._leaving.discard(record.node)

    def member(self, name: str) -> Node | None:
        """Return a node that runs, is in the swarm, and shares the leader's trust."""
        run = self._run
        host, leader = run.world.hosts.get(name), run.world.hosts.get(self.leader)
        node = None if host is None else host.node
        if host is None or leader is None or not isinstance(node, Node) or node.is_stopping:
            return None
        if node.node_id not in run.view.committed.nodes or is_stranded(run, node):
            return None
        try:
            for one, other in ((host, leader), (leader, host)):
                verify(one.port.chain, other.port.trust, other.wall(run.world.now))
        except Untrusted:
            return None
        return node

    def since(self, name: str) -> Instant | None:
        """Return the time since which nothing has concerned a member; None if something does."""
        run = self._run
        changes = (self._changed_at.get(scope, 0) for scope in (SWARM, name))
        last = max(run.disturbances.faultless_since(name), *changes)
        since = last and last + self._aftermath()  # a swarm that has formed is calm at once
        if run.clock() <= since or run.scenario.cluster.raft.tick < SHORTEST_TICK:
            return None
        managers = [self.member(manager) for manager in run.view.members]
        if name in self._leaving or any(one is None or one.manager is None for one in managers):
            return None
        objects = [facts.node for facts in run.view.committed.nodes.values()]
        is_changing = any(node.role is not node.spec.role for node in objects)
        return None if is_changing or self.member(name) is None else since

    def _aftermath(self) -> Duration:
        raft, period = self._run.scenario.cluster.raft, self._longest_period()
        return AFTERMATH + UNKNOWN_GRACE_MULTIPLIER * period + 2 * raft.election_tick * raft.tick

    def _longest_period(self) -> Duration:
        cluster = self._run.view.committed.cluster
        present = 0 if cluster is None else cluster.spec.dispatcher_heartbeat or HEARTBEAT_PERIOD
        return max(self._period, present)
