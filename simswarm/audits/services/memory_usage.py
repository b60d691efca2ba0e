"""Selects the declared memory usage that an audit simulates.

Invariant: only the experiments on memory simulate its usage. In any other experiment, an OOM kill
would be blamed on the injected fault.
"""

from __future__ import annotations

from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import MemoryLeak
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.images import find_matching_image_name


def get_peak_memory(scenario: Scenario, spec: ServiceSpec) -> int:
    """Return the most bytes that a container of the service is declared to use, or 0."""
    usage = scenario.behaviour(spec).memory
    return usage.final if isinstance(usage, MemoryLeak) else usage or 0


def find_known_node_sizes(audit_input: AuditInput) -> dict[str, int]:
    """Return the memory in bytes of each node whose size the user has stated."""
    if any(assumption.key == "cluster.node.memory" for assumption in audit_input.assumptions):
        return {}
    cluster = audit_input.scenario.cluster
    sizes = {name: settings.memory for name, settings in cluster.nodes.items()}
    return {
        machine.name: size
        for machine in cluster.machines
        if audit_input.is_cluster_known and (size := sizes.get(machine.name) or cluster.node.memory)
    }


def select_memory_usage(audit_input: AuditInput) -> dict[str, int]:
    """Return the bytes that each image uses in the experiments on memory, by its key in `images`.

    A leak counts with its final size, which a run might take days to reach. If the nodes' sizes are
    assumed, only usage above a service's own limit is of interest.
    """
    scenario = audit_input.scenario
    has_sizes = bool(find_known_node_sizes(audit_input))
    return {
        find_matching_image_name(spec.task.container.image, scenario.images): peak
        for spec in scenario.services
        if (peak := get_peak_memory(scenario, spec))
        and (has_sizes or 0 < spec.task.limits.memory_bytes < peak)
    }
