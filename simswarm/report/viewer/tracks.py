"""Turns a trace into tracks: the successive states of each node, task and service.

Each state combines the actual state (`process.*`, `engine.*`) with the managers' view (committed
changes). A page finds any moment by a binary search in each track, so seeking backwards costs no
more than seeking forwards.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Literal, NamedTuple, TypeVar

from simswarm.report.facts.history import ContainerSpan, RunHistory
from simswarm.report.facts.links import FaultyLinks, LinkRecord
from simswarm.report.facts.quorum import QuorumRecord
from simswarm.report.sentences import describe_disk_problems
from simswarm.report.viewer.node_data import NodeData, StoredData
from simswarm.swarm.base.time import MILLISECOND, Instant
from simswarm.swarm.base.trace import consensus, containers, faults, nodes, scenario
from simswarm.swarm.base.trace.committed import (
    CommittedRecord,
    NodeAvailabilityChanged,
    NodeRemoved,
    NodeRoleChanged,
    NodeStateChanged,
    ServiceSpecChanged,
    TaskMessageChanged,
    TaskRecord,
    TaskRemoved,
    TaskStateChanged,
    TaskStateName,
    UpdateStateChanged,
)
from simswarm.swarm.base.trace.record import TraceRecord

Status = Literal["waiting", "starting", "running", "stopping", "frozen", "gone", "abandoned"]
"""The displayed status of a task.

- `stopping`: the container is running, but should be stopped.
- `frozen`: the container does nothing, because its machine is frozen.
- `gone`: the managers consider the task running, but it has no container.
- `abandoned`: the task has no container and should be stopped, but its node hasn't reported that.
"""
_STARTING: tuple[TaskStateName, ...] = ("assigned", "accepted", "preparing", "ready", "starting")
_WANTED: tuple[TaskStateName, ...] = ("ready", "running", "complete")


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
    has_quorum: bool = True
    """False if the node, as a leader, can't reach a majority of the voters."""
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
    is_working: bool = False
    """True if it has a container that counts as healthy."""


class TaskName(NamedTuple):
    """The immutable attributes that identify a task."""

    service: str
    slot: int | None
    image: str


class ServiceView(NamedTuple):
    """The displayed state of a service. Only replicated services have `replicas`."""

    replicas: int | None
    update: str


