"""Chooses the number and size of nodes for a scenario without `cluster`.

Both depend only on the services of the initial stacks. Events can therefore exhaust the cluster,
and a sweep over the number of nodes compares nodes of the same size.

Labels, host names and external objects are chosen in `missing.py`.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from simswarm.scenario.grammar.quantities import BILLION, LARGEST
from simswarm.scenario.loading.missing import Setting
from simswarm.scenario.loading.node_traits import (
    NODE_COUNTS,
    SPREAD,
    build_scheduler_nodes,
    choose_traits,
    copy_node_with_traits,
    count_nodes_for_hostname,
    count_required_nodes,
    get_max_tasks_per_node,
    get_resource_amounts,
    host_ports,
    rewrite_machine_constraint,
)
from simswarm.scenario.model import Cluster
from simswarm.scenario.model.cluster import MAX_GENERIC_COUNT
from simswarm.scenario.model.machines import DEFAULT_CPUS, DEFAULT_MEMORY
from simswarm.scenario.text.settings import format_path_segment
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import Subject, node_matches, parse
from simswarm.swarm.model.specs import Global, Replicated, ReplicatedJob, ServiceSpec, UpdateOrder


class _ServiceWithEligibleNodes(NamedTuple):
    """A service, and the names of the nodes that satisfy its constraints."""

    spec: ServiceSpec
    nodes: frozenset[str]


def choose_capacity(services: Sequence[ServiceSpec], configured: Cluster) -> list[Setting]:
    """Return the settings that enlarge the default cluster until the services fit.

    Args:
        services: The services of the initial stacks.
        configured: The values that the user has set, such as with `--set`. They are never replaced.
    """
    services = list(_rewrite_constraints(services))
    if not any(map(_has_scheduling_requirements, services)):
        return []
    cluster = Cluster()
    settings = []
    for role in NODE_COUNTS:
        for_names = _choose_node_count_for_hostnames(cluster, role, services)
        if for_names:
            cluster = cluster.model_copy(update={role: for_names.value})
        if setting := _choose_node_count(cluster, role, services) or for_names:
            cluster = cluster.model_copy(update={role: setting.value})
            if role not in configured.model_fields_set:
                configured = configured.model_copy(update={role: setting.value})
                settings.append(setting)
    placements = _find_eligible_nodes(cluster, services)
    return [
        *settings,
        *_choose_node_size(placements, configured),
        *_choose_generic_resources(placements, configured),
    ]


def choose_node_resources(services: Sequence[ServiceSpec], cluster: Cluster) -> list[Setting]:
    """Return the settings that enlarge a cluster's nodes, not their number, to fit the services."""
    placements = _find_eligible_nodes(cluster, list(_rewrite_constraints(services)))
    return [
        *_choose_node_size(placements, cluster),
        *_choose_generic_resources(placements, cluster),
    ]


def _has_scheduling_requirements(spec: ServiceSpec) -> bool:
    task = spec.task
    reserves = any(get_resource_amounts(task.reservations).values())
    return any(
        (reserves, task.limits.nano_cpus, task.placement.constraints, get_max_tasks_per_node(spec))
    )


def _rewrite_constraints(services: Sequence[ServiceSpec]) -> Iterator[ServiceSpec]:
    """Yield the service specs, with machine-specific constraints converted to label constraints."""
    for spec in services:
        with suppress(InvalidSpec):  # The loader reports a malformed constraint.
            constraints = tuple(map(rewrite_machine_constraint, spec.task.placement.constraints))
            placement = replace(spec.task.placement, constraints=constraints)
            yield replace(spec, task=replace(spec.task, placement=placement))


def _find_eligible_nodes(
    cluster: Cluster, services: Sequence[ServiceSpec]
) -> list[_ServiceWithEligibleNodes]:
    """Find the nodes that satisfy each service's constraints, once assumed labels are applied.

    Services without tasks are skipped.
    """
    traits = choose_traits(cluster, services)
    nodes = [
        copy_node_with_traits(node, traits.get(node.name, ()))
        for node in build_scheduler_nodes(cluster)
    ]
    placements = []
    for spec in services:
        if spec.mode != Replicated(0):
            constraints = parse(spec.task.placement.constraints)
            names = frozenset(node.name for node in nodes if node_matches(constraints, node))
            placements.append(_ServiceWithEligibleNodes(spec, names))
    return placements


# ── the number of nodes ──────────────────────────────────────────────────────────────────────


def _choose_node_count_for_hostnames(
    cluster: Cluster, role: str, services: Sequence[ServiceSpec]
) -> Setting | None:
    """Increase the worker or manager count so that nodes named in hostname constraints exist."""
    demands = []
    for spec in services:
        for constraint in parse(spec.task.placement.constraints):
            if count := count_nodes_for_hostname(constraint, role):
                grown = cluster.model_copy(update={role: count})
                # Another constraint of the service may rule out the named node.
                if any(placement.nodes for placement in _find_eligible_nodes(grown, [spec])):
                    demands.append((count, spec.name))
    count, service = max(demands, default=(0, ""))
    if count <= getattr(cluster, role):
        return None
    return Setting(f"cluster.{role}", count, f"a constraint of {service}")


