"""Finds the services that form a quorum, and decides if it has a majority."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model.applications import Quorum
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.specs import Availability


def quorum_of(view: ClusterView, service: str) -> tuple[str, ...]:
    """Return the services that form a quorum with this one, whichever of them declares it."""
    for name, application in view.applications.items():
        state = application.state
        if state == "quorum" and name == service:
            return (service,)
        if isinstance(state, Quorum) and service in (name, *state.quorum):
            return tuple(dict.fromkeys((name, *state.quorum)))
    return ()


def has_quorum(view: ClusterView, node: str, services: Sequence[str]) -> bool:
    """True if a node reaches a majority of the members of these services.

    A member must listen, and be healthy: until then Swarm doesn't resolve its name for the others.
    """
    reached = {
        (one.service, one.slot or one.node)  # the old and the new task of a slot are one member
        for one in view.truth.containers.values()
        if one.service in services
        and one.healthy
        and one.listening
        and view.can_containers_talk(node, one.node)
    }
    return 2 * len(reached) > _members(view, services)


def _members(view: ClusterView, services: Iterable[str]) -> int:
    """Count the members of the quorum that these services form, running or not.

    They are a service's replicas, or for a global service its eligible nodes. A node that is down
    counts, and so does a drained one that has had a task. A service counts as at least one member,
    since the others still wait for one that was removed or scaled to 0.
    """
    return sum(max(1, _members_of(view, name)) for name in services)


def _members_of(view: ClusterView, name: str) -> int:
    service = view.committed.services_by_name.get(name)
    if service is None:
        return 0
    if not service.has_node_tasks:
        return service.desired
    constraints = service.service.spec.task.placement.constraints
    used = {task.node_id for task in service.tasks.values()}
    # By name: a node that has joined again after the loss of its disk has two objects.
    eligible = {
        facts.node.name
        for id, facts in view.committed.nodes.items()
        if (id in used or facts.node.spec.availability == Availability.ACTIVE)
        and satisfies(constraints, facts.node)
    }
    return len(eligible)
