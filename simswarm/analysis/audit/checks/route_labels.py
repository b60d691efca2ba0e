"""Finds Traefik labels that may break a route in ways that the experiments don't simulate."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping

from simswarm.analysis.audit.checks.traefik_routers import describe_label_mistakes
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.services.routes import get_route_proxies
from simswarm.scenario.proxies import detect_proxy_program
from simswarm.scenario.traefik.backends import Discovered, classify_backend, select_traefik_labels
from simswarm.scenario.traefik.settings import Provider, read_provider
from simswarm.swarm.model.specs import ServiceSpec

_RULE_LABEL = re.compile(r"traefik\.(http|tcp)\.routers\.[^.]+\.rule")
_LOCAL_PORT = re.compile(r"(?:localhost|127\.0\.0\.1):([0-9]+)")


def describe_router_conflicts(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each router that has several rules behind one proxy."""
    routers: dict[tuple[str, tuple[str, ...]], dict[str, str]] = {}
    for name, profile in setup.profiles.items():
        if profile.route is not None and profile.has_proxy_labels:
            for label, rule in select_traefik_labels(profile.spec.labels).items():
                if _RULE_LABEL.fullmatch(label):
                    routers.setdefault((label, get_route_proxies(profile.route)), {})[name] = rule
    for (label, _), rules in routers.items():
        if len(set(rules.values())) > 1:
            yield (
                f"whether the proxy reaches {', '.join(rules)}: they set {label} to different "
                "rules, and Traefik drops such a router; give each router its own name"
            )


def describe_dropped_routers(setup: Setup, reported: Collection[str | None]) -> Iterator[str]:
    """Yield a "not checked" line for each service with labels for which Traefik drops a router.

    Args:
        setup: The audited services.
        reported: The services that have an `unreachable` finding.
    """
    specs = {service.name: service.spec for service in setup.services}
    providers = [
        read_provider(service.spec.task.container, service.configs)
        for service in setup.services
        if detect_proxy_program(service) == "traefik"
    ]
    for name, profile in setup.profiles.items():
        if name in reported:
            continue
        mistakes = [
            next(describe_label_mistakes(profile.spec, provider, specs), None)
            for provider in providers or [Provider()]
            if isinstance(classify_backend(provider, profile.spec), Discovered)
        ]
        # With several instances of Traefik, a service needs only one that works.
        if mistakes and all(mistakes):
            yield f"whether the proxy reaches {name}: {mistakes[0]}"


def describe_port_changes(changes: Mapping[str, Change]) -> Iterator[str]:
    """Yield a "not checked" line if Traefik's port and the health check's no longer agree.

    Ports that never agreed are no reason for doubt, since many programs have a management port.
    """
    for name, change in changes.items():
        before, after = change.before.spec, change.after.spec
        routed, probed = _list_routed_ports(after), _list_probed_ports(after)
        agreed = _list_routed_ports(before) & _list_probed_ports(before)
        if agreed and routed and probed and not routed & probed:
            yield (
                f"whether the proxy reaches {name}: Traefik uses port {min(routed)}, but the "
                f"health check uses {min(probed)}; in the old version, both used {min(agreed)}"
            )


def _list_routed_ports(spec: ServiceSpec) -> set[str]:
    labels = select_traefik_labels(spec.labels)
    return {port for key, port in labels.items() if key.endswith(".loadbalancer.server.port")}


def _list_probed_ports(spec: ServiceSpec) -> set[str]:
    health = spec.task.container.health
    return set(_LOCAL_PORT.findall(" ".join(health.test))) if health else set()
