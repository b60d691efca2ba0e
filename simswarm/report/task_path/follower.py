"""Builds the path of every task from a trace, one record at a time.

Invariants:
    I1. Every step that is `done` or `failed` comes from a record, and has that record's time.
    I2. A record's cost doesn't grow with the length of the trace, so a running swarm can be
        followed. The exception is a forced new cluster.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from simswarm.report.sentences import describe_crash, format_span
from simswarm.report.story.memory_story import describe_oom_kill
from simswarm.report.story.service_story import SHORT_ID_LENGTH, describe_overload
from simswarm.report.task_path.context import SwarmContext
from simswarm.report.task_path.outdated import describe_forgotten_task
from simswarm.report.task_path.path import (
    COMPONENTS,
    Component,
    PathStep,
    Progress,
    Status,
    TaskPath,
)
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import committed, consensus, containers, faults, nodes, traffic
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.image_names import shorten_digest

_MIN_ID_PREFIX = 4
"""A shorter reference is more likely to be a mistyped name than the beginning of an id."""
_MAX_LISTED_NAMES = 30
_UNBOUND = (
    "a write to the task interrupted the wait for its health check (moby#35508): the task stays "
    "out of DNS and the load balancer until it is replaced, as by `service update --force`"
)

_SlotKey = tuple[str, int | str]
"""A service and a slot, or a global service and a node."""


class _Undo(NamedTuple):
    """A task's committed state before the change at Raft index `log_index`."""

    log_index: int
    path: TaskPath
    is_creation: bool
    state: committed.TaskStateName
    desired: committed.TaskStateName
    node: str
    reached: int


