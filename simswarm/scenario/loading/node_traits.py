"""Chooses labels, host names and platforms for nodes, so that services' constraints can be met.

Workers are preferred. A host name is on one node, a label that pins a service to its data on as
many nodes as the service has replicas, anything else on up to `SPREAD` nodes. Nothing that the
scenario says about a node is changed.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from simswarm.scenario.grammar import targets
from simswarm.scenario.model import Cluster
from simswarm.scenario.model.cluster import NodeSettings
from simswarm.scenario.model.machines import ARCHITECTURES, SYSTEMS, Platform, is_hostname
from simswarm.swarm.base.values import label, labels, replace
from simswarm.swarm.model.constraints import Constraint, Subject, node_matches, parse
from simswarm.swarm.model.objects import Node, NodeDescription
from simswarm.swarm.model.specs import NodeRole, NodeSpec, Resources, ServiceSpec, task_count
from simswarm.swarm.model.volumes import node_data

SPREAD = 3
NODE_COUNTS = {"workers": range(3, 101), "managers": range(3, 50, 2)}
"""The sizes of a default cluster. The limits keep a number in a stack from exhausting memory."""
_NODE_NAME = re.compile(r"[mw][0-9]+", re.IGNORECASE)
_MACHINE = re.compile(r"\s*node\.(hostname|id|ip|platform\.(os|arch))\s*[=!]=", re.IGNORECASE)

Constraints = tuple[Constraint, ...]
Traits = dict[str, list[Constraint]]
"""Node → the constraints `KEY == VALUE` that are made true there."""


def nodes_of(cluster: Cluster) -> list[Node]:
    """Return the nodes of the start, as the scheduler would see them."""
    return [
        Node("", NodeSpec(one.name, one.labels), description=one.description, role=one.role)
        for one in cluster.machines
    ]


def may_mean(target: targets.Target, node: Node) -> bool:
    """Return True if a target may turn out to mean a node."""
    is_manager = node.role is NodeRole.MANAGER
    match target:
        case targets.Named(name):
            return node.name == name
        case targets.Group.WORKERS:
            return not is_manager
        case targets.Labelled(key, value, equal):
            return (label(node.spec.labels, key) == value) == equal
        case targets.Random(of=among):
            return may_mean(among, node)
        case targets.Group.ALL | targets.Running():
            return True
    return is_manager


def resource_amounts(resources: Resources) -> Mapping[str, int]:
    """Return resources by their keys under `cluster.nodes.NAME`."""
    amounts = {"cpus": resources.nano_cpus, "memory": resources.memory_bytes}
    for resource in resources.generic:
        key = f"generic.{resource.kind}"
        amounts[key] = amounts.get(key, 0) + (1 if resource.value else resource.count)
    return amounts


def host_ports(spec: ServiceSpec) -> set[tuple[int, str]]:
    """Return the number and protocol of each port that a task occupies on its node."""
    ports = () if spec.endpoint is None else spec.endpoint.ports
    return {
        (port.published, port.protocol) for port in ports if port.mode == "host" and port.published
    }


def tasks_per_node(spec: ServiceSpec) -> int:
    """Return the most tasks of a service that one node may run; 0: there is no limit."""
    return 1 if host_ports(spec) else spec.task.placement.max_replicas


def nodes_needed(spec: ServiceSpec) -> int:
    """Return the fewest nodes on which all replicas of a service can run."""
    per_node = tasks_per_node(spec)
    return math.ceil((task_count(spec.mode) or 1) / per_node) if per_node else 1


def is_possible(constraint: Constraint) -> bool:
    """True if a setting of a node can make this constraint true."""
    value = constraint.value
    possible = {
        Subject.NODE_LABEL: True,
        Subject.ENGINE_LABEL: True,
        Subject.HOSTNAME: is_hostname(value) and not _NODE_NAME.fullmatch(value),
        Subject.OS: value.lower() in SYSTEMS,
        Subject.ARCHITECTURE: value.lower() in ARCHITECTURES,
    }
    return constraint.equal and possible.get(constraint.subject, False)


def count_for_name(constraint: Constraint, role: str) -> int | None:
    """Return the default cluster's number of `workers` or `managers` that includes a named node.

    For example, `node.hostname == w7` needs seven workers. Return None for any other constraint.
    """
    match = re.fullmatch(rf"{role[0]}([1-9][0-9]{{0,2}})", constraint.value, re.IGNORECASE)
    if match is None or constraint.subject is not Subject.HOSTNAME or not constraint.equal:
        return None
    return next((count for count in NODE_COUNTS[role] if count >= int(match[1])), None)


def rewrite_machine_constraint(text: str) -> str:
    """Turn a constraint on a machine into one on a label, if no node setting can satisfy it."""
    (constraint,) = parse([text])
    if not _MACHINE.match(text) or is_possible(constraint):
        return text
    if any(count_for_name(constraint, role) for role in NODE_COUNTS):
        return text
    is_met = any(node_matches([constraint], node) for node in nodes_of(Cluster()))
    if is_met and constraint.subject is not Subject.ID:
        return text
    return f"node.labels.{text.lstrip()}"


def with_traits(node: Node, traits: Iterable[Constraint]) -> Node:
    """Return a node of which these constraints are true."""
    spec, described = node.spec, node.description or NodeDescription()
    for trait in traits:
        pair = {trait.label: trait.value}
        match trait.subject:
            case Subject.NODE_LABEL:
                spec = replace(spec, labels=labels(dict(spec.labels) | pair))
            case Subject.ENGINE_LABEL:
                pairs = labels(dict(described.engine_labels) | pair)
                described = replace(described, engine_labels=pairs)
            case Subject.HOSTNAME:
                described = replace(described, hostname=trait.value, machine=node.name)
            case Subject.OS:
                described = replace(described, os=trait.value.lower())
            case _:
                described = replace(described, architecture=trait.value.lower())
    return replace(node, spec=spec, description=described)


def node_settings(traits: Sequence[Constraint]) -> dict[str, Any]:
    """Return the traits of one node as they are written under `cluster.nodes.NAME`."""
    found: dict[str, Any] = {}
    described = with_traits(Node("", NodeSpec("")), traits).description
    for trait in traits:
        match trait.subject:
            case Subject.NODE_LABEL:
                found.setdefault("labels", {})[trait.label] = trait.value
            case Subject.ENGINE_LABEL:
                found.setdefault("engine_labels", {})[trait.label] = trait.value
            case Subject.HOSTNAME:
                found["hostname"] = trait.value
            case _ if described is not None:
                found["platform"] = str(Platform(described.os, described.architecture))
    return found


def choose_traits(
    cluster: Cluster, services: Sequence[ServiceSpec], spread: int = SPREAD
) -> Traits:
    """Return what nodes need so that each service can run on `spread` of them, or on as many as
    its replicas need. Services that some node satisfies already add nothing.

    Services take turns, so that each gets one node before any gets a second.
    """
    wanted: dict[Constraints, int] = {}
    for spec in services:
        constraints = parse(spec.task.placement.constraints)
        wanted[constraints] = max(wanted.get(constraints, spread), nodes_needed(spec))
    if not any(is_possible(one) for constraints in wanted for one in constraints):
        return {}
    chooser = _Chooser(cluster, services)
    for turn in range(min(max(wanted.values()), cluster.managers + cluster.workers)):
        unmet = [constraints for constraints, count in wanted.items() if count > turn]
        for constraints in sorted(unmet, key=len, reverse=True):
            chooser.add_node(constraints, is_first=turn == 0)
    return {name: one.traits for name, one in chooser.candidates.items() if one.traits}


class _Candidate(NamedTuple):
    """A node as the scenario has it, what it is given, and the constraints that rely on it."""

    node: Node
    written: NodeSettings
    traits: list[Constraint]
    users: list[Constraints]

    def is_free(self, wanted: Constraint) -> bool:
        """True if neither the scenario nor an earlier choice has set what a constraint compares."""
        if any((one.subject, one.label) == (wanted.subject, wanted.label) for one in self.traits):
            return False
        match wanted.subject:
            case Subject.NODE_LABEL:
                return wanted.label not in dict(self.node.spec.labels)
            case Subject.ENGINE_LABEL:
                return wanted.label not in self.written.engine_labels
            case Subject.HOSTNAME:
                return self.written.hostname is None
        return self.written.platform is None


class _Chooser:
    """The choices so far."""

    def __init__(self, cluster: Cluster, services: Sequence[ServiceSpec]) -> None:
        nodes = sorted(nodes_of(cluster), key=lambda node: node.role is NodeRole.MANAGER)
        plain = NodeSettings()
        self.candidates = {
            node.name: _Candidate(node, cluster.nodes.get(node.name, plain), [], [])
            for node in nodes
        }
        self._unused: dict[Constraints, dict[str, _Candidate]] = {}
        """The nodes, by name, that may still be chosen for each set of constraints."""
        self._limits = _limits(services)
        self._hostnames = {node.hostname.lower() for node in nodes}
        """The host names that are taken."""
        self._named = {
            one.value.lower()
            for spec in services
            for one in parse(spec.task.placement.constraints)
            if one.subject is Subject.HOSTNAME
        }

    def add_node(self, constraints: Constraints, *, is_first: bool) -> None:
        """Let one more node satisfy these constraints, if one can. The first may exceed limits."""
        everyone = self.candidates.values()
        if is_first:
            satisfying = [other for other in everyone if node_matches(constraints, other.node)]
            self._unused[constraints] = {other.node.name: other for other in satisfying or everyone}
        chosen = None
        for candidate in self._unused[constraints].values():
            if (lacking := self._lacking(candidate, constraints)) is None:
                continue
            if not any(map(self._is_used_up, lacking)):
                chosen = candidate, lacking
                break
            if is_first and chosen is None:
                chosen = candidate, lacking
        if chosen is not None:
            candidate, traits = chosen
            candidate.traits.extend(traits)
            candidate.users.append(constraints)
            del self._unused[constraints][candidate.node.name]
            self._hostnames |= {t.value.lower() for t in traits if t.subject is Subject.HOSTNAME}

    def _lacking(self, candidate: _Candidate, constraints: Constraints) -> list[Constraint] | None:
        """Return what a node needs to satisfy the constraints; None if it can't."""
        node = with_traits(candidate.node, candidate.traits)
        lacking = [one for one in dict.fromkeys(constraints) if not node_matches([one], node)]
        for one in lacking:
            if not is_possible(one) or not candidate.is_free(one):
                return None
            is_taken = one.value.lower() in self._hostnames or node.name in self._named
            if one.subject is Subject.HOSTNAME and is_taken:
                return None
        changed = with_traits(node, lacking)
        fits = all(node_matches(rules, changed) for rules in (constraints, *candidate.users))
        return lacking if fits else None

    def _is_used_up(self, trait: Constraint) -> bool:
        limit = self._limits.get(trait)
        return limit is not None and limit <= sum(
            trait in one.traits for one in self.candidates.values()
        )


def _limits(services: Sequence[ServiceSpec]) -> Mapping[Constraint, int]:
    """Return the number of nodes for each label that names a host or pins a service to its data."""
    limits: dict[Constraint, int] = {}
    for spec in services:
        data, replicas = node_data(spec.task.container.mounts), task_count(spec.mode)
        for required in _required_labels(spec):
            if required.label.lower() in ("node.hostname", "node.id"):
                limits[required] = 1
            elif replicas and (data.volumes or data.folders):
                limits[required] = max(limits.get(required, 0), replicas)
    for spec in services:  # a label has no limit if one of its services needs several nodes
        if nodes_needed(spec) > 1:
            for required in _required_labels(spec):
                limits.pop(required, None)
    return limits


def _required_labels(spec: ServiceSpec) -> list[Constraint]:
    constraints = parse(spec.task.placement.constraints)
    kinds = (Subject.NODE_LABEL, Subject.ENGINE_LABEL)
    return [one for one in constraints if one.equal and one.subject in kinds]
