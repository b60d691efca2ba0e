"""Finds the nodes that have room for a pending task, by applying the scheduler's filters.

The error in a task's status can't tell: it dates from the scheduler's last pass, and counts a node
that hasn't registered as unavailable, whether or not the task would fit there.
"""

from __future__ import annotations

from simswarm.runner.state.committed import CommittedState, NodeFacts
from simswarm.swarm.manager.scheduler.filters import ReadyFilter, create_filters
from simswarm.swarm.manager.scheduler.nodeinfo import Volumes
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.specs import Availability


def find_nodes_with_room(committed: CommittedState, task: Task) -> list[NodeFacts]:
    """Return the active nodes, ready or not, that suit a task; none if it needs cluster volumes."""
    filters = [
        filter
        for filter in create_filters(Volumes())
        if not isinstance(filter, ReadyFilter) and filter.prepare(task)
    ]
    nodes = [
        facts
        for id, facts in committed.nodes.items()
        if task.node_id in ("", id) and facts.node.spec.availability is Availability.ACTIVE
    ]
    for filter in filters:
        nodes = [facts for facts in nodes if filter.passes(facts.usage)]
    return nodes
