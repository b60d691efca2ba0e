"""Finds what the stacks of a scenario need and the scenario doesn't provide: labels, host names and
platforms of nodes, external objects, plugins, and the duration of jobs.

Not here: the number and size of default nodes (`default_cluster.py`), adding the settings
(`assume.py`), or asking for them in hints (`lint.py`, `placement.py`).
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from simswarm.docker.client.commands.node import NodeUpdateCommand
from simswarm.scenario.loading.externals import existing_things, needed
from simswarm.scenario.loading.node_traits import choose_traits, node_settings
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.images import plain_name
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.model.constraints import Constraint, Subject, parse
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob, ServiceSpec

JOB_TIME = "5s"


class Setting(NamedTuple):
    """A value that a scenario lacks."""

    key: str
    """Its path, as `--set` takes it."""
    value: Any
    reason: str


def missing_settings(scenario: Scenario) -> list[Setting]:
    """Return what a scenario's stacks need and the scenario doesn't provide."""
    services = [spec for stack in scenario.all_stacks for spec in stack.services]
    return [
        *trait_settings(scenario, services),
        *external_settings(scenario),
        *_plugins(scenario, services),
        *job_settings(scenario, services),
    ]


def known_constraints(scenario: Scenario, spec: ServiceSpec) -> tuple[Constraint, ...] | None:
    """Return a service's constraints; None if only the run can tell which nodes satisfy them."""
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
    if any(
        constraint.subject in (Subject.ID, Subject.IP) or constraint.label in changing
        for constraint in constraints
    ):
        return None
    return constraints


def trait_settings(scenario: Scenario, services: Sequence[ServiceSpec]) -> Iterator[Setting]:
    """Yield the labels, host names and platforms that constraints ask for."""
    known = [spec for spec in services if known_constraints(scenario, spec)]
    for name, traits in choose_traits(scenario.cluster, known).items():
        merged = node_settings(traits)
        found: dict[str, Setting] = {}
        for trait in traits:
            user = next(spec for spec in known if trait in parse(spec.task.placement.constraints))
            (part,) = node_settings([trait])
            key, value = f"cluster.nodes.{name}.{part}", merged[part]
            if isinstance(value, dict):
                key, value = key + path_step(trait.label), trait.value
            found[key] = Setting(key, value, f"a constraint of {user.name}")
        yield from found.values()


def external_settings(scenario: Scenario) -> Iterator[Setting]:
    """Yield the external objects that stacks use and nothing creates."""
    if not scenario.cluster.formed:
        return
    there = existing_things(scenario)
    missing: dict[str, dict[str, None]] = {}
    for stack in scenario.all_stacks:
        for (kind, name), _ in needed(stack.config):
            if (kind, name) not in there:
                missing.setdefault(f"{kind}s", {})[name] = None
    for kinds, names in missing.items():
        written = getattr(scenario.cluster.existing, kinds)
        value: Any = [*written, *names]
        if isinstance(written, Mapping) and any(written.values()):
            value = {name: list(written.get(name, ())) for name in value}
        yield Setting(f"cluster.existing.{kinds}", value, "external in the stack")


def lacks_log_driver(scenario: Scenario, driver: str) -> bool:
    """True if nodes don't have this logging driver."""
    known = [name for kind, name in scenario.cluster.plugins if kind == "Log"]
    return driver not in ("", "none", *known) and f"{driver}:latest" not in known


def _plugins(scenario: Scenario, services: Sequence[ServiceSpec]) -> Iterator[Setting]:
    cluster = scenario.cluster
    used = dict.fromkeys(spec.task.log_driver for spec in services)
    if drivers := [driver for driver in used if lacks_log_driver(scenario, driver)]:
        yield Setting("cluster.log_drivers", [*cluster.log_drivers, *drivers], "used by the stack")
    secrets = (secret for stack in scenario.all_stacks for _, secret in stack.config.secrets)
    for driver in dict.fromkeys(secret.driver for secret in secrets):
        if driver and driver not in cluster.secret_drivers:
            yield Setting(f"cluster.secret_drivers{path_step(driver)}", {}, "used by the stack")


def job_settings(scenario: Scenario, services: Iterable[ServiceSpec]) -> Iterator[Setting]:
    """Yield a duration for each image of a job whose containers would never end."""
    entries = {plain_name(name): name for name in scenario.images}
    changes = [event.image.images for event in scenario.events if event.image is not None]
    done = {plain_name(name) for one in changes for name in one if one[name].exit is not None}
    for spec in services:
        image = spec.task.container.image
        if not isinstance(spec.mode, ReplicatedJob | GlobalJob) or plain_name(image) in done:
            continue
        done.add(plain_name(image))
        name = entries.get(plain_name(image), image)
        if scenario.image(name).exit is None and scenario.image(name).job is None:
            yield Setting(f"images[{json.dumps(name)}].job", JOB_TIME, f"{spec.name} is a job")


def path_step(key: str) -> str:
    """Return a key as a step of a path."""
    return f'["{key}"]' if "." in key else f".{key}"
