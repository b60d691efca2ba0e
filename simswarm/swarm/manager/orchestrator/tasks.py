"""Creates the tasks of services, checks their state, and groups them into slots.

A slot is all tasks with the same slot number (replicated services) or on the same node (global
services). A slot is *live* if it holds a task that should run, or an ended one that keeps its slot.
A *dead* slot holds only old tasks, and its number may be reused.

    scale down 6 → 4:   node A: 1 4     rank of a slot on its node: 1 2 3 are 1st, 4 5 6 are 2nd
                        node B: 2 5     kept by rank, then by number: 1 2 3 4
                        node C: 3 6     slots without a node or with several tasks are removed first

Invariants:
    I1. Scaling down to n keeps the first n of `keep_order`. The result depends on the tasks only,
        not on the order in which they are listed.

Source: swarmkit manager/orchestrator/task.go (NewTask, IsTaskDirty, InvalidNode, TasksByTimestamp),
service.go, replicated/services.go (reconcile), slot.go (slotsByRunningState, slotsByIndex). Go's
sort is not stable beyond 12 slots; this one always is.
Not here: replacing tasks (`restart`), when an ended task keeps its slot
(`RestartSupervisor.updatable`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TypeAlias, TypeVar

from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.defaults import RESTART_DELAY
from simswarm.swarm.model.objects import (
    Cluster,
    Endpoint,
    Node,
    NodeState,
    Service,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import (
    Availability,
    Global,
    GlobalJob,
    Replicated,
    ReplicatedJob,
    TaskSpec,
)
from simswarm.swarm.store import Tx


def new_task(
    tx: Tx, service: Service, entropy: Entropy, *, slot: int = 0, node_id: str = ""
) -> Task:
    """Build a NEW task from the service's current spec and the cluster's defaults, without storing
    it."""
    return Task(
        id=new_id(entropy),
        spec=service.spec.task,
        service_id=service.id,
        service_name=service.spec.name,
        status=TaskStatus(TaskState.NEW, tx.now.wall, "created"),
        desired_state=TaskState.RUNNING,
        slot=slot,
        node_id=node_id,
        spec_version=service.spec_version,
        endpoint=None if service.spec.endpoint is None else Endpoint(service.spec.endpoint),
        service_labels=service.spec.labels,
        job_iteration=None if service.job is None else service.job.iteration,
        log_driver=service.spec.task.log_driver or _default_log_driver(tx),
    )


def new_replacement(tx: Tx, service: Service, entropy: Entropy, task: Task) -> Task:
    """Create a task in the slot of another one, or on its node, with desired state READY."""
    node_id = task.node_id if has_node(service) else ""
    made = new_task(tx, service, entropy, slot=task.slot, node_id=node_id)
    return tx.create(replace(made, desired_state=TaskState.READY))


def _default_log_driver(tx: Tx) -> str:
    return next((cluster.spec.log_driver for cluster in tx.find(Cluster)), "")


def is_replicated(service: Service | None) -> bool:
    """True if the service exists and is replicated."""
    return service is not None and isinstance(service.spec.mode, Replicated)


def is_global(service: Service | None) -> bool:
    """True if the service exists and is global."""
    return service is not None and isinstance(service.spec.mode, Global)


def is_job(service: Service | None) -> bool:
    """True if the service exists and is a job of either kind."""
    return service is not None and isinstance(service.spec.mode, ReplicatedJob | GlobalJob)


def has_node(service: Service) -> bool:
    """True if each task of the service is created for a certain node (global services and jobs)."""
    return isinstance(service.spec.mode, Global | GlobalJob)


def is_valid_node(node: Node | None) -> bool:
    """True if tasks may stay on the node: it exists and is neither DOWN nor drained.

    Nodes that are UNKNOWN, DISCONNECTED or paused keep their tasks.
    """
    return (
        node is not None
        and node.status.state != NodeState.DOWN
        and node.spec.availability != Availability.DRAIN
    )


def is_ended_or_lost(task: Task, node: Node | None) -> bool:
    """True if the task has ended, or its node may no longer keep it.

    `node`: the task's node; None if it is deleted or not assigned yet.
    """
    ended = task.status.state > TaskState.RUNNING
    return ended or (task.node_id != "" and not is_valid_node(node))


def restart_delay(task: Task) -> Duration:
    """Return how long the replacement of this task waits, according to the task's own spec."""
    policy = task.spec.restart
    if policy is None or policy.delay is None:
        return RESTART_DELAY
    return policy.delay


