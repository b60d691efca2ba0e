"""Determines whether a swarm is ready to serve clients, and explains why if it is not.

`begin: converged` and the `patch` action wait for readiness.

The `converged` expectation (`runner/expectations/converged.py`) is weaker: it requires neither
listening servers nor up-to-date routing tables.
"""

from __future__ import annotations

from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.gossip_tables import describe_first_difference
from simswarm.runner.state.view import ClusterView


def find_unready_services(view: ClusterView) -> dict[str, str]:
    """Return an explanation for each service whose tasks aren't all running and listening.

    Jobs and one-off commands must be complete. A container without a server only needs to run.
    """
    not_listening = {
        container.service: container
        for container in view.truth.containers.values()
        if view.awaits_server(container)
    }
    reasons = {}
    for name, service in sorted(view.committed.services_by_name.items()):
        if service.updating:
            reasons[name] = f"{name} is being updated"
        elif _has_exited_as_forecast(view, service):
            continue
        elif not view.is_settled(service) or service.desired < view.committed.count_slots(service):
            runs_once = service.is_job or view.is_one_shot(service)
            reasons[name] = f"{name} is not complete" if runs_once else f"{name} hasn't settled"
        elif name in not_listening:
            reasons[name] = f"{name} doesn't listen on {not_listening[name].node}"
    return reasons


def _has_exited_as_forecast(view: ClusterView, service: ServiceFacts) -> bool:
    """Return True if a service has completed, and its command or its image says that it would."""
    return (
        not service.is_job
        and view.has_completed(service)
        and view.forecast(service.service.spec).exit_code == 0
    )


def describe_stale_tables(view: ClusterView) -> str:
    """Describe the first node whose routing tables are out of date, or return "" if none is."""
    for node in view.nodes:
        if view.gossip_tables(node) is not None and (
            wrong := describe_first_difference(view, node)
        ):
            return f"the tables of {node} are not up to date ({wrong})"
    return ""


def describe_missed_join(view: ClusterView) -> str:
    """Describe a node that is unaware that a peer joined a network; empty if there is none.

    If the node joined that network too, it would ignore the peer's entries until the next full
    sync.
    """
    all_tables = {node: view.gossip_tables(node) for node in view.nodes}
    databases = {
        node: tables.gossip.db for node, tables in all_tables.items() if tables is not None
    }
    for member, own in databases.items():
        joined = [network for network, peers in own.peers.items() if own.name in peers]
        for node, database in databases.items():
            if any(own.name not in database.peers.get(network, ()) for network in joined):
                return f"{node} is unaware of a network that {member} has joined"
    return ""
