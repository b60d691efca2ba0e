"""Make up a cluster on which a stack can run, for `simswarm plan` without `--on`.

It has three managers and three workers, or more if the replicas of a service can't share nodes. The
nodes have the labels that constraints ask for. A label that pins a service to its data is on as
many nodes as the service has replicas; others are on up to three.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Mapping, Sequence

from simswarm.docker.compose.stack_services import service_specs
from simswarm.runner.results.result import Json
from simswarm.scenario.model.machines import DEFAULT_CPUS, DEFAULT_MEMORY
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import Constraint, Subject, node_matches, parse, satisfies
from simswarm.swarm.model.objects import Node, NodeDescription
from simswarm.swarm.model.specs import NodeRole, NodeSpec, ServiceSpec, task_count
from simswarm.swarm.model.volumes import node_data

NODES_PER_ROLE = 3
MOST_NODES_PER_ROLE = 49
_JOB_IMAGE = "job:1"
JOB_IMAGES: Json = {_JOB_IMAGE: {"exit": "5s"}}
"""The scenario's `images`. Jobs get a separate image that exits, because a service that keeps
running may use a job's real image."""
_HOST = re.compile(
    r"\s*(node\.hostname|node\.id|engine\.labels\.)(?!\s*[=!]=\s*[mw][1-3]\s*$)", re.IGNORECASE
)
_MACHINE = re.compile(r"\s*node\.(platform\.(os|arch)|ip)\s*[=!]=", re.IGNORECASE)
_UNIQUE = ("node.hostname", "node.id")


def for_assumed_cluster(stack: Stack) -> Stack:
    """Turn constraints on real machines into constraints on labels, and let jobs end."""
    services = []
    for service in stack.config.services:
        placement = service.deploy.placement
        constraints = tuple(map(_on_labels, placement.constraints))
        deploy = replace(service.deploy, placement=replace(placement, constraints=constraints))
        image = _JOB_IMAGE if deploy.mode.endswith("-job") else service.image
        services.append(replace(service, deploy=deploy, image=image))
    config = replace(stack.config, services=tuple(services))
    return stack._replace(config=config, services=service_specs(config))


def _on_labels(constraint: str) -> str:
    """Rewrite a constraint on a real host, platform or engine as one on a node label."""
    is_other_machine = _MACHINE.match(constraint) and not satisfies([constraint], _node())
    if is_other_machine or _HOST.match(constraint):
        return f"node.labels.{constraint.lstrip()}"
    return constraint


def _node(
    name: str = "", role: NodeRole = NodeRole.WORKER, labels: Mapping[str, str] | None = None
) -> Node:
    spec = NodeSpec(name, tuple((labels or {}).items()))
    return Node("", spec, description=NodeDescription(hostname=name), role=role)


def assumed_cluster(old: Stack, new: Sequence[Stack]) -> Json:
    """Return the settings of `cluster`. Only the old stack is known to fit on the real nodes."""
    stacks = (old, *new)
    services = [spec for stack in stacks for spec in stack.services]
    wanted = {parse(spec.task.placement.constraints): NODES_PER_ROLE for spec in services}
    counts = dict.fromkeys((NodeRole.WORKER, NodeRole.MANAGER), NODES_PER_ROLE)
    for spec in old.services:
        constraints, needed = parse(spec.task.placement.constraints), _nodes_needed(spec)
        on_role = [one for one in constraints if one.subject is Subject.ROLE]
        role = NodeRole.WORKER if node_matches(on_role, _node()) else NodeRole.MANAGER
        counts[role] = max(counts[role], needed)
        wanted[constraints] = max(wanted[constraints], needed)
    nodes = {
        f"{role.name[0].lower()}{number}": role
        for role, count in counts.items()
        for number in range(1, count + 1)
    }
    labels = _labels(nodes, wanted, _limits(services))
    drivers = (secret.driver for stack in stacks for _, secret in stack.config.secrets)
    return {
        "managers": counts[NodeRole.MANAGER],
        "workers": counts[NodeRole.WORKER],
        "nodes": {name: {"labels": labels[name], **_size(old.services)} for name in nodes},
        "secret_drivers": {driver: {} for driver in drivers if driver},
        "log_drivers": sorted({spec.task.log_driver for spec in services} - {""}),
    }


