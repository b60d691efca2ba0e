"""Determines whether a service is usable, based on the health of its declared dependencies.

The dependencies are the `calls` and quorums under `applications`. Actual requests are simulated in
`worlds/sim/traffic/`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from simswarm.runner.state.quorum import find_quorum_services, has_quorum
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model.applications import Call
from simswarm.swarm.model.specs import EndpointMode
from simswarm.worlds.sim.machine.known_images import find_known_image


class DependencyFailure(NamedTuple):
    """The reason why a service is unusable."""

    service: str
    """The service that is down, unreachable or unable to work."""
    description: str
    """The failure as shown to the user, such as `db is down`."""
    is_quorum_loss: bool = False


def find_called_services(view: ClusterView, services: Iterable[str]) -> list[str]:
    """Return these services and all services that they call, directly or transitively."""
    reachable = list(services)
    for caller in reachable:
        for call in _get_declared_calls(view, caller):
            reachable += [
                name for name in _resolve_callees(view, caller, call) if name not in reachable
            ]
    return reachable


def has_virtual_ip(view: ClusterView, name: str, networks: Sequence[str]) -> bool:
    """Return True if a DNS name resolves to a virtual IP on these networks."""
    known = view.committed.services_by_name
    endpoints = (
        known[callee].service.spec.endpoint
        for callee in view.committed.resolve_dns_name(name, networks)
    )
    is_plain = not name.lower().startswith("tasks.")
    return is_plain and any(
        endpoint is None or endpoint.mode is EndpointMode.VIP for endpoint in endpoints
    )


def find_called_virtual_ip(view: ClusterView, service: str, passed_on: Sequence[Call] = ()) -> str:
    """Return the first DNS name that a service calls via a virtual IP, or an empty string.

    If the service is a proxy, `passed_on` has the calls that it makes for one site.
    """
    known = view.committed.services_by_name
    behind = [name for call in passed_on for name in _resolve_callees(view, service, call)]
    for caller in filter(known.__contains__, find_called_services(view, [service, *behind])):
        application = view.applications.get(caller)
        if application and application.resolve and application.resolve.is_polling:
            continue  # It calls the tasks themselves.
        own = [network.target for network in known[caller].service.spec.task.networks]
        for call in (*_get_declared_calls(view, caller), *(passed_on if caller == service else ())):
            if balanced := [name for name in call.names if has_virtual_ip(view, name, own)]:
                return str(balanced[0])
    return ""


def find_broken_dependencies(view: ClusterView, service: str) -> list[DependencyFailure]:
    """Return the dependency failures that make a service unusable.

    A service is unusable without its quorum, without disk space for its data, or without a service
    that it is required to call and can reach.
    """
    if not view.has_network_faults or not view.truth.serving[service]:
        return list(_explain_unusable_service(view, service, None, ()))
    failures = []
    for node in sorted(_find_serving_nodes(view, service)):
        failures = list(_explain_unusable_service(view, service, {node}, ()))
        if not failures:
            break
    return failures


def is_unavailable_to(view: ClusterView, caller: str, callee: str) -> bool:
    """Return True if a call from any of a service's tasks to another service would fail."""
    nodes = _find_serving_nodes(view, caller) if view.has_network_faults else ()
    sources: list[set[str] | None] = [{node} for node in sorted(nodes)] or [None]
    return any(any(_explain_unavailable_callee(view, callee, own, (caller,))) for own in sources)


def find_dependent_services(view: ClusterView, service: str) -> list[str]:
    """Return a service and all services whose `needs` lead to it, directly or transitively."""
    dependents = [service]
    for callee in dependents:
        dependents += [
            caller
            for caller, application in view.applications.items()
            if caller not in dependents
            and any(
                callee in _resolve_callees(view, caller, Call(to=name))
                for name in application.needs
            )
        ]
    return dependents


def find_unmet_needs(view: ClusterView, service: str) -> list[str]:
    """Return the names in a service's `needs` that no usable service responds to."""
    application = view.applications.get(service)
    return [
        name
        for name in (() if application is None else application.needs)
        if all(
            any(_explain_unavailable_callee(view, callee, None, (service,)))
            for callee in _resolve_callees(view, service, Call(to=name))
        )
    ]


