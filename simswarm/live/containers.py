"""Prepare the hosts for a scenario's containers: their images, and what their stand-ins act out.

Not here: what can't be acted out (`container_support.py`), the changing state of the swarm that
some stand-ins need (`outlooks.py`).
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import NoneType
from typing import TYPE_CHECKING, Any, Literal

from simswarm.live.specs import services_of
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.runner.sim_settings import simulated_image
from simswarm.scenario.grammar.targets import write_target
from simswarm.scenario.inference import flow_targets, infer, named_hosts
from simswarm.scenario.model import Flow, Scenario, actions
from simswarm.scenario.model import applications as model
from simswarm.scenario.model.images import plain_name
from simswarm.scenario.services import KnownService, Services
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec
from simswarm.worlds.live.guest import orders
from simswarm.worlds.live.stand_in.role import CALL_PORT, Application, Call, Callee
from simswarm.worlds.sim.distributions import U32, sampler
from simswarm.worlds.sim.machine.images import entry_name
from simswarm.worlds.sim.traffic.requests import BY_PORT

if TYPE_CHECKING:
    from simswarm.live.hosts.task_images import RealImage

SAMPLES = 256
"""The number of quantiles that stand for the distribution of `takes`."""
_PROXY_PORT = re.compile(r"traefik\..*\.port=(\d+)$|caddy.*upstreams\D*(\d+)")


def prepare_containers(
    world: RealTimeWorld[Any], scenario: Scenario, say: Callable[[str], None]
) -> None:
    """Put every image that a scenario can name into the hosts, if the swarm has hosts.

    Raises:
        Unavailable: an engine fails.
    """
    for name, image in scenario.images.items():
        world.images.set(name, simulated_image(image))
    _prepare(world, scenario, known_services(scenario), say, only_adds=False)


def prepare_services(
    world: RealTimeWorld[Any], specs: Iterable[ServiceSpec], say: Callable[[str], None]
) -> None:
    """Put the images of further services into the hosts of a running swarm, before their tasks
    are created. Images and services that the hosts know keep their behaviour.

    Raises:
        Unavailable: an engine fails, or the name of a new image has a digest.
    """
    services = [KnownService(spec.name, 0, [spec]) for spec in specs]
    _prepare(world, Scenario(simswarm=1, name="more"), services, say, only_adds=True)


def _prepare(
    world: RealTimeWorld[Any],
    scenario: Scenario,
    services: Sequence[KnownService],
    say: Callable[[str], None],
    *,
    only_adds: bool,
) -> None:
    if world.fleet is None or world.task_images is None:
        return
    real, images = {}, []
    cast = Cast(scenario, services)
    for name in image_names(scenario, services):
        if found := world.task_images.copy(real_name(name, scenario), say):
            real[name] = found
        copy, behaviour = found.copy if found else "", world.images.of(name)
        images.append(orders.Image(name, behaviour, copy, cast.programs(name), cast.check(name)))
    order = orders.UseServices(tuple(cast.services(real)), only_adds)
    world.fleet.ask_all(lambda host: order, NoneType)
    world.task_images.use(orders.UseImages(tuple(images), only_adds))


def known_services(scenario: Scenario) -> list[KnownService]:
    """Return all services that a scenario can run.

    Those whose name isn't known beforehand have none, such as one that Docker names.
    """
    found = list(Services(scenario))
    images = {one.image for service in found for one in containers_of(service)}
    for _, spec in services_of(scenario):
        if not spec.name or spec.task.container.image not in ("", *images):
            found.append(KnownService(orders.ANY_SERVICE, 0, [spec]))
    return found


def image_names(scenario: Scenario, services: Iterable[KnownService]) -> list[str]:
    """Return the images of services, and the others that the scenario describes."""
    used = dict.fromkeys(one.image for service in services for one in containers_of(service))
    plain = {plain_name(name) for name in used}
    return [*filter(None, used), *(one for one in scenario.images if plain_name(one) not in plain)]


def real_name(image: str, scenario: Scenario) -> str:
    """Return the name under which the user's engine would have an image: see `x-live.images`."""
    replacements = scenario.x_live.images
    return replacements.get(entry_name(image, replacements), image)


def containers_of(service: KnownService) -> list[ContainerSpec]:
    """Return the container of each version of a service."""
    return [spec.task.container for spec in service.versions]


def has_own_check(container: ContainerSpec) -> bool:
    """True if a service sets the command of the health check, or turns it off."""
    return container.health is not None and bool(container.health.test)


