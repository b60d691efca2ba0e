"""Tells the servers of a scenario from its databases, workers and one-off tasks."""

from __future__ import annotations

import re

from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.proxies import image_name
from simswarm.scenario.programs.queue_workers import is_queue_worker
from simswarm.scenario.programs.services import KnownService
from simswarm.swarm.model.specs import RestartCondition, ServiceSpec
from simswarm.worlds.sim.machine.known_images import find_known_image

_ONE_SHOT = re.compile(r"migrat|(^|[^a-z])(init|seed|setup|bootstrap)($|[^a-z])")
"""Words in a service's name or command that suggest a one-off task, such as a migration."""
_WORKER = re.compile(r"(worker|consumer|scheduler|cron(job)?)s?|celery|beat|sidekiq|horizon|queue")
_SIGN_IN = re.compile(
    r"auth(?!or(?!iz))|keycloak|vouch|pomerium|zitadel|gatekeeper|oidc|log-?in|sign-?in"
    r"|(?<![a-z])(sso|dex|idp)(?![a-z])"
)
_TUNNEL = re.compile(r"cloudflared|ngrok|tailscale|tunnel|(?<![a-z])(newt|frpc)(?![a-z])")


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


def list_name_words(service: KnownService) -> list[str]:
    """Return the lowercase words of a service's name, without numbers and without its stack."""
    return re.findall("[a-z]+", service.short_name.lower())


def is_background_worker(service: KnownService) -> bool:
    """Return True if a service's name or command suggests that it gets no requests."""
    container = service.spec.task.container
    command = " ".join((*container.command, *container.args)).lower().split()
    # The first and the last word name a program or its subcommand; others are mostly flags.
    programs = (re.sub(r"^.*/|\.\w+$", "", word) for word in (*command[:1], *command[-1:]))
    is_named = any(map(_WORKER.fullmatch, (*list_name_words(service), *programs)))
    return not service.ports and (is_named or is_queue_worker(container))


def suggests_sign_in(service: KnownService) -> bool:
    """Return True if a service's name or image suggests that a proxy asks it about requests."""
    is_named = _SIGN_IN.search(f"{service.short_name} {image_name(service)}".lower()) is not None
    return is_named and not (is_data_server(service.spec) or is_background_worker(service))


def is_tunnel(service: KnownService) -> bool:
    """Return True if a service seems to bring requests into the swarm without a published port."""
    return _TUNNEL.search(f"{service.short_name} {image_name(service)}".lower()) is not None
