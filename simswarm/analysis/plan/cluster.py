"""Make up a cluster on which a stack can run, for `simswarm plan` without `--on`.

It has three managers and three workers, or more if tasks can't share nodes, and these are large
enough. Labels, host names and the rest are those of any scenario without `cluster`
(`scenario/loading/assume.py`).
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from simswarm.docker.compose.stack_services import service_specs
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.node_traits import is_possible, nodes_needed, nodes_of
from simswarm.scenario.model import Cluster
from simswarm.scenario.model.machines import DEFAULT_CPUS, DEFAULT_MEMORY
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import Subject, node_matches, parse
from simswarm.swarm.model.specs import ServiceSpec, task_count

NODES_PER_ROLE = 3
MOST_NODES_PER_ROLE = 49
_MACHINE = re.compile(r"\s*node\.(hostname|id|ip|platform\.(os|arch))\s*[=!]=", re.IGNORECASE)


def for_assumed_cluster(stack: Stack) -> Stack:
    """Turn constraints on real machines that no setting can satisfy into constraints on labels."""
    services = []
    for service in stack.config.services:
        placement = service.deploy.placement
        constraints = tuple(map(on_labels, placement.constraints))
        deploy = replace(service.deploy, placement=replace(placement, constraints=constraints))
        services.append(replace(service, deploy=deploy))
    config = replace(stack.config, services=tuple(services))
    return stack._replace(config=config, services=service_specs(config))


def on_labels(text: str) -> str:
    """Return a constraint, or one on a label in its place if no setting can satisfy it."""
    (constraint,) = parse([text])
    if not _MACHINE.match(text) or is_possible(constraint):
        return text
    is_met = any(node_matches([constraint], node) for node in nodes_of(Cluster()))
    return (
        text if is_met and constraint.subject is not Subject.ID else f"node.labels.{text.lstrip()}"
    )


def cluster_size(services: Sequence[ServiceSpec]) -> Json:
    """Return numbers and sizes of nodes that have room for some services."""
    counts = {"worker": NODES_PER_ROLE, "manager": NODES_PER_ROLE}
    worker = nodes_of(Cluster())[-1]
    hostnames: dict[str, set[str]] = {role: set() for role in counts}
    for spec in services:
        constraints = parse(spec.task.placement.constraints)
        on_role = [one for one in constraints if one.subject is Subject.ROLE]
        role = "worker" if node_matches(on_role, worker) else "manager"
        hosts = (one for one in constraints if one.subject is Subject.HOSTNAME and one.equal)
        hostnames[role].update(one.value.lower() for one in hosts)
        needed = max(nodes_needed(spec), len(hostnames[role]))
        counts[role] = max(counts[role], min(needed, MOST_NODES_PER_ROLE))
    size = _size(services)
    names = [f"{role[0]}{number + 1}" for role, count in counts.items() for number in range(count)]
    return {
        "managers": counts["manager"],
        "workers": counts["worker"],
        "nodes": dict.fromkeys(names, size),
    }


def _size(services: Sequence[ServiceSpec]) -> Json:
    """Return resources with which one node has room for every task and its replacement."""
    tasks = [(2 * (task_count(spec.mode) or 1), spec.task.reservations) for spec in services]
    cpus = sum(count * wanted.nano_cpus for count, wanted in tasks) // 10**9 + 1
    limits = (-(-spec.task.limits.nano_cpus // 10**9) for spec in services)
    memory = sum(count * wanted.memory_bytes for count, wanted in tasks)
    generic = Counter[str]()
    for count, wanted in tasks:
        for resource in wanted.generic:
            generic[resource.kind] += count * resource.count
    return {
        "cpus": max(DEFAULT_CPUS // 10**9, cpus, *limits),
        "memory": f"{max(DEFAULT_MEMORY, memory) >> 10}k",
        "generic": dict(+generic),
    }
