"""Chooses labels, host names and platforms (traits) for nodes, to satisfy placement constraints.

Workers are preferred, except for programs that need the Docker socket of a manager. A host name is
assigned to one node, a label that pins a service to its data to as many nodes as the service has
replicas, and any other trait to up to `SPREAD` nodes. Explicit node settings are never changed.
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
from simswarm.scenario.programs.traefik.settings import mounts_docker_socket
from simswarm.swarm.base.values import label, labels, replace
from simswarm.swarm.model.constraints import Constraint, Subject, node_matches, parse
from simswarm.swarm.model.objects import Node, NodeDescription
from simswarm.swarm.model.specs import (
    Availability,
    NodeRole,
    NodeSpec,
    Port,
    Resources,
    ServiceSpec,
    get_desired_task_count,
)
from simswarm.swarm.model.volumes import find_node_local_data
from simswarm.worlds.sim.machine.known_images import find_known_image

SPREAD = 3
NODE_COUNTS = {"workers": range(3, 101), "managers": range(3, 50, 2)}
"""The sizes of a default cluster. The limits keep a number in a stack from exhausting memory."""
_NODE_NAME = re.compile(r"[mw][0-9]+", re.IGNORECASE)
_MACHINE = re.compile(r"\s*node\.(hostname|id|ip|platform\.(os|arch))\s*[=!]=", re.IGNORECASE)

Constraints = tuple[Constraint, ...]
Traits = dict[str, list[Constraint]]
"""Maps each node to the `KEY == VALUE` constraints that it is configured to satisfy."""


def build_scheduler_nodes(cluster: Cluster) -> list[Node]:
    """Return the cluster's initial nodes as `Node` objects for the scheduler."""
    availability = cluster.availability
    return [
        Node(
            "",
            NodeSpec(
                machine.name,
                machine.labels,
                availability=availability.get(machine.name, Availability.ACTIVE),
            ),
            description=machine.description,
            role=machine.role,
        )
        for machine in cluster.machines
    ]


def may_target_select_node(target: targets.Target, node: Node) -> bool:
    """Return True if a target could select this node at run time."""
    is_manager = node.role is NodeRole.MANAGER
    match target:
        case targets.Named(name):
            return node.name == name
        case targets.Group.WORKERS:
            return not is_manager
        case targets.LabelSelector(key, value, equal):
            return (label(node.spec.labels, key) == value) == equal
        case targets.Random(of=among) | targets.Each(of=among):
            return may_target_select_node(among, node)
        case targets.Group.ALL | targets.Running():
            return True
    return is_manager


def get_resource_amounts(resources: Resources) -> Mapping[str, int]:
    """Convert `Resources` to a dictionary with the keys `cpus`, `memory` and `generic.KIND`."""
    amounts = {"cpus": resources.nano_cpus, "memory": resources.memory_bytes}
    for resource in resources.generic:
        key = f"generic.{resource.kind}"
        amounts[key] = amounts.get(key, 0) + (1 if resource.value else resource.count)
    return amounts


def list_host_ports(spec: ServiceSpec) -> list[Port]:
    """Return the ports with a fixed number that a task opens only on its own node."""
    ports = () if spec.endpoint is None else spec.endpoint.ports
    return [port for port in ports if port.mode == "host" and port.published]


def host_ports(spec: ServiceSpec) -> set[tuple[int, str]]:
    """Return the number and protocol of each port that a task occupies on its node."""
    return {(port.published, port.protocol) for port in list_host_ports(spec)}


def get_max_tasks_per_node(spec: ServiceSpec) -> int:
    """Return the maximum number of a service's tasks per node, or 0 if there is no limit."""
    return 1 if host_ports(spec) else spec.task.placement.max_replicas


def count_required_nodes(spec: ServiceSpec) -> int:
    """Return the fewest nodes on which all replicas of a service can run."""
    per_node = get_max_tasks_per_node(spec)
    return math.ceil((get_desired_task_count(spec.mode) or 1) / per_node) if per_node else 1


