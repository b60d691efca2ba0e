"""Determines from a service's labels whether Traefik routes to it, and on which network."""

from __future__ import annotations

import re
from typing import NamedTuple, TypeAlias

from simswarm.scenario.programs.traefik.constraints import matches_constraints
from simswarm.scenario.programs.traefik.settings import Provider, is_true
from simswarm.swarm.base.values import Labels
from simswarm.swarm.model.specs import EndpointMode, ServiceSpec

PORT_LABEL_HINT = (
    "add traefik.http.services.NAME.loadbalancer.server.port to deploy.labels, and likewise for "
    "any TCP or UDP router"
)

_ROUTER_OR_SERVICE = re.compile(r"traefik\.(http|tcp|udp)\.(routers|services)\.")
_LOAD_BALANCER = re.compile(r"traefik\.(http|tcp|udp)\.services\.(.+)\.loadbalancer\.")
_PORT = re.compile(rf"{_LOAD_BALANCER.pattern}server\.(port|url)")
_VERSION_1_PORT = re.compile(r"traefik\.([^.]+\.)?port")
_PROVIDER_KEYS = ("network", "lbswarm", "allownonrunning")


class Discovered(NamedTuple):
    """A service that the Swarm provider routes to."""

    network: str = ""
    """The network that the service's labels name, if any."""
    uses_virtual_ip: bool = False


class Ignored(NamedTuple):
    """A service for which Traefik has no route."""

    reason: str
    hint: str = ""
    """The fix, or an empty string if the service appears to be left out on purpose."""


class RoutedByName(NamedTuple):
    """A service whose route is assumed to come from another provider, and to use its DNS name."""


Backend: TypeAlias = Discovered | Ignored | RoutedByName


def select_traefik_labels(labels: Labels) -> dict[str, str]:
    """Return the labels that Traefik reads, with lowercase keys."""
    return {key.lower(): value for key, value in labels if key.lower().startswith("traefik.")}


def find_missing_port(spec: ServiceSpec) -> Ignored | None:
    """Return the reason and the fix if a service's labels lack a port that Traefik needs.

    Each load balancer needs its own port, and each protocol in use has at least one load balancer.
    If one port is missing, Traefik drops the routers of all protocols.
    """
    labels = select_traefik_labels(spec.labels)
    protocols = {match[1] for match in map(_ROUTER_OR_SERVICE.match, labels) if match}
    if not protocols or any(key.startswith("traefik.http.middlewares.") for key in labels):
        protocols.add("http")
    balancers = {(match[1], match[2]) for match in map(_LOAD_BALANCER.match, labels) if match}
    with_port = {(match[1], match[2]) for match in map(_PORT.fullmatch, labels) if match}
    unnamed = protocols - {protocol for protocol, _ in balancers}
    missing = sorted((balancers - with_port) | {(protocol, "NAME") for protocol in unnamed})
    if not missing:
        return None
    reason = "it has no port label"
    if with_port:
        protocol, name = missing[0]
        reason += f" for {protocol.upper()}"
        if protocol not in unnamed:
            reason += f" service '{name}'"
    keys = (f"traefik.{kind}.services.{name}.loadbalancer.server.port" for kind, name in missing)
    return Ignored(reason, f"add {' and '.join(keys)} to deploy.labels")


def find_only_port(spec: ServiceSpec) -> int | None:
    """Return the container port that a service's labels name, or None if none or several."""
    ports = {
        int(value)
        for key, value in spec.labels
        if (_PORT.fullmatch(key) or _VERSION_1_PORT.fullmatch(key)) and value.isdecimal()
    }
    return ports.pop() if len(ports) == 1 else None


def lacks_port_label(spec: ServiceSpec) -> bool:
    """Return True if a service has Traefik's labels, but no version finds its ports among them."""
    labels = select_traefik_labels(spec.labels)
    has_ports = find_missing_port(spec) is None or any(map(_VERSION_1_PORT.fullmatch, labels))
    return bool(labels) and not has_ports


