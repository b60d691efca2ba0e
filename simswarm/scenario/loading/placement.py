"""Warns about services whose tasks can't all be scheduled (W205 and W206).

The hints for all constraints are computed together, so that they don't conflict with each other.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from math import ceil
from typing import NamedTuple

from simswarm.files.problems import Problem, did_you_mean
from simswarm.scenario.grammar.quantities import serialize_cpus
from simswarm.scenario.loading.missing import parse_static_constraints
from simswarm.scenario.loading.node_traits import (
    Traits,
    build_scheduler_nodes,
    choose_traits,
    copy_node_with_traits,
    get_max_tasks_per_node,
    get_resource_amounts,
    traits_to_node_settings,
)
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.machines import ARCHITECTURES, REPORTED_AS, SYSTEMS
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.constraints import Constraint, Subject, node_matches
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import Availability, Global, Replicated, ServiceSpec

_ASSUMED = "; without any `cluster`, a run assumes such a setting"
_ROLES = ("manager", "worker")
_RARE_SYSTEMS = (
    "aix", "android", "darwin", "dragonfly", "freebsd",
    "illumos", "netbsd", "openbsd", "solaris",
)  # fmt: skip
"""The other operating systems of Go on which an engine could conceivably run."""
_RARE_ARCHITECTURE = re.compile(
    r"i[3-5]86|ia64|armv[4-8](l|b|tel|tejl)|aarch64_be|ppc(64)?|s390|mips(64)?(le|el)?"
    r"|riscv32|loong64|sparc(64)?"
)
"""Matches the names of Go and `uname -m` for real architectures that no simulated node has."""
_CONSTRAINT_KEYS = ("node.hostname", "node.role", "node.platform.os", "node.platform.arch")
_LABEL_KEY = re.compile(r"(\w+\.)?la[bel]+s?\.(?P<label>.+)", re.IGNORECASE)
"""Matches near misses of `node.labels.NAME`, such as `node.label.NAME` and `labels.NAME`."""


def format_setting_hint(scenario: Scenario | None, text: str) -> str:
    """Return a hint to add the setting `text` to a scenario; `scenario` is None if unknown."""
    is_assumed = scenario is not None and scenario.origin.assumes
    return f"add to the scenario: {text}{_ASSUMED if is_assumed else ''}"


class _PlacedService(NamedTuple):
    """A service and its eligible nodes, assuming that the suggested node settings are applied."""

    stack: LoadedStack
    spec: ServiceSpec
    nodes: Sequence[Node]


def lint_placement(reading: Reading) -> Iterator[Problem]:
    """Yield warnings for unsatisfiable constraints and insufficient node capacity."""
    scenario = reading.scenario
    nodes = build_scheduler_nodes(reading.scenario.cluster)
    known = [
        (stack, spec, constraints)
        for stack in reading.stacks
        for spec in stack.services
        if (constraints := parse_static_constraints(scenario, spec)) is not None
    ]
    services = [spec for _, spec, _ in known]
    traits = choose_traits(scenario.cluster, services, spread=1)
    final = choose_traits(scenario.cluster, services) if scenario.origin.assumes else traits
    changed = [
        copy_node_with_traits(node, final.get(node.name, ()))
        for node in nodes
        if node.spec.availability is not Availability.DRAIN
    ]
    placed = []
    for stack, spec, constraints in known:
        yield from _lint_exclusions(stack, spec, constraints)
        if not any(node_matches(constraints, node) for node in nodes):
            yield from _lint_constraints(scenario, stack, spec, constraints, nodes, traits)
        if fitting := [node for node in changed if node_matches(constraints, node)]:
            placed.append(_PlacedService(stack, spec, fitting))
    for service in placed:
        yield from _lint_node_count(service)
    yield from _lint_node_size(scenario, placed)


# ── constraints ──────────────────────────────────────────────────────────────────────────────


def _lint_exclusions(
    stack: LoadedStack, spec: ServiceSpec, constraints: Sequence[Constraint]
) -> Iterator[Problem]:
    """Yield a warning for each constraint that excludes a node by its ID or IP address."""
    path = stack.path(spec.name, "deploy", "placement", "constraints")
    for index, constraint in enumerate(constraints):
        if not constraint.equal and constraint.subject in (Subject.ID, Subject.IP):
            text = spec.task.placement.constraints[index]
            message = f"the constraint '{text}' excludes no simulated node"
            hint = _suggest_constraint_fix(text, constraint, nodes=(), remedy="")
            yield stack.document.problem("W205", message, (*path, index), hint)


def _lint_constraints(
    scenario: Scenario,
    stack: LoadedStack,
    spec: ServiceSpec,
    constraints: Sequence[Constraint],
    nodes: Sequence[Node],
    traits: Traits,
) -> Iterator[Problem]:
    path = stack.path(spec.name, "deploy", "placement", "constraints")
    alone = [
        index
        for index, constraint in enumerate(constraints)
        if not any(node_matches([constraint], node) for node in nodes)
    ]
    if remedy := _suggest_node_settings(constraints, nodes, traits):
        remedy = format_setting_hint(scenario, remedy)
    if not alone:
        message = f"no node satisfies all constraints of '{spec.name}'"
        hint = remedy or "check for constraints that conflict with each other or with node settings"
        yield stack.document.problem("W205", message, path, hint)
    for index in alone:
        text = spec.task.placement.constraints[index]
        hint = _suggest_constraint_fix(text, constraints[index], nodes, remedy)
        message = f"no node satisfies the constraint '{text}'"
        yield stack.document.problem("W205", message, (*path, index), hint)


def find_unsatisfied_constraints(
    scenario: Scenario, spec: ServiceSpec
) -> Iterator[tuple[str, str]]:
    """Yield each constraint of a service that no node satisfies, with a hint."""
    nodes = build_scheduler_nodes(scenario.cluster)
    constraints = parse_static_constraints(scenario, spec) or ()
    for text, constraint in zip(spec.task.placement.constraints, constraints, strict=False):
        if not any(node_matches([constraint], node) for node in nodes):
            traits = choose_traits(scenario.cluster, [spec], spread=1)
            if remedy := _suggest_node_settings(constraints, nodes, traits):
                remedy = format_setting_hint(None, remedy)
            yield text, _suggest_constraint_fix(text, constraint, nodes, remedy)


def _suggest_node_settings(
    constraints: Sequence[Constraint], nodes: Sequence[Node], traits: Traits
) -> str:
    """Return the node settings that would satisfy the constraints, or "" if there are none."""
    settings = {
        node.name: traits_to_node_settings(
            [constraint for constraint in traits[node.name] if constraint in constraints]
        )
        for node in nodes
        if node.name in traits
        and node_matches(constraints, copy_node_with_traits(node, traits[node.name]))
    }
    return f"cluster: {format_flow_style({'nodes': settings})}" if settings else ""


def suggest_constraint_spelling(text: str, constraint: Constraint) -> str:
    """Return a hint for a constraint that no node of any swarm satisfies, or "" for another one."""
    if constraint.subject is Subject.ROLE and constraint.equal:
        if constraint.value.lower() in _ROLES:
            return ""
        return did_you_mean(constraint.value.lower(), _ROLES) or "the roles are manager and worker"
    if constraint.subject is Subject.OS and constraint.equal:
        return _suggest_system(constraint.value.lower())
    if constraint.subject is Subject.ARCHITECTURE and constraint.equal:
        return _suggest_architecture(constraint.value.lower())
    if constraint.subject is not Subject.NOTHING:
        return ""
    key = text.partition("=")[0].rstrip("!").strip()
    if misspelled := _LABEL_KEY.fullmatch(key):
        owner = "engine" if key.lower().startswith("engine") else "node"
        return f"did you mean '{owner}.labels.{misspelled['label']}'?"
    return did_you_mean(key, _CONSTRAINT_KEYS) or f"did you mean 'node.labels.{text.strip()}'?"


def _suggest_system(name: str) -> str:
    if name in (*SYSTEMS, *_RARE_SYSTEMS):
        return ""
    return did_you_mean(name, SYSTEMS) or "nodes report linux or windows"


def _suggest_architecture(name: str) -> str:
    if name in ARCHITECTURES or _RARE_ARCHITECTURE.fullmatch(name):
        return ""
    if name in REPORTED_AS:
        return f"Docker compares what `uname -m` prints: write {REPORTED_AS[name]}"
    return "Docker compares what `uname -m` prints, such as x86_64 or aarch64"


def _suggest_constraint_fix(
    text: str, constraint: Constraint, nodes: Sequence[Node], remedy: str
) -> str:
    if correction := suggest_constraint_spelling(text, constraint):
        return correction
    value = constraint.value
    match constraint.subject:
        case Subject.NODE_LABEL:
            pairs = (pair for node in nodes for pair in node.spec.labels)
            if values := sorted(
                {label_value for key, label_value in pairs if key == constraint.label}
            ):
                others = f"nodes have {', '.join(values)}"
                return did_you_mean(value, values) or "; ".join(filter(None, (others, remedy)))
        case Subject.HOSTNAME:
            for node in nodes:
                if node.name == value.lower() != node.hostname:
                    return f"the host name of {node.name} is {node.hostname}"
            return (
                remedy or "increase cluster.workers or cluster.managers to add a node for this name"
            )
        case Subject.ROLE if value.lower() in ("worker", "manager"):
            return "the cluster has no workers; increase cluster.workers"
        case Subject.ID:
            return (
                "unless this is the ID of a simulated node, use node.hostname or a label: "
                "simulated IDs differ from your nodes' IDs, and depend on the seed"
            )
        case Subject.IP:
            return "the simulated scheduler knows no IP addresses: use node.hostname or a label"
    return remedy


# ── capacity ─────────────────────────────────────────────────────────────────────────────────


def _lint_node_count(placed: _PlacedService) -> Iterator[Problem]:
    stack, spec, nodes = placed
    per_node = get_max_tasks_per_node(spec)
    if not isinstance(spec.mode, Replicated) or not 0 < per_node * len(nodes) < spec.mode.replicas:
        return
    replicas = spec.mode.replicas
    message = (
        f"{plural(len(nodes), 'node')} may run {plural(per_node * len(nodes), 'task')} of "
        f"'{spec.name}', fewer than its {replicas} replicas"
    )
    hint = f"let {ceil(replicas / per_node)} nodes run the service"
    if per_node == spec.task.placement.max_replicas:
        path = stack.path(spec.name, "deploy", "placement", "max_replicas_per_node")
        hint = f"raise max_replicas_per_node to {ceil(replicas / len(nodes))}, or {hint}"
    else:
        path = stack.path(spec.name, "ports")
        hint = f"a port in host mode allows one task on each node: {hint}"
    yield stack.document.problem("W206", message, path, hint)


def _get_capacity(node: Node, key: str) -> int:
    return get_resource_amounts(node.description.resources).get(key, 0) if node.description else 0


def _format_amount(key: str, amount: int) -> str:
    if key == "memory":
        size = f"{amount >> 30}g" if amount % 2**30 == 0 else f"{ceil(amount / 2**20)}m"
        return f"{size} of memory"
    if key == "cpus":
        return f"{serialize_cpus(amount)} CPU{'' if serialize_cpus(amount) == '1' else 's'}"
    return f"{amount} {key.removeprefix('generic.')}"


def _lint_node_size(scenario: Scenario, placed: Sequence[_PlacedService]) -> Iterator[Problem]:
    """Warn, once per resource type, if the nodes are too small for the services' reservations."""
    at_start = [
        service for service in placed if any(service.spec is spec for spec in scenario.services)
    ]
    reported = set()
    for service in placed:
        for key, amount in get_resource_amounts(service.spec.task.reservations).items():
            if not amount or key in reported:
                continue
            if shortfall := _check_service_capacity(service, key) or _check_total_capacity(
                service, at_start, key
            ):
                reported.add(key)
                path = service.stack.path(service.spec.name, "deploy", "resources", "reservations")
                hint = _suggest_larger_nodes(service.nodes, key)
                message = f"the stack doesn't fit: {shortfall}"
                yield service.stack.document.problem("W206", message, path, hint, key=True)


