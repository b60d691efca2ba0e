"""Finds the fault-free periods of a run, during which checks may enforce latency bounds.

    fault begins ──> fault ends ──recovery──> quiescent ──> next fault, election or member change

Network faults and manager faults affect the whole swarm; a worker's fault affects only that worker.
Recovery from a network fault lasts until the delayed messages have arrived, and at least as long as
the fault itself, because retries back off exponentially. A swarm on a slow or lossy network, or
with inaccurate clocks, is never quiescent.

`causes/quiescence.py` tracks the much longer period in which a fault may explain a difference
between a node and the store.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from simswarm.check.swarm.deadlines import NEVER
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.links import build_network_profile
from simswarm.scenario.model import Cluster
from simswarm.scenario.model.event import filter_action_keys
from simswarm.swarm.base.effects import Deliver, Effect, Input
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.consensus import (
    NewClusterForced,
    RaftMembershipChanged,
    RaftReconnected,
    RaftRoleChanged,
)
from simswarm.swarm.base.trace.faults import (
    BackupRestored,
    BackupTaken,
    ClockChanged,
    ConnectionsReset,
    DiskChanged,
    LinkChanged,
    NetworkHealed,
    NetworkPartitioned,
    PowerSwitched,
    ProcessBooted,
    ProcessCrashed,
    ProcessPaused,
    ProcessRestarted,
    ProcessResumed,
    ProcessSlowed,
    RoutesChanged,
    SwitchCrashed,
    SwitchRestarted,
    TimersDelayed,
)
from simswarm.swarm.base.trace.nodes import (
    CertificateExpired,
    ManagerSwitched,
    NodeFailed,
    NodeLeft,
    NodeLocked,
    NodeStopping,
    SessionChanged,
    TasksNotStored,
)
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.model.defaults import SEND_TIMEOUT
from simswarm.swarm.node import Node
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.dispatcher import HeartbeatReply
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.engine import RESTORE_GRACE
from simswarm.worlds.sim.network.profiles import lan, perfect
from simswarm.worlds.sim.world import SimulatedWorld

SWARM = ""
"""A sentinel used in place of a node name for faults that affect the whole swarm."""
NETWORK_KINDS = (
    *(NetworkPartitioned, LinkChanged, NetworkHealed, ConnectionsReset, RoutesChanged),
    *(SwitchCrashed, SwitchRestarted),
)
PROCESS_KINDS = (
    *(ProcessBooted, ProcessCrashed, ProcessRestarted, PowerSwitched),
    *(ProcessPaused, ProcessResumed, ProcessSlowed, TimersDelayed),
)
_MACHINE_KINDS = (*PROCESS_KINDS, DiskChanged, BackupTaken, BackupRestored, ClockChanged)
_LEAVING_ACTIONS = filter_action_keys(lambda action: "departures" in action.involves)
(_HEARTBEAT_REPLY,) = codec.tags(HeartbeatReply)
_LEAVING_COMMANDS = ("swarm leave", "--force-new-cluster")
_UNSTORED = "unstored tasks"
"""The aftermath of a full disk: the node has tasks whose status it doesn't report."""


class _Fault(NamedTuple):
    node: str
    since: Instant
    delay: Duration
    """The longest time by which the fault delays a call, a write or a step."""


