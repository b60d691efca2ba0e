"""Checks whether the new version of a stack has lost the route to a service that stays."""

from __future__ import annotations

from simswarm.audits.checks.deploy import DeployWeakness
from simswarm.audits.experiments.transition import Transition
from simswarm.audits.experiments.weakness import Weakness
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.scenario.entry_points import has_proxy_labels, is_unpublished_proxy
from simswarm.scenario.programs.proxies import detect_proxy_program
from simswarm.scenario.programs.proxy_gaps import list_gaps
from simswarm.scenario.programs.roles import is_tunnel
from simswarm.scenario.programs.routes import list_routes
from simswarm.scenario.programs.services import KnownService, Services


def check_lost_routes(
    old: AuditInput, new: AuditInput, transition: Transition
) -> tuple[list[DeployWeakness], list[str]]:
    """Return the weaknesses and "not checked" lines for the routes that only the old version has.

    `old` and `new` are the complete stacks, including the services that `transition` omits.
    """
    old_services, new_services = old.services, new.services
    old_routes, new_routes = _map_routes(old_services), _map_routes(new_services)
    weaknesses = []
    unchecked = []
    for name, change in transition.changes.items():
        evidence = old_routes.get(change.before.name)
        service = new_services.by_name[name]
        before = old_services.by_name[change.before.name]
        if weakness := _check_tunnel(before, service, old_services, new_services):
            weaknesses.append(DeployWeakness(name, weakness, "attach both to a common network"))
        if evidence is None or name in new_routes or _is_in_pool(service, new_services):
            continue
        if gap := _find_new_gap(service, old_services, new_services):
            unchecked.append(f"whether a proxy still has a route to {name}: {gap}")
            continue
        weakness = Weakness(
            "unreachable",
            f"no proxy has a route to {name} any more",
            f"the service stays, but its route is gone; in the old version, {evidence}",
            subjects=(f"route-to-{name}",),
        )
        advice = "restore the route, or remove the service; if that is intended, accept the finding"
        weaknesses.append(DeployWeakness(name, weakness, advice))
    return weaknesses, unchecked


def _check_tunnel(
    before: KnownService, after: KnownService, old: Services, new: Services
) -> Weakness | None:
    """Return a weakness if a proxy without a published port has lost its tunnel."""

    def find_tunnel(proxy: KnownService, services: Services) -> KnownService | None:
        tunnels = (other for other in services if other is not proxy and is_tunnel(other))
        return next((tunnel for tunnel in tunnels if tunnel.shares_network(proxy)), None)

    tunnel = find_tunnel(before, old)
    if tunnel is None or find_tunnel(after, new) or after.is_on_external_network:
        return None
    if not (is_unpublished_proxy(before, old) and is_unpublished_proxy(after, new)):
        return None
    return Weakness(
        "unreachable",
        f"no tunnel leads to {after.name} any more",
        f"it publishes no port, and only the old version shares a network with {tunnel.name}",
        ("networks",),
        subjects=(f"tunnel-to-{after.name}",),
    )


def _map_routes(services: Services) -> dict[str, str]:
    """Map each service that a proxy passes requests to, to the evidence for that route."""
    routes = {
        route.backend.name: route.evidence
        for proxy in services
        for route in list_routes(proxy, services)
    }
    if not any(detect_proxy_program(service) in ("traefik", "caddy") for service in services):
        for service in filter(has_proxy_labels, services):
            routes.setdefault(service.name, f"{service.name} has the labels of a proxy")
    return routes


def _is_in_pool(service: KnownService, services: Services) -> bool:
    hosts = (
        mention.host for proxy in services for mention in services.list_upstream_mentions(proxy)
    )
    return any(service in services.find_by_name_or_alias(host) for host in hosts)


def _find_new_gap(service: KnownService, old: Services, new: Services) -> str | None:
    """Describe a gap that only the new version has, and into which a route may have moved."""
    known = {gap.description for proxy in old for gap in list_gaps(proxy, old)}
    gaps = (gap for proxy in new if proxy.shares_network(service) for gap in list_gaps(proxy, new))
    return next((gap.description for gap in gaps if gap.description not in known), None)
