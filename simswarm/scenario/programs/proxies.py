"""Recognizes well-known reverse proxies, and the services that they route to based on labels.

Source: the documentation of caddy-docker-proxy, and of nginx (`proxy_pass`). Traefik's own rules
are in `traefik/`.
"""

from __future__ import annotations

import re

from simswarm.scenario.host_names import find_host_mentions
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.traefik.constraints import matches_constraints
from simswarm.scenario.programs.traefik.settings import is_true, read_provider
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.known_images import find_known_image

CADDY_LABEL = re.compile(r"caddy(_[0-9]+)?(\.|$)")
_CADDY_DOCKER_ADDRESS = ("DOCKER_HOST", "CADDY_DOCKER_SOCKETS")
"""The variables that give caddy-docker-proxy the address of Docker's API."""


def image_name(service: KnownService) -> str:
    """Return the name of a service's image without registry, path and tag: `traefik`."""
    return repository(service.spec.task.container.image).rpartition("/")[2]


def detect_proxy_program(service: KnownService) -> str:
    """Return `traefik`, `caddy` or `nginx` if the service runs that proxy; otherwise return ""."""
    if program := find_known_image(service.spec.task.container.image).proxy:
        return program
    if "--providers." in _join_command_and_environment(service):
        return "traefik"
    # Plugins are compiled into Caddy, so many deployments build an image of their own.
    return "caddy" if "caddy" in image_name(service) else ""


def find_docker_hosts(proxy: KnownService) -> list[str]:
    """Return the host names at which a known proxy polls Docker's API; none for other programs."""
    container = proxy.spec.task.container
    match detect_proxy_program(proxy):
        case "traefik":
            host = read_provider(container, proxy.configs).endpoint_host
            return [host] if host else []
        case "caddy":
            mentions = find_host_mentions(container)
            return [mention.host for mention in mentions if mention.place in _CADDY_DOCKER_ADDRESS]
        case _:
            return []


def find_routing_label(proxy: KnownService, service: KnownService) -> str:
    """Return the key of a label that makes a proxy route to a service; empty if there is none."""
    if proxy is service:
        return ""
    for spec in service.versions:
        labels = get_lowercase_labels(spec)
        keys = [key for key in labels if key.startswith(("traefik.", "caddy"))]
        match detect_proxy_program(proxy) if keys else "":
            case "traefik":
                provider = read_provider(proxy.spec.task.container, proxy.configs)
                default = str(provider.is_exposed_by_default)
                is_enabled = is_true(labels.get("traefik.enable", default)) and matches_constraints(
                    provider.constraints, dict((*spec.task.container.labels, *spec.labels))
                )
                keys = [key for key in keys if is_enabled and key.startswith("traefik.")]
            case "caddy":
                keys = [key for key in keys if CADDY_LABEL.match(key)]
            case _:
                keys = []
        if keys:
            return "traefik.enable" if "traefik.enable" in keys else keys[0]
    return ""


def get_lowercase_labels(spec: ServiceSpec) -> dict[str, str]:
    """Return the labels of a service and of its containers, in lower case."""
    both = (*spec.task.container.labels, *spec.labels)
    return {key.lower(): value.lower() for key, value in both}


def _join_command_and_environment(service: KnownService) -> str:
    container = service.spec.task.container
    return " ".join((*container.command, *container.args, *container.env)).lower()
