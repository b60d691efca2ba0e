"""Warns about services whose declared memory usage exceeds their limit or every node (W226)."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.docker.units import format_size
from simswarm.files.problems import Problem
from simswarm.scenario.loading.missing import parse_static_constraints
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import MemoryLeak
from simswarm.scenario.programs.services import Services
from simswarm.swarm.model.constraints import node_matches
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.images import find_matching_image_name


def lint_memory(reading: Reading) -> Iterator[Problem]:
    """Yield a warning for each service and image whose containers must run out of memory."""
    scenario = reading.scenario
    if all(image.memory is None for image in scenario.images.values()):
        return
    shortages = {
        (find_matching_image_name(spec.task.container.image, scenario.images), *shortage): None
        for service in Services(scenario)
        for spec in service.versions
        if (shortage := _describe_shortage(spec, scenario)) is not None
    }
    for image, message, hint in shortages:
        yield reading.document.problem("W226", message, ("images", image, "memory"), hint, key=True)


def _describe_shortage(spec: ServiceSpec, scenario: Scenario) -> tuple[str, str] | None:
    """Return a message and a hint if a container of the service needs more than it can get."""
    usage = scenario.image(spec.task.container.image).memory
    if usage is None:
        return None
    peak, verb = (usage.final, "grows to") if isinstance(usage, MemoryLeak) else (usage, "uses")
    needs = f"'{spec.name}' {verb} {format_size(peak)} of memory"
    if 0 < (limit := spec.task.limits.memory_bytes) < peak:
        hint = "the kernel will kill its containers; raise the limit if that isn't intended"
        return f"{needs}, but its limit is {format_size(limit)}", hint
    if 0 < (size := _find_largest_node_memory(spec, scenario)) < peak:
        hint = "the kernel will kill its containers; cluster.node.memory sets the size of nodes"
        return f"{needs}, but its largest node has {format_size(size)}", hint
    return None


def _find_largest_node_memory(spec: ServiceSpec, scenario: Scenario) -> int:
    """Return the memory of the largest node that satisfies the service's constraints, or 0."""
    constraints = parse_static_constraints(scenario, spec) or ()
    sizes = (
        node.description.resources.memory_bytes
        for node in build_scheduler_nodes(scenario.cluster)
        if node.description is not None and node_matches(constraints, node)
    )
    return max(sizes, default=0)
