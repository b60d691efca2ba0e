"""Send stub containers the swarm state that they can't observe from inside a container.

This state, a `SwarmView`, consists of the managers' task list for a proxy that polls, the services
that a selector matches, and whether a quorum has its majority. It is derived from the observed
state by the simulation's rules, so a stub needs no access to Docker's API.
"""

from __future__ import annotations

from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.runner.state.quorum import find_quorum_services
from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic.applications import ServiceDirectory
from simswarm.scenario.grammar.targets import serialize_target
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.worlds.live.guest.commands import UseSwarmView
from simswarm.worlds.live.stub.role import SwarmView
from simswarm.worlds.sim.traffic.routing import Address

PERIOD: Duration = 100 * MILLISECOND


class Outlooks:
    """Periodically sends each host the swarm state that its stub containers depend on."""

    def __init__(self, world: RealTimeWorld, view: ClusterView, inferred: InferenceResult) -> None:
        self._world = world
        self._view = view
        self._inferred = inferred
        self._directory = ServiceDirectory(view, inferred)
        self._sent: dict[tuple[str, str], SwarmView] = {}
        """The state that was sent last, by (node, service)."""

    def begin(self) -> None:
        """Start sending state changes to the hosts, if the scenario has applications or traffic."""
        if self._inferred.applications or self._inferred.flows:
            self._world.env.call_in(PERIOD, self._send_state_changes_to_hosts, None)

    def _send_state_changes_to_hosts(self, _: None) -> None:
        fleet = self._world.fleet
        if fleet is None:
            return
        for service in self._view.committed.services_by_name:
            for node in self._world.hosts:
                outlook = self.of(service, node)
                if outlook != self._sent.get((node, service), SwarmView()):
                    self._sent[node, service] = outlook
                    fleet.tell(node, UseSwarmView(service, outlook))
        self._world.env.call_in(PERIOD, self._send_state_changes_to_hosts, None)

    def of(self, service: str, node: str) -> SwarmView:
        """Return the swarm state that is currently visible to a service's tasks on a node."""
        written = self._inferred.applications.get(service, Application())
        flows = [flow for flow in self._inferred.flows if flow.through == service]
        selectors = [serialize_target(flow.to) for flow in flows if flow.service is None]
        quorum = find_quorum_services(self._view, service)
        return SwarmView(
            {selector: self._directory.select_services(selector) for selector in selectors},
            self._resolve_tasks_by_name(service, node)
            if written.resolve and written.resolve.is_polling
            else None,
            not quorum or self._directory.has_quorum(node, quorum),
        )

    def _resolve_tasks_by_name(
        self, service: str, node: str
    ) -> dict[str, list[tuple[str, str]]] | None:
        tasks = self._view.committed.services_by_name[service].tasks.values()
        networks = [
            network.network_id
            for task in tasks
            for network in task.networks
            if not network.is_ingress
        ]
        discovery = self._directory.create_discovery(service, node, networks)
        if discovery is None or all(discovery.list_poll_failures()):
            return None
        # `container_support.py` rejects scenarios in which the choice of a candidate matters.
        return {
            name: [
                (to.name, to.address if isinstance(to, Address) else "")
                for to, *_ in discovery.list_backends(name)
            ]
            for name in self._directory.application(service).cached_names
        }
