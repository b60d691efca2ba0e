"""Reads the settings with which caddy-docker-proxy finds the tasks of its backends.

Source: caddy-docker-proxy 2.9 to 2.13 (cmd.go, loader.go, generator/generator.go and
services.go).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from simswarm.scenario.model.applications import SHORTEST_PERIOD
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.traefik.settings import mounts_docker_socket
from simswarm.scenario.unset_variables import PLACEHOLDER_PREFIX
from simswarm.swarm.base.time import SECOND, Duration, parse_duration
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec
from simswarm.worlds.sim.machine.known_images import find_known_image

_DEFAULT_INTERVAL: Duration = 30 * SECOND
_UPSTREAMS = re.compile(r"\{\{[^}]*\bupstreams\b")


class CaddySettings(NamedTuple):
    """The settings of an instance that polls."""

    interval: Duration
    uses_tasks: bool
    """False if `upstreams` stands for a service's name, instead of the addresses of its tasks."""

    def polls_tasks_of(self, spec: ServiceSpec) -> bool:
        """Return True if requests go to the addresses that a poll has found for a service."""
        return self.uses_tasks and has_upstreams(spec)


def has_upstreams(spec: ServiceSpec) -> bool:
    """Return True if a service's labels use the template function that names its own addresses."""
    return any(
        proxies.CADDY_LABEL.match(key) and _UPSTREAMS.search(value) for key, value in spec.labels
    )


def has_own_addresses(spec: ServiceSpec) -> bool:
    """Return True if the labels of a service or of its containers use that template function."""
    labels = proxies.get_lowercase_labels(spec).items()
    return any(proxies.CADDY_LABEL.match(key) and _UPSTREAMS.search(value) for key, value in labels)


def is_dropped_by_failed_poll(backend: ServiceSpec, proxy: ServiceSpec) -> bool:
    """Return True if an instance has a route only while it can list the swarm's services.

    It then loads a configuration without their labels. A server keeps its old one, because its
    controller finds the servers in the same list.
    """
    has_labels = any(proxies.CADDY_LABEL.match(key) for key, _ in backend.labels)
    return has_labels and not is_server_only(proxy.task.container)


def read_caddy_settings(container: ContainerSpec) -> CaddySettings:
    """Return the settings of a container. A variable overrides its flag."""
    intervals = (
        _parse_interval(_read_variable(container, "POLLING_INTERVAL")),
        _parse_interval(_read_flag(container, "polling-interval")),
    )
    if variable := _read_variable(container, "PROXY_SERVICE_TASKS"):
        uses_tasks = variable.lower() in ("true", "yes", "1")
    else:
        flag = _read_flag(container, "proxy-service-tasks", is_boolean=True)
        uses_tasks = flag.lower() not in ("false", "f", "0")
    return CaddySettings(next(filter(None, intervals), _DEFAULT_INTERVAL), uses_tasks)


def find_controller(proxy: KnownService, services: Services) -> KnownService | None:
    """Return the instance that polls for a proxy's routes, which is usually the proxy itself.

    The result is None unless the proxy is a caddy-docker-proxy, and a service has `upstreams`.
    """
    if not is_docker_proxy(proxy):
        return None
    if not any(has_upstreams(spec) for service in services for spec in service.versions):
        return None
    return find_label_reader(proxy, services)


def find_label_reader(proxy: KnownService, services: Services) -> KnownService:
    """Return the instance that turns labels into a proxy's routes."""
    if not is_server_only(proxy.spec.task.container):
        return proxy
    controllers = (
        service
        for service in services
        if is_docker_proxy(service) and not is_server_only(service.spec.task.container)
    )
    # A controller in a stack that the scenario lacks is taken to have the same settings.
    return next(filter(proxy.shares_network, controllers), proxy)


def is_server_only(container: ContainerSpec) -> bool:
    """Return True for an instance that doesn't ask Docker, but gets routes from a controller."""
    return _read_mode(container) == "server"


def is_controller_only(container: ContainerSpec) -> bool:
    """Return True for an instance that finds routes for others, and serves no request itself."""
    return _read_mode(container) == "controller"


def _read_mode(container: ContainerSpec) -> str:
    return _read_variable(container, "MODE") or _read_flag(container, "mode")


def list_ingress_networks(container: ContainerSpec, backend: ServiceSpec) -> list[str]:
    """Return the only networks on which an instance takes a backend's addresses; none for any."""
    variables = dict(entry.partition("=")[::2] for entry in container.env)
    flags = re.findall(r"--?ingress-networks[= ]([\w.,-]+)", " ".join(_list_words(container)))
    label = proxies.get_lowercase_labels(backend).get("caddy_ingress_network")
    text = label or variables.get("CADDY_INGRESS_NETWORKS") or "".join(flags[-1:])
    return [] if PLACEHOLDER_PREFIX in text or not text else text.split(",")


def lacks_plugin(container: ContainerSpec) -> bool:
    """Return True for the official image of Caddy, which reads no labels."""
    is_official = find_known_image(container.image).is_web_server
    return is_official and not any("docker-proxy" in word for word in _list_words(container))


def is_docker_proxy(service: KnownService) -> bool:
    """Return True if a service runs Caddy with the plugin, which any custom image may contain."""
    container = service.spec.task.container
    return proxies.detect_proxy_program(service) == "caddy" and (
        any("docker-proxy" in word for word in (container.image, *_list_words(container)))
        or mounts_docker_socket(container)
        or bool(proxies.find_docker_hosts(service))
        or is_server_only(container)
    )


def _parse_interval(text: str) -> Duration | None:
    try:
        return max(parse_duration(text), SHORTEST_PERIOD)
    except ValueError:
        return None


def _read_variable(container: ContainerSpec, name: str) -> str:
    variables = dict(entry.partition("=")[::2] for entry in container.env)
    value = variables.get(f"CADDY_DOCKER_{name}", "")
    return "" if value.startswith(PLACEHOLDER_PREFIX) else value


def _read_flag(container: ContainerSpec, name: str, *, is_boolean: bool = False) -> str:
    """Return the last value of a flag, or an empty string. A boolean's value needs `=`."""
    separator = "=" if is_boolean else "[= ]"
    pattern = rf"(?:^| )--?{name}{separator}[\"']?([\w.]*)"
    values: list[str] = re.findall(pattern, " ".join(_list_words(container)))
    return values[-1] if values else ""


def _list_words(container: ContainerSpec) -> Sequence[str]:
    return (*container.command, *container.args)
