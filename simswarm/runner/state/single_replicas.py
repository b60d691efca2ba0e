"""Records which services with one replica a fault has hit, and which it could have hit instead.

A fault here is the crash, isolation or drain of a node. Each is judged when it begins, by the
services and nodes of that moment. `results/coverage.py` combines the findings of several seeds.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.faults import (
    LinkChanged,
    NetworkHealed,
    NetworkPartitioned,
    ProcessCrashed,
    RoutesChanged,
)
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.scheduler.filters import ReadyFilter, create_filters
from simswarm.swarm.manager.scheduler.nodeinfo import NodeInfo, Volumes
from simswarm.swarm.model.objects import Node, NodeState, Task, TaskState
from simswarm.swarm.model.specs import Availability, Replicated
from simswarm.swarm.store import Change, Updated


class SingleReplicas:
    """Tracks the services that had exactly one replica when a fault began."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self.hit: set[str] = set()
        """The services whose replica was running or starting on an affected node."""
        self.missed: dict[str, frozenset[str]] = {}
        """The services whose replica ran elsewhere, with the affected nodes that were suitable."""
        self._paused_at: dict[str, Instant] = {}
        """Node id → the time at which its availability changed from active to pause."""

    def on_record(self, record: TraceRecord) -> None:
        """Judge a crash or a change of the network."""
        match record:
            case ProcessCrashed():
                self._on_fault(self._find_nodes([record.node]))
            case NetworkPartitioned() | LinkChanged() | NetworkHealed() | RoutesChanged():
                if any(self._find_services()):
                    self._on_fault(self._find_nodes(_find_cut_off_nodes(self._view)))

    def before_commit(self, changes: Sequence[Change], now: Instant) -> None:
        """Judge the drains in a log entry, whichever event or command has caused them."""
        for change in changes:
            match change:
                case Updated(object=Node() as node, old=Node() as old):
                    match old.spec.availability, node.spec.availability:
                        case Availability.ACTIVE, Availability.PAUSE:
                            self._paused_at[node.id] = now
                        case Availability.ACTIVE | Availability.PAUSE, Availability.DRAIN:
                            self._on_fault([old])
                            self._paused_at.pop(node.id, None)

    def _find_nodes(self, names: Iterable[str]) -> list[Node]:
        return [facts.node for name in names if (facts := self._view.committed.find_node(name))]

    def _find_services(self) -> Iterator[ServiceFacts]:
        """Yield the long-running services with one replica that no fault has hit yet."""
        for service in self._view.committed.services.values():
            is_single = isinstance(service.service.spec.mode, Replicated) and service.desired == 1
            if is_single and service.name not in self.hit and not self._view.is_one_shot(service):
                yield service

    def _on_fault(self, nodes: Sequence[Node]) -> None:
        ids = {node.id for node in nodes}
        for service in self._find_services():
            for task in service.tasks.values():
                if max(task.desired_state, task.status.state) > TaskState.RUNNING:
                    continue
                if task.node_id in ids:
                    self.hit.add(service.name)
                # A replica that is still starting can't be selected as a target instead.
                elif task.status.state is TaskState.RUNNING:
                    current = replace(task, spec=service.service.spec.task)
                    if suitable := {
                        node.name for node in nodes if self._could_run_on(node, current)
                    }:
                        earlier = self.missed.get(service.name, frozenset())
                        self.missed[service.name] = earlier | suitable

    def _could_run_on(self, node: Node, task: Task) -> bool:
        """Return True if the scheduler could have placed a task on a node without other tasks."""
        is_available = node.spec.availability is Availability.ACTIVE
        if node.spec.availability is Availability.PAUSE and node.id in self._paused_at:
            # A paused node keeps the tasks that it already has.
            is_available = self._view.committed.times[task.id].created < self._paused_at[node.id]
        if not is_available or node.status.state is NodeState.DOWN:
            return False
        empty = NodeInfo(node, now=0)
        # `ReadyFilter` would also reject a node that has yet to register with a new leader.
        return all(
            check.passes(empty)
            for check in create_filters(Volumes())
            if not isinstance(check, ReadyFilter) and check.prepare(task)
        )


def _find_cut_off_nodes(view: ClusterView) -> list[str]:
    """Return the nodes that have no link to a manager with a quorum, or to any other node."""

    def is_linked(a: str, b: str) -> bool:
        return a == b or (view.can_communicate(a, b) and view.can_containers_communicate(a, b))

    nodes = view.nodes
    managers = [name for name in view.members if name in nodes]
    with_quorum = [
        name
        for name in managers
        if 2 * sum(is_linked(name, peer) for peer in managers) > len(managers)
    ]
    return [
        name
        for name in nodes
        if not any(is_linked(name, manager) for manager in with_quorum)
        or not any(is_linked(name, peer) for peer in nodes if peer != name)
    ]