def _choose_node_count(
    cluster: Cluster, role: str, services: Sequence[ServiceSpec]
) -> Setting | None:
    """Increase the worker or manager count if this makes more services schedulable.

    The nodes of that role can then run their services without help from the other role.
    """
    worker = build_scheduler_nodes(cluster)[-1]

    def choose_role(spec: ServiceSpec) -> str:
        constraints = parse(spec.task.placement.constraints)
        on_role = [constraint for constraint in constraints if constraint.subject is Subject.ROLE]
        return "workers" if node_matches(on_role, worker) else "managers"

    def find_unschedulable_at_count(count: int) -> set[str]:
        grown = cluster.model_copy(update={role: count})
        names = frozenset(grown.worker_names if role == "workers" else grown.manager_names)
        placements = [
            _ServiceWithEligibleNodes(spec, nodes & names)
            for spec, nodes in _find_eligible_nodes(grown, services)
        ]
        return _find_unschedulable_services(placements) & of_role

    of_role = {spec.name for spec in services if choose_role(spec) == role}
    unfit = _find_unschedulable_services(_find_eligible_nodes(cluster, services)) & of_role
    if not unfit:
        return None
    counts = [count for count in NODE_COUNTS[role] if count >= getattr(cluster, role)]
    counts = counts[: sum(count_required_nodes(spec) + SPREAD for spec in services)]
    never_fit = find_unschedulable_at_count(counts[-1])
    if unfit <= never_fit:
        return None
    index = bisect_left(
        counts, True, key=lambda count: find_unschedulable_at_count(count) <= never_fit
    )
    return Setting(f"cluster.{role}", counts[index], f"to place {min(unfit - never_fit)}")


def _find_unschedulable_services(placements: Sequence[_ServiceWithEligibleNodes]) -> set[str]:
    """Return the services with too few nodes, given the host ports that other services take."""
    publishers = [(other, ports) for other in placements if (ports := host_ports(other.spec))]
    unfit = set()
    for spec, nodes in placements:
        # A global service wants its ports on every node, so more nodes can't resolve a conflict.
        own_ports = set() if isinstance(spec.mode, Global) else host_ports(spec)
        occupied = sum(
            _count_tasks(other.spec, len(nodes & other.nodes))
            for other, ports in publishers
            if other.spec is not spec and ports & own_ports
        )
        # The tasks of a job can take turns on one node.
        needed = count_required_nodes(spec) if isinstance(spec.mode, Replicated) else 1
        if len(nodes) - occupied < needed:
            unfit.add(spec.name)
    return unfit


def _count_tasks(spec: ServiceSpec, nodes: int, *, during_update: bool = False) -> int:
    """Return the maximum number of a service's concurrent tasks on `nodes` eligible nodes."""
    match spec.mode:
        case Replicated(replicas=count) | ReplicatedJob(max_concurrent=count) if nodes:
            tasks = count
        case _:
            tasks = nodes
    update = spec.update
    if during_update and update is not None and update.order is UpdateOrder.START_FIRST:
        # A global task is replaced on its own node, so every node needs capacity for two.
        is_global = isinstance(spec.mode, Global)
        tasks += tasks if is_global else min(tasks, update.parallelism or tasks)
    return min(tasks, get_max_tasks_per_node(spec) * nodes or tasks)


# ── the size of nodes ────────────────────────────────────────────────────────────────────────


def _choose_node_size(
    placements: Sequence[_ServiceWithEligibleNodes], configured: Cluster
) -> Iterator[Setting]:
    """Double the default CPUs and memory per node until the services' requirements fit."""
    for resource, default in (("cpus", DEFAULT_CPUS), ("memory", DEFAULT_MEMORY)):
        needed, reason = max(_list_resource_demands(placements, resource), default=(0, ""))
        if default < needed <= LARGEST and getattr(configured.node, resource) is None:
            size = default
            while size < needed:
                size *= 2
            value = size // BILLION if resource == "cpus" else f"{size >> 30}g"
            yield Setting(f"cluster.node.{resource}", value, reason)


def _choose_generic_resources(
    placements: Sequence[_ServiceWithEligibleNodes], configured: Cluster
) -> Iterator[Setting]:
    """Give every node the generic resources, such as GPUs, that services reserve."""
    kinds = {resource.kind for spec, _ in placements for resource in spec.task.reservations.generic}
    # If the user has put a resource on some nodes, the other nodes are meant to lack it.
    kinds -= {kind for node in configured.nodes.values() for kind in node.generic}
    for kind in sorted(kinds):
        needed, reason = max(_list_resource_demands(placements, f"generic.{kind}"), default=(0, ""))
        if 0 < needed <= MAX_GENERIC_COUNT:
            for name in (*configured.manager_names, *configured.worker_names):
                yield Setting(
                    f"cluster.nodes.{name}.generic{format_path_segment(kind)}", needed, reason
                )


def _list_resource_demands(
    placements: Sequence[_ServiceWithEligibleNodes], resource: str
) -> Iterator[tuple[int, str]]:
    """Yield the amount of a resource that each service requires per node, with an explanation.

    The least loaded of a service's nodes has at most their average load, so a task fits if a node
    can hold that average and the task.
    """
    reserving = [
        (spec, nodes, amount)
        for spec, nodes in placements
        if nodes and (amount := get_resource_amounts(spec.task.reservations).get(resource, 0))
    ]
    for spec, nodes, amount in reserving:
        total = sum(
            _count_tasks(other, len(nodes & other_nodes), during_update=True) * other_amount
            for other, other_nodes, other_amount in reserving
        )
        yield amount + (total - amount) // len(nodes), f"for the reservations of {spec.name}"
    if resource == "cpus":  # An engine refuses a limit above its number of CPUs.
        for spec, _ in placements:
            yield spec.task.limits.nano_cpus, f"a limit of {spec.name}"
