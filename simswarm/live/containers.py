"""Load a scenario's images into the hosts, and configure the behavior of its stub containers.

Unsupported behavior is reported by `container_support.py`. `outlooks.py` sends stubs the changing
swarm state that they depend on.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import NoneType
from typing import TYPE_CHECKING, Any, Literal

from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.scenario.model import Flow, Scenario, actions
from simswarm.scenario.model import applications as model
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.call_plans import plan_calls
from simswarm.scenario.programs.containers import build_simulated_image, forecast_service
from simswarm.scenario.programs.inference import (
    find_flow_targets,
    find_service_references,
    infer_applications,
)
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.specs import list_services
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec
from simswarm.worlds.live.guest import commands
from simswarm.worlds.live.stub.role import CALL_PORT, Application, Call, Callee
from simswarm.worlds.sim.distributions import U32, sampler
from simswarm.worlds.sim.machine.images import Images, find_matching_image_name
from simswarm.worlds.sim.traffic import applications as simulated
from simswarm.worlds.sim.traffic.requests import BY_PORT

if TYPE_CHECKING:
    from simswarm.live.hosts.fleet import Fleet
    from simswarm.live.hosts.task_images import RealImage, TaskImages

SAMPLES = 256
"""The number of quantiles used to approximate the duration distribution in a `takes` setting."""
_PROXY_PORT = re.compile(r"traefik\..*\.port=(\d+)$|caddy.*upstreams\D*(\d+)")


def prepare_containers(
    world: RealTimeWorld, scenario: Scenario, say: Callable[[str], None]
) -> None:
    """Load all images that a scenario may use into the hosts; do nothing with `--engine none`.

    Raises:
        Unavailable: an engine fails.
    """
    for name, image in scenario.images.items():
        world.images.set(name, build_simulated_image(image))
    if world.fleet is None or world.task_images is None:
        return
    services = list_runnable_services(scenario)
    _load_images_into_hosts(
        world.fleet, world.task_images, world.images, scenario, services, say, only_adds=False
    )


def prepare_services(
    fleet: Fleet, task_images: TaskImages, specs: Iterable[ServiceSpec], say: Callable[[str], None]
) -> None:
    """Load the images of additional services into the hosts of a running swarm.

    Call this before the services' tasks are created. Images and services that the hosts already
    have keep their behavior, but a rebuilt image replaces its old copy. A host that is down gets
    real images from `TaskImages.catch_up`.

    Raises:
        Unavailable: an engine fails, or the name of a new image has a digest.
    """
    services = [KnownService(spec.name, 0, [spec]) for spec in specs]
    scenario = Scenario(simswarm=1, name="more")
    _load_images_into_hosts(fleet, task_images, Images(), scenario, services, say, only_adds=True)


def _load_images_into_hosts(
    fleet: Fleet,
    task_images: TaskImages,
    behaviours: Images,
    scenario: Scenario,
    services: Sequence[KnownService],
    say: Callable[[str], None],
    *,
    only_adds: bool,
) -> None:
    real = {}
    images = []
    planner = StubPlanner(scenario, services)
    for name in image_names(scenario, services):
        local_name = resolve_local_image_name(name, scenario)
        # A scenario's verdict requires that no host lacks an image, so its run skips none.
        if found := task_images.copy(local_name, say, skips_down_hosts=only_adds):
            real[name] = found
        copy = found.copy if found else ""
        behaviour = behaviours.of(name)
        programs = planner.list_program_paths(name)
        check = planner.check(name)
        images.append(commands.Image(name, behaviour, copy, programs, check, local_name != name))
    command = commands.UseServices(tuple(planner.services(real)), only_adds)
    fleet.ask_all_hosts(lambda host: command, NoneType)
    task_images.use(commands.UseImages(tuple(images), only_adds))


def list_runnable_services(scenario: Scenario) -> list[KnownService]:
    """Return all services that a scenario can run.

    A service whose name isn't known in advance, such as one that Docker names, has an empty name.
    """
    found = list(Services(scenario))
    images = {
        container_spec.image
        for service in found
        for container_spec in list_container_specs(service)
    }
    for _, spec in list_services(scenario):
        if not spec.name or spec.task.container.image not in ("", *images):
            found.append(KnownService(commands.ANY_SERVICE, 0, [spec]))
    return found


def image_names(scenario: Scenario, services: Iterable[KnownService]) -> list[str]:
    """Return the images used by `services`, followed by the scenario's other declared images."""
    used = dict.fromkeys(
        spec.image for service in services for spec in list_container_specs(service)
    )
    plain = {shorten_image_name(name) for name in used}
    return [
        *filter(None, used),
        *(image for image in scenario.images if shorten_image_name(image) not in plain),
    ]