def status_time(task: Task) -> Instant:
    """Return when a manager applied the task's status, or else the status's own timestamp.

    Wall clock; 0 if the status has no time.
    """
    if task.status.applied_at is not None:
        return task.status.applied_at
    return task.status.timestamp


def by_age(tasks: Iterable[Task]) -> list[Task]:
    """Sort tasks by the time of their status, oldest first, then by id."""
    return sorted(tasks, key=_age)


def has_version_of(service: Service, task: Task) -> bool:
    """True if the task was created from the service's current spec version."""
    return task.spec_version is not None and task.spec_version == service.spec_version


def is_dirty(service: Service, task: Task, node: Node | None) -> bool:
    """True if the task was created from another spec than the service has now.

    If only the placement has changed and the task's node satisfies the new one, the task is up to
    date.
    """
    if has_version_of(service, task):
        return False
    wanted = service.spec.task
    if (
        node is not None
        and _differs_in_placement_only(wanted, task.spec)
        and satisfies(wanted.placement.constraints, node)
    ):
        return False
    return wanted != task.spec or service.spec.endpoint != task.endpoint_spec


def _differs_in_placement_only(wanted: TaskSpec, actual: TaskSpec) -> bool:
    if wanted.placement == actual.placement:
        return False
    return replace(wanted, placement=actual.placement) == actual


def _age(task: Task) -> tuple[Instant, str]:
    return status_time(task), task.id


Key = TypeVar("Key", int, str)

Slot: TypeAlias = tuple[Task, ...]
"""The tasks of a live slot, in order of id. Never empty."""

SlotKey: TypeAlias = tuple[str, int, str]
"""(service id, slot number, node id). The node is empty for replicated services, the number 0 for
global ones."""


def group_by(key: Callable[[Task], Key], tasks: Iterable[Task]) -> dict[Key, list[Task]]:
    """Group tasks by slot number or node id, lowest first."""
    groups: dict[Key, list[Task]] = {}
    for task in tasks:
        groups.setdefault(key(task), []).append(task)
    return dict(sorted(groups.items()))


def keep_order(slots: Sequence[Slot]) -> list[Slot]:
    """Sort live slots by priority: scaling down keeps the first ones."""
    on_node: dict[str, int] = {}
    ranked: list[tuple[bool, int, bool, int, Slot]] = []
    for slot in sorted(slots, key=_running_first):
        node_id = slot[0].node_id
        if len(slot) == 1 and node_id:
            nth = on_node[node_id] = on_node.get(node_id, 0) + 1
            ranked.append((False, nth, *_running_first(slot), slot))
        else:
            ranked.append((True, 0, *_running_first(slot), slot))
    ranked.sort(key=_rank)
    return [entry[-1] for entry in ranked]


def free_numbers(live: Iterable[int], count: int, first: int = 1) -> list[int]:
    """Return the lowest `count` slot numbers from `first` on that are not in `live`."""
    taken = dict.fromkeys(live)
    free: list[int] = []
    number = first
    while len(free) < count:
        if number not in taken:
            free.append(number)
        number += 1
    return free


def _running_first(slot: Slot) -> tuple[bool, int]:
    running = any(task.status.state == TaskState.RUNNING for task in slot)
    return not running, slot[0].slot


def _rank(entry: tuple[bool, int, bool, int, Slot]) -> tuple[bool, int, bool, int]:
    return entry[:4]