class Disturbances:
    """Tracks faults, elections and heartbeats to determine since when each node is quiescent.

    All times use the outcome checks' clock.
    """

    def __init__(
        self,
        world: SimulatedWorld,
        view: ClusterView,
        cluster: Cluster,
        clock: Callable[[], Instant],
    ) -> None:
        self._world, self._truth, self._now = world, view.truth, clock
        self._faults: dict[tuple[str, object], _Fault] = {}
        self._ended: dict[str, Instant] = {SWARM: 0 if _has_low_latency(cluster) else NEVER}
        """Node or `SWARM` → the end of the recovery period of its last fault."""
        self._skews: dict[str, Duration] = {}
        self._dropping: set[object] = set()
        """The faults that drop messages of some kinds without breaking their connection."""
        self._survivors: set[str] = set()
        """Nodes whose containers have outlived their engine."""
        self._tick = cluster.raft.tick
        self._elected_at: Instant = 0
        self.reconnected_at: Instant | None = None
        """The time at which a connection between managers last came out of its backoff."""
        self._managers: set[str] = set()
        """The nodes that are or were managers."""
        self._sessions: dict[str, tuple[Instant, Instant]] = {}
        """Node → (time its session was opened, time of its last heartbeat response)."""
        self._interrupted: set[str] = set()
        """Nodes that crashed while registering. Unlike in Docker, the response may reach the
        restarted process, whose session is then replaced just after its first heartbeat.
        """
        self.is_forced_cluster = False
        """True after `--force-new-cluster`, which undoes committed changes."""

    def fault_free_since(self, node: str = SWARM) -> Instant:
        """Return the time since which no fault has affected the managers or this node.

        Return `NEVER` while such a fault is active.
        """
        hit = (fault.node for fault in self._faults.values())
        if any(name in (SWARM, node) or name in self._managers for name in hit):
            return NEVER
        if self._world.list_delayed_connections():
            return NEVER
        return max(self._ended[SWARM], self._ended.get(node, 0))

    def quiescent_since(self, node: str = SWARM) -> Instant:
        """Return the time since which a node has seen no fault, election or leadership transfer.

        Return `NEVER` while a fault is active.
        """
        return max(self.fault_free_since(node), self._elected_at)

    def connected_since(self, node: str) -> Instant:
        """Return the time since which a node has been quiescent with an open session.

        Return `NEVER` if the node has not received a heartbeat response since then.
        """
        opened, responded = self._sessions.get(node, (NEVER, 0))
        since = max(opened, self.quiescent_since(node))
        return since if responded > since and node not in self._truth.stopping else NEVER

    # ── called by the world ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Do nothing: boots are handled through their trace records."""

    def on_crash(self, host: Host) -> None:
        """Discard the recorded dispatcher session of a node that has crashed."""
        if self._sessions.pop(host.name, None) is None:
            self._interrupted.add(host.name)

    def on_step(self, host: Host, step_input: Input, effects: list[Effect]) -> None:
        """Record leadership transfers, heartbeat responses and the end of unstored tasks."""
        if self._faults and (host.name, _UNSTORED) in self._faults:
            agent = host.node.agent if isinstance(host.node, Node) else None
            is_on = agent is not None and bool(agent.unstored_tasks)
            self._set_fault_active(host.name, _UNSTORED, is_on=is_on)
        manager = host.node.lifecycle.manager if isinstance(host.node, Node) else None
        if manager is not None and manager.replica.consensus.raw.raft.transferee:
            self._elected_at = self._now() + self._tick  # writes may wait until its next tick
        if type(step_input) is not Deliver or codec.peek_tag(step_input.frame) != _HEARTBEAT_REPLY:
            return
        if host.name in self._interrupted:
            self._interrupted.remove(host.name)
        elif host.name in self._sessions:
            self._sessions[host.name] = self._sessions[host.name][0], self._now()

    def on_record(self, record: TraceRecord) -> None:
        """Track faults, elections and dispatcher sessions."""
        node = record.node
        match record:
            case _ if isinstance(record, NETWORK_KINDS):
                self._on_network_record(record)
            case _ if isinstance(record, _MACHINE_KINDS):
                self._on_machine_record(record)
            case SessionChanged():
                self._sessions.pop(node, None)
                if record.to == "open":
                    self._sessions[node] = self._now(), 0
            case RaftRoleChanged():
                self._elected_at = self._now()
                self._managers.add(node)
            case RaftMembershipChanged() | ManagerSwitched():
                self._record_disturbance(SWARM)
            case RaftReconnected():
                self.reconnected_at = self._now()
                self._record_disturbance(SWARM)
            case NodeLeft() | NodeStopping() | NodeFailed() | NodeLocked():
                self._record_disturbance(node)
            case TasksNotStored():
                self._set_fault_active(node, _UNSTORED, is_on=True)
            case CertificateExpired():
                self._set_fault_active(node, "certificate", is_on=True)
            case NewClusterForced():
                self.is_forced_cluster = True
                self._ended[SWARM] = NEVER

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def _on_network_record(self, record: TraceRecord) -> None:
        match record:
            case NetworkPartitioned(only=only) | LinkChanged(only=only) if (
                only is not None and "raft" not in only
            ):
                return  # it affects only gossip or the traffic of containers
            case NetworkPartitioned(fault=fault):
                self._set_fault_active(SWARM, fault, is_on=True)
            case LinkChanged(fault=fault):
                # on a slow link, one of Raft's calls may hold up the next until it times out
                is_slow = record.latency or record.jitter or record.quantiles or record.bandwidth
                delay = SEND_TIMEOUT if is_slow else 0
                self._set_fault_active(SWARM, fault, is_on=True, delay=delay)
                if record.drop:
                    self._dropping.add(fault)
            case NetworkHealed() if record.fault is not None:
                self._set_fault_active(SWARM, record.fault, is_on=False)
                return
            case NetworkHealed() if not record.groups:
                if len(record.targets) == len(self._world.hosts):
                    for _, healed in [key for key in self._faults if key[0] == SWARM]:
                        if not isinstance(healed, tuple):
                            self._set_fault_active(SWARM, healed, is_on=False)
            case SwitchCrashed() | SwitchRestarted():
                self._set_fault_active(
                    SWARM, record.targets, is_on=isinstance(record, SwitchCrashed)
                )
        self._record_disturbance(SWARM)

    def _on_machine_record(self, record: TraceRecord) -> None:
        node = record.node
        match record:
            case ProcessPaused() | ProcessResumed():
                self._set_fault_active(node, "pause", is_on=isinstance(record, ProcessPaused))
            case ProcessCrashed():
                self._set_fault_active(node, "pause", is_on=False)
                if record.containers != "die":
                    self._survivors.add(node)
            case ProcessRestarted() if node in self._survivors:
                # the engine may first stop these containers, and responds only afterwards
                self._survivors.remove(node)
                self._ended[node] = max(self._ended.get(node, 0), self._now() + RESTORE_GRACE)
            case ProcessSlowed():
                delay = record.service_time
                self._set_fault_active(node, "slow", is_on=delay > 0, delay=delay)
            case TimersDelayed() if record.lateness:
                self._set_fault_active(
                    node, "late", is_on=True
                )  # permanent: the delay is unbounded
            case DiskChanged() if record.slower:
                self._set_fault_active(node, "late", is_on=True)  # likewise for a write in progress
            case DiskChanged() if not record.corrupt:
                is_on = any((record.slow, record.full, record.error, record.failing))
                self._set_fault_active(node, "disk", is_on=is_on, delay=2 * (record.slow or 0))
            case ClockChanged():
                moved = record.skew + record.jump
                skew = self._skews[node] = self._skews.get(node, 0) + moved
                self._set_fault_active(node, "skew", is_on=skew != 0)
                if (drift := record.drift) is not None:
                    self._set_fault_active(node, "drift", is_on=drift != 0)
        self._record_disturbance(node)

    def _set_fault_active(
        self, node: str, name: object, *, is_on: bool, delay: Duration = 0
    ) -> None:
        """Mark a fault as active or as ended. Ending a fault starts its recovery period."""
        now, known = self._now(), self._faults.pop((node, name), None)
        if is_on:
            since, longest = (now, 0) if known is None else known[1:]
            self._faults[node, name] = _Fault(node, since, max(delay, longest))
        elif known is not None:
            waits = (
                (now - known.since, self._world.compute_network_drain_time())
                if node == SWARM
                else ()
            )
            self._record_disturbance(node, max((known.delay, *waits)))
            if name in self._dropping:
                self._sessions.clear()  # a session may never detect that it lost a message

    def _record_disturbance(self, node: str, recovery_time: Duration = 0) -> None:
        scope = SWARM if node in self._managers else node
        self._ended[scope] = max(self._ended.get(scope, 0), self._now() + recovery_time)


def _has_low_latency(cluster: Cluster) -> bool:
    """Return True if messages and writes take milliseconds, and all clocks are accurate."""
    is_exact = not any(
        machine.skew or machine.drift_ppm or machine.service_time for machine in cluster.machines
    )
    return (
        is_exact
        and cluster.topology is None
        and build_network_profile(cluster) in (lan(), perfect())
    )


def find_leaving_nodes(record: EventFired, all_nodes: Sequence[str]) -> Sequence[str]:
    """Return the nodes that may leave the swarm as a result of a scenario event."""
    action, text = record.action, record.text
    is_command = action == "docker" and any(words in text for words in _LEAVING_COMMANDS)
    if action in _LEAVING_ACTIONS or is_command:
        return record.targets or all_nodes
    return ()
