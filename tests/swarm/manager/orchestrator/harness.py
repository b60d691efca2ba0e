"""A test harness for control loops, with helper functions."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    Endpoint,
    Meta,
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Service,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import (
    Availability,
    ContainerSpec,
    NodeSpec,
    Replicated,
    Resources,
    ServiceSpec,
    TaskSpec,
)
from simswarm.swarm.store import Tx, Updated
from tools.components import bench
from tools.components.bench import START, cluster

__all__ = [
    "START",
    "ControlLoopHarness",
    "MonotonicStateChecker",
    "cluster",
    "node",
    "service",
    "spec",
    "task",
]


class MonotonicStateChecker:
    """A store watcher that checks that a task's state and desired state never decrease."""

    def on_changes(self, changes: Sequence[object], index: int) -> None:
        for change in changes:
            if isinstance(change, Updated) and isinstance(change.object, Task):
                old, new = change.old, change.object
                assert isinstance(old, Task)
                assert old.status.state <= new.status.state, f"{old} -> {new}"
                assert old.desired_state <= new.desired_state, f"{old} -> {new}"


class ControlLoopHarness(bench.Bench):
    """A driver for control loops, with methods that read and write objects in its store."""

    def __init__(self, seed: int = 1) -> None:
        super().__init__(seed)
        self.store.watch(MonotonicStateChecker())

    # -- objects -----------------------------------------------------------------------------

    def put(self, *items: Any) -> None:
        """Create or replace objects."""

        def write(tx: Tx) -> None:
            for item in items:
                stored = tx.get(type(item), item.id)
                if stored is None:
                    tx.create(item)
                else:
                    tx.update(replace(item, meta=stored.meta))

        self.change(write)

    def delete(self, kind: type, id: str) -> None:
        self.change(lambda tx: tx.delete(kind, id))

    def set_state(self, task: Task, state: TaskState, **status: Any) -> None:
        """Set a task's state, as the dispatcher does after an agent's report."""
        now = self.out.now.wall
        fields: dict[str, Any] = {"timestamp": now, "applied_at": now, **status}

        def write(tx: Tx) -> None:
            stored = tx.get(Task, task.id)
            assert stored is not None
            tx.update(replace(stored, status=replace(stored.status, state=state, **fields)))

        self.change(write)

    def task(self, id: str) -> Task:
        found = self.store.get(Task, id)
        assert found is not None
        return found

    def service(self, id: str = "web") -> Service:
        found = self.store.get(Service, id)
        assert found is not None
        return found

    def list_live_tasks(self, service_id: str = "web") -> list[Task]:
        """Return the tasks of a service whose desired state is at most `RUNNING`."""
        return [
            task
            for task in self.tasks()
            if task.service_id == service_id and task.desired_state <= TaskState.RUNNING
        ]


def node(id: str, **fields: Any) -> Node:
    """Build a node, which is ready by default. `resources` is part of its description."""
    resources = fields.pop("resources", Resources(4_000_000_000, 8 << 30))
    labels = fields.pop("labels", {})
    availability = fields.pop("availability", Availability.ACTIVE)
    state = fields.pop("state", NodeState.READY)
    return Node(
        id,
        NodeSpec(labels=tuple(sorted(labels.items())), availability=availability),
        description=fields.pop("description", NodeDescription(id, resources=resources)),
        status=NodeStatus(state, address=fields.pop("address", "")),
        **fields,
    )


def spec(**fields: Any) -> TaskSpec:
    """Build a task spec. `image` is part of its container spec."""
    return TaskSpec(ContainerSpec(fields.pop("image", "img:1")), **fields)


def service(id: str = "web", replicas: int = 1, **fields: Any) -> Service:
    """Build a service, replicated by default, whose name is its id. `fields` are for its spec."""
    version = fields.pop("version", 1)
    fields.setdefault("task", spec())
    fields.setdefault("mode", Replicated(replicas))
    return Service(id, ServiceSpec(id, **fields), spec_version=version)


def task(id: str, of: Service, slot: int = 1, **fields: Any) -> Task:
    """Build a task of a service. Its timestamps default to the start of the harness's clock."""
    state = fields.pop("state", TaskState.NEW)
    at = fields.pop("at", START.wall)
    fields.setdefault("desired_state", TaskState.RUNNING)
    fields.setdefault("spec", of.spec.task)
    fields.setdefault("spec_version", of.spec_version)
    asked = of.spec.endpoint
    fields.setdefault("endpoint", None if asked is None else Endpoint(asked, asked.ports))
    return Task(
        id=id,
        service_id=of.id,
        service_name=of.spec.name,
        status=TaskStatus(state, at),
        slot=slot,
        meta=Meta(0, at, at),
        **fields,
    )