_Change = TypeVar("_Change", bound=CommittedRecord)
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

    def __init__(
        self,
        records: Iterable[TraceRecord] = (),
        has_quorum: Callable[[str], bool] = lambda _: True,
    ) -> None:
        """Read `records`. `has_quorum` is called with each leader, after the current record."""
        self._has_quorum = has_quorum
        self.nodes: dict[str, Track[NodeView]] = defaultdict(list)
        self.tasks: dict[str, Track[TaskView]] = defaultdict(list)
        self.services: dict[str, Track[ServiceView]] = defaultdict(list)
        self.task_names: dict[str, TaskName] = {}
        self.history = RunHistory()
        self._now = 0
        self._machines: dict[str, NodeView] = defaultdict(NodeView)
        self._committed: dict[
            tuple[Literal["task", "node", "service"], str], list[CommittedRecord]
        ] = defaultdict(list)
        """The changes of each object, by its type and name."""
        self._volume_waits: dict[str, str] = {}
        """The description of each task's wait for cluster volumes; empty once it has ended."""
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
        if isinstance(record, QuorumRecord):
            for leader in self.history.leaders:
                self._update_node(leader, has_quorum=self._has_quorum(leader))
        for node, data in self._data.on_record(record).items():
            self._update_node(node, data=data)

    def _on_committed_change(self, record: TraceRecord) -> None:
        if self.history.is_about_old_node(record):
            return  # A machine is shown with its current node object.
        match record:
            case TaskStateChanged() | TaskMessageChanged() | TaskRemoved():
                self._record_task_name(record)
                self._committed["task", record.task].append(record)
                self._update_task(record.task)
            case NodeStateChanged() | NodeAvailabilityChanged() | NodeRoleChanged() | NodeRemoved():
                self._committed["node", record.subject].append(record)
                self._update_node(record.subject)
            case ServiceSpecChanged() | UpdateStateChanged():
                self._committed["service", record.service].append(record)
                self._update_service(record.service)
            case consensus.NewClusterForced():
                self._discard_changes_after(record.index)

    def _discard_changes_after(self, index: int) -> None:
        """Discard the changes after Raft index `index`, which were lost with the managers."""
        for changes in self._committed.values():
            changes[:] = [change for change in changes if change.index <= index]
        for task in self.tasks:
            self._update_task(task)
        for node in self.nodes:
            self._update_node(node)
        for service in self.services:
            self._update_service(service)

    def _on_task(self, record: TraceRecord) -> None:
        match record:
            case containers.ContainerChanged() | containers.HealthChanged() if (
                record.task in self.history.containers
            ):
                pass
            case nodes.TaskAwaitsVolumes():
                wait = f"waits for volume {record.volumes}" if record.volumes else ""
                self._volume_waits[record.task] = wait
            case _:
                return
        self._record_task_name(record)
        self._update_task(record.task)

    def _on_machine_record(self, record: TraceRecord) -> None:
        node = record.node
        match record:
            case faults.ProcessBooted() | faults.ProcessRestarted():
                self._update_node(node, outage="", remark="")
                if isinstance(record, faults.ProcessBooted) and self._links.has_faults:
                    self._update_links()
            case faults.PowerSwitched():
                self._update_node(node, outage="booting" if record.on else "no power")
            case faults.ProcessPaused():
                self._update_node(node, outage="frozen" if record.machine else "paused")
            case faults.ProcessResumed():
                self._update_node(node, outage="")
            case faults.ProcessCrashed():
                self._update_node(node, outage=_describe_outage(record), remark=record.reason)
            case scenario.PatchAdvanced(step="off"):
                self._update_node(node, outage="no power", remark="is being patched")
            case consensus.RaftRoleChanged():
                self._update_node(node, term=record.term, remark="")
            case nodes.ManagerSwitched(action="stop"):
                self._update_node(node)
            case nodes.NodeLeft():
                self._update_node(node, remark="has left the swarm")
            case nodes.NodeLocked():
                self._update_node(node, remark="needs the unlock key")
            case nodes.NodeFailed():
                self._update_node(node, remark="can't start: damaged disk")
            case nodes.CertificateExpired():
                self._update_node(node, remark=f"certificate {record.action}")
            case nodes.SessionChanged(to="open"):
                self._update_node(node, remark="")
            case faults.DiskChanged():
                problems = describe_disk_problems(record)
                self._update_node(node, disk=f"disk {problems}" if problems else "")
            case containers.MemoryUsageChanged():
                since = record.t_ns // MILLISECOND if record.growth else 0
                memory = MemoryView(record.used, record.total, record.growth, since)
                self._update_node(node, memory=memory)
            case _ if isinstance(record, LinkRecord):
                self._links.on_record(record)
                self._update_links()

    def _update_links(self) -> None:
        sides = self._links.find_sides(sorted(self.nodes, key=natural_sort_key))
        for name in self.nodes:
            links = self._links.describe(name)
            cuts = self._links.count_cuts(name)
            self._update_node(name, links=links, side=sides.get(name, 0), cuts=cuts)

    def _record_task_name(
        self, record: TaskRecord | containers.ContainerRecord | nodes.TaskAwaitsVolumes
    ) -> None:
        image = (
            record.image
            if isinstance(record, (TaskStateChanged, containers.ContainerRecord))
            else ""
        )
        self.task_names.setdefault(record.task, TaskName(record.service, record.slot, image))

    def _update_node(self, name: str, **changes: Any) -> None:
        role = self.history.current_roles.get(name)
        committed = self._committed["node", name]
        state = _find_last_change(committed, NodeStateChanged)
        availability = _find_last_change(committed, NodeAvailabilityChanged)
        swarm_role = _find_last_change(committed, NodeRoleChanged)
        self._machines[name] = self._machines[name]._replace(
            role=role.role if role else "",
            status=state.to if state else "",
            availability=availability.to if availability else "",
            kind=swarm_role.to if swarm_role else "",
            **changes,
        )
        self._append_if_changed(self.nodes[name], self._machines[name])
        if "outage" in changes:
            for task, track in self.tasks.items():
                if track and (view := track[-1][1]) and view.node == name:
                    self._update_task(task)

    def _update_service(self, name: str) -> None:
        committed = self._committed["service", name]
        spec = _find_last_change(committed, ServiceSpecChanged)
        view = None
        if spec is not None:
            replicas = spec.replicas if spec.mode == "replicated" else None
            update = _find_last_change(committed, UpdateStateChanged)
            view = ServiceView(replicas, update.to if update and update.to else "")
        self._append_if_changed(self.services[name], view)

    def _update_task(self, task: str) -> None:
        self._append_if_changed(self.tasks[task], self._build_task_view(task))

    def _build_task_view(self, task: str) -> TaskView | None:
        belief = _find_last_change(self._committed["task", task], TaskStateChanged)
        container = self.history.running.get(task)
        if container is not None:
            return _view_container(container, belief)
        if belief is None:
            return None
        state = belief.to
        desired = belief.desired
        node = belief.assigned or ""
        detail = _describe_belief(belief)
        is_wanted = desired in _WANTED
        if state == "running":
            return TaskView("gone" if is_wanted else "abandoned", node, detail)
        if not is_wanted:
            return None
        if state in ("new", "pending"):
            newest = self._committed["task", task][-1]
            report = newest if isinstance(newest, TaskMessageChanged) else belief
            return TaskView("waiting", node, report.error or report.message)
        if state in _STARTING and (outage := self._machines[node].outage):
            return TaskView("waiting", node, f"assigned to {node}, which can't start it: {outage}")
        if state == "preparing" and (wait := self._volume_waits.get(task)):
            return TaskView("waiting", node, wait)
        return TaskView("starting", node, detail) if state in _STARTING else None

    def _append_if_changed(self, track: Track[State], state: State | None) -> None:
        if track and track[-1][0] == self._now:
            track.pop()
        if state != (track[-1][1] if track else None):
            track.append((self._now, state))


