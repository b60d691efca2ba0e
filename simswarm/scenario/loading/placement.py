"""Finds services whose tasks can't all be placed: warnings W205 and W206.

The hints for constraints are chosen together, so that all of them can be followed.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import ceil
from typing import NamedTuple

from simswarm.files.problems import Problem, did_you_mean
from simswarm.scenario.grammar.quantities import write_cpus
from simswarm.scenario.loading.missing import known_constraints
from simswarm.scenario.loading.node_traits import (
    Traits,
    choose_traits,
    node_settings,
    nodes_of,
    resource_amounts,
    tasks_per_node,
    with_traits,
)
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.stack_files import ReadStack
from simswarm.scenario.loading.write import flow
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.machines import REPORTED_AS
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.constraints import Constraint, Subject, node_matches
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import Global, Replicated, ServiceSpec

_ASSUMED = "; without any `cluster`, a run assumes such a setting"


def setting_hint(scenario: Scenario | None, text: str) -> str:
    """Return the hint to add a text to a scenario; None: to any scenario."""
    is_assumed = scenario is not None and scenario.origin.assumes
    return f"in the scenario: {text}{_ASSUMED if is_assumed else ''}"


class _Placed(NamedTuple):
    """A service, and the nodes that satisfy its constraints once the hints have been followed."""

    stack: ReadStack
    spec: ServiceSpec
    nodes: Sequence[Node]


def placement_lints(reading: Reading) -> Iterator[Problem]:
    """Return the constraints that no node satisfies, and the services that lack room."""
    scenario, nodes = reading.scenario, nodes_of(reading.scenario.cluster)
    known = [
        (stack, spec, constraints)
        for stack in reading.stacks
        for spec in stack.services
        if (constraints := known_constraints(scenario, spec)) is not None
    ]
    services = [spec for _, spec, _ in known]
    traits = choose_traits(scenario.cluster, services, spread=1)
    final = choose_traits(scenario.cluster, services) if scenario.origin.assumes else traits
    changed = [with_traits(node, final.get(node.name, ())) for node in nodes]
    placed = []
    for stack, spec, constraints in known:
        if not any(node_matches(constraints, node) for node in nodes):
            yield from _unsatisfied(scenario, stack, spec, constraints, nodes, traits)
        if fitting := [node for node in changed if node_matches(constraints, node)]:
            placed.append(_Placed(stack, spec, fitting))
    for one in placed:
        yield from _too_few_nodes(one)
    yield from _too_small_nodes(scenario, placed)


# ── constraints ──────────────────────────────────────────────────────────────────────────────


def _unsatisfied(
    scenario: Scenario,
    stack: ReadStack,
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
    remedy = _remedy(constraints, nodes, traits)
    remedy = remedy and setting_hint(scenario, remedy)
    if not alone:
        message = f"no node satisfies all constraints of '{spec.name}'"
        hint = remedy or "they contradict each other, or what the scenario says about its nodes"
        yield stack.document.problem("W205", message, path, hint)
    for index in alone:
        text = spec.task.placement.constraints[index]
        hint = _constraint_hint(text, constraints[index], nodes, remedy)
        message = f"no node satisfies the constraint '{text}'"
        yield stack.document.problem("W205", message, (*path, index), hint)


def unsatisfied_constraints(scenario: Scenario, spec: ServiceSpec) -> Iterator[tuple[str, str]]:
    """Yield each constraint of a service that no node satisfies, with a hint."""
    nodes, constraints = nodes_of(scenario.cluster), known_constraints(scenario, spec) or ()
    for text, constraint in zip(spec.task.placement.constraints, constraints, strict=False):
        if not any(node_matches([constraint], node) for node in nodes):
            traits = choose_traits(scenario.cluster, [spec], spread=1)
            remedy = _remedy(constraints, nodes, traits)
            remedy = remedy and setting_hint(None, remedy)
            yield text, _constraint_hint(text, constraint, nodes, remedy)


def _remedy(constraints: Sequence[Constraint], nodes: Sequence[Node], traits: Traits) -> str:
    """Return the settings with which nodes satisfy these constraints; empty if there are none."""
    settings = {
        node.name: node_settings([one for one in traits[node.name] if one in constraints])
        for node in nodes
        if node.name in traits and node_matches(constraints, with_traits(node, traits[node.name]))
    }
    return f"cluster: {flow({'nodes': settings})}" if settings else ""


def _constraint_hint(text: str, constraint: Constraint, nodes: Sequence[Node], remedy: str) -> str:
    value = constraint.value
    match constraint.subject:
        case Subject.NOTHING:
            key = text.partition("=")[0].rstrip("!").strip()
            suggestion = did_you_mean(key, ("node.hostname", "node.role"))
            return suggestion or f"did you mean 'node.labels.{text.strip()}'?"
        case Subject.NODE_LABEL:
            pairs = (pair for node in nodes for pair in node.spec.labels)
            if values := sorted({one for key, one in pairs if key == constraint.label}):
                others = f"nodes have {', '.join(values)}"
                return did_you_mean(value, values) or "; ".join(filter(None, (others, remedy)))
        case Subject.ARCHITECTURE if value.lower() in REPORTED_AS:
            return f"Docker compares what `uname -m` prints: write {REPORTED_AS[value.lower()]}"
        case Subject.HOSTNAME:
            for node in nodes:
                if node.name == value.lower() != node.hostname:
                    return f"the host name of {node.name} is {node.hostname}"
            return remedy or "no node is left for this name: raise cluster.workers or managers"
        case Subject.ROLE if value.lower() in ("worker", "manager"):
            return "there are only managers: raise cluster.workers"
    return remedy


# ── room ─────────────────────────────────────────────────────────────────────────────────────


def _too_few_nodes(placed: _Placed) -> Iterator[Problem]:
    stack, spec, nodes = placed
    per_node = tasks_per_node(spec)
    if not isinstance(spec.mode, Replicated) or not 0 < per_node * len(nodes) < spec.mode.replicas:
        return
    replicas = spec.mode.replicas
    message = (
        f"{plural(len(nodes), 'node')} may run {plural(per_node * len(nodes), 'task')} of "
        f"'{spec.name}', fewer than its {replicas} replicas"
    )
    hint = f"let {ceil(replicas / per_node)} nodes run it"
    if per_node == spec.task.placement.max_replicas:
        path = stack.path(spec.name, "deploy", "placement", "max_replicas_per_node")
        hint = f"raise max_replicas_per_node to {ceil(replicas / len(nodes))}, or {hint}"
    else:
        path = stack.path(spec.name, "ports")
        hint = f"a port in host mode allows one task on each node: {hint}"
    yield stack.document.problem("W206", message, path, hint)


def _size(node: Node, key: str) -> int:
    return resource_amounts(node.description.resources).get(key, 0) if node.description else 0


def _in_words(key: str, amount: int) -> str:
    if key == "memory":
        size = f"{amount >> 30}g" if amount % 2**30 == 0 else f"{ceil(amount / 2**20)}m"
        return f"{size} of memory"
    if key == "cpus":
        return f"{write_cpus(amount)} CPU{'' if write_cpus(amount) == '1' else 's'}"
    return f"{amount} {key.removeprefix('generic.')}"


def _too_small_nodes(scenario: Scenario, placed: Sequence[_Placed]) -> Iterator[Problem]:
    """Report reservations that can't be met however tasks are placed, once for each resource."""
    at_start = [one for one in placed if any(one.spec is spec for spec in scenario.services)]
    reported = set()
    for one in placed:
        for key, amount in resource_amounts(one.spec.task.reservations).items():
            if not amount or key in reported:
                continue
            if why := _lack_of_one(one, key) or _lack_of_all(one, at_start, key):
                reported.add(key)
                path = one.stack.path(one.spec.name, "deploy", "resources", "reservations")
                hint = _size_hint(one.nodes, key)
                message = f"the stack doesn't fit: {why}"
                yield one.stack.document.problem("W206", message, path, hint, key=True)


