"""Names what a run has assumed about the files, plugins and servers that a task needs to start."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from simswarm.scenario.assumptions import (
    BIND_SOURCES,
    IMAGE_HEALTH_CHECK,
    LOG_SERVERS,
    READ_VOLUMES,
    VOLUME_DRIVERS,
    Assumption,
)
from simswarm.scenario.model import Scenario
from simswarm.scenario.programs import start_conditions
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.model.specs import ServiceSpec

START_ASSUMPTIONS = (IMAGE_HEALTH_CHECK, BIND_SOURCES, VOLUME_DRIVERS, LOG_SERVERS, READ_VOLUMES)


def find_start_assumptions(scenario: Scenario, services: Services) -> Iterator[Assumption]:
    """Yield an assumption for each kind of thing without which a real task wouldn't start."""

    def collect(list_names: Callable[[ServiceSpec], Sequence[str]]) -> list[str]:
        return [
            name for service in services for spec in service.versions for name in list_names(spec)
        ]

    found = (
        (
            BIND_SOURCES,
            collect(lambda spec: start_conditions.list_bind_sources(spec, scenario)),
            "Docker rejects a task on a node without its path; list the paths of each node under "
            "cluster.nodes.NAME.folders",
        ),
        (
            VOLUME_DRIVERS,
            collect(lambda spec: start_conditions.list_volume_drivers(spec, scenario)),
            "without its driver, a task stays pending; list it under cluster.volume_plugins",
        ),
        (
            LOG_SERVERS,
            collect(start_conditions.list_log_servers),
            "no container starts while its node can't resolve or reach its log server",
        ),
        (
            READ_VOLUMES,
            [
                name
                for service in services
                for name in start_conditions.list_unwritten_volumes(service, services, scenario)
            ],
            "no service writes these local volumes, so they are empty on a new node",
        ),
    )
    for key, names, reason in found:
        if names:
            yield Assumption.from_list(key, names, reason)


def find_image_check_assumptions(
    scenario: Scenario, launched: Iterable[KnownService]
) -> Iterator[Assumption]:
    """Yield an assumption if services that started during the run have no `healthcheck`."""
    names = [
        service.name
        for service in launched
        if scenario.copy_of is None or service.name not in scenario.copy_of.services
        if any(spec.task.container.health is None for spec in service.versions)
    ]
    if names:
        reason = (
            f"the image of {', '.join(names)} has no HEALTHCHECK or, with `healthy`, one without "
            "an interval or retries; for Docker's default, add healthcheck: {interval: 30s}"
        )
        yield Assumption(IMAGE_HEALTH_CHECK, "none", reason)
