"""Chooses the nodes of an audit as far as the user has not described them.

The nodes are those of a run's default cluster, except that a label which only one task needs is
assumed to name one machine. Otherwise the service's dependence on that machine would be hidden.
A platform is no such evidence, so the cluster grows until each platform is on several nodes.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

from simswarm.audits.inputs.cluster_settings import adapt_constraint, complete_cluster
from simswarm.scenario.loading.assume import apply_assumed_settings
from simswarm.scenario.loading.default_cluster import choose_capacity, choose_node_resources
from simswarm.scenario.loading.missing import (
    Setting,
    find_missing_settings,
    list_required_node_settings,
)
from simswarm.scenario.loading.node_traits import (
    NODE_COUNTS,
    build_scheduler_nodes,
    choose_traits,
    copy_node_with_traits,
    count_nodes_for_hostname,
)
from simswarm.scenario.loading.placement import suggest_constraint_spelling
from simswarm.scenario.model import Cluster, Scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.constraints import Subject, node_matches, parse
from simswarm.swarm.model.specs import ServiceSpec

MAX_NODES = 100
_COUNT_KEYS = ("cluster.managers", "cluster.workers")
_PLATFORM = frozenset({Subject.OS, Subject.ARCHITECTURE})
_MAX_EXTRA_NODES = 8
"""The limit on the nodes of one role that are added for platforms."""


class ClusterKnowledge(Enum):
    """The extent to which the user has described the cluster."""

    NONE = auto()
    NODE_COUNT = auto()
    """The number and roles of the nodes, but not their labels, host names and sizes."""
    FULL = auto()


def divide_into_roles(nodes: int) -> JsonObject:
    """Return the settings `managers` and `workers` for a swarm of this many nodes.

    Raises:
        ScenarioError: The number is out of range.
    """
    if not isinstance(nodes, int) or not 1 <= nodes <= MAX_NODES:
        raise ScenarioError(f"--nodes: expected a number from 1 to {MAX_NODES}, found {nodes!r}")
    managers = 1 if nodes < 3 else 3  # Two managers are less available than one.
    return {"managers": managers, "workers": nodes - managers}


def needs_label(constraint: str, cluster: Cluster, knowledge: ClusterKnowledge) -> bool:
    """Return True if a constraint names a machine that only a node label can stand for."""
    (parsed,) = parse([constraint])
    if suggest_constraint_spelling(constraint, parsed):
        return False  # No real node satisfies it either.
    is_numbered = any(count_nodes_for_hostname(parsed, role) for role in NODE_COUNTS)
    if knowledge is ClusterKnowledge.NODE_COUNT and is_numbered:
        # Simulated nodes can't take a name such as `w7`, and the cluster can't grow to include it.
        return parsed.value.lower() not in (*cluster.manager_names, *cluster.worker_names)
    is_cluster_known = knowledge is ClusterKnowledge.FULL
    return adapt_constraint(constraint, is_cluster_known=is_cluster_known) != constraint


def assume_unknown_settings(scenario: Scenario, knowledge: ClusterKnowledge) -> Scenario:
    """Return the scenario with the settings that its stacks need, listed in `Scenario.assumed`."""
    if knowledge is ClusterKnowledge.FULL:
        return complete_cluster(scenario)
    services = scenario.services
    if knowledge is ClusterKnowledge.NONE:
        capacity = choose_capacity(services, scenario.cluster)
        counts = [setting for setting in capacity if setting.key in _COUNT_KEYS]
        scenario = apply_assumed_settings(scenario, _add_nodes_for_platforms(scenario, counts))
    traits = list(list_required_node_settings(scenario, services, dedicates_nodes=True))
    scenario = apply_assumed_settings(scenario, traits)
    # The size follows the labels, which decide how many nodes share the reservations.
    scenario = apply_assumed_settings(scenario, choose_node_resources(services, scenario.cluster))
    return apply_assumed_settings(scenario, find_missing_settings(scenario))


def _add_nodes_for_platforms(scenario: Scenario, counts: Sequence[Setting]) -> list[Setting]:
    """Raise the node counts if competing platforms would leave a service with a single node."""
    settings = {setting.key: setting for setting in counts}
    cluster = apply_assumed_settings(scenario, counts).cluster
    for role, sizes in NODE_COUNTS.items():
        confined = _list_confined_by_platform(cluster, scenario.services)
        current = getattr(cluster, role)
        for count in (size for size in sizes if current < size <= current + _MAX_EXTRA_NODES):
            if not confined:
                break
            grown = cluster.model_copy(update={role: count})
            remaining = _list_confined_by_platform(grown, scenario.services)
            if len(remaining) < len(confined):
                key = f"cluster.{role}"
                settings[key] = Setting(key, count, f"a constraint of {confined[0]}")
                cluster = grown
                confined = remaining
    return list(settings.values())


def _list_confined_by_platform(cluster: Cluster, services: Sequence[ServiceSpec]) -> list[str]:
    """Return the services that select nodes only by platform and role, and would get just one."""
    traits = choose_traits(cluster, services, dedicates_nodes=True)
    nodes = [
        copy_node_with_traits(node, traits.get(node.name, ()))
        for node in build_scheduler_nodes(cluster)
    ]
    confined = []
    for spec in services:
        constraints = parse(spec.task.placement.constraints)
        subjects = {constraint.subject for constraint in constraints}
        is_general = bool(subjects & _PLATFORM) and subjects <= {*_PLATFORM, Subject.ROLE}
        if is_general and sum(node_matches(constraints, node) for node in nodes) == 1:
            confined.append(spec.name)
    return confined
