"""Recognizes well-known reverse proxies, and the services that they route to based on labels.

Source: the documentation of Traefik (providers `docker` and `swarm`), of caddy-docker-proxy, and of
nginx (`proxy_pass`).
"""

from __future__ import annotations

import re

from simswarm.scenario.services import KnownService
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.specs import ServiceSpec

TRAEFIK_REFRESH: Duration = 15 * SECOND
"""The default of `providers.swarm.refreshSeconds`."""
_PROGRAMS = {
    "traefik": "traefik",
    "caddy": "caddy",
    "caddy-docker-proxy": "caddy",
    "nginx": "nginx",
    "nginx-unprivileged": "nginx",
}
_CADDY_LABEL = re.compile(r"caddy(_[0-9]+)?(\.|$)")
_REFRESH = re.compile(r"refreshseconds[= ]([0-9]{1,6})s?(\s|$)")
_ONLY_ENABLED = re.compile(r"exposedbydefault[= ]false")


def image_name(service: KnownService) -> str:
    """Return the name of a service's image without registry, path and tag: `traefik`."""
    return repository(service.spec.task.container.image).rpartition("/")[2]


def detect_proxy_program(service: KnownService) -> str:
    """Return `traefik`, `caddy` or `nginx` if the service runs that proxy; otherwise return ""."""
    by_flags = "traefik" if "--providers." in _join_command_and_environment(service) else ""
    return _PROGRAMS.get(image_name(service), by_flags)


def find_routing_label(proxy: KnownService, service: KnownService) -> str:
    """Return the key of a label that makes a proxy route to a service; empty if there is none."""
    if proxy is service:
        return ""
    for spec in service.versions:
        labels = _get_lowercase_labels(spec)
        keys = [key for key in labels if key.startswith(("traefik.", "caddy"))]
        match detect_proxy_program(proxy) if keys else "":
            case "traefik":
                default = (
                    "false"
                    if _ONLY_ENABLED.search(_join_command_and_environment(proxy))
                    else "true"
                )
                is_enabled = labels.get("traefik.enable", default) == "true"
                keys = [key for key in keys if is_enabled and key.startswith("traefik.")]
            case "caddy":
                keys = [key for key in keys if _CADDY_LABEL.match(key)]
            case _:
                keys = []
        if keys:
            return "traefik.enable" if "traefik.enable" in keys else keys[0]
    return ""


def get_refresh_interval(traefik: KnownService) -> Duration:
    """Return the interval at which Traefik polls the running tasks."""
    setting = _REFRESH.search(_join_command_and_environment(traefik))
    return int(setting[1]) * SECOND if setting and int(setting[1]) else TRAEFIK_REFRESH


def uses_virtual_ip(service: KnownService) -> bool:
    """Return True if a service's labels make Traefik delegate load balancing to Swarm."""
    labels = _get_lowercase_labels(service.spec)
    return "true" in (labels.get("traefik.docker.lbswarm"), labels.get("traefik.swarm.lbswarm"))


def _get_lowercase_labels(spec: ServiceSpec) -> dict[str, str]:
    both = (*spec.task.container.labels, *spec.labels)
    return {key.lower(): value.lower() for key, value in both}


def _join_command_and_environment(service: KnownService) -> str:
    container = service.spec.task.container
    return " ".join((*container.command, *container.args, *container.env)).lower()
