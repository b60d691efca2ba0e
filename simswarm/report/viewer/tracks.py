"""Turns a trace into tracks: the successive states of each node, task and service.

Each state combines the actual state (`process.*`, `engine.*`) with the managers' view (committed
changes). A page finds any moment by a binary search in each track, so seeking backwards costs no
more than seeking forwards.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from typing import Any, Literal, NamedTuple, TypeVar

from simswarm.report.facts.history import RunHistory
from simswarm.report.facts.links import LINK_KINDS, FaultyLinks
from simswarm.report.sentences import describe_disk_problems
from simswarm.report.viewer.node_data import NodeData, StoredData
from simswarm.swarm.base.time import MILLISECOND, Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord

Status = Literal["waiting", "starting", "running", "stopping", "gone", "abandoned"]
"""The displayed status of a task.

- `stopping`: the container is running, but should be stopped.
- `gone`: the managers consider the task running, but it has no container.
- `abandoned`: the task has no container and should be stopped, but its node hasn't reported that.
"""
_STARTING = ("assigned", "accepted", "preparing", "ready", "starting")
_WANTED = ("ready", "running", "complete")


class MemoryView(NamedTuple):
    """A machine's memory in bytes. From the time `since`, usage grows by `growth` per second."""

    used: int
    total: int
    growth: int
    since: int
    """A time in milliseconds, which is negative before the start of the run."""


class NodeView(NamedTuple):
    """The displayed state of a node at one point in time."""

    outage: str = ""
    """The reason why the node's Docker daemon is unavailable, such as `no power`."""
    role: str = ""
    """The node's Raft role, according to the node itself."""
    term: int = 0
    status: str = ""
    """The node's status according to the managers (ready, down, unknown); empty for non-members."""
    availability: str = ""
    kind: str = ""
    """The node's swarm role: manager or worker."""
    links: str = ""
    side: int = 0
    """The node's side of a network partition, counted from 1; 0 if there is no partition."""
    cuts: int = 0
    """The number of cut links. It is lowest on the side from which the others were cut off."""
    disk: str = ""
    remark: str = ""
    memory: MemoryView | None = None
    """None unless declared memory has been used on the node."""
    data: StoredData = ()


class TaskView(NamedTuple):
    """The displayed state of a task at one point in time."""

    status: Status
    node: str
    detail: str
    """The task's state according to the managers, or the reason why it is waiting."""


class TaskName(NamedTuple):
    """The immutable attributes that identify a task."""

    service: str
    slot: int | None
    image: str


class ServiceView(NamedTuple):
    """The displayed state of a service. Only replicated services have `replicas`."""

    replicas: int | None
    update: str


State = TypeVar("State")
Track = list[tuple[int, State | None]]
"""A state history: (time in milliseconds, state) pairs. The state is None while the object doesn't
exist.
"""


