"""Turns the records of a trace into intervals: faults, containers and the roles of managers.

The story, the plots, the viewer and `explain` all read these intervals instead of working them out
for themselves, so they can't disagree. The worlds record when a fault ends, and the end of each
container that a crash kills (`worlds/sim/fault_log.py`), so a new kind of fault needs no code here.

Times are in nanoseconds. The `end` of an interval is None while it lasts.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord

_NODE_OBJECT_KINDS = ("node.state", "node.role", "node.availability", "node.removed")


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
    crash: TraceRecord | None = None
    """The `process.crash` that killed the container, if one did."""


@dataclass(slots=True)
class RoleSpan:
    """The interval in which a manager had one Raft role in one term, in its own view."""

    node: str
    role: str
    term: int
    start: Instant
    end: Instant | None = None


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
        self.roles: list[RoleSpan] = []
        self.current_roles: dict[str, RoleSpan] = {}
        """The role of each manager whose Raft member is running or paused."""
        self.outages: dict[str, TraceRecord] = {}
        """The `process.crash` or `process.pause` of each node that is down or paused."""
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
        match record.kind:
            case "fault.begin":
                fault = FaultSpan(self._latest[node, record.get("cause")], record.t_ns)
                self.faults.append(fault)
                self.active_faults[record.get("id")] = fault
            case "fault.end" if record.get("id") in self.active_faults:
                self.active_faults.pop(record.get("id")).end = record.t_ns
            case "engine.container" | "engine.health" | "engine.listen":
                self._on_container_record(record)
            case "raft.role":
                self._end_role(record)
                role = RoleSpan(node, record.get("role"), record.get("term"), record.t_ns)
                self.roles.append(role)
                self.current_roles[node] = role
            case "node.manager" if record.get("action") == "stop":
                self._end_role(record)
            case "node.left" | "node.failed":
                self._end_role(record)
            case "process.crash":
                self._end_role(record)
                self.outages[node] = record
            case "process.pause":
                self.outages[node] = record
            case "process.boot" | "process.restart" | "process.resume":
                self.outages.pop(node, None)
            case "node.state" if record.get("from") is None:
                objects = self._node_objects.setdefault(record.get("subject"), {})
                objects[record.get("id")] = record.get("index")
            case "node.removed":
                self._removed_node_objects.add(record.get("id"))
            case kind if kind == FORCED_NEW_CLUSTER:
                self._discard_node_objects_after(record.get("index"))

    def _on_container_record(self, record: TraceRecord) -> None:
        task, action = record.get("task"), record.get("action", None)
        container = self.running.get(task)
        if container is None:
            if action == "start":
                self.containers[task] = self.running[task] = ContainerSpan(
                    node=record.node,
                    service=record.get("service"),
                    image=record.get("image") or "",
                    start=record.t_ns,
                    changed_at=record.t_ns,
                    is_healthy=record.get("healthy") is not False,
                )
        elif action in ("die", "remove"):
            del self.running[task]
            container.end = record.t_ns
            outage = self.outages.get(record.node)
            if outage and outage.kind == "process.crash" and outage.get("containers") is None:
                container.crash = outage
        elif record.kind == "engine.health":
            container.is_healthy, container.changed_at = record.get("healthy"), record.t_ns
        elif record.kind == "engine.listen":
            container.is_listening, container.changed_at = record.get("listening"), record.t_ns

    def _end_role(self, record: TraceRecord) -> None:
        if role := self.current_roles.pop(record.node, None):
            role.end = record.t_ns

    def _discard_node_objects_after(self, index: int) -> None:
        for name, objects in self._node_objects.items():
            self._node_objects[name] = {id: at for id, at in objects.items() if at <= index}

    @property
    def leaders(self) -> list[str]:
        """The managers that consider themselves the leader now, including paused ones."""
        return [node for node, span in self.current_roles.items() if span.role == "leader"]

    def is_about_old_node(self, record: TraceRecord) -> bool:
        """Return True if a record is about a node object that a newer one has replaced.

        A machine that joins the swarm again gets a new node object with the same name, and its old
        one remains until `docker node rm`.
        """
        if record.kind not in _NODE_OBJECT_KINDS:
            return False
        return record.get("id") in list(self._node_objects.get(record.get("subject"), ()))[:-1]

    def count_node_objects(self, name: str) -> int:
        """Return the number of node objects with this name that haven't been removed."""
        return len(self._node_objects.get(name, {}).keys() - self._removed_node_objects)