def find_isolated_nodes(view: ClusterView, service: str) -> list[str]:
    """Return a service's nodes if each is cut off from most other nodes, or else an empty list."""
    if not view.has_network_faults:
        return []
    up = _list_running_nodes(view)
    own = sorted(_find_serving_nodes(view, service))
    reached = _select_reachable_nodes(view, own, up)
    return own if 2 * len(reached) < len(up) else []


def is_cut_off(view: ClusterView, node: str) -> bool:
    """Return True if a node can't reach most running nodes, while another node can."""
    if not view.has_network_faults:
        return False
    up = _list_running_nodes(view)

    def count_reachable(source: str) -> int:
        reached = _select_reachable_nodes(view, [source], up)
        return sum(view.can_gossip(source, target) for target in reached)

    half = len(up) / 2
    return count_reachable(node) < half and any(count_reachable(other) > half for other in up)


def _list_running_nodes(view: ClusterView) -> list[str]:
    return [name for name in view.committed.nodes_by_name if name not in view.truth.down]


def _explain_unusable_service(
    view: ClusterView, service: str, nodes: set[str] | None, callers: tuple[str, ...]
) -> Iterator[DependencyFailure]:
    """Yield the failed dependencies of a service's containers on `nodes` (None: on any node)."""
    joined = find_quorum_services(view, service)
    if joined and not any(
        has_quorum(view, node, joined) for node in nodes or _find_serving_nodes(view, service)
    ):
        yield DependencyFailure(service, f"{service} has no quorum", is_quorum_loss=True)
    if _is_out_of_space(view, service):
        yield DependencyFailure(service, f"{service} can't write to its full disk")
    callers = (*callers, service)
    for call in _get_declared_calls(view, service):
        if call.optional:
            continue
        reasons = [
            list(_explain_unavailable_callee(view, callee, nodes, callers))
            for callee in _resolve_callees(view, service, call)
        ]
        if not reasons:
            yield DependencyFailure(service, f"{service} can't find {' or '.join(call.names)}")
        elif all(reasons):
            yield from chain.from_iterable(reasons)


def _is_out_of_space(view: ClusterView, service: str) -> bool:
    """Return True if every serving container of a service needs to write to a full disk."""
    if not view.truth.full_disks:
        return False
    serving = view.truth.list_responsive_containers(service)
    return bool(serving) and all(
        container.node in view.truth.full_disks
        and view.writes_to_local_disk(service, container.task)
        and not find_known_image(container.image).proxy  # Forwarding a request writes nothing.
        for container in serving
    )


def _explain_unavailable_callee(
    view: ClusterView, callee: str, sources: set[str] | None, callers: tuple[str, ...]
) -> Iterator[DependencyFailure]:
    """Yield the reasons why a callee is unavailable from the nodes `sources`."""
    nodes = None
    if not view.truth.serving[callee]:
        yield DependencyFailure(callee, f"{callee} is down")
    elif sources is not None:
        nodes = _select_reachable_nodes(view, sources, _find_serving_nodes(view, callee))
        if not nodes:
            yield DependencyFailure(callee, f"{callers[-1]} can't reach {callee}")
    if callee not in callers:
        yield from _explain_unusable_service(view, callee, nodes or None, callers)


def _select_reachable_nodes(
    view: ClusterView, sources: Collection[str], targets: Iterable[str]
) -> set[str]:
    """Return the targets with which containers on any of the source nodes can communicate."""
    return {
        target
        for target in targets
        if target in sources
        or any(view.can_containers_communicate(source, target) for source in sources)
    }


def _get_declared_calls(view: ClusterView, service: str) -> tuple[Call, ...]:
    application = view.applications.get(service)
    return () if application is None else application.calls or ()


def _resolve_callees(view: ClusterView, caller: str, call: Call) -> list[str]:
    """Return the services that a call's names resolve to on the caller's networks."""
    known = view.committed.services_by_name
    if caller not in known:
        return []
    own = [network.target for network in known[caller].service.spec.task.networks]
    return [callee for name in call.names for callee in view.committed.resolve_dns_name(name, own)]


def _find_serving_nodes(view: ClusterView, service: str) -> set[str]:
    return {container.node for container in view.truth.list_responsive_containers(service)}
