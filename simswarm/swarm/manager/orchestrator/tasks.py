"""Creates the tasks of services, checks their state, and groups them into slots.

A slot is all tasks with the same slot number (replicated services) or on the same node (global
services). A slot is *live* if it holds a task that should run, or an ended one that keeps its slot.
A *dead* slot holds only old tasks, and its number may be reused.

    scale down 6 → 4:   node A: 1 4     rank of a slot on its node: 1 2 3 are 1st, 4 5 6 are 2nd
                        node B: 2 5     kept by rank, then by number: 1 2 3 4
                        node C: 3 6     slots without a node or with several tasks are removed first

Invariants:
    I1. Scaling down to n keeps the first n of `sort_slots_by_priority`. The result depends on the
        tasks only, not on the order in which they are listed.

Source: swarmkit manager/orchestrator/task.go (NewTask, IsTaskDirty, InvalidNode, TasksByTimestamp),
service.go, replicated/services.go (reconcile), slot.go (slotsByRunningState, slotsByIndex). Go's
sort is not stable beyond 12 slots; this one always is.
Tasks are replaced in `restart.py`. `RestartSupervisor.list_updatable_tasks` decides whether a
terminated task keeps its slot.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Sequence
from operator import itemgetter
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
    """Build a NEW task from the service's spec and the cluster defaults, without storing it."""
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
        log_driver=service.spec.task.log_driver or _get_default_log_driver(tx),
    )


def build_replacement_task(tx: Tx, service: Service, entropy: Entropy, task: Task) -> Task:
    """Create a task's replacement in the same slot or on the same node, in desired state READY."""
    node_id = task.node_id if has_node_bound_tasks(service) else ""
    replacement = new_task(tx, service, entropy, slot=task.slot, node_id=node_id)
    return tx.create(replace(replacement, desired_state=TaskState.READY))


def _get_default_log_driver(tx: Tx) -> str:
    return next((cluster.spec.log_driver for cluster in tx.find(Cluster)), "")


def is_replicated(service: Service | None) -> bool:
    """Return True if the service exists and is replicated."""
    return service is not None and isinstance(service.spec.mode, Replicated)


def is_global(service: Service | None) -> bool:
    """Return True if the service exists and is global."""
    return service is not None and isinstance(service.spec.mode, Global)


def is_job(service: Service | None) -> bool:
    """Return True if the service exists and is a replicated or global job."""
    return service is not None and isinstance(service.spec.mode, ReplicatedJob | GlobalJob)


def has_node_bound_tasks(service: Service) -> bool:
    """Return True if the service's tasks are bound to nodes (global services and global jobs)."""
    return isinstance(service.spec.mode, Global | GlobalJob)


def can_node_keep_tasks(node: Node | None) -> bool:
    """Return True if tasks may stay on the node: it exists and is neither DOWN nor drained.

    Nodes that are UNKNOWN, DISCONNECTED or paused keep their tasks.
    """
    return (
        node is not None
        and node.status.state != NodeState.DOWN
        and node.spec.availability != Availability.DRAIN
    )


def is_ended_or_lost(task: Task, node: Node | None) -> bool:
    """Return True if the task has terminated, or its node is down, drained or deleted.

    `node` is the task's node, or None if that node was deleted or the task is not assigned yet.
    """
    ended = task.status.state > TaskState.RUNNING
    return ended or (task.node_id != "" and not can_node_keep_tasks(node))


def restart_delay(task: Task) -> Duration:
    """Return the restart delay configured in the task's spec, or the default delay."""
    policy = task.spec.restart
    if policy is None or policy.delay is None:
        return RESTART_DELAY
    return policy.delay


def get_status_time(task: Task) -> Instant:
    """Return the wall-clock time at which a manager applied the task's status.

    Fall back to the status's own timestamp, which is 0 if it is unset.
    """
    if task.status.applied_at is not None:
        return task.status.applied_at
    return task.status.timestamp


def sort_by_age(tasks: Iterable[Task]) -> list[Task]:
    """Sort tasks by the time of their status, oldest first, then by id."""
    return sorted(tasks, key=_age_sort_key)


def has_current_spec_version(service: Service, task: Task) -> bool:
    """Return True if the task was created from the service's current spec version."""
    return task.spec_version is not None and task.spec_version == service.spec_version


def is_dirty(service: Service, task: Task, node: Node | None) -> bool:
    """Return True if the task is outdated: its spec differs from the service's current spec.

    If only the placement has changed and the task's node satisfies the new one, the task is up to
    date.
    """
    if has_current_spec_version(service, task):
        return False
    desired = service.spec.task
    if (
        node is not None
        and _differs_in_placement_only(desired, task.spec)
        and satisfies(desired.placement.constraints, node)
    ):
        return False
    return desired != task.spec or service.spec.endpoint != task.endpoint_spec


def _differs_in_placement_only(desired: TaskSpec, actual: TaskSpec) -> bool:
    if desired.placement == actual.placement:
        return False
    return replace(desired, placement=actual.placement) == actual


def _age_sort_key(task: Task) -> tuple[Instant, str]:
    return get_status_time(task), task.id


Key = TypeVar("Key", int, str)

Slot: TypeAlias = tuple[Task, ...]
"""A non-empty collection of the tasks that occupy one replica slot, sorted by id."""

SlotKey: TypeAlias = tuple[str, int, str]
"""The identifier of a replica slot: (service id, slot number, node id). Replicated services use an
empty node id; global services use slot number 0.
"""


def group_tasks_by(key: Callable[[Task], Key], tasks: Iterable[Task]) -> dict[Key, list[Task]]:
    """Group tasks by slot number or node id, lowest first."""
    groups: dict[Key, list[Task]] = {}
    for task in tasks:
        groups.setdefault(key(task), []).append(task)
    return dict(sorted(groups.items()))


def sort_slots_by_priority(slots: Sequence[Slot]) -> list[Slot]:
    """Sort live slots by priority: scaling down keeps the first ones."""
    count_by_node: dict[str, int] = {}
    ranked: list[tuple[int, Slot]] = []
    unranked: list[Slot] = []
    for slot in sorted(slots, key=_running_first_sort_key):
        node_id = slot[0].node_id
        if len(slot) == 1 and node_id:
            rank_on_node = count_by_node[node_id] = count_by_node.get(node_id, 0) + 1
            ranked.append((rank_on_node, slot))
        else:
            unranked.append(slot)
    # The sort is stable, so slots of the same rank stay in order: running first, then by number.
    ranked.sort(key=itemgetter(0))
    return [slot for _, slot in ranked] + unranked


def find_free_slot_numbers(used_numbers: Iterable[int], count: int, first: int = 1) -> list[int]:
    """Return the `count` lowest unused slot numbers, starting at `first`."""
    taken = dict.fromkeys(used_numbers)
    free = (number for number in itertools.count(first) if number not in taken)
    return list(itertools.islice(free, count))


def _running_first_sort_key(slot: Slot) -> tuple[bool, int]:
    running = any(task.status.state == TaskState.RUNNING for task in slot)
    return not running, slot[0].slot
