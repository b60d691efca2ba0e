"""Provides the current values of the variables that scenario conditions can refer to.

    services.NAME.running    tasks['web.1'].state    nodes.NAME.tasks    flows.NAME.requests
    events.ID.error    raft.leader    time

Values are computed lazily, so a condition costs only as much as the variables that it names. The
variables are documented in `scenario/grammar/variables.py` and `docs/reference/conditions.md`.

Invariants:
    I1. A nonexistent object is absent from its mapping; a comparison with it is false (`cel.py`).
    I2. Reading a variable has no side effects.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, TypeAlias

from simswarm.docker.units import strip_image_digest
from simswarm.docker.update_states import format_update_state
from simswarm.runner.state.committed import NodeFacts, ServiceFacts
from simswarm.runner.state.gossip_tables import count_false_tombstones, describe_first_difference
from simswarm.runner.state.requests import WHOLE_RUN
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.model.image_names import normalize_image_reference
from simswarm.swarm.model.objects import Task, TaskState

Compute: TypeAlias = Callable[[ClusterView, Any], Any]


class LazyMapping(Mapping[str, Any]):
    """A read-only mapping whose values are computed on access."""

    def __init__(self, names: Collection[str], get: Callable[[str], Any]) -> None:
        self._names = names
        self._get = get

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


class OpenMapping(LazyMapping):
    """A lazy mapping that accepts any key, but iterates only over the known keys."""

    def __getitem__(self, name: str) -> Any:
        return self._get(name)

    def __contains__(self, name: object) -> bool:
        return True


def build_variables(view: ClusterView) -> Mapping[str, Any]:
    """Return the nested, lazily evaluated mapping of the variables available to conditions."""
    return _build_lazy_mapping(_ROOT, view)


def build_engine_variables(view: ClusterView) -> Mapping[str, Any]:
    """Return the variables with the engines' count in place of each `services.NAME.running`."""
    known = view.committed.services_by_name
    table = {**_SERVICE, "running": _SERVICE["healthy"]}
    services = LazyMapping(known, lambda name: _build_lazy_mapping(table, view, known[name]))
    return _build_lazy_mapping({**_ROOT, "services": lambda _view, _: services}, view)


def _build_lazy_mapping(
    table: Mapping[str, Compute], view: ClusterView, subject: object = None
) -> LazyMapping:
    return LazyMapping(table, lambda name: table[name](view, subject))


def _build_service_variables(view: ClusterView, _: object) -> LazyMapping:
    known = view.committed.services_by_name
    return LazyMapping(known, lambda name: _build_lazy_mapping(_SERVICE, view, known[name]))


def _build_node_variables(view: ClusterView, _: object) -> LazyMapping:
    known = view.committed
    return LazyMapping(
        known.nodes_by_name, lambda name: _build_lazy_mapping(_NODE, view, known.find_node(name))
    )


def _build_task_variables(view: ClusterView, _: object) -> LazyMapping:
    known = view.committed
    tasks = (
        task for service in known.services.values() for task in _sort_tasks_by_age(view, service)
    )
    newest = {known.slot_name(task): task for task in tasks}
    return LazyMapping(newest, lambda name: _build_lazy_mapping(_TASK, view, newest[name]))


def _build_flow_variables(view: ClusterView, _: object) -> LazyMapping:
    return LazyMapping(view.flows, lambda name: _build_lazy_mapping(_FLOW, view, name))


def _sort_tasks_by_age(view: ClusterView, service: ServiceFacts) -> list[Task]:
    """Return the tasks of a service, the oldest first."""
    return sorted(service.tasks.values(), key=lambda task: view.committed.times[task.id].created)


# ── services.NAME.… ──────────────────────────────────────────────────────────────────────────


def _count_live_tasks(view: ClusterView, service: ServiceFacts) -> int:
    return sum(task.status.state <= TaskState.RUNNING for task in service.tasks.values())


def _count_failed_tasks(view: ClusterView, service: ServiceFacts) -> int:
    failed = (TaskState.FAILED, TaskState.REJECTED)
    return sum(task.status.state in failed for task in service.tasks.values())


def _get_last_task_error(view: ClusterView, service: ServiceFacts) -> str:
    errors = (task.status.error for task in reversed(_sort_tasks_by_age(view, service)))
    return next(filter(None, errors), "")


def _count_failed_requests(view: ClusterView, service: ServiceFacts) -> int:
    return sum(log.failed(WHOLE_RUN) for log in view.requests.get_service_logs(service.name))


def _count_broken_connections(view: ClusterView, service: ServiceFacts) -> int:
    return sum(log.broken(WHOLE_RUN) for log in view.requests.get_service_logs(service.name))


def _count_max_tasks_per_zone(view: ClusterView, service: ServiceFacts) -> int:
    return max(view.committed.count_running_by_zone(service).values(), default=0)


def _count_min_tasks_per_zone(view: ClusterView, service: ServiceFacts) -> int:
    return min(view.committed.count_running_by_zone(service).values(), default=0)


def _count_min_tasks_per_node(view: ClusterView, service: ServiceFacts) -> int:
    up = [id for id, node in view.committed.nodes.items() if not node.is_down]
    return min((service.per_node.get(id, 0) for id in up), default=0)


def _get_service_image(service: ServiceFacts) -> str:
    return service.service.spec.task.container.image


