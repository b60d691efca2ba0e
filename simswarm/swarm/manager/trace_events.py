"""Records changes of tasks, nodes and services in the trace, when the leader commits them.

A manager records from the moment when it wins an election, because entries of its predecessor are
committed then. The predecessor may have committed and recorded some of them already, just before it
failed. Every record contains the `index` of its entry, so that the collector of a swarm's
records can drop duplicates.

Invariants:
    I1. Each change makes at most one record of a kind. The records of one entry come from one
        manager, in the order of its changes.
    I2. Fields have the order and meaning that `docs/trace-format.md` defines.

Engine records (`engine.*`) and Raft records are emitted elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, TypedDict

from simswarm.swarm.base.trace import committed
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.objects import STATE_NAMES, Node, Service, Task, TaskState
from simswarm.swarm.model.specs import ReplicatedJob, format_mode, get_desired_task_count
from simswarm.swarm.model.state_names import (
    AVAILABILITY_NAMES,
    NODE_ROLE_NAMES,
    NODE_STATE_NAMES,
    UPDATE_STATE_NAMES,
)
from simswarm.swarm.store import Change, Deleted, Updated
from simswarm.swarm.store.tables import T


class _TaskFields(TypedDict):
    """The arguments of `TaskRecord`."""

    task: str
    service: str
    slot: int | None
    assigned: str | None


class _NodeFields(TypedDict):
    subject: str
    id: str
    index: int


class ObjectReader(Protocol):
    """Read access to the stored objects after a change. Implemented by the store."""

    def get(self, kind: type[T], id: str) -> T | None: ...


class TraceSink(Protocol):
    """A sink for trace records. Implemented by the outbox."""

    def observe(self, record: TraceRecord) -> None: ...


class TraceObserver:
    """Emits trace records for store changes, from this manager's election until it steps down."""

    def __init__(self, store: ObjectReader, out: TraceSink) -> None:
        self._store = store
        self._out = out
        self._removed: dict[str, str] = {}
        """Names of removed nodes. Their tasks may still change."""

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            if type(change) is Deleted and type(change.object) is Node:
                self._removed[change.object.id] = change.object.name
        for change in changes:
            item = change.object
            if isinstance(item, Task):
                self._on_task(item, change, index)
            elif isinstance(item, Node):
                self._on_node(item, change, index)
            elif isinstance(item, Service):
                self._on_service(item, change, index)

    def _on_task(self, task: Task, change: Change, index: int) -> None:
        status = task.status
        state = STATE_NAMES[task.status.state]
        if type(change) is Deleted:
            self._out.observe(
                committed.TaskRemoved(**self._identify(task), state=state, index=index)
            )
            return
        old = _get_previous_object(change, task)
        if (
            old is not None
            and old.status.state is status.state
            and old.desired_state is task.desired_state
        ):
            if (old.status.message, old.status.error) != (status.message, status.error):
                self._out.observe(
                    committed.TaskMessageChanged(
                        **self._identify(task),
                        state=state,
                        message=status.message,
                        error=status.error,
                        index=index,
                    )
                )
            return
        was_new = old is None or old.status.state is TaskState.NEW
        if was_new and status.state is TaskState.PENDING:
            self._record_addresses(task, index)
        record = committed.TaskStateChanged(
            **self._identify(task),
            image=task.spec.container.image,
            previous=None if old is None else STATE_NAMES[old.status.state],
            to=state,
            desired=STATE_NAMES[task.desired_state],
            message=status.message,
            error=status.error,
            exit_code=None if status.container is None else status.container.exit_code,
            iteration=task.job_iteration,
            index=index,
        )
        self._out.observe(record)

    def _record_addresses(self, task: Task, index: int) -> None:
        addresses = tuple(
            f"{network.name}={address}"
            for network in task.networks
            for address in network.addresses
        )
        if addresses:
            self._out.observe(
                committed.AddressesAllocated(task=task.id, addresses=addresses, index=index)
            )

    def _identify(self, task: Task) -> _TaskFields:
        return {
            "task": task.id,
            "service": task.service_name,
            "slot": self._get_slot_number(task),
            "assigned": self._get_node_name(task.node_id),
        }

    def _get_slot_number(self, task: Task) -> int | None:
        """Return the slot number to record, or None for per-node tasks. Job slots start at 0."""
        if task.slot or task.job_iteration is None:
            return task.slot or None
        service = self._store.get(Service, task.service_id)
        return 0 if service is not None and isinstance(service.spec.mode, ReplicatedJob) else None

    def _on_node(self, node: Node, change: Change, index: int) -> None:
        fields: _NodeFields = {"subject": node.name, "id": node.id, "index": index}
        if isinstance(change, Deleted):
            self._out.observe(committed.NodeRemoved(**fields))
            return
        old = _get_previous_object(change, node)
        if old is None or old.status.state != node.status.state:
            self._out.observe(
                committed.NodeStateChanged(
                    **fields,
                    previous=None if old is None else NODE_STATE_NAMES[old.status.state],
                    to=NODE_STATE_NAMES[node.status.state],
                    message=node.status.message,
                )
            )
        if old is None or old.spec.availability != node.spec.availability:
            self._out.observe(
                committed.NodeAvailabilityChanged(
                    **fields,
                    previous=None if old is None else AVAILABILITY_NAMES[old.spec.availability],
                    to=AVAILABILITY_NAMES[node.spec.availability],
                    message="",
                )
            )
        if old is None or old.role != node.role:
            self._out.observe(
                committed.NodeRoleChanged(
                    **fields,
                    previous=None if old is None else NODE_ROLE_NAMES[old.role],
                    to=NODE_ROLE_NAMES[node.role],
                    message="",
                )
            )

    def _on_service(self, service: Service, change: Change, index: int) -> None:
        old = _get_previous_object(change, service)
        if isinstance(change, Deleted):
            self._record_spec(service, "remove", index)
            return
        if old is None or old.spec != service.spec:
            self._record_spec(service, "create" if old is None else "update", index)
        elif _get_iteration(old) != _get_iteration(service):
            self._record_spec(service, "rerun", index)
        old_status = None if old is None else old.update_status
        old_state = None if old_status is None else old_status.state
        status = service.update_status
        state = None if status is None else status.state
        if old_state != state:
            self._out.observe(
                committed.UpdateStateChanged(
                    service=service.spec.name,
                    previous=None if old_state is None else UPDATE_STATE_NAMES[old_state],
                    to=None if state is None else UPDATE_STATE_NAMES[state],
                    message="" if status is None else status.message,
                    index=index,
                )
            )

    def _record_spec(self, service: Service, action: committed.SpecAction, index: int) -> None:
        mode = service.spec.mode
        self._out.observe(
            committed.ServiceSpecChanged(
                service=service.spec.name,
                action=action,
                mode=format_mode(mode),
                replicas=get_desired_task_count(mode),
                image=service.spec.task.container.image,
                iteration=_get_iteration(service),
                index=index,
            )
        )

    def _get_node_name(self, node_id: str) -> str | None:
        if not node_id:
            return None
        node = self._store.get(Node, node_id)
        return self._removed.get(node_id, node_id) if node is None else node.name


def _get_iteration(service: Service) -> int | None:
    return None if service.job is None else service.job.iteration


def _get_previous_object(change: Change, item: T) -> T | None:
    """Return the object before the change, or None if the change created or deleted it."""
    if isinstance(change, Updated):
        assert isinstance(change.old, type(item))
        return change.old
    return None
