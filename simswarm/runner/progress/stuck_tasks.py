"""Recognizes the tasks that a quirk of Docker keeps from starting or from being updated.

`waits.py` uses these conditions to explain a missed deadline, and `tests/oracles/` to exempt a
swarm. `runner/progress/quirks.py` gives the source of each quirk.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.check.swarm.committed_history import is_desired
from simswarm.runner.state.committed import NodeFacts, ServiceFacts
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Availability


def is_silent(view: ClusterView, task: Task) -> bool:
    """Return True if no node reports a task's state: it has none, or its node is down or gone."""
    node = view.committed.nodes.get(task.node_id)
    return node is None or node.is_down


def is_lost(view: ClusterView, task: Task) -> bool:
    """Return True if a task was shut down before it ran, and no node reports its end."""
    return task.status.state < TaskState.RUNNING and not is_desired(task) and is_silent(view, task)


def awaits_network_name(view: ClusterView, task: Task) -> bool:
    """Return True if a removed network on a starting task's node blocks a new one of that name."""
    known = view.committed
    copies = view.truth.network_copies.get(known.node_name(task.node_id), ())
    names = [known.removed_networks[id].spec.name for id in copies if id in known.removed_networks]
    is_blocked = any(network.name in names for network in task.networks)
    return is_blocked and task.status.state == TaskState.STARTING


def are_new_ports_hidden(view: ClusterView, service: ServiceFacts) -> bool:
    """Return True if a service has outdated tasks, which all differ only in placement and ports."""
    spec = service.service.spec
    outdated = find_outdated_tasks(view, service)
    return bool(outdated) and all(
        task.spec != spec.task
        and task.spec == replace(spec.task, placement=task.spec.placement)
        and task.endpoint_spec != spec.endpoint
        for task in outdated
    )


def find_updatable_tasks(view: ClusterView, service: ServiceFacts) -> Iterator[Task]:
    """Yield the active tasks that the updater considers."""
    for task in filter(is_desired, service.tasks.values()):
        node = view.committed.nodes.get(task.node_id)
        if not service.is_per_node or (
            _is_node_up_and_active(node) and _meets_constraints(node, service)
        ):
            yield task


def find_outdated_tasks(view: ClusterView, service: ServiceFacts) -> list[Task]:
    """Return the active tasks that an update has to replace."""
    return [
        task
        for task in find_updatable_tasks(view, service)
        if not service.is_current(task) or _is_misplaced(view, service, task)
    ]


def _is_misplaced(view: ClusterView, service: ServiceFacts, task: Task) -> bool:
    """Return True if a task's node violates constraints that were added to its service later.

    Nodes with generic resources are excluded, because the constraint enforcer of old engine
    versions may overlook them.
    """
    node = view.committed.nodes.get(task.node_id)
    if node is None or task.spec.placement == service.service.spec.task.placement:
        return False
    description = node.node.description
    is_plain = description is not None and not description.resources.generic
    return is_plain and _is_node_up_and_active(node) and not _meets_constraints(node, service)


def _is_node_up_and_active(node: NodeFacts | None) -> bool:
    if node is None or node.is_down:
        return False
    return node.node.spec.availability == Availability.ACTIVE


def _meets_constraints(node: NodeFacts | None, service: ServiceFacts) -> bool:
    constraints = service.service.spec.task.placement.constraints
    return node is not None and satisfies(constraints, node.node)