def _count_concurrent_tasks(placed: _PlacedService) -> int:
    """Return the number of tasks that run at the same time; 0 for a job, whose tasks can wait."""
    mode = placed.spec.mode
    if isinstance(mode, Replicated):
        return mode.replicas
    return len(placed.nodes) if isinstance(mode, Global) else 0


def _check_service_capacity(placed: _PlacedService, key: str) -> str:
    """Describe the shortfall if a service's tasks don't fit on its nodes, or return ""."""
    spec = placed.spec
    amount = get_resource_amounts(spec.task.reservations)[key]
    capacities = [_get_capacity(node, key) // amount for node in placed.nodes]
    capacity = sum(map(bool, capacities)) if isinstance(spec.mode, Global) else sum(capacities)
    count = _count_concurrent_tasks(placed) if isinstance(spec.mode, Replicated | Global) else 1
    if capacity >= count:
        return ""
    return (
        f"each task of '{spec.name}' reserves {_format_amount(key, amount)}, "
        f"so only {capacity} of {count} tasks fit"
    )


def _check_total_capacity(
    placed: _PlacedService, services: Sequence[_PlacedService], key: str
) -> str:
    """Describe the shortfall if total reservations exceed the capacity of a service's nodes."""
    names = {node.name for node in placed.nodes}
    total = sum(
        _count_concurrent_tasks(service)
        * get_resource_amounts(service.spec.task.reservations).get(key, 0)
        for service in services
        if all(node.name in names for node in service.nodes)
    )
    size = sum(_get_capacity(node, key) for node in placed.nodes)
    if total <= size:
        return ""
    reserved = _format_amount(key, total)
    available = _format_amount(key, size)
    return f"services reserve {reserved} on nodes with {available} in total"


def _suggest_larger_nodes(nodes: Sequence[Node], key: str) -> str:
    sizes = sorted({_get_capacity(node, key) for node in nodes})
    has = f"{'up to ' if sizes[1:] else ''}{_format_amount(key, sizes[-1])}"
    own = f"cluster.nodes.{nodes[-1].name}.{key}"
    keys = own if key.startswith("generic.") else f"cluster.node.{key} for all nodes, or {own}"
    return f"a node has {has}: set {keys}"