def is_satisfiable(constraint: Constraint) -> bool:
    """Return True if some node setting can satisfy this constraint."""
    value = constraint.value
    possible = {
        Subject.NODE_LABEL: True,
        Subject.ENGINE_LABEL: True,
        Subject.HOSTNAME: is_hostname(value) and not _NODE_NAME.fullmatch(value),
        Subject.OS: value.lower() in SYSTEMS,
        Subject.ARCHITECTURE: value.lower() in ARCHITECTURES,
    }
    return constraint.equal and possible.get(constraint.subject, False)


def count_nodes_for_hostname(constraint: Constraint, role: str) -> int | None:
    """Return the number of workers or managers needed to satisfy a hostname constraint.

    For example, `node.hostname == w7` needs seven workers. Return None for any other constraint.
    """
    match = re.fullmatch(rf"{role[0]}([1-9][0-9]{{0,2}})", constraint.value, re.IGNORECASE)
    if match is None or constraint.subject is not Subject.HOSTNAME or not constraint.equal:
        return None
    return next((count for count in NODE_COUNTS[role] if count >= int(match[1])), None)


def rewrite_machine_constraint(text: str) -> str:
    """Convert a machine-specific constraint, such as on `node.id`, to a node label constraint.

    The constraint is returned unchanged if a simulated node can satisfy it directly.
    """
    (constraint,) = parse([text])
    if not _MACHINE.match(text) or is_satisfiable(constraint):
        return text
    if any(count_nodes_for_hostname(constraint, role) for role in NODE_COUNTS):
        return text
    is_met = any(node_matches([constraint], node) for node in build_scheduler_nodes(Cluster()))
    if is_met and constraint.subject not in (Subject.ID, Subject.IP):
        return text
    return f"node.labels.{text.lstrip()}"


def copy_node_with_traits(node: Node, traits: Iterable[Constraint]) -> Node:
    """Return a copy of the node that satisfies the given constraints."""
    spec = node.spec
    described = node.description or NodeDescription()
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


def traits_to_node_settings(traits: Sequence[Constraint]) -> dict[str, Any]:
    """Convert a node's chosen labels, host name and platform to `cluster.nodes.NAME` settings."""
    settings: dict[str, Any] = {}
    described = copy_node_with_traits(Node("", NodeSpec("")), traits).description
    for trait in traits:
        match trait.subject:
            case Subject.NODE_LABEL:
                settings.setdefault("labels", {})[trait.label] = trait.value
            case Subject.ENGINE_LABEL:
                settings.setdefault("engine_labels", {})[trait.label] = trait.value
            case Subject.HOSTNAME:
                settings["hostname"] = trait.value
            case _ if described is not None:
                settings["platform"] = str(Platform(described.os, described.architecture))
    return settings


def choose_traits(
    cluster: Cluster,
    services: Sequence[ServiceSpec],
    spread: int = SPREAD,
    *,
    dedicates_nodes: bool = False,
) -> Traits:
    """Choose node labels, host names and platforms that satisfy the services' constraints.

    Each service gets `spread` eligible nodes, or more if its replicas require them. A service that
    already has an eligible node adds no traits. Nodes are assigned round-robin, so that each
    service gets one node before any service gets a second.

    With `dedicates_nodes`, a label that only one task needs is assumed to name one machine, and
    labels that name machines are put on different nodes where possible.
    """
    wanted: dict[Constraints, int] = {}
    for spec in services:
        constraints = _list_effective_constraints(spec)
        wanted[constraints] = max(wanted.get(constraints, spread), count_required_nodes(spec))
    if not any(is_satisfiable(constraint) for constraints in wanted for constraint in constraints):
        return {}
    chooser = _TraitChooser(cluster, services, dedicates_nodes=dedicates_nodes)
    for turn in range(min(max(wanted.values()), cluster.managers + cluster.workers)):
        unmet = [constraints for constraints, count in wanted.items() if count > turn]
        for constraints in sorted(unmet, key=len, reverse=True):
            chooser.add_node(constraints, is_first=turn == 0)
    return {
        name: candidate.traits for name, candidate in chooser.candidates.items() if candidate.traits
    }