def list_unknown_labels(provider: Provider, spec: ServiceSpec) -> dict[str, list[str]]:
    """Map each unknown label in a group such as `traefik.swarm.*` to the group's valid labels."""
    unknown = {}
    for group in provider.label_groups:
        valid = [f"traefik.{group}.{key}" for key in _PROVIDER_KEYS]
        for label in select_traefik_labels(spec.labels):
            if label.startswith(f"traefik.{group}.") and label not in valid:
                unknown[label] = valid
    return unknown


def classify_backend(provider: Provider, spec: ServiceSpec) -> Backend:
    """Return how Traefik treats a service."""
    labels = select_traefik_labels(spec.labels)
    on_container = select_traefik_labels(spec.task.container.labels)
    if provider.invalid_option:
        return Ignored(f"this version of Traefik doesn't start with {provider.invalid_option}")
    if is_found_as_container(provider, spec):
        return RoutedByName()
    if provider.has_other_providers and not on_container and not _asks_for_route(labels):
        return RoutedByName()
    if provider.swarm == "disabled":
        if not labels or provider.has_other_providers:
            return RoutedByName()
        hint = "enable --providers.swarm, or --providers.docker.swarmMode in Traefik 2"
        return Ignored("Traefik's Swarm provider isn't enabled", hint)
    if provider.swarm == "enabled" and on_container and not labels:
        return Ignored("its labels are on the container", "move the labels to deploy.labels")
    return _find_exclusion(provider, spec, labels) or _read_provider_labels(provider, spec, labels)


def is_found_as_container(provider: Provider, spec: ServiceSpec) -> bool:
    """Return True if a service's route comes from the provider for plain containers."""
    is_found_in_swarm = provider.swarm == "enabled" and select_traefik_labels(spec.labels)
    has_labels = bool(select_traefik_labels(spec.task.container.labels))
    return has_labels and provider.reads_containers and not is_found_in_swarm


def needs_container_provider(provider: Provider, spec: ServiceSpec) -> bool:
    """Return True if only the provider for plain containers can give a service its route."""
    has_labels = _asks_for_route(select_traefik_labels(spec.task.container.labels))
    if provider.swarm == "unknown":
        return has_labels and not select_traefik_labels(spec.labels)
    if provider.swarm == "disabled" and not provider.has_other_providers:
        return isinstance(classify_backend(provider, spec), RoutedByName)
    return has_labels and is_found_as_container(provider, spec)


def _asks_for_route(labels: dict[str, str]) -> bool:
    return bool(labels) and is_true(labels.get("traefik.enable", "true"))


def _find_exclusion(
    provider: Provider, spec: ServiceSpec, labels: dict[str, str]
) -> Ignored | None:
    has_routes = any(map(_ROUTER_OR_SERVICE.match, labels))
    if "traefik.enable" not in labels and not provider.is_exposed_by_default:
        hint = "add traefik.enable=true to deploy.labels" if has_routes else ""
        return Ignored("exposedByDefault is false, and it has no label traefik.enable", hint)
    if not is_true(labels.get("traefik.enable", "true")):
        return Ignored("its label traefik.enable isn't true")
    if not matches_constraints(provider.constraints, dict(spec.labels)):
        return Ignored("its labels don't match the provider's constraints")
    # Swarm doesn't report the ports that an image exposes, so Traefik has no default.
    return find_missing_port(spec) if provider.swarm == "enabled" else None


def _read_provider_labels(provider: Provider, spec: ServiceSpec, labels: dict[str, str]) -> Backend:
    groups = [
        group
        for group in provider.label_groups
        if any(key.startswith(f"traefik.{group}.") for key in labels)
    ]
    if not groups:
        return Discovered()
    if len(groups) > 1:
        reason = "it has both traefik.docker.* and traefik.swarm.* labels"
        return Ignored(reason, "keep only the traefik.swarm.* labels")
    uses_virtual_ip = is_true(labels.get(f"traefik.{groups[0]}.lbswarm", ""))
    if uses_virtual_ip and spec.endpoint and spec.endpoint.mode is EndpointMode.DNSRR:
        reason = "lbswarm needs a virtual IP, but its endpoint mode is dnsrr"
        return Ignored(reason, "remove the label lbswarm, or endpoint_mode")
    return Discovered(labels.get(f"traefik.{groups[0]}.network", ""), uses_virtual_ip)
