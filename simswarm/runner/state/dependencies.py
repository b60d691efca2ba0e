"""Follows the `calls` and quorums of `applications`, to tell without requests if a service works.

Not here: what a request really meets on its way (`worlds/sim/traffic/`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.runner.state.quorum import has_quorum, quorum_of
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model.applications import Call
from simswarm.swarm.model.specs import EndpointMode


def called_services(view: ClusterView, services: Iterable[str]) -> list[str]:
    """Return these services, and all that they call directly or through others."""
    found = list(services)
    for caller in found:
        for call in _calls(view, caller):
            found += [name for name in _callees(view, caller, call) if name not in found]
    return found


def has_virtual_ip(view: ClusterView, name: str, networks: Sequence[str]) -> bool:
    """True if DNS answers a name with a virtual IP on these networks."""
    known = view.committed.services_by_name
    endpoints = (
        known[one].service.spec.endpoint for one in view.committed.services_named(name, networks)
    )
    is_plain = not name.lower().startswith("tasks.")
    return is_plain and any(one is None or one.mode is EndpointMode.VIP for one in endpoints)


def called_virtual_ip(view: ClusterView, service: str, upstream: str = "") -> str:
    """Return a name whose virtual IP a request to a service passes later; empty if there is none.

    If the service is a proxy, it passes the request on to the name `upstream`.
    """
    known = view.committed.services_by_name
    passed_on: tuple[Call, ...] = (Call(to=upstream),) if upstream else ()
    behind = [name for call in passed_on for name in _callees(view, service, call)]
    for caller in filter(known.__contains__, called_services(view, [service, *behind])):
        application = view.applications.get(caller)
        if application is not None and isinstance(application.resolve, int):
            continue  # It calls the tasks themselves.
        own = [network.target for network in known[caller].service.spec.task.networks]
        for call in (*_calls(view, caller), *(passed_on if caller == service else ())):
            if balanced := [name for name in call.names if has_virtual_ip(view, name, own)]:
                return str(balanced[0])
    return ""


def broken_dependency(view: ClusterView, service: str, callers: tuple[str, ...] = ()) -> str:
    """Return why a service can't answer whatever its own containers do, such as `db is down`.

    It can't without its quorum, or without a service that it must call. Empty if it can.
    """
    joined = quorum_of(view, service)
    if joined and not any(has_quorum(view, one, joined) for one in _answering_nodes(view, service)):
        return f"{service} has no quorum"
    callers = (*callers, service)
    for call in _calls(view, service):
        if call.optional:
            continue
        reasons = list(_reasons(view, _callees(view, service, call), callers))
        if all(reasons):
            return reasons[0] if reasons else f"{service} can't find {' or '.join(call.names)}"
    return ""


def _reasons(view: ClusterView, callees: Iterable[str], callers: tuple[str, ...]) -> Iterator[str]:
    """Yield for each callee why it doesn't answer; empty if it does."""
    for name in callees:
        if not view.truth.answering[name]:
            yield f"{name} is down"
        else:
            yield "" if name in callers else broken_dependency(view, name, callers)


def _calls(view: ClusterView, service: str) -> tuple[Call, ...]:
    application = view.applications.get(service)
    return () if application is None else application.calls or ()


def _callees(view: ClusterView, caller: str, call: Call) -> list[str]:
    """Return the services that the names of a call mean on the networks of the caller."""
    known = view.committed.services_by_name
    if caller not in known:
        return []
    own = [network.target for network in known[caller].service.spec.task.networks]
    return [one for name in call.names for one in view.committed.services_named(name, own)]


def _answering_nodes(view: ClusterView, service: str) -> set[str]:
    containers = view.truth.containers.values()
    return {
        one.node for one in containers if one.service == service and one.healthy and one.listening
    }