def _list_effective_constraints(spec: ServiceSpec) -> Constraints:
    """Return a service's constraints, and require a manager if the service works only there."""
    constraints = parse(spec.task.placement.constraints)
    container = spec.task.container
    has_role = any(constraint.subject is Subject.ROLE for constraint in constraints)
    needs_manager = find_known_image(container.image).needs_manager
    if constraints and not has_role and needs_manager and mounts_docker_socket(container):
        return (*constraints, *parse(["node.role == manager"]))
    return constraints


class _CandidateNode(NamedTuple):
    """A node to which labels, a host name or a platform may be assigned to satisfy constraints."""

    node: Node
    settings: NodeSettings
    traits: list[Constraint]
    users: list[Constraints]

    def is_attribute_unset(self, wanted: Constraint) -> bool:
        """Return True if the attribute that a constraint tests is not yet set on this node."""
        if any(
            (trait.subject, trait.label) == (wanted.subject, wanted.label) for trait in self.traits
        ):
            return False
        match wanted.subject:
            case Subject.NODE_LABEL:
                return wanted.label not in dict(self.node.spec.labels)
            case Subject.ENGINE_LABEL:
                return wanted.label not in self.settings.engine_labels
            case Subject.HOSTNAME:
                return self.settings.hostname is None
        return self.settings.platform is None


class _TraitChooser:
    """Assigns labels, host names and platforms to nodes to satisfy placement constraints."""

    def __init__(
        self, cluster: Cluster, services: Sequence[ServiceSpec], *, dedicates_nodes: bool
    ) -> None:
        nodes = sorted(
            build_scheduler_nodes(cluster),
            key=lambda node: (node.spec.availability, node.role is NodeRole.MANAGER),
        )
        plain = NodeSettings()
        self.candidates = {
            node.name: _CandidateNode(node, cluster.nodes.get(node.name, plain), [], [])
            for node in nodes
        }
        self._unused: dict[Constraints, dict[str, _CandidateNode]] = {}
        """The nodes, by name, that may still be chosen for each set of constraints."""
        self._limits = _compute_label_limits(services)
        self._dedicated: set[Constraint] = set()
        """The labels that name one machine each."""
        if dedicates_nodes:
            self._limits |= dict.fromkeys(_list_single_task_labels(services), 1)
            self._dedicated = {trait for trait, limit in self._limits.items() if limit == 1}
        self._hostnames = {node.hostname.lower() for node in nodes}
        """The host names that are taken."""
        self._named = {
            constraint.value.lower()
            for spec in services
            for constraint in parse(spec.task.placement.constraints)
            if constraint.subject is Subject.HOSTNAME
        }

    def add_node(self, constraints: Constraints, *, is_first: bool) -> None:
        """Configure one more node to satisfy a set of placement constraints, if possible.

        If `is_first` is True, this is the first node for these constraints, and it may exceed the
        limit on the number of nodes per label.
        """
        everyone = self.candidates.values()
        if is_first:
            satisfying = [other for other in everyone if node_matches(constraints, other.node)]
            self._unused[constraints] = {other.node.name: other for other in satisfying or everyone}
        chosen = None
        candidates = list(self._unused[constraints].values())
        if self._dedicated.intersection(constraints):
            candidates.sort(key=lambda other: len(self._dedicated.intersection(other.traits)))
        for candidate in candidates:
            if (missing := self._find_missing_traits(candidate, constraints)) is None:
                continue
            if not any(map(self._has_reached_limit, missing)):
                chosen = candidate, missing
                break
            if is_first and chosen is None:
                chosen = candidate, missing
        if chosen is not None:
            candidate, traits = chosen
            candidate.traits.extend(traits)
            candidate.users.append(constraints)
            del self._unused[constraints][candidate.node.name]
            self._hostnames |= {t.value.lower() for t in traits if t.subject is Subject.HOSTNAME}

    def _find_missing_traits(
        self, candidate: _CandidateNode, constraints: Constraints
    ) -> list[Constraint] | None:
        """Return the traits that a node needs to satisfy the constraints, or None if it can't."""
        node = copy_node_with_traits(candidate.node, candidate.traits)
        missing = [rule for rule in dict.fromkeys(constraints) if not node_matches([rule], node)]
        for constraint in missing:
            if not is_satisfiable(constraint) or not candidate.is_attribute_unset(constraint):
                return None
            is_taken = constraint.value.lower() in self._hostnames or node.name in self._named
            if constraint.subject is Subject.HOSTNAME and is_taken:
                return None
        changed = copy_node_with_traits(node, missing)
        fits = all(node_matches(rules, changed) for rules in (constraints, *candidate.users))
        return missing if fits else None

    def _has_reached_limit(self, trait: Constraint) -> bool:
        limit = self._limits.get(trait)
        return limit is not None and limit <= sum(
            trait in candidate.traits for candidate in self.candidates.values()
        )


