"""Builds the tasks and nodes that the tests of invariants commit."""

from __future__ import annotations

from simswarm.swarm.model.objects import (
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import ContainerSpec, NodeSpec, Resources, TaskSpec

SPEC = TaskSpec(ContainerSpec("shop/web:1"))


def task(id: str, slot: int = 1, state: TaskState = TaskState.RUNNING, **fields: object) -> Task:
    defaults = {
        "spec": SPEC,
        "service_id": "s1",
        "service_name": "web",
        "status": TaskStatus(state),
        "desired_state": TaskState.RUNNING,
        "slot": slot,
        "node_id": "n1",
        "spec_version": 3,
    }
    return Task(id, **{**defaults, **fields})  # type: ignore[arg-type]


def node(cpus: int = 4, **fields: object) -> Node:
    resources = Resources(cpus * 10**9, 8 * 2**30)
    description = NodeDescription("w1", resources=resources)
    status = NodeStatus(NodeState.READY)
    return Node("n1", NodeSpec(**fields), description=description, status=status)  # type: ignore[arg-type]