class TaskPaths:
    """The paths of all tasks in a trace, which may still be growing."""

    def __init__(self, records: Iterable[TraceRecord] = ()) -> None:
        self.paths: dict[str, TaskPath] = {}
        """The paths by task id, oldest first."""
        self._context = SwarmContext()
        self._newest: dict[_SlotKey, TaskPath] = {}
        self._last_stopped: dict[_SlotKey, tuple[int, TaskPath]] = {}
        """The task that was last marked for shutdown in each slot, with the Raft index."""
        self._addresses: dict[str, Sequence[str]] = {}
        """The allocated addresses of the tasks that are about to become pending."""
        self._choices: dict[str, nodes.NodeChosen] = {}
        """The scheduler's choices that aren't committed yet."""
        self._obstacles: dict[str, tuple[Component, str]] = {}
        """The recorded reason why a task is waiting, and the component to which it applies."""
        self._unschedulable_since: dict[str, Instant] = {}
        """The time at which the scheduler first found no node, for tasks that still have none."""
        self._waiting: dict[str, TaskPath] = {}
        self._outdated: set[str] = set()
        """The tasks that had no node when their service's spec changed."""
        self._undo: list[_Undo] = []
        for record in records:
            self.on_record(record)

    def find(self, reference: str) -> TaskPath:
        """Return the path of the newest task that a user's reference matches.

        Args:
            reference: `SERVICE.SLOT`, `SERVICE.NODE`, a container's name, or a task's id or its
                beginning.

        Raises:
            ScenarioError: No task matches.
        """
        paths = list(reversed(self.paths.values()))
        paths.sort(key=lambda path: path.is_lost)
        prefix = reference.rpartition(".")[2] if reference.count(".") > 1 else reference
        matches = (
            [path for path in paths if path.name == reference]
            or [path for path in paths if f"{path.service}.{path.node}" == reference]
            or [
                path
                for path in paths
                if len(prefix) >= _MIN_ID_PREFIX and path.id.startswith(prefix)
            ]
        )
        if matches:
            return matches[0]
        names = list(dict.fromkeys(path.name for path in self.paths.values()))
        known = ", ".join(names[:_MAX_LISTED_NAMES]) or "none"
        if len(names) > _MAX_LISTED_NAMES:
            known += f" and {len(names) - _MAX_LISTED_NAMES:,} more"
        raise ScenarioError(f"there is no task '{reference}'; known tasks: {known}")

    def on_record(self, record: TraceRecord) -> None:
        """Extend the paths with the next record of the trace."""
        self._context.on_record(record)
        match record:
            case committed.TaskStateChanged() if record.task not in self.paths:
                self._create_path(record)
                self._save_state(record, is_creation=True)
            case committed.TaskStateChanged() | committed.TaskRemoved() if (
                record.task in self.paths
            ):
                self._save_state(record, is_creation=False)
            case committed.AddressesAllocated():
                self._addresses[record.task] = record.addresses
            case consensus.NewClusterForced():
                self._discard_changes_after(record)
            case committed.ServiceSpecChanged(action="update"):
                for path in list(self._waiting.values()):
                    if path.service == record.service and not path.node:
                        self._outdated.add(path.id)
                        self._update_progress(path, record.t_ns)
            case (
                consensus.RaftRoleChanged()
                | nodes.ManagerSwitched()
                | faults.ProcessCrashed()
                | faults.ProcessPaused()
                | faults.ProcessResumed()
            ):
                # The swarm may have gained or lost its leader.
                for path in list(self._waiting.values()):
                    self._update_progress(path, record.t_ns)
            case faults.ProcessRestarted() | nodes.SessionChanged():
                for path in list(self._waiting.values()):
                    if path.node == record.node:
                        self._update_progress(path, record.t_ns)
        for task_id in _list_task_ids(record):
            if task_id in self.paths:
                self._on_task_record(self.paths[task_id], record)

    def _save_state(
        self, change: committed.TaskStateChanged | committed.TaskRemoved, *, is_creation: bool
    ) -> None:
        path = self.paths[change.task]
        self._undo.append(
            _Undo(
                change.index, path, is_creation, path.state, path.desired, path.node, path.reached
            )
        )

    def _discard_changes_after(self, forced: consensus.NewClusterForced) -> None:
        """Return each task to the state that the manager of a forced new cluster knows."""
        oldest: dict[str, _Undo] = {}
        while self._undo and self._undo[-1].log_index > forced.index:
            undo = self._undo.pop()
            oldest[undo.path.id] = undo
        for undo in oldest.values():
            path = undo.path
            if undo.is_creation:
                path.is_lost = True
                text = "formed a new cluster, which doesn't know this task"
            else:
                path.state = undo.state
                path.desired = undo.desired
                path.node = undo.node
                path.reached = undo.reached
                path.is_deleted = False
                text = (
                    "formed a new cluster, which has lost the task's latest changes: "
                    f"its state is {path.state}, and its desired state is {path.desired}"
                )
            _add_remark(path, forced, "API", text)
            self._update_progress(path, forced.t_ns)
        self._last_stopped.clear()
        self._newest = {
            _get_slot_key(path): path for path in self.paths.values() if not path.is_lost
        }

    def _on_task_record(self, path: TaskPath, record: TraceRecord) -> None:
        match record:
            case committed.TaskStateChanged():
                self._on_state(path, record)
            case committed.TaskMessageChanged() if path.state == "pending" and record.error:
                self._obstacles[path.id] = "scheduler", record.error
                self._unschedulable_since.setdefault(path.id, record.t_ns)
            case committed.TaskRemoved():
                path.is_deleted = True
                _add_remark(path, record, "orchestrator", "the task reaper deleted the task")
            case nodes.NodeChosen():
                self._choices[path.id] = record
            case nodes.TasksDispatched():
                again = " again" if path.reached > COMPONENTS.index("dispatcher") else ""
                _advance(path, record, "dispatcher", f"sent the task to {path.node}{again}")
            case nodes.TasksAccepted():
                _advance(path, record, "worker", "accepted the task and saved it to its database")
            case nodes.PullRequested():
                text = f"began to pull the image {shorten_digest(record.image)}"
                # An update of the task interrupts the wait for the pull, which is then repeated.
                if all(step.text != text for step in path.steps):
                    _advance(path, record, "executor", text)
                self._obstacles[path.id] = "executor", "the image is being pulled"
            case nodes.TaskAwaitsVolumes() if record.volumes:
                self._obstacles[path.id] = "executor", f"waits for volume {record.volumes}"
            case nodes.TaskAwaitsVolumes():
                self._obstacles.pop(path.id, None)
            case nodes.TaskUnbound():
                _advance(path, record, "executor", _UNBOUND, has_failed=True)
            case containers.ContainerChanged():
                self._on_container(path, record)
            case traffic.HealthCheckStarved():
                _add_remark(path, record, "executor", describe_overload(record))
            case containers.ContainerOutOfMemory():
                path.oom_kill = describe_oom_kill(record)
                _advance(path, record, "executor", path.oom_kill, has_failed=True)
            case containers.HealthChanged():
                self._obstacles.pop(path.id, None)
                text = f"the container became {'healthy' if record.healthy else 'unhealthy'}"
                _advance(path, record, "executor", text, has_failed=not record.healthy)
            case _:
                return
        self._update_progress(path, record.t_ns)

    def _create_path(self, record: committed.TaskStateChanged) -> None:
        path = TaskPath(
            id=record.task,
            service=record.service,
            slot=record.slot,
            node=record.assigned or "",
            desired=record.desired,
        )
        self.paths[path.id] = path
        spec = self._context.specs.get(path.service)
        if spec is not None:
            spec.paths.append(path)
            path.advance(spec.build_step())
        place = f"node {path.node}" if path.slot is None else f"slot {path.slot}"
        text = f"created the task for {place}"
        if (old := self._find_replaced_task(path, record.index)) is not None:
            text += f" to replace task {old.id[:SHORT_ID_LENGTH]}"
            text += _format_reason(self._context.find_reason_to_stop(old))
        elif spec is not None:
            text += _format_reason(_describe_demand(spec.record))
        _advance(path, record, "orchestrator", text)
        if old is not None:
            text = f"created task {path.id[:SHORT_ID_LENGTH]} to replace this task"
            _add_remark(old, record, "orchestrator", text)
        self._newest[_get_slot_key(path)] = path

    def _find_replaced_task(self, path: TaskPath, index: int) -> TaskPath | None:
        key = _get_slot_key(path)
        stopped_at, stopped = self._last_stopped.get(key, (None, None))
        if stopped_at == index:
            return stopped
        # An update creates the new task before it stops the old one.
        old = self._newest.get(key)
        if old is None or old.has_ended or not old.is_wanted:
            return None
        return old

    def _on_state(self, path: TaskPath, record: committed.TaskStateChanged) -> None:
        was_preassigned = bool(path.node) and record.previous is not None
        previous = path.state
        path.state = record.to
        path.node = record.assigned or ""
        if previous == "new" and path.state == "pending":
            addresses = self._addresses.pop(path.id, ())
            _advance(path, record, "allocator", _describe_addresses(addresses))
        if previous in ("new", "pending") and path.state not in ("new", "pending"):
            self._on_scheduled(path, record, was_preassigned=was_preassigned)
        if path.state != previous and (path.state == "running" or path.has_ended):
            _add_outcome(path, record)
        if path.desired != record.desired:
            path.desired = record.desired
            text = f"set the desired state to {path.desired}"
            if not path.is_wanted:
                text += _format_reason(self._context.find_reason_to_stop(path))
                self._last_stopped[_get_slot_key(path)] = record.index, path
            _add_remark(path, record, "orchestrator", text)

    def _on_scheduled(
        self, path: TaskPath, record: committed.TaskStateChanged, *, was_preassigned: bool
    ) -> None:
        choice = self._choices.pop(path.id, None)
        since = self._unschedulable_since.pop(path.id, None)
        if not path.node or (was_preassigned and path.has_ended):
            return
        if was_preassigned:
            text = f"confirmed that the preassigned node {path.node} can run the task"
        elif choice is not None and choice.subject == path.node:
            filters = ", ".join(choice.filters)
            text = f"chose {path.node}: {choice.message}; filters: {filters}"
        else:
            text = f"chose {path.node}"
        if since is not None and path.id in self._obstacles:
            _, obstacle = self._obstacles[path.id]
            text += f"; the task had waited {format_span(record.t_ns - since)}: {obstacle}"
        _advance(path, record, "scheduler", text)

    def _on_container(self, path: TaskPath, record: containers.ContainerChanged) -> None:
        self._obstacles.pop(path.id, None)
        container = self._context.history.containers.get(path.id)
        match record.action:
            case "create":
                _advance(path, record, "executor", "created the container")
            case "start":
                _advance(path, record, "executor", "started the container")
                if record.healthy is False:
                    self._obstacles[path.id] = "executor", "the container isn't healthy yet"
            # A live engine that has restarted may report the end of a container again.
            case "die" if container is None or container.end != record.t_ns:
                pass
            case "die" if container is not None and container.crash is not None:
                text = f"the container is gone: {describe_crash(container.crash)}"
                path.steps.append(PathStep(record.t_ns, "executor", "failed", record.node, text))
            case "die":
                code = record.exit_code
                text = f"the container exited with code {code}"
                _advance(path, record, "executor", text, has_failed=bool(code) and path.is_wanted)
            case "remove":
                _advance(path, record, "executor", "removed the container")

    def _update_progress(self, path: TaskPath, t: Instant) -> None:
        remaining = COMPONENTS[path.reached :]
        reason = None
        if path.has_ended or path.state == "running":
            self._waiting.pop(path.id, None)
            self._obstacles.pop(path.id, None)
        else:
            self._waiting[path.id] = path
            remaining = remaining or ("executor",)
            reason = self._find_reason_to_wait(path, remaining[0])
        progress = Progress(t, remaining, reason or "", path.has_ended)
        if not path.progress or path.progress[-1]._replace(t=t) != progress:
            path.progress.append(progress)

    def _find_reason_to_wait(self, path: TaskPath, component: Component) -> str | None:
        context = self._context
        blocked, obstacle = self._obstacles.get(path.id, (None, None))
        if component == "scheduler" and path.id in self._outdated and path.is_wanted:
            quirk = describe_forgotten_task(path.service)
            blocked = component
            obstacle = f"{obstacle}; {quirk}" if obstacle else quirk
        if component in ("allocator", "scheduler"):
            return context.describe_missing_leader() or (obstacle if blocked == component else None)
        if outage := context.describe_outage(path.node):
            return outage
        if blocked == "executor":
            return obstacle
        if path.state == path.desired == "ready":
            return (
                "the desired state is still ready; a replacement starts after the old task has "
                "stopped and any restart delay has passed"
            )
        reason = context.describe_missing_leader() or context.describe_missing_session(path.node)
        if reason is not None and component == "executor":
            return f"the task's state can't be reported, because {reason}"
        return reason