def _describe_belief(belief: TaskStateChanged | None) -> str:
    if belief is None:
        return "unknown to the managers"
    return f"state {belief.to}, desired {belief.desired}"


def _view_container(container: ContainerSpan, belief: TaskStateChanged | None) -> TaskView:
    """Show a task that has a container. It counts in its service's series if it `is_working`."""
    detail = _describe_belief(belief)
    is_wanted = belief is not None and belief.desired in _WANTED
    status: Status = "running" if is_wanted else "stopping"
    if container.is_frozen:
        status = "frozen"
    elif not container.is_working:
        detail += ", not healthy"
        is_new = belief is not None and belief.to != "running"
        status = "starting" if is_wanted and is_new else "stopping"
    return TaskView(status, container.node, detail, container.is_working)


def _find_last_change(changes: Sequence[CommittedRecord], cls: type[_Change]) -> _Change | None:
    """Return an object's last change of this class, unless the object was removed since."""
    for change in reversed(changes):
        match change:
            case TaskRemoved() | NodeRemoved() | ServiceSpecChanged(action="remove"):
                break
        if isinstance(change, cls):
            return change
    return None


def _describe_outage(crash: faults.ProcessCrashed) -> str:
    if crash.containers != "die":
        return "dockerd is killed"
    outages: dict[faults.Lose, str] = {"unsynced": "no power", "disk": "no power, disk lost"}
    return outages.get(crash.lose, "Docker is down")
