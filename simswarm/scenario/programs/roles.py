"""Tells the servers of a scenario from its databases and one-off tasks."""

from __future__ import annotations

import re

from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.services import KnownService
from simswarm.swarm.model.specs import RestartCondition, ServiceSpec
from simswarm.worlds.sim.machine.known_images import find_known_image

_ONE_SHOT = re.compile(r"migrat|(^|[^a-z])(init|seed|setup|bootstrap)($|[^a-z])")
"""Words in a service's name or command that suggest a one-off task, such as a migration."""


def is_server(service: KnownService, scenario: Scenario) -> bool:
    """Return True if a service is expected to serve requests, unlike a job or one-off task."""
    container = service.spec.task.container
    forecasts = [forecast_service(version, scenario) for version in service.versions]
    runs_once = service.is_job or service.name in scenario.one_shot_services
    if runs_once or not any(forecast.is_server for forecast in forecasts):
        return False
    if service.restart.condition == RestartCondition.ANY:
        return True
    if (exit_code := forecasts[0].exit_code) is not None:
        return exit_code != 0
    words = " ".join((service.short_name, *container.command, *container.args))
    is_named = _ONE_SHOT.search(service.short_name if container.health else words) is not None
    return bool(service.ports) or not is_named


def is_data_server(spec: ServiceSpec) -> bool:
    """Return True for a well-known database, cache or broker, which calls no other service."""
    return find_known_image(spec.task.container.image).calls_nothing
