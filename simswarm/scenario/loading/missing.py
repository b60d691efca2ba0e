"""Finds the settings that a scenario's stacks need but the scenario doesn't provide.

These are node labels, host names and platforms, external resources, plugins, and job durations.

The number and size of nodes are chosen in `default_cluster.py`. `assume.py` applies the settings,
and `lint.py` and `placement.py` suggest them in hints.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from simswarm.docker.client.commands.node import NodeUpdateCommand
from simswarm.scenario.loading.externals import find_missing_resources
from simswarm.scenario.loading.node_traits import choose_traits, traits_to_node_settings
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.text.settings import format_path_segment
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.model.constraints import Constraint, parse
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob, ServiceSpec

JOB_TIME = "5s"


class Setting(NamedTuple):
    """A setting that is missing from a scenario, with the value to assume and the reason."""

    key: str
    """The path of the setting, in `--set` syntax."""
    value: Any
    reason: str


def find_missing_settings(scenario: Scenario) -> list[Setting]:
    """Return the settings that a scenario's stacks need but the scenario doesn't provide."""
    services = [spec for stack in scenario.all_stacks for spec in stack.services]
    return [
        *list_required_node_settings(scenario, services),
        *list_external_resource_settings(scenario),
        *_list_plugin_settings(scenario, services),
        *list_job_duration_settings(scenario, services),
    ]


def parse_static_constraints(
    scenario: Scenario, spec: ServiceSpec
) -> tuple[Constraint, ...] | None:
    """Return a service's parsed constraints, or None if they can't be evaluated before the run."""
    try:
        constraints = parse(spec.task.placement.constraints)
    except InvalidSpec:
        return None  # an error already
    changing: list[str] = []
    for event in scenario.events:
        match event.action:
            case actions.Label(add=added):
                changing += added
            case actions.Docker(parsed=(_, NodeUpdateCommand(change=change))):
                changing += [key for key, _ in change.labels.add]
    if any(constraint.label in changing for constraint in constraints):
        return None
    return constraints


def list_required_node_settings(
    scenario: Scenario, services: Sequence[ServiceSpec], *, dedicates_nodes: bool = False
) -> Iterator[Setting]:
    """Yield the node labels, host names and platforms that placement constraints require.

    `dedicates_nodes` is passed to `choose_traits`.
    """
    known = [spec for spec in services if parse_static_constraints(scenario, spec)]
    chosen = choose_traits(scenario.cluster, known, dedicates_nodes=dedicates_nodes)
    for name, traits in chosen.items():
        merged = traits_to_node_settings(traits)
        settings: dict[str, Setting] = {}
        for trait in traits:
            user = next(spec for spec in known if trait in parse(spec.task.placement.constraints))
            (part,) = traits_to_node_settings([trait])
            key, value = f"cluster.nodes.{name}.{part}", merged[part]
            if isinstance(value, dict):
                key, value = key + format_path_segment(trait.label), trait.value
            settings[key] = Setting(key, value, f"a constraint of {user.name}")
        yield from settings.values()


def list_external_resource_settings(scenario: Scenario) -> Iterator[Setting]:
    """Yield settings that declare the external resources which the scenario doesn't provide."""
    if not scenario.cluster.formed:
        return
    for kinds, names in find_missing_resources(scenario).items():
        declared = getattr(scenario.cluster.existing, kinds)
        value: Any = [*declared, *names]
        if isinstance(declared, Mapping) and any(declared.values()):
            value = {name: list(declared.get(name, ())) for name in value}
        yield Setting(f"cluster.existing.{kinds}", value, "external in the stack")


def is_log_driver_missing(scenario: Scenario, driver: str) -> bool:
    """Return True if the logging driver is not installed on the scenario's nodes."""
    known = [name for kind, name in scenario.cluster.plugins if kind == "Log"]
    return driver not in ("", "none", *known) and f"{driver}:latest" not in known


def _list_plugin_settings(scenario: Scenario, services: Sequence[ServiceSpec]) -> Iterator[Setting]:
    cluster = scenario.cluster
    used = dict.fromkeys(spec.task.log_driver for spec in services)
    if drivers := [driver for driver in used if is_log_driver_missing(scenario, driver)]:
        yield Setting("cluster.log_drivers", [*cluster.log_drivers, *drivers], "used by the stack")
    secrets = (secret for stack in scenario.all_stacks for _, secret in stack.config.secrets)
    for driver in dict.fromkeys(secret.driver for secret in secrets):
        if driver and driver not in cluster.secret_drivers:
            yield Setting(
                f"cluster.secret_drivers{format_path_segment(driver)}", {}, "used by the stack"
            )


def list_job_duration_settings(
    scenario: Scenario, services: Iterable[ServiceSpec]
) -> Iterator[Setting]:
    """Yield a duration for each image of a job whose containers would never end."""
    entries = {shorten_image_name(name): name for name in scenario.images}
    changes = [event.image.images for event in scenario.events if event.image is not None]
    done = {
        shorten_image_name(name)
        for change in changes
        for name in change
        if change[name].exit is not None
    }
    for spec in services:
        image = spec.task.container.image
        if (
            not isinstance(spec.mode, ReplicatedJob | GlobalJob)
            or shorten_image_name(image) in done
            or forecast_service(spec, scenario).exit_code is not None
        ):
            continue
        done.add(shorten_image_name(image))
        name = entries.get(shorten_image_name(image), image)
        if scenario.image(name).exit is None and scenario.image(name).job is None:
            yield Setting(f"images[{json.dumps(name)}].job", JOB_TIME, f"{spec.name} is a job")
