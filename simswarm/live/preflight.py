"""Checks the machines, the images and the scenario before a live run starts."""

from __future__ import annotations

import functools
from collections.abc import Callable
from dataclasses import dataclass, replace

from simswarm.extras import MissingExtra, needed_by
from simswarm.files.problems import Problem
from simswarm.live.docker_swarm.ipvs import check_without_ipvs
from simswarm.live.load import describe_overload, measure_load
from simswarm.live.options import LiveOptions
from simswarm.live.session import plan_hosts
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.support import check_live_support
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import Unavailable


@dataclass(frozen=True)
class UnmetRequirement:
    """A requirement that one of the machines doesn't meet."""

    text: str
    is_fatal: bool


@dataclass(frozen=True)
class BackendStatus:
    """The state of the machines that would run a scenario."""

    engine: str
    text: str
    """The machines and their engines, or the reason why they couldn't be checked."""
    is_reachable: bool | None = True
    """None if the `live` extra, which is needed to contact an engine, isn't installed."""
    unmet_requirements: tuple[UnmetRequirement, ...] = ()
    lacks_ipvs: bool = False

    @property
    def is_usable(self) -> bool:
        """True if a live swarm can start on the machines."""
        if not self.is_reachable:
            return False
        return not any(requirement.is_fatal for requirement in self.unmet_requirements)

    def to_json(self) -> dict[str, object]:
        """Return the value of `backend` in the JSON output of `simswarm live check`."""
        return {
            "engine": self.engine,
            "reachable": self.is_reachable,
            "usable": self.is_usable,
            "lacks": [
                {"text": requirement.text, "fatal": requirement.is_fatal}
                for requirement in self.unmet_requirements
            ],
            "lacks_ipvs": self.lacks_ipvs,
            "text": self.text,
        }


def check_backend_and_scenario(
    reading: Reading, options: LiveOptions
) -> tuple[BackendStatus, list[Problem]]:
    """Probe the machines, and return their state with the problems of running a scenario there."""
    load = None if options.on else measure_load()  # before the probes add to it
    backend = _check_backend(reading.scenario, options)
    if note := describe_overload(load, "is"):
        unmet = (*backend.unmet_requirements, UnmetRequirement(note, is_fatal=False))
        backend = replace(backend, unmet_requirements=unmet)
    has_image = _make_image_lookup(reading.scenario, options)
    return backend, check_live_support(reading, options, has_image, lacks_ipvs=backend.lacks_ipvs)


def check_scenario(
    reading: Reading, options: LiveOptions, folder: StateFolder | None = None
) -> list[Problem]:
    """Return the problems of running a scenario live, including those of its images.

    If a swarm is running in `folder`, the images are checked for its machines.
    """
    scenario = reading.scenario
    has_image = _make_image_lookup(scenario, options, folder)
    problems = check_live_support(reading, options, has_image)
    if options.kind != "docker" or any(problem.is_error for problem in problems):
        return problems
    # Probing the machines starts containers, so it is done only if the result matters.
    if any(check_without_ipvs(scenario)) and _check_backend(scenario, options).lacks_ipvs:
        return check_live_support(reading, options, has_image, lacks_ipvs=True)
    return problems


def _check_backend(scenario: Scenario, options: LiveOptions) -> BackendStatus:
    """Check the machines that would run a scenario, and describe them."""
    if not options.has_hosts:
        return BackendStatus(options.engine, "none: containers in memory")
    try:
        with needed_by("simswarm live"):
            from simswarm.live.hosts.requirements import MISSING_IPVS
            from simswarm.live.hosts.start import survey

        surveys = list(survey(plan_hosts(scenario, options), options.kind))
    except MissingExtra as error:
        return BackendStatus(options.engine, error.message, is_reachable=None)
    except Unavailable as error:
        return BackendStatus(options.engine, error.message, is_reachable=False)
    unmet_requirements = tuple(
        UnmetRequirement(problem.text(machine_survey.machine.name), problem.is_fatal)
        for machine_survey in surveys
        for problem in machine_survey.problems
    )
    text = "; ".join(
        f"{machine_survey.machine.name}: {machine_survey.engine}" for machine_survey in surveys
    )
    return BackendStatus(
        options.engine,
        text,
        unmet_requirements=unmet_requirements,
        lacks_ipvs=any(MISSING_IPVS in machine_survey.problems for machine_survey in surveys),
    )


def _make_image_lookup(
    scenario: Scenario, options: LiveOptions, folder: StateFolder | None = None
) -> Callable[[str], bool] | None:
    """Return a function that checks if an image is available, or None if that can't be checked."""
    if not options.has_hosts:
        return None
    running = folder.load().hosts if folder is not None and folder.exists else None
    try:
        with needed_by("simswarm live"):
            from simswarm.live.hosts.image_sources import find_image
        machines = (running or plan_hosts(scenario, options)).machines
    except (Unavailable, MissingExtra):
        return None
    return functools.cache(lambda name: find_image(machines, name) is not None)
