"""Places a group of tasks with the swarm's strategy: Docker's `spread`, or a function.

Invariants:
    I1. A function sees only the nodes that pass the filters, and all earlier placements.
    I2. A function receives copies, so it can't change the scheduler's state.
"""

from __future__ import annotations

import reprlib
from collections import Counter
from collections.abc import Sequence
from types import MappingProxyType

from simswarm.swarm.base.errors import StrategyError
from simswarm.swarm.base.time import Instant
from simswarm.swarm.manager.scheduler.filters import FilterPipeline
from simswarm.swarm.manager.scheduler.nodeinfo import NodeInfo, hash_object_id
from simswarm.swarm.manager.scheduler.spread import Assign, GroupPlacement
from simswarm.swarm.manager.scheduler.tracker import Tracker
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.specs import NodeRole, Resources
from simswarm.swarm.model.strategies import EligibleNode, PendingTask, Strategy


def place_group(
    strategy: Strategy,
    tracker: Tracker,
    pipeline: FilterPipeline,
    tasks: Sequence[Task],
    assign: Assign,
    now: Instant,
) -> Sequence[Task]:
    """Assign as many tasks of one service and spec version as possible, and return the others.

    `pipeline.explain` then reports why those could not be placed.

    Raises:
        StrategyError: The strategy raised an exception, or didn't return one of the nodes.
    """
    if strategy.is_spread:
        return GroupPlacement(pipeline, tasks, assign, now).place(tracker)
    infos = sorted(tracker.nodes(), key=lambda info: info.node.name)
    nodes = {info: _copy_node(info) for info in infos}
    for number, task in enumerate(tasks):
        pipeline.prepare(task)
        eligible = [info for info in infos if pipeline.passes(info)]
        if not eligible:
            return tasks[number:]
        chosen = eligible[_choose(strategy, _copy_task(task), [nodes[info] for info in eligible])]
        assign(task, chosen)
        nodes[chosen] = _copy_node(chosen)
    return ()


def _choose(strategy: Strategy, task: PendingTask, nodes: Sequence[EligibleNode]) -> int:
    """Call a strategy, and return the index of the node that it chooses."""
    subject = f"the strategy {strategy.name} couldn't place {task.service}.{task.slot}"
    try:
        chosen = strategy.choose(task, list(nodes))
    except (Exception, SystemExit) as error:
        raise StrategyError.from_exception(subject, error, own_frames=2) from error
    for index, node in enumerate(nodes):
        if node is chosen:
            return index
    found = reprlib.repr(chosen)
    if isinstance(chosen, EligibleNode):
        found = f"a copy of {chosen.name}, or a node from an earlier call"
    code = getattr(getattr(strategy.function, "func", strategy.function), "__code__", None)
    where = f"{code.co_filename}:{code.co_firstlineno}: " if code else ""
    raise StrategyError(f"{where}{subject}: it must return one of `nodes`, but returned {found}")


def _copy_task(task: Task) -> PendingTask:
    return PendingTask(
        service=task.service_name,
        slot=task.slot,
        labels=MappingProxyType(dict(task.service_labels)),
        cpus=task.spec.reservations.nano_cpus / 1e9,
        memory=task.spec.reservations.memory_bytes,
        # A float has 53 bits. With more, the quotient could be rounded up to 1.
        random=hash_object_id(task.id) % 2**53 / 2**53,
    )


def _copy_node(info: NodeInfo) -> EligibleNode:
    node = info.node
    resources = Resources() if node.description is None else node.description.resources
    # Sorted, because a new leader has added the same tasks in another order.
    tasks = sorted(info.list_active_tasks(), key=lambda task: task.service_name)
    return EligibleNode(
        name=node.name,
        role="manager" if node.role is NodeRole.MANAGER else "worker",
        labels=MappingProxyType(dict(node.spec.labels)),
        cpus=resources.nano_cpus / 1e9,
        memory=resources.memory_bytes,
        free_cpus=info.nano_cpus / 1e9,
        free_memory=info.memory_bytes,
        tasks=MappingProxyType(dict(Counter(task.service_name for task in tasks))),
    )
