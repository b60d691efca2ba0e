"""Follows the `calls` and quorums of `applications`, to tell without requests if a service works.

Not here: what a request really meets on its way (`worlds/sim/traffic/`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.runner.state.quorum import has_quorum, quorum_of
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model.applications import Call


def called_services(view: ClusterView, services: Iterable[str]) -> list[str]:
    """Return these services, and all that they call directly or through others."""
    found = list(services)
    for caller in found:
        for call in _calls(view, caller):
            found += [name for name in _callees(view, caller, call) if name not in found]
    return found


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