class Cast:
    """The parts that stand-ins play in one scenario."""

    def __init__(self, scenario: Scenario, services: Sequence[KnownService]) -> None:
        self._scenario, self._services = scenario, services
        self._known = Services(scenario)
        self._inferred = infer(scenario)

    # ── images ───────────────────────────────────────────────────────────────────────────────

    def _users(self, image: str) -> list[KnownService]:
        return [
            service
            for service in self._services
            if any(plain_name(one.image) == plain_name(image) for one in containers_of(service))
        ]

    def programs(self, image: str) -> tuple[str, ...]:
        """Return the paths that an image needs for its services' entrypoints and health checks."""
        containers = (one for service in self._users(image) for one in containers_of(service))
        return tuple(sorted({path for one in containers for path in _program_paths(one)}))

    def check(self, image: str) -> Literal["never", "if written", "always"]:
        """Return the case in which an image must have a health check of its own."""
        users = self._users(image)
        unchecked = [one for one in users if not all(map(has_own_check, containers_of(one)))]
        if any(map(self._can_turn_unhealthy, unchecked)):
            return "always"
        return "if written" if unchecked or not users else "never"

    def _can_turn_unhealthy(self, service: KnownService) -> bool:
        return "unhealthy" in self._written(service).needs.values() or any(
            isinstance(action := event.action, actions.ContainerFault)
            and action.unhealthy
            and action.target.service == service.name
            for event in self._scenario.events
        )

    # ── applications ─────────────────────────────────────────────────────────────────────────

    def services(self, real: Mapping[str, RealImage]) -> Iterator[orders.Service]:
        """Yield the part of each service, after that of all unknown ones.

        `real` has the images that aren't replaced by the stand-in.
        """
        runs_commands = self._scenario.cluster.commands
        unnamed = [spec for one in self._services if not one.name for spec in one.versions]
        others = self._application(KnownService(orders.ANY_SERVICE, 0, unnamed), real)
        yield orders.Service(orders.ANY_SERVICE, others, False, runs_commands)
        for service in self._services:
            if service.name:
                application = self._application(service, real)
                yield orders.Service(service.name, application, service.is_job, runs_commands)

    def _written(self, service: KnownService) -> model.Application:
        return self._inferred.applications.get(service.name, model.Application())

    def _application(self, service: KnownService, real: Mapping[str, RealImage]) -> Application:
        written, flows = self._written(service), self._inferred.flows
        calls = [_call(call) for call in written.calls or ()]
        by_names = {tuple(call.names): call for call in calls}
        upstreams = dict.fromkeys(
            write_target(one.to) for one in flows if one.through == service.name
        )
        takes, needs, resolve = (
            sampler(written.takes or model.TAKES),
            written.needs,
            written.resolve,
        )
        steps = range(U32 // SAMPLES // 2, U32, U32 if takes.constant else U32 // SAMPLES)
        names = [name for call in calls for name in call.names]
        return Application(
            takes=[takes.at(step) / SECOND for step in steps],
            needs_timeout=(written.needs_timeout or model.NEEDS_TIMEOUT) / SECOND,
            patience=max((flow.timeout for flow in flows), default=model.NEEDS_TIMEOUT) / SECOND,
            ports=sorted({CALL_PORT, *self._ports(service)}),
            names=sorted({name for names in service.names.values() for name in names}),
            calls=calls,
            upstreams=[by_names.get((name,), Call((name,))) for name in upstreams],
            callees=dict(self._callees([*names, *needs, *upstreams], service, real)),
            needs_to_start=[name for name in needs if needs[name] == "exit"],
            needs_for_health=[name for name in needs if needs[name] == "unhealthy"],
            capacity=written.capacity,
            resolve=resolve / SECOND if isinstance(resolve, int) else resolve or "always",
            retries=written.retries,
        )

    def _callees(
        self, names: Sequence[str], caller: KnownService, real: Mapping[str, RealImage]
    ) -> Iterator[tuple[str, Callee]]:
        """Yield the service behind each of these names, and behind the name of each service."""
        for name in (*names, *self._known.by_name) if names else ():
            for callee in (self._known.resolved(name, caller) or self._known.named(name))[:1]:
                images = [real[one.image] for one in containers_of(callee) if one.image in real]
                ports = [*self._ports(callee), *(port for one in images for port in one.ports)]
                port = ports[0] if images and ports else CALL_PORT
                yield name, Callee(callee.name, port, bool(images))

    def _ports(self, service: KnownService) -> list[int]:
        """Return the ports on which others may expect a service, the most likely first."""
        addresses = [
            mention.address
            for other in self._known
            for spec in other.versions
            for mention in named_hosts(spec, self._known)
            if any(one.name == service.name for one in self._known.named(mention.host))
        ]
        texts = [address.rpartition(":")[2] for address in addresses]
        for key, value in (label for spec in service.versions for label in spec.labels):
            if found := _PROXY_PORT.match(f"{key}={value}"):
                texts.append(found[1] or found[2])
        ports = [int(text) for text in texts if text.isdecimal()]
        ports += [port.target for port in service.ports if port.protocol == "tcp"]
        ports += [flow.port or 0 for flow in self._inferred.flows if self._is_direct(flow, service)]
        return [port for port in ports if 0 < port < 1 << 16]

    def _is_direct(self, flow: Flow, service: KnownService) -> bool:
        """True if the `port` of a flow is one of this service's containers."""
        reached = [flow.through, *(one.name for one in flow_targets(flow, self._known))]
        return flow.via not in BY_PORT and service.name in reached


def _call(call: model.Call) -> Call:
    timeout = None if call.timeout is None else call.timeout / SECOND
    return Call(call.names, timeout, call.connections == "kept", call.optional)


def _program_paths(container: ContainerSpec) -> Iterator[str]:
    """Yield the paths at which the engine looks for a container's entrypoint and health check."""
    test = container.health.test if container.health else ()
    words = (*container.command[:1], *(test[1:2] if test[:1] == ("CMD",) else ()))
    variables = dict(entry.partition("=")[::2] for entry in container.env)
    search = (one for one in variables.get("PATH", "").split(":") if one.startswith("/"))
    first_folder = next(search, "/bin")
    for word in filter(None, words):
        folder = container.options.directory if "/" in word else first_folder
        yield posixpath.normpath(posixpath.join("/", folder, word))