def _nodes_needed(spec: ServiceSpec) -> int:
    """Return the fewest nodes on which all replicas of a service can run."""
    ports = () if spec.endpoint is None else spec.endpoint.ports
    has_host_port = any(port.mode == "host" and port.published for port in ports)
    per_node = 1 if has_host_port else spec.task.placement.max_replicas
    needed = math.ceil((task_count(spec.mode) or 1) / per_node) if per_node else 1
    return min(needed, MOST_NODES_PER_ROLE)


def _size(services: Sequence[ServiceSpec]) -> Json:
    """Return resources with which one node has room for every task and its replacement."""
    tasks = [(2 * (task_count(spec.mode) or 1), spec.task.reservations) for spec in services]
    cpus = sum(count * wanted.nano_cpus for count, wanted in tasks) // 10**9 + 1
    memory = sum(count * wanted.memory_bytes for count, wanted in tasks)
    generic = Counter[str]()
    for count, wanted in tasks:
        for resource in wanted.generic:
            generic[resource.kind] += count * resource.count
    return {
        "cpus": max(DEFAULT_CPUS // 10**9, cpus),
        "memory": f"{max(DEFAULT_MEMORY, memory) >> 10}k",
        "generic": dict(+generic),
    }


def _required(constraints: Sequence[Constraint]) -> dict[str, str]:
    return {
        constraint.label: constraint.value
        for constraint in constraints
        if constraint.subject is Subject.NODE_LABEL and constraint.equal
    }


def _limits(services: Sequence[ServiceSpec]) -> dict[tuple[str, str], int]:
    """Return the number of nodes for each label that names a host or pins a service to its data."""
    limits: dict[tuple[str, str], int] = {}
    for spec in services:
        data, replicas = node_data(spec.task.container.mounts), task_count(spec.mode)
        for label in _required(parse(spec.task.placement.constraints)).items():
            if label[0].lower() in _UNIQUE:
                limits[label] = 1
            elif replicas and (data.volumes or data.folders):
                limits[label] = max(limits.get(label, 0), replicas)
    for spec in services:  # a label has no limit if one of its services needs several nodes
        if _nodes_needed(spec) > 1:
            for label in _required(parse(spec.task.placement.constraints)).items():
                limits.pop(label, None)
    return limits


def _labels(
    nodes: Mapping[str, NodeRole],
    wanted: Mapping[tuple[Constraint, ...], int],
    limits: Mapping[tuple[str, str], int],
) -> dict[str, dict[str, str]]:
    """Return the labels of each node. `wanted` is the number of nodes for each set of constraints.

    Services take turns, so that each gets one node before any gets a second.
    """
    labels: dict[str, dict[str, str]] = {name: {} for name in nodes}
    users: dict[str, list[tuple[Constraint, ...]]] = {name: [] for name in nodes}

    def fits(name: str, constraints: tuple[Constraint, ...]) -> bool:
        node = _node(name, nodes[name], labels[name] | _required(constraints))
        return all(node_matches(rules, node) for rules in (constraints, *users[name]))

    def exceeds(name: str, constraints: tuple[Constraint, ...]) -> bool:
        return any(
            sum(label in labels[other].items() for other in nodes if other != name) >= limits[label]
            for label in _required(constraints).items()
            if label in limits
        )

    for turn in range(max(wanted.values(), default=0)):
        unmet = [constraints for constraints, count in wanted.items() if count > turn]
        for constraints in sorted(unmet, key=len, reverse=True):
            free = [
                name for name in nodes if constraints not in users[name] and fits(name, constraints)
            ]
            within_limits = [name for name in free if not exceeds(name, constraints)]
            if choices := within_limits or (free if turn == 0 else []):
                users[choices[0]].append(constraints)
                labels[choices[0]] |= _required(constraints)
    return labels
