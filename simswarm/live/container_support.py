"""Check what a scenario asks of its containers: `images`, `applications`, and their events.

The stand-in acts out nearly all of it. A real image can only be missing, fail to be created or
started, or be killed. Containers in memory (`--engine none`) do none of this.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator

from simswarm.files.yamltext import Path
from simswarm.live.containers import (
    Cast,
    containers_of,
    has_own_check,
    image_names,
    known_services,
    real_name,
)
from simswarm.live.fault_support import Finding
from simswarm.scenario.inference import infer
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.images import ImageBehaviour, ImageChange, plain_name
from simswarm.scenario.services import KnownService
from simswarm.worlds.sim.machine.containers import KILLED

_OF_THE_ENGINE = ("pull", "create", "start")
"""The keys of an image that describe the engine's work; the others describe its program."""
_NEEDS_HOSTS = "use a Docker engine"


def stand_ins(scenario: Scenario, has_image: Callable[[str], bool]) -> list[str]:
    """Return the images of a scenario that the stand-in would replace."""
    names = image_names(scenario, known_services(scenario))
    return sorted(name for name in names if not has_image(real_name(name, scenario)))


def container_findings(scenario: Scenario, replaced: list[str] | None) -> Iterator[Finding]:
    """Yield what hosts can't do, or do differently.

    `replaced` has the images that the stand-in replaces; None if that isn't known.
    """
    services = known_services(scenario)
    names = image_names(scenario, services)
    real = {plain_name(name) for name in names if replaced is not None and name not in replaced}
    if replaced:
        message = f"a stand-in runs in place of {', '.join(replaced)}, which the engine lacks"
        hint = "nothing is pulled: pull or build an image, or name another under x-live.images"
        yield "W404", ("stack",) if scenario.stack else (), message, hint
    yield from _images(scenario, real)
    yield from _shared_checks(scenario, services, real)
    for index, event in enumerate(scenario.events):
        path: Path = ("events", index, event.verb)
        if isinstance(event.action, actions.ChangeImages):
            yield from _image_event(event.action, path, names, real)
        elif isinstance(fault := event.action, actions.ContainerFault):
            for service in (one for one in services if one.name == fault.target.service):
                yield from _container_event(fault, path, service, real)
    for service in services:
        if service.name in scenario.applications and _real_images(service, real):
            message = f"'{service.name}' runs a real image, which decides what it calls and needs"
            yield "W401", ("applications", service.name), message, ""
    proxies = {one.name for one in services if _real_images(one, real)}
    for index, flow in enumerate(infer(scenario).flows):
        if flow.service is None and flow.through in proxies:
            message = (
                f"requests to the real proxy '{flow.through}' name the selected service as Host"
            )
            yield "W401", ("traffic", index, "to"), message, ""


def findings_without_hosts(scenario: Scenario) -> Iterator[Finding]:
    """Yield what containers in memory can't do."""
    if scenario.images:
        yield "W401", ("images",), "'images' has no effect without real containers", _NEEDS_HOSTS
    if scenario.applications:
        yield "E402", ("applications",), "'applications' needs real containers", _NEEDS_HOSTS


def _real_images(service: KnownService, real: set[str]) -> list[str]:
    return [one.image for one in containers_of(service) if plain_name(one.image) in real]


def _engine_times(image: ImageBehaviour | ImageChange) -> list[str]:
    written = [key for key in _OF_THE_ENGINE if key in image.model_fields_set]
    return [key for key in written if not isinstance(getattr(image, key), str)]


def _program_keys(image: ImageBehaviour | ImageChange) -> str:
    return ", ".join(sorted(image.model_fields_set.difference(_OF_THE_ENGINE)))


def _images(scenario: Scenario, real: set[str]) -> Iterator[Finding]:
    timed = {key for image in scenario.images.values() for key in _engine_times(image)}
    if timed:
        yield "W401", ("images",), _unused_times(timed), ""
    for name, image in scenario.images.items():
        if plain_name(name) in real and (keys := _program_keys(image)):
            yield "W401", ("images", name), f"the real image {name} decides on its own {keys}", ""


def _unused_times(keys: Collection[str]) -> str:
    return (
        f"the times for {', '.join(key for key in _OF_THE_ENGINE if key in keys)} have no effect "
        f"live: the hosts have all images already, and their engines take what they need"
    )


def _shared_checks(
    scenario: Scenario, services: list[KnownService], real: set[str]
) -> Iterator[Finding]:
    """Report health checks that inherit the interval of the stand-in's own."""
    cast = Cast(scenario, services)
    for service in services:
        for one in containers_of(service):
            if one.health and one.health.test[1:] and not one.health.interval:
                check, is_written = cast.check(one.image), scenario.image(one.image).healthy
                is_shared = check == "always" or (check == "if written" and is_written)
                if is_shared and plain_name(one.image) not in real:
                    message = f"the health check of '{service.name}' passes without waiting 30 s"
                    yield "W401", (), message, "give it an interval"


def _image_event(
    action: actions.ChangeImages, path: Path, names: list[str], real: set[str]
) -> Iterator[Finding]:
    for name, change in action.images.items():
        is_pinned = any("@" in one and plain_name(one) == plain_name(name) for one in names)
        if plain_name(name) in real and (keys := _program_keys(change)):
            yield "E401", path, f"the real image {name} can't be told to change its {keys}", ""
        elif is_pinned and not change.model_fields_set.isdisjoint((*_OF_THE_ENGINE, "healthy")):
            message = f"{name} is used with a digest, so it can't be exchanged during a live run"
            yield "E401", path, message, "leave out the digest"
        elif timed := _engine_times(change):
            yield "W401", path, _unused_times(timed), ""


def _container_event(
    fault: actions.ContainerFault, path: Path, service: KnownService, real: set[str]
) -> Iterator[Finding]:
    checks = [one.health for one in containers_of(service) if one.health and has_own_check(one)]
    if (fault.unhealthy or fault.exit_code != KILLED) and (images := _real_images(service, real)):
        what = "fail its health check" if fault.unhealthy else f"exit with code {fault.exit_code}"
        message = f"the real image {images[0]} can't be told to {what}"
        yield "E401", path, message, f"exit: {KILLED} is SIGKILL"
    elif fault.unhealthy and any(check.is_off for check in checks):
        message = f"'{service.name}' has turned health checks off, so it can't turn unhealthy live"
        yield "E401", path, message, "exit: 1"
    elif fault.unhealthy and any(
        one.health and one.health.interval for one in containers_of(service)
    ):
        message = f"'{service.name}' turns unhealthy only after its check has failed often enough"
        yield "W401", path, message, "a simulated container does so at once"
