"""Finds Traefik labels that may break a route in ways that the experiments don't simulate."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.services.routes import get_route_proxies
from simswarm.scenario.traefik.backends import select_traefik_labels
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
