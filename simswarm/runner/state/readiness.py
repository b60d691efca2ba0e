"""Says why a swarm isn't ready for its customers yet. `begin: converged` and `patch` wait for that.

Not here: the expectation `converged`, which asks neither for servers that listen nor for the nodes'
tables (`runner/expectations/converged.py`).
"""

from __future__ import annotations

from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.gossip_tables import first_difference
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.model.objects import TaskState
from simswarm.swarm.model.specs import RestartCondition


def unready_services(view: ClusterView) -> dict[str, str]:
    """Return a sentence for each service whose tasks don't all run and listen, by its name.

    A job must be complete. A container whose image has `listen: never` only needs to run.
    """
    silent = {
        container.service: container
        for container in view.truth.containers.values()
        if not container.listening and view.is_server(container.image)
    }
    found = {}
    for name, service in sorted(view.committed.services_by_name.items()):
        if service.updating:
            found[name] = f"{name} is being updated"
        elif _has_run_once(view, service):
            continue
        elif not view.is_settled(service) or _lacks_node_tasks(view, service):
            found[name] = f"{name} is not complete" if service.is_job else f"{name} hasn't settled"
        elif name in silent:
            found[name] = f"{name} doesn't listen on {silent[name].node}"
    return found


def _has_run_once(view: ClusterView, service: ServiceFacts) -> bool:
    """True if a service is used as a job: its tasks have exited with 0 and aren't restarted."""
    task, states = service.service.spec.task, [one.status.state for one in service.tasks.values()]
    if service.is_job or task.restart is None or task.restart.condition is RestartCondition.ANY:
        return False
    is_over = not service.wanted and states.count(TaskState.COMPLETE) >= max(1, service.desired)
    return is_over and view.ends_by_itself(service)


def _lacks_node_tasks(view: ClusterView, service: ServiceFacts) -> bool:
    """True if a global service or job has fewer tasks than eligible nodes. The managers' own count
    leaves out tasks that aren't created yet, or have ended and aren't restarted."""
    if not service.has_node_tasks:
        return False
    eligible = sum(facts.is_eligible(service) for facts in view.committed.nodes.values())
    return service.desired < eligible


def stale_tables(view: ClusterView) -> str:
    """Describe the first node whose tables differ from the running containers; empty if none does,
    or if the nodes don't gossip."""
    for node in view.nodes:
        if view.gossip_tables(node) is not None and (wrong := first_difference(view, node)):
            return f"the tables of {node} are not up to date ({wrong})"
    return ""


def unknown_member(view: ClusterView) -> str:
    """Describe a node that has missed that another one joined a network; empty if none has.

    If it joined that network too, it would ignore the other's entries until the next full sync.
    """
    found = {node: view.gossip_tables(node) for node in view.nodes}
    databases = {node: tables.gossip.db for node, tables in found.items() if tables is not None}
    for member, own in databases.items():
        joined = [network for network, peers in own.peers.items() if own.name in peers]
        for node, database in databases.items():
            if any(own.name not in database.peers.get(network, ()) for network in joined):
                return f"{node} doesn't know all networks of {member}"
    return ""