def _count_tasks_by_image(view: ClusterView, service: ServiceFacts) -> OpenMapping:
    counts: dict[str, int] = {}
    for image, count in service.images.items():
        name = normalize_image_reference(strip_image_digest(image))
        counts[name] = counts.get(name, 0) + count
    return OpenMapping(counts, lambda image: counts.get(image, 0))


_SERVICE: dict[str, Compute] = {
    "running": lambda view, service: service.running,
    "healthy": lambda view, service: view.truth.healthy.get(service.name, 0),
    "desired": lambda view, service: service.desired,
    "completed": lambda view, service: service.completed,
    "tasks": _count_live_tasks,
    "pending": lambda view, service: service.pending,
    "failed": _count_failed_tasks,
    "killed": lambda view, service: view.truth.killed[service.name],
    "last_error": _get_last_task_error,
    "updating": lambda view, service: service.updating,
    "update_state": lambda view, service: format_update_state(service.update),
    "update_message": lambda view, service: service.update.message if service.update else "",
    "image": lambda view, service: normalize_image_reference(
        strip_image_digest(_get_service_image(service))
    ),
    "digest": lambda view, service: _get_service_image(service).partition("@")[2],
    "versions": lambda view, service: view.truth.count_versions(service.name),
    "images": _count_tasks_by_image,
    "secrets": lambda view, service: service.secrets_by_file,
    "max_per_zone": _count_max_tasks_per_zone,
    "min_per_zone": _count_min_tasks_per_zone,
    "max_per_node": lambda view, service: max(service.per_node.values(), default=0),
    "min_per_node": _count_min_tasks_per_node,
    "failed_requests": _count_failed_requests,
    "broken_connections": _count_broken_connections,
}


# ── tasks.NAME.… ─────────────────────────────────────────────────────────────────────────────

_TASK: dict[str, Compute] = {
    "state": lambda view, task: task.status.state.name.lower(),
    "desired_state": lambda view, task: task.desired_state.name.lower(),
    "error": lambda view, task: task.status.error,
    "node": lambda view, task: view.committed.node_name(task.node_id),
}


# ── flows.NAME.… ─────────────────────────────────────────────────────────────────────────────


def _get_request_errors(view: ClusterView, flow: str) -> OpenMapping:
    counts: Mapping[str, int] = view.truth.request_errors.get(flow, {})
    return OpenMapping(counts, lambda error: counts.get(error, 0))


def _get_last_request_error(view: ClusterView, flow: str) -> str:
    has_failed = view.requests.log(flow).has_last_failed
    return view.truth.last_request_errors.get(flow, "") if has_failed else ""


_FLOW: dict[str, Compute] = {
    "requests": lambda view, flow: view.requests.log(flow).sent(WHOLE_RUN),
    "failed_requests": lambda view, flow: view.requests.log(flow).failed(WHOLE_RUN),
    "broken_connections": lambda view, flow: view.requests.log(flow).broken(WHOLE_RUN),
    "errors": _get_request_errors,
    "last_error": _get_last_request_error,
    "last_service": lambda view, flow: view.requests.last_services.get(flow, ""),
}


# ── nodes.NAME.… ─────────────────────────────────────────────────────────────────────────────


def _get_dns_records(view: ClusterView, node: NodeFacts) -> Mapping[str, list[str]]:
    """Return DNS name → addresses on a node's networks; empty if the node has no tables."""
    tables = view.gossip_tables(node.node.name)
    if tables is None:
        return {}
    discovery = tables.discovery
    networks = list(filter(tables.is_attached_to, view.committed.networks))
    return OpenMapping(
        dict.fromkeys(name for id, name in discovery.names if id in networks),
        lambda name: sorted(address for id in networks for address in discovery.resolve(id, name)),
    )


_NODE: dict[str, Compute] = {
    "role": lambda view, node: node.node.role.name.lower(),
    "status": lambda view, node: node.node.status.state.name.lower(),
    "availability": lambda view, node: node.node.spec.availability.name.lower(),
    "tasks": lambda view, node: node.occupied,
    "up": lambda view, node: view.truth.is_up(node.node.name),
    "leader": lambda view, node: view.truth.claims_leadership(node.node.name),
    "gossip_members": lambda view, node: view.truth.gossip_group_size(node.node.name),
    "gossip_mismatch": lambda view, node: describe_first_difference(view, node.node.name),
    "gossip_false_tombstones": lambda view, node: count_false_tombstones(view, node.node.name),
    "gossip_deaths": lambda view, node: view.truth.gossip_deaths[node.node.name],
    "resolves": _get_dns_records,
    "last_command": lambda view, node: view.truth.last_commands.get(node.node.name, {}),
}


# ── raft.… ───────────────────────────────────────────────────────────────────────────────────

_RAFT: dict[str, Compute] = {
    "leader": lambda view, _: view.truth.leader,
    "term": lambda view, _: view.truth.term,
    "members": lambda view, _: len(view.members),
    "members_reachable": lambda view, _: sum(map(view.reaches_quorum, view.members)),
    "leaders_in_same_term": lambda view, _: view.truth.max_leaders_per_term,
    "leader_changes": lambda view, _: view.truth.leader_change_count,
    "snapshots": lambda view, _: view.truth.snapshots,
}

_ROOT: dict[str, Compute] = {
    "services": _build_service_variables,
    "tasks": _build_task_variables,
    "nodes": _build_node_variables,
    "flows": _build_flow_variables,
    "events": lambda view, _: view.truth.event_commands,
    "raft": lambda view, _: _build_lazy_mapping(_RAFT, view),
    "time": lambda view, _: view.now / 1e9,
}
