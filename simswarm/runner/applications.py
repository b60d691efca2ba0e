"""Gives the simulated servers their applications, and what the managers know of services.

Not here: what a server does with them (`worlds/sim/traffic/servers.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.quorum import has_quorum, quorum_of
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import write_target
from simswarm.scenario.inference import Inferred
from simswarm.scenario.model import applications as model
from simswarm.swarm.model.networks import DEFAULT_MTU, Attachment
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.worlds.sim.traffic.applications import Application, Call
from simswarm.worlds.sim.traffic.routing import Address


class ServiceDirectory:
    """The services of one run. Its methods are those of `Directory`."""

    def __init__(self, view: ClusterView, inferred: Inferred) -> None:
        self._view, self._inferred = view, inferred
        self._selectors = {
            write_target(flow.to): flow for flow in inferred.flows if flow.service is None
        }

    def application(self, service: str) -> Application:
        """Return the behaviour of a service's tasks."""
        written = self._inferred.applications.get(service, model.Application())
        calls = {
            call.names: Call(call.names, call.timeout, call.connections == "kept", call.optional)
            for call in written.calls or ()
        }
        flows = [flow for flow in self._inferred.flows if flow.through == service]
        upstreams = dict.fromkeys(write_target(flow.to) for flow in flows)
        needs = written.needs
        return Application(
            takes=written.takes or model.TAKES,
            needs_timeout=written.needs_timeout or model.NEEDS_TIMEOUT,
            calls=tuple(calls[call.names] for call in written.calls or ()),
            upstreams=tuple(calls.get((name,), Call((name,))) for name in upstreams),
            needs_to_start=tuple(name for name in needs if needs[name] == "exit"),
            needs_for_health=tuple(name for name in needs if needs[name] == "unhealthy"),
            capacity=written.capacity,
            resolve=written.resolve or "always",
            retries=written.retries,
            quorum=quorum_of(self._view, service),
        )

    def attachments(self, service: str, task: str) -> Sequence[Attachment]:
        """Return the networks of a task, by its id."""
        found = self._task(service, task)
        return () if found is None else found.networks

    def is_stopping(self, service: str, task: str) -> bool:
        """True if the managers have ordered a task to stop, by its id."""
        found = self._task(service, task)
        return found is None or found.desired_state > TaskState.RUNNING

    def _task(self, service: str, id: str) -> Task | None:
        facts = self._view.committed.services_by_name.get(service)
        return None if facts is None else facts.tasks.get(id)

    def selected(self, name: str) -> Sequence[str]:
        """Return the services that a selector matches now; for any other name, only itself."""
        flow = self._selectors.get(name)
        if flow is None:
            return (name,)
        services = self._view.committed.services_by_name
        return [name for name in sorted(services) if flow.selects(services[name].service.spec)]

    def service_named(self, name: str, networks: Sequence[str] | None) -> str:
        """Return the service that has a name on these networks (None: on any); the name itself if
        none has."""
        name = name.removeprefix("tasks.")
        if name in self._view.committed.services_by_name:
            return name
        return next(iter(self._view.committed.services_named(name, networks)), name)

    def running_tasks(self, name: str, node: str, networks: Sequence[str]) -> list[Address] | None:
        """Ask the managers from a node for the tasks behind a name or selector.

        Returns:
            Their addresses on these networks; None if the managers don't answer.
        """
        view, leader = self._view, self._view.truth.leader
        reaches_leader = node == leader or (bool(leader) and view.can_talk(node, leader))
        if not (view.truth.is_up(node) and reaches_leader and view.has_working_leader()):
            return None
        services = (self.service_named(one, networks) for one in self.selected(name))
        known = view.committed.services_by_name
        return [
            address
            for service in services
            if service in known
            for address in _addresses(known[service], networks)
        ]

    def has_quorum(self, node: str, services: Sequence[str]) -> bool:
        """True if a node reaches a majority of the members of these services."""
        return has_quorum(self._view, node, services)

    def mtu(self, network: str) -> int:
        """Return the size of the largest packet that a network sends between nodes."""
        found = self._view.committed.networks.get(network)
        return DEFAULT_MTU if found is None else found.spec.mtu


def _addresses(service: ServiceFacts, networks: Sequence[str]) -> Iterator[Address]:
    """Yield an address of each task that runs and should run, as Traefik selects them."""
    for task in service.tasks.values():
        shared = [one for one in task.networks if one.network_id in networks and one.addresses]
        if shared and task.status.state == task.desired_state == TaskState.RUNNING:
            address = shared[0].addresses[0].partition("/")[0]
            yield Address(service.name, shared[0].network_id, address)
