"""Make up a cluster on which a stack can run, for `simswarm plan` without `--on`.

It has three managers and three workers, with the labels that constraints ask for. A label that pins
a service to its data is on as many nodes as the service has replicas; others are on up to three.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from simswarm.base.values import replace
from simswarm.dockercli.stack_services import service_specs
from simswarm.model.constraints import Constraint, Subject, node_matches, parse
from simswarm.model.objects import Node, NodeDescription
from simswarm.model.specs import NodeRole, NodeSpec, ServiceSpec, task_count
from simswarm.model.volumes import node_data
from simswarm.runner.bootstrap import DEFAULT_CPUS, DEFAULT_MEMORY
from simswarm.runner.results.result import Json
from simswarm.scenario.model.stack import Stack

_NODES = {
    **{f"w{number}": NodeRole.WORKER for number in range(1, 4)},
    **{f"m{number}": NodeRole.MANAGER for number in range(1, 4)},
}
_HOST = re.compile(
    r"^\s*(node\.hostname|node\.id|engine\.labels\.)(?!\s*[=!]=\s*[mw][1-3]\s*$)", re.IGNORECASE
)
_UNIQUE = ("node.hostname", "node.id")


def with_labels_for_hosts(stack: Stack) -> Stack:
    """Turn constraints on real hosts and their engines into constraints on labels."""
    services = []
    for service in stack.config.services:
        placement = service.deploy.placement
        constraints = tuple(_HOST.sub(r"node.labels.\1", text) for text in placement.constraints)
        deploy = replace(service.deploy, placement=replace(placement, constraints=constraints))
        services.append(replace(service, deploy=deploy))
    config = replace(stack.config, services=tuple(services))
    return stack._replace(config=config, services=service_specs(config))


def assumed_cluster(old: Stack, new: Sequence[Stack]) -> Json:
    """Return the settings of `cluster`. Only the old stack is known to fit on the real nodes."""
    stacks = (old, *new)
    labels = _labels([spec for stack in stacks for spec in stack.services])
    drivers = (secret.driver for stack in stacks for _, secret in stack.config.secrets)
    return {
        "nodes": {name: {"labels": labels[name], **_size(old.services)} for name in _NODES},
        "secret_drivers": {driver: {} for driver in drivers if driver},
    }


def _size(services: Sequence[ServiceSpec]) -> Json:
    """Return resources with which one node has room for every task and its replacement."""
    tasks = [(2 * (task_count(spec.mode) or 1), spec.task.reservations) for spec in services]
    cpus = sum(count * wanted.nano_cpus for count, wanted in tasks) // 10**9 + 1
    memory = sum(count * wanted.memory_bytes for count, wanted in tasks)
    return {"cpus": max(DEFAULT_CPUS, cpus), "memory": f"{max(DEFAULT_MEMORY, memory) >> 10}k"}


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
    for spec in services:  # these need several nodes, whatever shares their labels
        if spec.task.placement.max_replicas and (task_count(spec.mode) or 0) > 1:
            for label in _required(parse(spec.task.placement.constraints)).items():
                limits.pop(label, None)
    return limits


def _labels(services: Sequence[ServiceSpec]) -> dict[str, dict[str, str]]:
    """Return the labels of each node.

    Services take turns, so that each gets one node before any gets a second.
    """
    wanted = dict.fromkeys(parse(spec.task.placement.constraints) for spec in services)
    limits = _limits(services)
    labels: dict[str, dict[str, str]] = {name: {} for name in _NODES}
    users: dict[str, list[tuple[Constraint, ...]]] = {name: [] for name in _NODES}

    def fits(name: str, constraints: tuple[Constraint, ...]) -> bool:
        own = labels[name] | _required(constraints)
        spec = NodeSpec(name, tuple(own.items()))
        node = Node("", spec, description=NodeDescription(hostname=name), role=_NODES[name])
        return all(node_matches(rules, node) for rules in (constraints, *users[name]))

    def exceeds(name: str, constraints: tuple[Constraint, ...]) -> bool:
        return any(
            sum(label in labels[other].items() for other in _NODES if other != name)
            >= limits[label]
            for label in _required(constraints).items()
            if label in limits
        )

    for turn in range(3):
        for constraints in sorted(wanted, key=len, reverse=True):
            free = [
                name
                for name in _NODES
                if constraints not in users[name] and fits(name, constraints)
            ]
            within = [name for name in free if not exceeds(name, constraints)]
            if choices := within or (free if turn == 0 else []):
                users[choices[0]].append(constraints)
                labels[choices[0]] |= _required(constraints)
    return labels
