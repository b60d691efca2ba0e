"""Gives the simulated application servers access to their settings and to service discovery.

The servers are implemented in `worlds/sim/traffic/servers.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Literal

from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.quorum import find_quorum_services, has_quorum
from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic.polling import TaskDiscovery
from simswarm.runner.traffic.router_table import CurrentRouterTable
from simswarm.runner.traffic.spec_cache import SpecCache
from simswarm.scenario.grammar.targets import serialize_target
from simswarm.scenario.model import applications as model
from simswarm.scenario.programs.call_plans import plan_calls
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.scenario.programs.polling import Polling
from simswarm.scenario.programs.traefik.backends import find_only_port
from simswarm.swarm.base.time import Duration
from simswarm.swarm.model.networks import DEFAULT_MTU, Attachment
from simswarm.swarm.model.objects import TaskState
from simswarm.worlds.sim.traffic.applications import Application
from simswarm.worlds.sim.traffic.routing import PublishedPort


class ServiceDirectory:
    """Looks up the services of a run for the simulated servers; implements `Directory`."""

    def __init__(self, view: ClusterView, inferred: InferenceResult) -> None:
        self._view = view
        self._inferred = inferred
        self._selectors = {
            serialize_target(flow.to): flow for flow in inferred.flows if flow.service is None
        }
        self._pollers = {name: inferred.find_poller(name) for name in inferred.applications}
        self._find_only_port = SpecCache(find_only_port)

    def application(self, service: str) -> Application:
        """Return the application model of a service: its calls, timeouts and capacity."""
        settings = self._inferred.applications.get(service, model.Application())
        plan = plan_calls(self._inferred, service)
        needs = settings.needs
        return Application(
            takes=settings.takes or model.TAKES,
            needs_timeout=settings.needs_timeout or model.NEEDS_TIMEOUT,
            calls=plan.calls,
            sites=plan.sites,
            cached_names=plan.cached_names,
            needs_to_start=tuple(name for name in needs if needs[name] == "exit"),
            needs_for_health=tuple(name for name in needs if needs[name] == "unhealthy"),
            capacity=settings.capacity,
            resolve=self._get_resolve_mode(service, settings.resolve),
            retries=settings.retries or 0,
            quorum=find_quorum_services(self._view, service),
        )

    def _get_resolve_mode(
        self, service: str, resolve: model.Resolve | None
    ) -> Literal["always", "once"] | Duration:
        if polling := self.find_polling(service):
            return polling.interval
        return (resolve and resolve.every) or "always"

    def find_polling(self, service: str) -> Polling | None:
        """Return the settings with which a service's new tasks poll, or None if they use DNS."""
        poller = self._pollers.get(service)
        if poller is None:
            return None
        facts = self._view.committed.services_by_name.get(service)
        return poller.configure(poller.service.spec if facts is None else facts.service.spec)

    def attachments(self, service: str, task: str) -> Sequence[Attachment]:
        """Return the network attachments of the task with the given id."""
        found = self._view.committed.find_task(service, task)
        return () if found is None else found.networks

    def find_target_port(self, service: str, task: str, published: PublishedPort) -> int | None:
        """Return the port of a task's container to which a published port leads, if any."""
        found = self._view.committed.find_task(service, task)
        for port in () if found is None or found.endpoint is None else found.endpoint.ports:
            is_match = (port.mode, port.published or port.target) == (
                published.mode,
                published.number,
            )
            if is_match and port.protocol == "tcp":
                return port.target
        return None

    def find_labelled_port(self, service: str) -> int | None:
        """Return the port that a service's labels tell a proxy to use, if there is exactly one."""
        facts = self._view.committed.services_by_name.get(service)
        return None if facts is None else self._find_only_port(facts.service.spec)

    def writes_to_local_disk(self, service: str, task: str) -> bool:
        """Return True if a service has `state: volume`, unless all of its task's data is remote."""
        return self._view.writes_to_local_disk(service, task)

    def is_stopping(self, service: str, task: str) -> bool:
        """Return True if a task is unknown, or its desired state is past `running`."""
        found = self._view.committed.find_task(service, task)
        return found is None or found.desired_state > TaskState.RUNNING

    def select_services(self, name: str) -> Sequence[str]:
        """Return the services that match a selector; a plain service name matches itself."""
        flow = self._selectors.get(name)
        if flow is None:
            return (name,)
        services = self._view.committed.services_by_name
        return [name for name in sorted(services) if flow.selects(services[name].service.spec)]

    def resolve_service_name(self, name: str, networks: Sequence[str] | None) -> str:
        """Resolve a DNS name to a service, on the given networks or (with None) on any network.

        Return the name itself if no service has it.
        """
        name = name.removeprefix("tasks.")
        if name in self._view.committed.services_by_name:
            return name
        return next(iter(self._view.committed.resolve_dns_name(name, networks)), name)

    def create_discovery(
        self, service: str, node: str, networks: Sequence[str]
    ) -> TaskDiscovery | None:
        """Return the view of a task on this node and these networks; None if it doesn't poll."""
        polling = self.find_polling(service)
        if polling is None:
            return None
        flows = [flow for flow in self._inferred.flows if flow.through == service]
        table = None
        if polling.provider is not None:
            table = CurrentRouterTable(self._view.committed, polling.provider, service)
        return TaskDiscovery(
            view=self._view,
            services=self._inferred.services,
            polling=polling,
            classify=SpecCache(polling.classify),
            proxy=service,
            node=node,
            networks=networks,
            find_services=partial(self._find_services, networks),
            upstreams={serialize_target(flow.to) for flow in flows},
            table=table,
        )

    def _find_services(self, networks: Sequence[str], name: str) -> list[ServiceFacts]:
        known = self._view.committed.services_by_name
        names = (self.resolve_service_name(match, networks) for match in self.select_services(name))
        return [known[service] for service in names if service in known]

    def has_quorum(self, node: str, services: Sequence[str]) -> bool:
        """Return True if a node reaches a majority of the members of these services."""
        return has_quorum(self._view, node, services)

    def mtu(self, network: str) -> int:
        """Return an overlay network's maximum transmission unit (MTU)."""
        found = self._view.committed.networks.get(network)
        return DEFAULT_MTU if found is None else found.spec.mtu