def resolve_local_image_name(image: str, scenario: Scenario) -> str:
    """Return an image's name in the user's Docker Engine, applying the `x-live.images` mapping."""
    replacements = scenario.x_live.images
    return replacements.get(find_matching_image_name(image, replacements), image)


def describe_real_images(result: Mapping[str, Any]) -> list[str]:
    """Return the name, short ID and source of each of the user's images in a live run's result."""
    return [
        f"{name} is {image['id'].rpartition(':')[2][:12]} from {image['source']}"
        for name, image in result["live"].get("images", {}).items()
    ]


def list_container_specs(service: KnownService) -> list[ContainerSpec]:
    """Return the container spec of each version of a service."""
    return [spec.task.container for spec in service.versions]


def has_own_health_check(container: ContainerSpec) -> bool:
    """Return True if a container spec overrides or disables the image's health check."""
    return container.health is not None and bool(container.health.test)


class StubPlanner:
    """Derives the configuration of the stub containers from a scenario."""

    def __init__(self, scenario: Scenario, services: Sequence[KnownService]) -> None:
        self._scenario = scenario
        self._services = services
        self._known = Services(scenario)
        self._inferred = infer_applications(scenario)

    # ── images ───────────────────────────────────────────────────────────────────────────────

    def _find_services_using_image(self, image: str) -> list[KnownService]:
        return [
            service
            for service in self._services
            if any(
                shorten_image_name(spec.image) == shorten_image_name(image)
                for spec in list_container_specs(service)
            )
        ]

    def list_program_paths(self, image: str) -> tuple[str, ...]:
        """Return the paths of the entrypoint and health check executables that an image needs."""
        containers = (
            spec
            for service in self._find_services_using_image(image)
            for spec in list_container_specs(service)
        )
        return tuple(
            sorted({path for container in containers for path in _list_program_paths(container)})
        )

    def check(self, image: str) -> Literal["never", "if written", "always"]:
        """Return the condition under which an image needs a built-in health check."""
        users = self._find_services_using_image(image)
        unchecked = [
            user for user in users if not all(map(has_own_health_check, list_container_specs(user)))
        ]
        if any(map(self._can_turn_unhealthy, unchecked)):
            return "always"
        return "if written" if unchecked or not users else "never"

    def _can_turn_unhealthy(self, service: KnownService) -> bool:
        return "unhealthy" in self._get_configured_application(service).needs.values() or any(
            isinstance(action := event.action, actions.ContainerFault)
            and action.unhealthy
            and action.target.service == service.name
            for event in self._scenario.events
        )

    # ── applications ─────────────────────────────────────────────────────────────────────────

    def services(self, real: Mapping[str, RealImage]) -> Iterator[commands.Service]:
        """Yield the stub configuration of each service, starting with the default for unnamed ones.

        `real` contains the images that the stub doesn't replace.
        """
        unnamed = [spec for known in self._services if not known.name for spec in known.versions]
        others = self._build_stub_application(KnownService(commands.ANY_SERVICE, 0, unnamed), real)
        yield commands.Service(commands.ANY_SERVICE, others)
        for service in self._services:
            if service.name:
                application = self._build_stub_application(service, real)
                is_one_shot = service.name in self._scenario.one_shot_services
                yield commands.Service(service.name, application, service.is_job, is_one_shot)

    def _get_configured_application(self, service: KnownService) -> model.Application:
        return self._inferred.applications.get(service.name, model.Application())

    def _build_stub_application(
        self, service: KnownService, real: Mapping[str, RealImage]
    ) -> Application:
        written = self._get_configured_application(service)
        flows = self._inferred.flows
        plan = plan_calls(self._inferred, service.name)
        sites = {to: list(map(_convert_call, calls)) for to, calls in plan.sites.items()}
        takes = sampler(written.takes or model.TAKES)
        needs = written.needs
        resolve = written.resolve and written.resolve.every
        if poller := self._inferred.find_poller(service.name):
            resolve = poller.configure(service.spec).interval
        steps = range(U32 // SAMPLES // 2, U32, U32 if takes.constant else U32 // SAMPLES)
        return Application(
            takes=[takes.at(step) / SECOND for step in steps],
            needs_timeout=(written.needs_timeout or model.NEEDS_TIMEOUT) / SECOND,
            patience=max((flow.timeout for flow in flows), default=model.NEEDS_TIMEOUT) / SECOND,
            ports=self._list_stub_ports(service),
            names=sorted({name for names in service.names.values() for name in names}),
            calls=list(map(_convert_call, plan.calls)),
            sites=sites,
            cached_names=plan.cached_names,
            callees=dict(self._resolve_callees([*plan.called_names, *needs], service, real)),
            needs_to_start=[name for name in needs if needs[name] == "exit"],
            needs_for_health=[name for name in needs if needs[name] == "unhealthy"],
            capacity=written.capacity,
            resolve=resolve / SECOND if isinstance(resolve, int) else resolve or "always",
            retries=written.retries or 0,
        )

    def _resolve_callees(
        self, names: Sequence[str], caller: KnownService, real: Mapping[str, RealImage]
    ) -> Iterator[tuple[str, Callee]]:
        """Yield the services to which the given DNS names and all service names resolve."""
        for name in (*names, *self._known.by_name) if names else ():
            for callee in (
                self._known.resolve_from_caller(name, caller)
                or self._known.find_by_name_or_alias(name)
            )[:1]:
                images = [
                    real[spec.image] for spec in list_container_specs(callee) if spec.image in real
                ]
                ports = [
                    *self._list_expected_ports(callee),
                    *(port for image in images for port in image.source.ports),
                ]
                port = ports[0] if images and ports else CALL_PORT
                yield name, Callee(callee.name, port, bool(images))

    def _list_stub_ports(self, service: KnownService) -> list[int]:
        """Return the ports on which a service's stubs listen in any of its versions."""
        forecasts = [forecast_service(spec, self._scenario) for spec in service.versions]
        expected = {
            port
            for port in self._list_expected_ports(service)
            if any(forecast.listens_on(port) for forecast in forecasts)
        }
        return sorted({CALL_PORT, *expected})

    def _list_expected_ports(self, service: KnownService) -> list[int]:
        """Return the ports on which clients may connect to a service, the most likely first."""
        addresses = [
            mention.address
            for other in self._known
            for spec in other.versions
            for mention in find_service_references(spec, self._known)
            if any(
                target.name == service.name
                for target in self._known.find_by_name_or_alias(mention.host)
            )
        ]
        texts = [address.rpartition(":")[2] for address in addresses]
        for key, value in (label for spec in service.versions for label in spec.labels):
            if found := _PROXY_PORT.match(f"{key}={value}"):
                texts.append(found[1] or found[2])
        ports = [int(text) for text in texts if text.isdecimal()]
        ports += [port.target for port in service.ports if port.protocol == "tcp"]
        ports += [
            flow.port or 0
            for flow in self._inferred.flows
            if self._is_container_port_flow(flow, service)
        ]
        return [port for port in ports if 0 < port < 1 << 16]

    def _is_container_port_flow(self, flow: Flow, service: KnownService) -> bool:
        """Return True if a traffic flow's `port` refers to a container port of this service."""
        reached = [flow.through, *(target.name for target in find_flow_targets(flow, self._known))]
        return flow.via not in BY_PORT and service.name in reached


def _convert_call(call: simulated.Call) -> Call:
    timeout = None if call.timeout is None else call.timeout / SECOND
    return Call(
        call.names,
        timeout,
        is_kept=call.is_persistent,
        is_optional=call.is_optional,
        uses_dns=call.uses_dns,
        cache_time=call.cache_time / SECOND,
        lookup_error=call.lookup_error,
    )


def _list_program_paths(container: ContainerSpec) -> Iterator[str]:
    """Yield the paths at which the engine looks for a container's entrypoint and health check."""
    test = container.health.test if container.health else ()
    words = (*container.command[:1], *(test[1:2] if test[:1] == ("CMD",) else ()))
    variables = dict(entry.partition("=")[::2] for entry in container.env)
    search = (
        directory for directory in variables.get("PATH", "").split(":") if directory.startswith("/")
    )
    first_folder = next(search, "/bin")
    for word in filter(None, words):
        folder = container.options.directory if "/" in word else first_folder
        yield posixpath.normpath(posixpath.join("/", folder, word))
