"""Keep stand-ins informed of what they can't see from their containers.

That is the managers' list of tasks for a proxy that polls, the services that a selector matches,
and whether a quorum has its majority. They follow from the observed state by the simulation's
rules, so a stand-in needs no access to Docker's API.
"""

from __future__ import annotations

from typing import Any

from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.runner.applications import ServiceDirectory
from simswarm.runner.state.quorum import quorum_of
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import write_target
from simswarm.scenario.inference import Inferred
from simswarm.scenario.model.applications import Application
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.swarm.node.networks import INGRESS
from simswarm.worlds.live.guest.orders import UseOutlook
from simswarm.worlds.live.stand_in.role import Outlook

PERIOD: Duration = 100 * MILLISECOND


class Outlooks:
    """The outlook of each service that needs one, on each node."""

    def __init__(self, world: RealTimeWorld[Any], view: ClusterView, inferred: Inferred) -> None:
        self._world, self._view, self._inferred = world, view, inferred
        self._directory = ServiceDirectory(view, inferred)
        self._sent: dict[tuple[str, str], Outlook] = {}
        """By node and service."""

    def begin(self) -> None:
        """Send the hosts each change from now on."""
        if self._inferred.applications or self._inferred.flows:
            self._world.env.call_in(PERIOD, self._send_changes, None)

    def _send_changes(self, _: None) -> None:
        fleet = self._world.fleet
        if fleet is None:
            return
        for service in self._view.committed.services_by_name:
            for node in self._world.hosts:
                outlook = self.of(service, node)
                if outlook != self._sent.get((node, service), Outlook()):
                    self._sent[node, service] = outlook
                    fleet.tell(node, UseOutlook(service, outlook))
        self._world.env.call_in(PERIOD, self._send_changes, None)

    def of(self, service: str, node: str) -> Outlook:
        """Return what the tasks of a service on a node would find now."""
        written = self._inferred.applications.get(service, Application())
        flows = [flow for flow in self._inferred.flows if flow.through == service]
        selectors = [write_target(flow.to) for flow in flows if flow.service is None]
        names = [name for call in written.calls or () for name in call.names]
        names += [write_target(flow.to) for flow in flows]
        quorum = quorum_of(self._view, service)
        return Outlook(
            {selector: self._directory.selected(selector) for selector in selectors},
            self._tasks(names, service, node) if isinstance(written.resolve, int) else None,
            not quorum or self._directory.has_quorum(node, quorum),
        )

    def _tasks(
        self, names: list[str], service: str, node: str
    ) -> dict[str, list[tuple[str, str]]] | None:
        tasks = self._view.committed.services_by_name[service].tasks.values()
        networks = [
            one.network_id for task in tasks for one in task.networks if one.name != INGRESS
        ]
        found = {}
        for name in names:
            running = self._directory.running_tasks(name, node, networks)
            if running is None:
                return None
            found[name] = [(task.name, task.address) for task in running]
        return found