def to_milliseconds(t: Instant) -> int:
    """Convert a time to milliseconds, rounding up so that no event is shown early."""
    return max(0, -(-t // MILLISECOND))


def natural_sort_key(name: str) -> tuple[str, int]:
    """Return a key that sorts w2 before w10."""
    number = re.search(r"[0-9]{1,9}$", name)
    return (name[: number.start()], int(number[0])) if number else (name, 0)


class Tracks:
    """The state history of every node, task and service in a run."""

    def __init__(self, records: Iterable[TraceRecord] = ()) -> None:
        self.nodes: dict[str, Track[NodeView]] = defaultdict(list)
        self.tasks: dict[str, Track[TaskView]] = defaultdict(list)
        self.services: dict[str, Track[ServiceView]] = defaultdict(list)
        self.task_names: dict[str, TaskName] = {}
        self.history = RunHistory()
        self._now = 0
        self._machines: dict[str, NodeView] = defaultdict(NodeView)
        self._committed: dict[tuple[str, str], list[TraceRecord]] = defaultdict(list)
        """The changes of each object, by its type and name."""
        self._awaited_volumes: dict[str, str] = {}
        self._links = FaultyLinks()
        self._data = NodeData()
        for record in records:
            self.on_record(record)

    def on_record(self, record: TraceRecord) -> None:
        """Extend the histories with the next record of the trace."""
        self._now = max(self._now, to_milliseconds(record.t_ns))
        self.history.on_record(record)
        self._on_committed_change(record)
        self._on_task(record)
        self._on_machine_record(record)
        for node, data in self._data.on_record(record).items():
            self._update_node(node, data=data)

    def _on_committed_change(self, record: TraceRecord) -> None:
        if self.history.is_about_old_node(record):
            return  # A machine is shown with its current node object.
        match record.kind:
            case "task.state" | "task.message" | "task.removed":
                self._record_task_name(record)
                self._committed["task", record.get("task")].append(record)
                self._update_task(record.get("task"))
            case "node.state" | "node.availability" | "node.role" | "node.removed":
                self._committed["node", record.get("subject")].append(record)
                self._update_node(record.get("subject"))
            case "service.spec" | "service.update":
                self._committed["service", record.get("service")].append(record)
                self._update_service(record.get("service"))
            case kind if kind == FORCED_NEW_CLUSTER:
                self._discard_changes_after(record.get("index"))

    def _discard_changes_after(self, index: int) -> None:
        """Discard the changes after Raft index `index`, which were lost with the managers."""
        for changes in self._committed.values():
            changes[:] = [change for change in changes if change.get("index") <= index]
        for task in self.tasks:
            self._update_task(task)
        for node in self.nodes:
            self._update_node(node)
        for service in self.services:
            self._update_service(service)

    def _on_task(self, record: TraceRecord) -> None:
        task = record.get("task", None)
        if record.kind == "task.awaits":
            self._awaited_volumes[task] = record.get("volumes")
        elif (
            record.kind not in ("engine.container", "engine.health")
            or task not in self.history.containers
        ):
            return
        self._record_task_name(record)
        self._update_task(task)

    def _on_machine_record(self, record: TraceRecord) -> None:
        node = record.node
        match record.kind:
            case "process.boot" | "process.restart":
                self._update_node(node, outage="", remark="")
                if record.kind == "process.boot" and self._links.has_faults:
                    self._update_links()
            case "process.power":
                self._update_node(node, outage="booting" if record.get("on") else "no power")
            case "process.pause":
                self._update_node(node, outage="frozen")
            case "process.resume":
                self._update_node(node, outage="")
            case "process.crash":
                self._update_node(
                    node, outage=_describe_outage(record), remark=record.get("reason") or ""
                )
            case "patch.step" if record.get("step") == "off":
                self._update_node(node, outage="no power", remark="is being patched")
            case "raft.role":
                self._update_node(node, term=record.get("term"), remark="")
            case "node.manager" if record.get("action") == "stop":
                self._update_node(node)
            case "node.left":
                self._update_node(node, remark="has left the swarm")
            case "node.locked":
                self._update_node(node, remark="needs the unlock key")
            case "node.failed":
                self._update_node(node, remark="can't start: damaged disk")
            case "node.certificate":
                self._update_node(node, remark=f"certificate {record.get('action')}")
            case "agent.session" if record.get("to") == "open":
                self._update_node(node, remark="")
            case "disk.fault":
                problems = describe_disk_problems(record)
                self._update_node(node, disk=f"disk {problems}" if problems else "")
            case "memory.usage":
                used, total, growth = map(record.get, ("used", "total", "growth"))
                since = record.t_ns // MILLISECOND if growth else 0
                self._update_node(node, memory=MemoryView(used, total, growth, since))
            case kind if kind in LINK_KINDS:
                self._links.on_record(record)
                self._update_links()

    def _update_links(self) -> None:
        sides = self._links.find_sides(sorted(self.nodes, key=natural_sort_key))
        for name in self.nodes:
            links = self._links.describe(name)
            cuts = self._links.count_cuts(name)
            self._update_node(name, links=links, side=sides.get(name, 0), cuts=cuts)

    def _record_task_name(self, record: TraceRecord) -> None:
        name = TaskName(record.get("service"), record.get("slot"), record.get("image", ""))
        self.task_names.setdefault(record.get("task"), name)

    def _find_last_change(self, kind: str, name: str) -> TraceRecord | None:
        """Return an object's last change of this kind, unless the object was removed since."""
        for change in reversed(self._committed[kind.partition(".")[0], name]):
            if change.kind.endswith(".removed") or change.get("action", None) == "remove":
                break
            if change.kind == kind:
                return change
        return None

    def _get_committed_value(self, kind: str, name: str) -> str:
        change = self._find_last_change(kind, name)
        return "" if change is None else change.get("to") or ""

    def _update_node(self, name: str, **changes: Any) -> None:
        role = self.history.current_roles.get(name)
        self._machines[name] = self._machines[name]._replace(
            role="" if role is None else role.role,
            status=self._get_committed_value("node.state", name),
            availability=self._get_committed_value("node.availability", name),
            kind=self._get_committed_value("node.role", name),
            **changes,
        )
        self._append_if_changed(self.nodes[name], self._machines[name])
        if "outage" in changes:
            for task, track in self.tasks.items():
                if track and (view := track[-1][1]) and view.node == name:
                    self._update_task(task)

    def _update_service(self, name: str) -> None:
        spec = self._find_last_change("service.spec", name)
        view = None
        if spec is not None:
            replicas = spec.get("replicas") if spec.get("mode") == "replicated" else None
            view = ServiceView(replicas, self._get_committed_value("service.update", name))
        self._append_if_changed(self.services[name], view)

    def _update_task(self, task: str) -> None:
        self._append_if_changed(self.tasks[task], self._build_task_view(task))

    def _build_task_view(self, task: str) -> TaskView | None:
        belief = self._find_last_change("task.state", task)
        container = self.history.running.get(task)
        if belief is None:
            if container is None:
                return None
            return TaskView("stopping", container.node, "unknown to the managers")
        state = belief.get("to")
        desired = belief.get("desired")
        node = belief.get("assigned") or ""
        detail = f"state {state}, desired {desired}"
        is_wanted = desired in _WANTED
        if container is not None:
            if not is_wanted:
                return TaskView("stopping", container.node, detail)
            if not container.is_healthy:
                status: Status = "stopping" if state == "running" else "starting"
                return TaskView(status, container.node, f"{detail}, not healthy")
            return TaskView("running", container.node, detail)
        if state == "running":
            return TaskView("gone" if is_wanted else "abandoned", node, detail)
        if not is_wanted:
            return None
        if state in ("new", "pending"):
            newest = self._committed["task", task][-1]
            return TaskView("waiting", node, newest.get("error") or newest.get("message"))
        if state in _STARTING and (outage := self._machines[node].outage):
            return TaskView("waiting", node, f"assigned to {node}, which can't start it: {outage}")
        if state == "preparing" and self._awaited_volumes.get(task):
            return TaskView("waiting", node, f"waits for volume {self._awaited_volumes[task]}")
        return TaskView("starting", node, detail) if state in _STARTING else None

    def _append_if_changed(self, track: Track[State], state: State | None) -> None:
        if track and track[-1][0] == self._now:
            track.pop()
        if state != (track[-1][1] if track else None):
            track.append((self._now, state))


def _describe_outage(crash: TraceRecord) -> str:
    if crash.get("containers") is not None:
        return "dockerd is killed"
    outages = {"unsynced": "no power", "disk": "no power, disk lost"}
    return outages.get(crash.get("lose"), "Docker is down")
