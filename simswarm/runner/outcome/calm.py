"""Tells since when nothing has been wrong for a node.

A fault concerns a node if it hits that node, a manager or the network. So do changes of the Raft
group. After its end a fault has an aftermath, in which delayed messages arrive, connections are
tried again and deadlines pass.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable

from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.followed_tasks import leaving_nodes
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord
from simswarm.swarm.model.defaults import HEARTBEAT_PERIOD, UNKNOWN_GRACE_MULTIPLIER
from simswarm.swarm.node.node import Node
from simswarm.swarm.pki.verify import Untrusted, verify
from simswarm.worlds.sim.network.profiles import lan, perfect

AFTERMATH: Duration = 45 * SECOND
"""Longer than a removed manager waits for its new role (32 s) and then for a session (13 s). The
fault's own duration is added for the back-off of TCP, and so are the deadlines of Raft and of the
dispatcher."""
SHORTEST_TICK: Duration = 50 * MILLISECOND
"""With shorter ticks, a slow write on a healthy disk may cause an election."""
EVERYONE = ""
CALM_KINDS = ("network.", "switch.", "process.", "disk.", "clock.", "node.", "raft.", "event")
"""The kinds of records that `Calm` needs."""


class Calm:
    """The faults of a run, and their aftermath."""

    def __init__(self, run: Observed) -> None:
        self._run = run
        self._active: dict[tuple[str, Hashable], Instant] = {}
        """(Node or `EVERYONE`, fault) → its beginning."""
        self._calm_from: dict[str, Instant] = {}
        self.leader = ""
        """The manager that was elected last."""
        self._skews: Counter[str] = Counter()
        self._managers = set(run.scenario.cluster.manager_names)
        """All nodes that have ever been managers."""
        cluster = run.scenario.cluster
        self._is_never_calm = (
            cluster.raft.tick < SHORTEST_TICK
            or bool(cluster.physical_network.links)
            or any(one.skew or one.drift_ppm or one.service_time for one in cluster.machines)
        )

    def member(self, name: str) -> Node | None:
        """Return a node that runs, is in the swarm, and shares the leader's trust."""
        run = self._run
        host, leader = run.world.hosts.get(name), run.world.hosts.get(self.leader)
        node = None if host is None else host.node
        if host is None or leader is None or not isinstance(node, Node) or node.is_stopping:
            return None
        if node.node_id not in run.view.committed.nodes:
            return None
        try:
            for one, other in ((host, leader), (leader, host)):
                verify(one.port.chain, other.port.trust, other.wall(run.world.now))
        except Untrusted:
            return None
        return node

    def since(self, name: str) -> Instant | None:
        """Return the time since which nothing has concerned a member; None if something does."""
        run, concerning = self._run, {EVERYONE, name, *self._managers}
        if self._is_never_calm or any(node in concerning for node, _ in self._active):
            return None
        since = max(self._calm_from.get(node, 0) for node in concerning)
        if run.clock() <= since or run.world.profile not in (lan(), perfect()):
            return None
        managers = [self.member(manager) for manager in run.view.members]
        if any(node is None or node.manager is None for node in managers):
            return None
        objects = [facts.node for facts in run.view.committed.nodes.values()]
        is_changing = any(node.role is not node.spec.role for node in objects)
        return None if is_changing or self.member(name) is None else since

    def on_record(self, record: TraceRecord) -> None:
        """Follow a trace record."""
        kind, node = record.kind, record.node
        match kind:
            case "network.partition" | "network.link":
                self._set(EVERYONE, record.get("fault"), is_active=True)
            case "network.heal":
                self._on_heal(record)
            case "switch.crash" | "switch.restart":
                self._set(EVERYONE, record.get("targets"), is_active=kind == "switch.crash")
            case "process.crash" | "node.stopping" | "process.restart":
                self._set(node, "pause", is_active=False)
                self._set(node, "down", is_active=kind != "process.restart")
            case "process.pause" | "process.resume":
                self._set(node, "pause", is_active=kind == "process.pause")
            case "process.slow" | "process.late" | "disk.fault" if not record.get("corrupt"):
                self._set(node, kind, is_active=any(record.values[1:]))
            case "clock.fault":
                self._skews[node] += record.get("skew") + record.get("jump")
                self._set(node, "skew", is_active=bool(self._skews[node]))
                if (drift := record.get("drift")) is not None:
                    self._set(node, "drift", is_active=bool(drift))
            case "event":
                for name in leaving_nodes(record, (EVERYONE,)):
                    self._set(name, "leave", is_active=True)
            case "node.left":
                self._set(node, "leave", is_active=False)
            case _ if kind == FORCED_NEW_CLUSTER:
                self._is_never_calm = True
            case _:
                self._on_change_of_members(record)

    def _on_change_of_members(self, record: TraceRecord) -> None:
        kind, is_new = record.kind, record.get("from") is None
        if kind == "raft.role":
            self._managers.add(record.node)
            self.leader = self._run.view.truth.leader or self.leader
        if record.t <= 0 and not self._run.clock():
            return  # the swarm has formed since
        if kind in ("raft.role", "raft.member", "node.manager", "network.reset"):
            self._disturb(EVERYONE)
        elif kind == "node.role":
            self._disturb(record.get("subject") if is_new else EVERYONE)

    def _on_heal(self, record: TraceRecord) -> None:
        """End one network fault, or all. One that is healed only in part stays active."""
        if (fault := record.get("fault")) is not None:
            self._set(EVERYONE, fault, is_active=False)
        elif not record.get("groups") and set(record.get("targets")) >= set(self._run.view.nodes):
            for node, active in tuple(self._active):
                if isinstance(active, int):
                    self._set(node, active, is_active=False)

    def _set(self, node: str, fault: Hashable, *, is_active: bool) -> None:
        now = self._run.clock()
        if is_active:
            self._active.setdefault((node, fault), now)
        else:
            self._disturb(node, now - self._active.pop((node, fault), now))

    def _disturb(self, node: str, duration: Duration = 0) -> None:
        raft, cluster = self._run.scenario.cluster.raft, self._run.view.committed.cluster
        period = (cluster and cluster.spec.dispatcher_heartbeat) or HEARTBEAT_PERIOD
        deadlines = UNKNOWN_GRACE_MULTIPLIER * period + 2 * raft.election_tick * raft.tick
        end = self._run.clock() + duration + AFTERMATH + deadlines
        self._calm_from[node] = max(end, self._calm_from.get(node, 0))
