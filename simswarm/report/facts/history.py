"""Turns a trace into intervals (faults, containers, roles, secrets, …), and each service's series.

The story, the table of services, the plots, the viewer and `explain` all read these instead of
working them out for themselves, so they can't disagree. The worlds record when a fault ends, and
the end of each container that a crash kills (`worlds/sim/fault_log.py`), so a new kind of fault
needs no code here. A crash also ends the node's Raft role and everything that its dockerd held in
memory. No record says so. This module infers it for reports, and
`runner/state/ground_truth.py` does so for the expectations.

Times are in nanoseconds. The `end` of an interval is None while it lasts.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Generic, Literal, NamedTuple, TypeAlias, TypeVar

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import committed, consensus, containers, faults, gossip, nodes
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import DesiredCountChanged

SecretRecord: TypeAlias = nodes.SecretDelivered | nodes.ConfigDelivered
_Key = TypeVar("_Key")
_Record = TypeVar("_Record", bound=TraceRecord)


@dataclass(slots=True)
class FaultSpan:
    """The interval in which a fault was active. An instantaneous fault ends when it starts."""

    record: TraceRecord
    """The record that describes the fault, such as `disk.fault`."""
    start: Instant
    end: Instant | None = None


@dataclass(slots=True)
class ContainerSpan:
    """The interval in which a task's container ran, regardless of what the managers believed."""

    node: str
    service: str
    image: str
    start: Instant
    changed_at: Instant
    """The time of the start, or of the latest change of `is_healthy` or `is_listening`."""
    is_healthy: bool
    """True if the container is healthy or has no health check."""
    is_listening: bool = False
    end: Instant | None = None
    crash: faults.ProcessCrashed | None = None
    """The `process.crash` that killed the container, if one did."""
    lost_at: Instant | None = None
    """The time of that crash, or of the fault after which the managers marked the node as down."""
    is_frozen: bool = False

    @property
    def is_working(self) -> bool:
        """True if the container is healthy, and its machine isn't frozen."""
        return self.is_healthy and not self.is_frozen


@dataclass(slots=True)
class RoleSpan:
    """The interval in which a manager had one Raft role in one term, in its own view."""

    node: str
    role: consensus.RaftRoleName
    term: int
    start: Instant
    end: Instant | None = None


@dataclass(slots=True)
class MemorySpan(Generic[_Record]):
    """The interval in which a node's dockerd held something in memory, such as a secret."""

    record: _Record
    """The record that began the interval, such as `secret.delivered`."""
    end: Instant | None = None


class _NodeMemory:
    """The spans of one node that haven't ended."""

    def __init__(self) -> None:
        self.secrets: dict[tuple[str, str], MemorySpan[SecretRecord]] = {}
        """The secrets and configs, by their type and name."""
        self.attachments: dict[str, MemorySpan[gossip.OverlayMembershipChanged]] = {}
        """The attachments to overlay networks, by network."""
        self.listings: dict[str, dict[str, MemorySpan[gossip.ServiceRecordChanged]]] = defaultdict(
            dict
        )
        """The service discovery entries, by network and task id."""

    def leave_network(self, network: str, t: Instant) -> None:
        """End the attachment to a network, and the entries of its tasks."""
        _end_span(self.attachments, network, t)
        for span in self.listings.pop(network, {}).values():
            span.end = t

    def lose_all(self, t: Instant) -> None:
        """End every span, because the node has crashed."""
        for key in list(self.secrets):
            _end_span(self.secrets, key, t)
        for network in [*self.attachments, *self.listings]:
            self.leave_network(network, t)


def _begin_span(
    held: dict[_Key, MemorySpan[_Record]],
    key: _Key,
    record: _Record,
    spans: list[MemorySpan[_Record]],
) -> None:
    """Add a new span to `held` and `spans`, unless the node already holds this key."""
    if key not in held:
        held[key] = MemorySpan(record)
        spans.append(held[key])


def _end_span(held: dict[_Key, MemorySpan[_Record]], key: _Key, t: Instant) -> None:
    if span := held.pop(key, None):
        span.end = t


