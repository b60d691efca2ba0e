"""Chooses the nodes of an audit as far as the user has not described them.

The nodes are those of a run's default cluster, except that a label which only one task needs is
assumed to name one machine. Otherwise the service's dependence on that machine would be hidden.
"""

from __future__ import annotations

from enum import Enum, auto

from simswarm.analysis.surroundings import adapt_constraint, complete_cluster
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.assume import apply_assumed_settings
from simswarm.scenario.loading.default_cluster import choose_capacity, choose_node_resources
from simswarm.scenario.loading.missing import find_missing_settings, list_required_node_settings
from simswarm.scenario.loading.node_traits import NODE_COUNTS, count_nodes_for_hostname
from simswarm.scenario.model import Cluster, Scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.model.constraints import parse

MAX_NODES = 100
_COUNT_KEYS = ("cluster.managers", "cluster.workers")


class ClusterKnowledge(Enum):
    """The extent to which the user has described the cluster."""

    NONE = auto()
    NODE_COUNT = auto()
    """The number and roles of the nodes, but not their labels, host names and sizes."""
    FULL = auto()


def divide_into_roles(nodes: int) -> Json:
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
    if knowledge is ClusterKnowledge.NODE_COUNT:
        # Simulated nodes can't take a name such as `w7`, and the cluster can't grow to include it.
        (parsed,) = parse([constraint])
        if any(count_nodes_for_hostname(parsed, role) for role in NODE_COUNTS):
            return parsed.value.lower() not in (*cluster.manager_names, *cluster.worker_names)
    is_cluster_known = knowledge is ClusterKnowledge.FULL
    return adapt_constraint(constraint, is_cluster_known=is_cluster_known) != constraint


def assume_unknown_settings(scenario: Scenario, knowledge: ClusterKnowledge) -> Scenario:
    """Return the scenario with the settings that its stacks need, listed in `Scenario.assumed`."""
    if knowledge is ClusterKnowledge.FULL:
        return complete_cluster(scenario, is_cluster_known=True)
    services = scenario.services
    if knowledge is ClusterKnowledge.NONE:
        capacity = choose_capacity(services, scenario.cluster)
        counts = [setting for setting in capacity if setting.key in _COUNT_KEYS]
        scenario = apply_assumed_settings(scenario, counts)
    traits = list(list_required_node_settings(scenario, services, dedicates_nodes=True))
    scenario = apply_assumed_settings(scenario, traits)
    # The size follows the labels, which decide how many nodes share the reservations.
    scenario = apply_assumed_settings(scenario, choose_node_resources(services, scenario.cluster))
    return apply_assumed_settings(scenario, find_missing_settings(scenario))
