"""Names what the simulation of a deploy doesn't decide, such as risks to a service's data."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.scenario.data_changes import find_continuations, find_first_hostname
from simswarm.scenario.model import Scenario
from simswarm.scenario.service_data import find_service_data
from simswarm.scenario.services import list_services_deployed_by_events
from simswarm.swarm.model.constraints import parse
from simswarm.swarm.model.specs import Global, GlobalJob, ServiceSpec

_AUDIT = "simswarm audit NEW --against OLD"


def find_node_dependent_services(scenario: Scenario) -> Iterator[str]:
    """Yield the services whose change of constraints has an effect that depends on the nodes.

    Assumed nodes are made to satisfy every constraint, even a mistyped one. Removing a constraint
    moves no task, but a global service may then start on more nodes.
    """
    deployed = {spec.name: spec.task.placement.constraints for spec in scenario.services}
    for spec in list_services_deployed_by_events(scenario):
        old = set(parse(deployed.get(spec.name, ())))
        new = set(parse(spec.task.placement.constraints))
        if new - old or (old - new and isinstance(spec.mode, Global | GlobalJob)):
            yield spec.name


def list_caveats(scenario: Scenario, *, is_cluster_known: bool) -> Iterator[str]:
    """Yield the caveats for the services that the scenario's events update."""
    deployed = {spec.name: spec for spec in scenario.services}
    for spec in list_services_deployed_by_events(scenario):
        if old := deployed.get(spec.name):
            yield from _list_service_caveats(old, spec, scenario, is_cluster_known=is_cluster_known)


def _list_service_caveats(
    old: ServiceSpec, new: ServiceSpec, scenario: Scenario, *, is_cluster_known: bool
) -> Iterator[str]:
    name = new.name
    before, after = (find_service_data(name, spec.task.container, scenario) for spec in (old, new))
    kept = [directory for directory in before.persistent if find_continuations(directory, after)]
    if not kept:
        return
    has_local_data = any(directory.location.scope == "node" for directory in kept)
    old_constraints, new_constraints = (
        set(parse(spec.task.placement.constraints)) for spec in (old, new)
    )
    if has_local_data and old_constraints != new_constraints and not is_cluster_known:
        yield (
            f"the constraints of {name} change, so whether it restarts and stays with its data "
            "depends on where the assumed labels and its tasks are; describe your nodes with "
            f"--on SCENARIO, or run {_AUDIT}"
        )
    old_image, new_image = old.task.container.image, new.task.container.image
    if old_image != new_image and after.image.holds != "nothing":
        yield (
            f"{name} gets another image, and plan doesn't check whether {new_image} can use the "
            f"data of {old_image}; run {_AUDIT}"
        )
    if hostname := find_first_hostname(before, after):
        yield (
            f"{name} finds its data only if {hostname} is the current host name of its container "
            "(docker exec CONTAINER hostname)"
        )