def is_end_of_raft_member(record: TraceRecord) -> bool:
    """Return True if the record's node has no running Raft member after this record."""
    match record:
        case (
            nodes.ManagerSwitched(action="stop")
            | faults.ProcessCrashed()
            | nodes.NodeLeft()
            | nodes.NodeFailed()
        ):
            return True
    return False


class ServiceCount(NamedTuple):
    """The number of a service's healthy containers from the time `t` on, and the desired number."""

    t: Instant
    healthy: int
    desired: int
    by_image: Mapping[str, int]


class Period(NamedTuple):
    """An interval in which the numbers of a service's healthy and desired containers stayed."""

    start: Instant
    end: Instant
    healthy: int
    desired: int


@dataclass(frozen=True, slots=True)
class Impact:
    """The effect of a run on one service, from `ServiceSeries.impact_start` on."""

    periods: tuple[Period, ...]
    nodes_before: Mapping[str, int]
    nodes_after: Mapping[str, int]
    """The healthy containers on each node that has any, at the start and at the end."""

    @property
    def end(self) -> Instant:
        """The end of the run."""
        return self.periods[-1].end

    @property
    def lowest(self) -> int:
        """The lowest number of healthy containers."""
        return min(period.healthy for period in self.periods)

    @property
    def highest(self) -> int:
        """The highest number of healthy containers."""
        return max(period.healthy for period in self.periods)

    @property
    def time_too_few(self) -> Duration:
        """The total time with fewer healthy containers than desired."""
        return sum(
            end - start for start, end, healthy, desired in self.periods if healthy < desired
        )

    @property
    def time_too_many(self) -> Duration:
        """The total time with more healthy containers than desired."""
        return sum(
            end - start for start, end, healthy, desired in self.periods if healthy > desired
        )

    @property
    def is_affected(self) -> bool:
        """True if the service has had too few or too many containers, or if they have moved."""
        has_deviated = any(period.healthy != period.desired for period in self.periods)
        return has_deviated or self.nodes_before != self.nodes_after


@dataclass(slots=True)
class ServiceSeries:
    """The healthy containers of one service over time, regardless of what the managers believed."""

    counts: list[ServiceCount] = field(default_factory=list)
    """The changes in order, at most one for each instant. Earlier ones count as at time 0."""
    impact_start: Instant | None = None
    """The time at which the service first had all its replicas, or of the first fault if earlier.

    It is never before the creation of the service, and None until either has happened.
    """
    _specs: list[committed.ServiceSpecChanged] = field(default_factory=list)
    _desired_if_global: int = 0
    _by_node: Counter[str] = field(default_factory=Counter)
    _by_image: Counter[str] = field(default_factory=Counter)
    _nodes_before: Mapping[str, int] = field(default_factory=dict)

    @property
    def mode(self) -> committed.ModeName | Literal[""]:
        """The service's mode, such as `replicated`; empty while the service doesn't exist."""
        exists = self._specs and self._specs[-1].action != "remove"
        return self._specs[-1].mode if exists else ""

    @property
    def is_long_running(self) -> bool:
        """True if the service has been created, and isn't a job."""
        return bool(self._specs) and not self._specs[-1].mode.endswith("-job")

    def on_spec(self, record: committed.ServiceSpecChanged) -> None:
        """Follow the creation, an update or the removal of the service."""
        self._specs.append(record)
        self._add_count(record.t_ns)

    def start_impact(self, t: Instant) -> None:
        """Start to measure the impact because of a fault, even if replicas are still missing."""
        if self.impact_start is None and self.mode:
            self._add_count(t)
            self.impact_start = self.counts[-1].t
            self._nodes_before = +self._by_node

    def discard_specs_after(self, index: int, t: Instant) -> None:
        """Undo the changes after a Raft index, which a forced new cluster has lost."""
        self._specs = [spec for spec in self._specs if spec.index <= index]
        self._add_count(t)

    def on_desired_count(self, record: DesiredCountChanged) -> None:
        """Follow the number of nodes on which a global service is desired."""
        self._desired_if_global = record.desired
        self._add_count(record.t_ns)

    def count_container(self, container: ContainerSpan, change: int, t: Instant) -> None:
        """Add a healthy container (`change` 1), or subtract one (`change` -1)."""
        self._by_node[container.node] += change
        self._by_image[container.image] += change
        self._add_count(t)

    def _add_count(self, t: Instant) -> None:
        match self.mode:
            case "global":
                desired = self._desired_if_global
            case "replicated":
                desired = self._specs[-1].replicas or 0
            case _:
                desired = 0
        is_before_start = t < 0
        # The records of a live run come from several machines, and may be slightly out of order.
        t = max(t, self.counts[-1].t if self.counts else 0)
        if self.counts and self.counts[-1].t == t:
            self.counts.pop()
        healthy = self._by_image.total()
        self.counts.append(ServiceCount(t, healthy, desired, +self._by_image))

        # The desired number of a new global service may follow its spec.
        is_complete = healthy >= desired and (desired > 0 or self.mode == "replicated")
        is_first_complete = is_complete and self.impact_start is None
        if is_first_complete:
            self.impact_start = t
        if is_first_complete or is_before_start:
            self._nodes_before = +self._by_node

    def measure_impact(self, end: Instant) -> Impact:
        """Summarize the series of a run that has ended at the time `end`."""
        counts = [count for count in self.counts if count.t >= (self.impact_start or 0)]
        starts = [min(count.t, end) for count in counts]
        periods = tuple(
            Period(start, stop, count.healthy, count.desired)
            for start, stop, count in zip(starts, [*starts[1:], end], counts, strict=True)
        )
        return Impact(periods, self._nodes_before, +self._by_node)


