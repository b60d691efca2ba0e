"""Checks the counters and the index that the scheduler updates incrementally."""

from __future__ import annotations

from simswarm.swarm.manager.scheduler.nodeinfo import NodeInfo, is_ready_and_active
from simswarm.swarm.manager.scheduler.tracker import Tracker


def check_tracker(tracker: Tracker) -> None:
    """Assert that the nodes' counters and the index by load match values computed from scratch."""
    by_load: dict[int, dict[str, NodeInfo]] = {}
    for info in tracker.nodes():
        _check_counters(info)
        if is_ready_and_active(info.node):
            by_load.setdefault(info.active, {})[info.node.id] = info
    assert tracker.nodes_by_load._nodes == by_load


def _check_counters(info: NodeInfo) -> None:
    description = info.node.description
    if description is not None:
        reserved = sum(task.spec.reservations.nano_cpus for task in info.tasks.values())
        left = description.resources.nano_cpus - reserved
        assert info.nano_cpus == left, (
            f"node {info.node.id} has {info.nano_cpus} unreserved nano-CPUs; expected {left}"
        )
    active = len(info.list_active_tasks())
    assert info.active == active, (
        f"node {info.node.id} has an active task count of {info.active}; expected {active}"
    )
    assert info.active == sum(info.active_by_service.values())