def _compute_label_limits(services: Sequence[ServiceSpec]) -> dict[Constraint, int]:
    """Return the maximum number of nodes that may be assigned each placement label.

    Only labels that identify a host, or that pin a service to its local data, have a limit. The
    readers of a single writer's volume all belong on its node, so their replicas don't count.
    """
    limits: dict[Constraint, int] = {}
    for spec in services:
        data = find_node_local_data(spec.task.container.mounts)
        replicas = get_desired_task_count(spec.mode)
        for required in _list_label_constraints(spec):
            if required.label.lower() in ("node.hostname", "node.id"):
                limits[required] = 1
            elif replicas and (data.volumes or data.folders):
                count = 1 if _reads_from_single_writer(spec, required, services) else replicas
                limits[required] = max(limits.get(required, 0), count)
    for spec in services:  # a label has no limit if one of its services needs several nodes
        if count_required_nodes(spec) > 1:
            for required in _list_label_constraints(spec):
                limits.pop(required, None)
    return limits


def _reads_from_single_writer(
    reader: ServiceSpec, pin: Constraint, services: Sequence[ServiceSpec]
) -> bool:
    """Return True if a service only reads a local volume that one task with the same pin writes."""
    only_read = _find_local_volumes(reader, read_only=True)
    only_read -= _find_local_volumes(reader, read_only=False)
    return any(
        only_read & _find_local_volumes(writer, read_only=False)
        for writer in services
        if get_desired_task_count(writer.mode) == 1 and pin in _list_label_constraints(writer)
    )


def _find_local_volumes(spec: ServiceSpec, *, read_only: bool) -> set[str]:
    mounts = (mount for mount in spec.task.container.mounts if mount.read_only == read_only)
    return set(find_node_local_data(mounts).volumes)


def _list_single_task_labels(services: Sequence[ServiceSpec]) -> list[Constraint]:
    """Return the node labels that only one service requires, and only for one task."""
    task_counts: dict[Constraint, list[int | None]] = {}
    for spec in services:
        for required in dict.fromkeys(_list_label_constraints(spec)):
            task_counts.setdefault(required, []).append(get_desired_task_count(spec.mode))
    return [
        required
        for required, counts in task_counts.items()
        if counts == [1] and required.subject is Subject.NODE_LABEL
    ]


def _list_label_constraints(spec: ServiceSpec) -> list[Constraint]:
    """Return the labels that a service requires, except those that only stand for a platform."""
    kinds = (Subject.NODE_LABEL, Subject.ENGINE_LABEL)
    return [
        constraint
        for constraint in parse(spec.task.placement.constraints)
        if constraint.equal
        and constraint.subject in kinds
        and not constraint.label.lower().startswith("node.platform.")
    ]