def _list_task_ids(record: TraceRecord) -> tuple[str, ...]:
    """Return the tasks whose paths a record may extend."""
    match record:
        case (
            committed.TaskRecord()
            | containers.ContainerRecord()
            | nodes.NodeChosen()
            | nodes.PullRequested()
            | nodes.TaskAwaitsVolumes()
            | nodes.TaskUnbound()
        ):
            return (record.task,)
        case nodes.TasksDispatched() | nodes.TasksAccepted():
            return record.tasks
    return ()


def _advance(
    path: TaskPath,
    record: TraceRecord,
    component: Component,
    text: str,
    *,
    has_failed: bool = False,
) -> None:
    path.advance(
        PathStep(record.t_ns, component, "failed" if has_failed else "done", record.node, text)
    )


def _add_remark(path: TaskPath, record: TraceRecord, component: Component, text: str) -> None:
    """Add a step that doesn't take the task any further."""
    path.steps.append(PathStep(record.t_ns, component, "done", record.node, text))


def _add_outcome(path: TaskPath, record: committed.TaskStateChanged) -> None:
    """Add the step in which a task became running or ended, for the component that decided it."""
    error = f": {record.error}" if record.error else ""
    status: Status = "failed" if path.state in ("failed", "rejected", "orphaned") else "done"
    component: Component
    if "enforcer" in record.message:
        component = "orchestrator"
    elif path.state == "orphaned":
        component = "API" if "deleted" in record.message else "dispatcher"
    elif path.state == "shutdown" and record.previous == "pending":
        _advance(path, record, "scheduler", "set the state to shutdown without assigning a node")
        return
    else:
        text = f"reported the state {path.state}{error}"
        path.advance(PathStep(record.t_ns, "executor", status, path.node, text))
        return
    text = f"set the state to {path.state}{error}"
    path.steps.append(PathStep(record.t_ns, component, status, record.node, text))


def _get_slot_key(path: TaskPath) -> _SlotKey:
    return path.service, path.node if path.slot is None else path.slot


def _format_reason(reason: str | None) -> str:
    return "" if reason is None else f", because {reason}"


def _describe_demand(spec: committed.ServiceSpecChanged) -> str:
    match spec.mode:
        case "replicated":
            return f"the service needs {plural(spec.replicas or 0, 'replica')}"
        case "global":
            return "a global service needs a task on every eligible node"
        case "global-job":
            return "a global job runs once on every eligible node"
        case _:
            return "the job needs another completion"


def _describe_addresses(addresses: Sequence[str]) -> str:
    pairs = [entry.rpartition("=") for entry in addresses]
    if not pairs:
        return "marked the task as pending; it needed no address"
    return "allocated " + ", ".join(f"{address} on {network}" for network, _, address in pairs)