class RunHistory:
    """The intervals of a trace, which may still be growing. Lists are in order of their starts."""

    def __init__(self, records: Iterable[TraceRecord] = ()) -> None:
        self.faults: list[FaultSpan] = []
        self.active_faults: dict[int, FaultSpan] = {}
        """The faults that haven't ended, by id."""
        self.containers: dict[str, ContainerSpan] = {}
        """The container of each task that has had one, by task id."""
        self.running: dict[str, ContainerSpan] = {}
        """The containers that haven't ended, by task id."""
        self.services: defaultdict[str, ServiceSeries] = defaultdict(ServiceSeries)
        """The series of each service that has existed, by name."""
        self.roles: list[RoleSpan] = []
        self.current_roles: dict[str, RoleSpan] = {}
        """The role of each manager whose Raft member is running or paused."""
        self.outages: dict[str, faults.ProcessCrashed | faults.ProcessPaused] = {}
        """The `process.crash` or `process.pause` of each node that is down or paused."""
        self.secrets: list[MemorySpan[SecretRecord]] = []
        """The intervals in which nodes held a secret or a config for their tasks."""
        self.attachments: list[MemorySpan[gossip.OverlayMembershipChanged]] = []
        """The intervals in which nodes were attached to an overlay network."""
        self.listings: list[MemorySpan[gossip.ServiceRecordChanged]] = []
        """The intervals in which nodes had a task in their service discovery tables."""
        self.without_session: set[str] = set()
        """The nodes whose session with a manager has ended, and that haven't opened a new one."""
        self.without_swarm: set[str] = set()
        """The nodes that have left the swarm or lost their disks, and haven't joined again."""
        self._memory: defaultdict[str, _NodeMemory] = defaultdict(_NodeMemory)
        self._latest: dict[tuple[str, str], TraceRecord] = {}
        """The latest record of each node and kind."""
        self._node_objects: dict[str, dict[str, int]] = {}
        """Node name → the ids of its objects, oldest first → the Raft index of their creation."""
        self._removed_node_objects: set[str] = set()
        for record in records:
            self.on_record(record)

    def on_record(self, record: TraceRecord) -> None:
        """Extend the intervals with the next record of the trace."""
        node = record.node
        self._latest[node, record.kind] = record
        if is_end_of_raft_member(record):
            self._end_role(record)
        match record:
            case DesiredCountChanged():
                self.services[record.service].on_desired_count(record)
            case containers.ContainerRecord():
                self._on_container_record(record)
            case gossip.OverlayMembershipChanged() | gossip.ServiceRecordChanged():
                self._on_overlay_record(record)
            case faults.FaultBegan():
                fault = FaultSpan(self._latest[node, record.cause], record.t_ns)
                self.faults.append(fault)
                self.active_faults[record.id] = fault
                self._start_impact_after_fault(self.services.values(), record.t_ns)
            case faults.FaultEnded() if record.id in self.active_faults:
                self.active_faults.pop(record.id).end = record.t_ns
            case committed.ServiceSpecChanged():
                series = self.services[record.service]
                series.on_spec(record)
                self._start_impact_after_fault([series], record.t_ns)
            case consensus.RaftRoleChanged():
                self._end_role(record)
                role = RoleSpan(node, record.role, record.term, record.t_ns)
                self.roles.append(role)
                self.current_roles[node] = role
            case (
                nodes.SecretDelivered()
                | nodes.SecretRemoved()
                | nodes.ConfigDelivered()
                | nodes.ConfigRemoved()
            ):
                self._on_secret_record(record)
            case nodes.SessionChanged(to="open"):
                self.without_session.discard(node)
            case nodes.SessionChanged():
                self.without_session.add(node)
            case faults.ProcessCrashed():
                self._memory[node].lose_all(record.t_ns)
                self.without_session.add(node)
                self.outages[node] = record
                if record.containers != "die":
                    self._set_frozen(record, is_frozen=False)
                if record.lose == "disk":
                    self.without_swarm.add(node)
            case nodes.NodeLeft():
                self.without_swarm.add(node)
            case faults.ProcessPaused():
                self.outages[node] = record
                self._set_frozen(record, is_frozen=bool(record.machine))
            case faults.ProcessBooted() | faults.ProcessRestarted() | faults.ProcessResumed():
                self.outages.pop(node, None)
                self._set_frozen(record, is_frozen=False)
            case committed.NodeStateChanged() | committed.NodeRemoved():
                self._on_node_record(record)
            case consensus.NewClusterForced():
                self._discard_node_objects_after(record.index)
                for series in self.services.values():
                    series.discard_specs_after(record.index, record.t_ns)

    def _start_impact_after_fault(self, services: Iterable[ServiceSeries], t: Instant) -> None:
        # A fault before time 0 only sets up the initial state of the swarm.
        if self.faults and self.faults[-1].start >= 0:
            for series in services:
                series.start_impact(t)

    def _on_node_record(self, record: committed.NodeObjectRecord) -> None:
        name = record.subject
        match record:
            case committed.NodeRemoved():
                self._removed_node_objects.add(record.id)
            case committed.NodeStateChanged(previous=None):
                self._node_objects.setdefault(name, {})[record.id] = record.index
                self.without_swarm.discard(name)
            case committed.NodeStateChanged(to="down") if not self.is_about_old_node(record):
                starts = (fault.start for fault in self.active_faults.values())
                lost_at = max(starts, default=record.t_ns)
                for container in self.running.values():
                    if container.node == name:
                        container.lost_at = lost_at

    def _on_secret_record(
        self, record: SecretRecord | nodes.SecretRemoved | nodes.ConfigRemoved
    ) -> None:
        held = self._memory[record.node].secrets
        match record:
            case nodes.SecretDelivered():
                _begin_span(held, ("secret", record.secret), record, self.secrets)
            case nodes.ConfigDelivered():
                _begin_span(held, ("config", record.config), record, self.secrets)
            case nodes.SecretRemoved():
                _end_span(held, ("secret", record.secret), record.t_ns)
            case nodes.ConfigRemoved():
                _end_span(held, ("config", record.config), record.t_ns)

    def _on_overlay_record(
        self, record: gossip.OverlayMembershipChanged | gossip.ServiceRecordChanged
    ) -> None:
        memory = self._memory[record.node]
        match record:
            case gossip.OverlayMembershipChanged(action="join"):
                _begin_span(memory.attachments, record.network, record, self.attachments)
            case gossip.OverlayMembershipChanged():
                memory.leave_network(record.network, record.t_ns)
            case gossip.ServiceRecordChanged(action="add"):
                _begin_span(memory.listings[record.network], record.task, record, self.listings)
            case gossip.ServiceRecordChanged():
                _end_span(memory.listings[record.network], record.task, record.t_ns)

    def _on_container_record(self, record: containers.ContainerRecord) -> None:
        container = self.running.get(record.task)
        match record:
            case containers.ContainerChanged(action="start") if container is None:
                container = self.containers[record.task] = self.running[record.task] = (
                    ContainerSpan(
                        node=record.node,
                        service=record.service,
                        image=record.image,
                        start=record.t_ns,
                        changed_at=record.t_ns,
                        is_healthy=False,
                    )
                )
                self._set_health(container, record, record.healthy is not False)
            case containers.ContainerChanged(action="die" | "remove") if container:
                del self.running[record.task]
                container.end = record.t_ns
                if container.is_working:
                    self.services[container.service].count_container(container, -1, record.t_ns)
                outage = self.outages.get(record.node)
                if isinstance(outage, faults.ProcessCrashed) and outage.containers == "die":
                    container.crash = outage
                    container.lost_at = container.lost_at or record.t_ns
            case containers.HealthChanged() if container:
                self._set_health(container, record, record.healthy)
            case containers.ListeningChanged() if container:
                container.is_listening = record.listening
                container.changed_at = record.t_ns

    def _set_health(self, container: ContainerSpan, record: TraceRecord, is_healthy: bool) -> None:
        was_working = container.is_working
        container.is_healthy = is_healthy
        container.changed_at = record.t_ns
        self._count_change(container, was_working, record.t_ns)

    def _set_frozen(self, record: TraceRecord, *, is_frozen: bool) -> None:
        for container in self.running.values():
            if container.node == record.node:
                was_working = container.is_working
                container.is_frozen = is_frozen
                self._count_change(container, was_working, record.t_ns)

    def _count_change(self, container: ContainerSpan, was_working: bool, t: Instant) -> None:
        if change := container.is_working - was_working:
            self.services[container.service].count_container(container, change, t)

    def _end_role(self, record: TraceRecord) -> None:
        if role := self.current_roles.pop(record.node, None):
            role.end = record.t_ns

    def _discard_node_objects_after(self, index: int) -> None:
        for name, objects in self._node_objects.items():
            self._node_objects[name] = {id: at for id, at in objects.items() if at <= index}

    def measure_impact(self, end: Instant) -> dict[str, Impact]:
        """Return the impact on each service that isn't a job, in a run that has ended at `end`."""
        return {
            name: series.measure_impact(end)
            for name, series in sorted(self.services.items())
            if series.is_long_running
        }

    def find_lost_replica(self, service: str, t: Instant) -> ContainerSpan | None:
        """Return a service's only replica, if it was lost with its node and is the latest loss.

        That loss is then the reason why the service is down at the time `t`, if it is.
        """
        replicas = self.list_replicas_lost_together(service, t)
        return replicas[0] if len(replicas) == 1 else None

    def list_replicas_lost_together(self, service: str, t: Instant) -> list[ContainerSpan]:
        """Return all replicas of a service, if its latest loss is a node that ran all of them."""
        losses = [
            (gone_at, container)
            for container in self.containers.values()
            if container.service == service
            if (gone_at := container.end if container.lost_at is None else container.lost_at)
            is not None
            if gone_at <= t
        ]
        if not losses:
            return []
        gone_at, latest = max(losses, key=itemgetter(0))
        counts = [count.desired for count in self.services[service].counts if count.t <= gone_at]
        desired = counts[-1] if counts and latest.lost_at is not None else 0
        lost = [span for _, span in losses if (span.node, span.lost_at) == (latest.node, gone_at)]
        # During a `start-first` update, a node can run more tasks than are desired.
        return lost[:desired] if len(lost) >= desired else []

    @property
    def leaders(self) -> list[str]:
        """The managers that consider themselves the leader now, including paused ones."""
        return [node for node, span in self.current_roles.items() if span.role == "leader"]

    def is_about_old_node(self, record: TraceRecord) -> bool:
        """Return True if a record is about a node object that a newer one has replaced.

        A machine that joins the swarm again gets a new node object with the same name, and its old
        one remains until `docker node rm`.
        """
        if not isinstance(record, committed.NodeObjectRecord):
            return False
        return record.id in list(self._node_objects.get(record.subject, ()))[:-1]

    def count_node_objects(self, name: str) -> int:
        """Return the number of node objects with this name that haven't been removed."""
        return len(self._node_objects.get(name, {}).keys() - self._removed_node_objects)
