"""Distinguishes long-running servers from one-off commands, such as migrations and imports.

If no list `one_shot` declares the difference, `init` and `audit` infer it here. They go by the
structure of a service, never by the words in its name or command. Runs never infer it.

`may_run_once` returns True when in doubt, and `infer_one_shots` needs more evidence.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.scenario.entry_points import has_proxy_labels, list_client_flows
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import (
    find_flow_targets,
    find_service_references,
    infer_applications,
)
from simswarm.scenario.programs.service_data import ServiceData, find_service_data
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.base.time import MINUTE
from simswarm.swarm.model.specs import (
    ContainerSpec,
    Replicated,
    RestartCondition,
    RestartPolicy,
    get_desired_task_count,
)

_PERIODIC = 10 * MINUTE
"""The minimum restart delay at which a service is treated as a periodic job."""
_MIN_LIFETIME = 10 * MINUTE
"""A command that sleeps for less would exit during a run, as if a fault had stopped it."""


class InferredOneShots(NamedTuple):
    """The services with limited restarts that neither a declaration nor a sign marks as servers."""

    likely_one_shots: tuple[str, ...] = ()
    """Those that run once or periodically according to their structure."""
    possible_servers: tuple[str, ...] = ()
    """Those that may be either a one-off command or a server."""


def find_short_lived_services(scenario: Scenario) -> dict[str, str]:
    """Return the services that are known not to keep running, each with the reason."""
    reasons = {}
    for service in Services(scenario):
        if service.is_job:
            reasons[service.name] = "a job"
        elif service.spec.mode == Replicated(0):
            reasons[service.name] = "0 replicas"
        elif service.name in scenario.one_shot_services:
            reasons[service.name] = "one_shot"
        elif exits_by_itself(service, scenario):
            reasons[service.name] = "it exits by itself"
    return reasons


def exits_by_itself(service: KnownService, scenario: Scenario) -> bool:
    """Return True if a service's command or image is known to exit soon, with code 0."""
    forecast = forecast_service(service.spec, scenario)
    return forecast.exit_code == 0 and forecast.sleep_time < _MIN_LIFETIME


def infer_one_shots(scenario: Scenario) -> InferredOneShots:
    """Classify the services that may run once, except those of `find_short_lived_services`."""
    services = Services(scenario)
    short_lived = find_short_lived_services(scenario)
    data = {
        service: find_service_data(service.name, service.spec.task.container, scenario)
        for service in services
        if service.name not in short_lived
    }
    candidates = [
        service for service in data if may_run_once(service, data[service], scenario, services)
    ]
    data_of_servers = {
        directory.location.address
        for service in data
        if service not in candidates
        for directory in data[service].persistent
    }
    requested = _find_requested_services(scenario, services)
    one_shots: list[str] = []
    ambiguous: list[str] = []
    for service in candidates:
        if service in requested:
            continue
        # A command such as `chown` or `pg_dump` works on the data of another service.
        is_client = data[service].is_store and not data[service].runs_server
        own = {directory.location.address for directory in data[service].mounted}
        is_helper = is_client or (bool(own) and own <= data_of_servers)
        if not is_helper and has_persistent_data(service.name, data[service], scenario):
            continue
        restart = service.restart
        if restart.condition == RestartCondition.NONE or is_periodic(restart):
            one_shots.append(service.name)
        elif restart.condition == RestartCondition.ON_FAILURE and _sets_program(
            service.spec.task.container
        ):
            (one_shots if is_helper else ambiguous).append(service.name)
    return InferredOneShots(tuple(one_shots), tuple(ambiguous))


def may_run_once(
    service: KnownService, data: ServiceData, scenario: Scenario, services: Services
) -> bool:
    """Return True if a service limits its restarts, and nothing shows that it is a server.

    Global mode shows nothing, since it is also the way to run a command once on every node.

    Args:
        service: The service.
        data: What is known about its image and its data.
        scenario: The scenario. If a list `one_shot` applies to the service, nothing is in doubt,
            and the result is False.
        services: All services of the scenario.
    """
    restart = service.restart
    is_limited = restart.condition != RestartCondition.ANY or restart.max_attempts > 0
    if not (is_limited or is_periodic(restart)) or _has_one_shot_list(service, scenario):
        return False
    container = service.spec.task.container
    has_health_check = container.health is not None and not container.health.is_off
    has_replicas = (get_desired_task_count(service.spec.mode) or 0) > 1
    return not (
        has_health_check
        or has_replicas
        or runs_known_server(container, data)
        or _is_addressed(service, scenario, services)
    )


def _has_one_shot_list(service: KnownService, scenario: Scenario) -> bool:
    """Return True if the scenario or the service's own stack has a list `one_shot`."""
    return scenario.one_shot is not None or any(
        spec.name == service.name
        for stack in scenario.stack
        if stack.one_shot is not None
        for spec in stack.services
    )


def _is_addressed(service: KnownService, scenario: Scenario, services: Services) -> bool:
    """Return True if clients, a proxy or another service are set up to connect to a service."""
    if service.ports or has_proxy_labels(service):
        return True
    if any(service in find_flow_targets(flow, services) for flow in scenario.traffic):
        return True
    short_lived = find_short_lived_services(scenario)
    for caller in services:
        if caller is service or caller.name in short_lived:
            continue
        # `depends_on` is no evidence: it is also how a server waits for its migration.
        hosts = [mention.host for mention in find_service_references(caller.spec, services)]
        calls = scenario.applications.get(caller.name, Application()).calls or ()
        hosts += [name for call in calls for name in call.names]
        if any(service in services.find_meant_by_caller(host, caller) for host in hosts):
            return True
    return False


def _find_requested_services(scenario: Scenario, services: Services) -> list[KnownService]:
    """Return the services that the requests of clients reach, directly or through calls."""
    flows = tuple(list_client_flows(scenario, services, guessed={}))
    inferred = infer_applications(scenario.model_copy(update={"traffic": flows}))
    return [services.by_name[name] for flow in inferred.flows for name in inferred.list_path(flow)]


def has_persistent_data(service: str, data: ServiceData, scenario: Scenario) -> bool:
    """Return True if a service mounts data, runs a store, or is declared to have state."""
    state = scenario.applications.get(service, Application()).state
    has_data_mount = bool(data.mounted) and not data.is_in_memory
    return has_data_mount or (data.is_store and data.runs_server) or state not in (None, "none")


def runs_known_server(container: ContainerSpec, data: ServiceData) -> bool:
    """Return True if a container runs the server of an image in `known_images.toml`."""
    image = data.image
    is_known = bool(image.names) and not image.command  # A base image has no server.
    return is_known and data.runs_server and (bool(image.server) or not _sets_program(container))


def _sets_program(container: ContainerSpec) -> bool:
    """Return True if a service replaces its image's command with more than flags."""
    words = (*container.command, *container.args)
    return bool(words) and not words[0].startswith("-")


def is_periodic(restart: RestartPolicy) -> bool:
    """Return True if a restart delay is so long that it serves as the schedule of a job."""
    return (restart.delay or 0) >= _PERIODIC