def _task_count(placed: _Placed) -> int:
    """Return the number of tasks that run at the same time; 0 for a job, whose tasks can wait."""
    mode = placed.spec.mode
    if isinstance(mode, Replicated):
        return mode.replicas
    return len(placed.nodes) if isinstance(mode, Global) else 0


def _lack_of_one(placed: _Placed, key: str) -> str:
    spec = placed.spec
    amount = resource_amounts(spec.task.reservations)[key]
    rooms = [_size(node, key) // amount for node in placed.nodes]
    room = sum(map(bool, rooms)) if isinstance(spec.mode, Global) else sum(rooms)
    count = _task_count(placed) if isinstance(spec.mode, Replicated | Global) else 1
    if room >= count:
        return ""
    return (
        f"each task of '{spec.name}' reserves {_in_words(key, amount)}, "
        f"and there is room for {room} of {count}"
    )


def _lack_of_all(placed: _Placed, services: Sequence[_Placed], key: str) -> str:
    """Compare the size of a service's nodes with all reservations that must be met there."""
    names = {node.name for node in placed.nodes}
    total = sum(
        _task_count(one) * resource_amounts(one.spec.task.reservations).get(key, 0)
        for one in services
        if all(node.name in names for node in one.nodes)
    )
    size = sum(_size(node, key) for node in placed.nodes)
    if total <= size:
        return ""
    return f"services reserve {_in_words(key, total)} on nodes with {_in_words(key, size)} in all"


def _size_hint(nodes: Sequence[Node], key: str) -> str:
    sizes = sorted({_size(node, key) for node in nodes})
    has = f"{'up to ' if sizes[1:] else ''}{_in_words(key, sizes[-1])}"
    own = f"cluster.nodes.{nodes[-1].name}.{key}"
    keys = own if key.startswith("generic.") else f"cluster.node.{key} for all, or {own}"
    return f"a node has {has}: set {keys}"
