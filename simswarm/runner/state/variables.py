"""The present values of the variables that conditions can use.

    services.NAME.running    nodes.NAME.tasks    raft.leader    time

Values are computed lazily, so a condition costs only as much as the variables that it names.

Invariants:
    I1. What doesn't exist is absent from its mapping; a comparison with it is false (`cel.py`).
    I2. Reading changes nothing.

Not here: the meaning of each name in words (`scenario/grammar/variables.py`,
`docs/reference/conditions.md`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, TypeAlias

from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.gossip_tables import false_tombstones, first_difference
from simswarm.runner.state.requests import WHOLE_RUN
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.model.objects import TaskState, UpdateState, UpdateStatus

Compute: TypeAlias = Callable[[ClusterView, Any], Any]


def update_word(update: UpdateStatus | None) -> str:
    """Return the state of an update in Docker's words; empty if there was none."""
    if update is None or update.state is UpdateState.UNKNOWN:
        return ""
    return update.state.name.lower()


class LazyMapping(Mapping[str, Any]):
    """A mapping whose values are computed when asked for."""

    def __init__(self, names: Collection[str], get: Callable[[str], Any]) -> None:
        self._names, self._get = names, get

    def __getitem__(self, name: str) -> Any:
        if name not in self._names:
            raise KeyError(name)
        return self._get(name)

    def __contains__(self, name: object) -> bool:
        return name in self._names

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)


def snapshot(view: ClusterView) -> Mapping[str, Any]:
    """Return the tree of variables. It stays current, because values are computed on access."""
    return _lazy(_ROOT, view)


def _lazy(table: Mapping[str, Compute], view: ClusterView, subject: object = None) -> LazyMapping:
    return LazyMapping(table, lambda name: table[name](view, subject))


def _services(view: ClusterView, _: object) -> LazyMapping:
    known = view.committed.services_by_name
    return LazyMapping(known, lambda name: _lazy(_SERVICE, view, known[name]))


def _nodes(view: ClusterView, _: object) -> LazyMapping:
    known = view.committed
    return LazyMapping(known.nodes_by_name, lambda name: _lazy(_NODE, view, known.node_named(name)))


# ── services.NAME.… ──────────────────────────────────────────────────────────────────────────


def _live_tasks(view: ClusterView, service: ServiceFacts) -> int:
    return sum(task.status.state <= TaskState.RUNNING for task in service.tasks.values())


def _failed_tasks(view: ClusterView, service: ServiceFacts) -> int:
    failed = (TaskState.FAILED, TaskState.REJECTED)
    return sum(task.status.state in failed for task in service.tasks.values())


def _max_per_zone(view: ClusterView, service: ServiceFacts) -> int:
    return max(view.committed.running_by_zone(service).values(), default=0)


def _min_per_zone(view: ClusterView, service: ServiceFacts) -> int:
    return min(view.committed.running_by_zone(service).values(), default=0)


def _min_per_node(view: ClusterView, service: ServiceFacts) -> int:
    up = [id for id, node in view.committed.nodes.items() if not node.is_down]
    return min((service.per_node.get(id, 0) for id in up), default=0)


_SERVICE: dict[str, Compute] = {
    "running": lambda view, service: service.running,
    "healthy": lambda view, service: view.truth.healthy.get(service.name, 0),
    "desired": lambda view, service: service.desired,
    "completed": lambda view, service: service.completed,
    "tasks": _live_tasks,
    "pending": lambda view, service: service.pending,
    "failed": _failed_tasks,
    "updating": lambda view, service: service.updating,
    "update_state": lambda view, service: update_word(service.update),
    "update_message": lambda view, service: service.update.message if service.update else "",
    "image": lambda view, service: service.service.spec.task.container.image,
    "images": lambda view, service: service.images,
    "max_per_zone": _max_per_zone,
    "min_per_zone": _min_per_zone,
    "max_per_node": lambda view, service: max(service.per_node.values(), default=0),
    "min_per_node": _min_per_node,
    "failed_requests": lambda view, service: view.requests.by_service[service.name].failed(
        WHOLE_RUN
    ),
    "broken_connections": lambda view, service: view.requests.by_service[service.name].broken(
        WHOLE_RUN
    ),
}


# ── nodes.NAME.… ─────────────────────────────────────────────────────────────────────────────


_NODE: dict[str, Compute] = {
    "role": lambda view, node: node.node.role.name.lower(),
    "status": lambda view, node: node.node.status.state.name.lower(),
    "availability": lambda view, node: node.node.spec.availability.name.lower(),
    "tasks": lambda view, node: node.occupied,
    "up": lambda view, node: view.truth.is_up(node.node.name),
    "leader": lambda view, node: view.truth.leader == node.node.name,
    "gossip_members": lambda view, node: view.truth.gossip_group_size(node.node.name),
    "gossip_mismatch": lambda view, node: first_difference(view, node.node.name),
    "gossip_false_tombstones": lambda view, node: false_tombstones(view, node.node.name),
    "gossip_deaths": lambda view, node: view.truth.gossip_deaths[node.node.name],
    "last_command": lambda view, node: view.truth.last_commands.get(node.node.name, {}),
}


# ── raft.… ───────────────────────────────────────────────────────────────────────────────────

_RAFT: dict[str, Compute] = {
    "leader": lambda view, _: view.truth.leader,
    "term": lambda view, _: view.truth.term,
    "members": lambda view, _: len(view.members),
    "members_reachable": lambda view, _: sum(map(view.reaches_quorum, view.members)),
    "leaders_in_same_term": lambda view, _: view.truth.max_leaders_per_term,
    "leader_changes": lambda view, _: view.truth.changes_since_up,
}

_ROOT: dict[str, Compute] = {
    "services": _services,
    "nodes": _nodes,
    "raft": lambda view, _: _lazy(_RAFT, view),
    "time": lambda view, _: view.now / 1e9,
}
