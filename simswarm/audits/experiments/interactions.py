"""Finds the services that can change the outcome of an experiment on one service.

Such an experiment runs only these services. Otherwise the cost of an audit would grow with the
square of the number of services.

Invariant: when in doubt, a service is included. Leaving it out could hide a finding.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from simswarm.audits.experiments.observation import Observation
from simswarm.audits.services.profiles import Profile
from simswarm.audits.services.routes import Route
from simswarm.scenario.loading.node_traits import (
    get_max_tasks_per_node,
    get_resource_amounts,
    host_ports,
)
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.inference import find_service_references
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.traefik.routers import list_contributors
from simswarm.swarm.model.specs import UpdateOrder


@dataclass(slots=True, eq=False, repr=False)
class Interactions:
    """The ways in which the services of one stack affect each other."""

    scenario: Scenario
    services: Services
    profiles: Mapping[str, Profile]

    def find_involved(self, service: str, route: Route | None = None) -> frozenset[str]:
        """Return a service and all services that decide where and whether its tasks can run.

        Args:
            service: The service's name.
            route: The route of the experiment's requests, if it sends any. The services that
                handle them are included in the same way.
        """
        queue = [service, *(self._list_request_handlers(route) if route else ())]
        involved: set[str] = set()
        for name in queue:
            if name not in involved:
                involved.add(name)
                queue += self._list_neighbors(self.profiles[name])
        return frozenset(involved)

    def find_involved_in_flow(self, flow: Flow, path: Sequence[str]) -> frozenset[str]:
        """Return the same for all services on a flow's path, and for those that provide routes."""
        names = (*path, *self._list_route_providers(flow, path))
        return frozenset(other for name in names for other in self.find_involved(name))

    def may_lack_capacity(self, service: str, baseline: Observation | None) -> bool:
        """Return True if reservations may delay or block an update of a service.

        Only `start-first` needs capacity beyond that which the service already has.
        """
        profile = self.profiles[service]
        extra_tasks = [
            min(config.parallelism or profile.tasks, profile.tasks)
            for config in (profile.spec.update, profile.spec.rollback)
            if config is not None and config.order == UpdateOrder.START_FIRST
        ]
        reserved = get_resource_amounts(profile.spec.task.reservations)
        if not extra_tasks or not any(reserved.values()):
            return False
        if baseline is None:
            return True
        spare_tasks = [
            min(free.get(kind, 0) // amount for kind, amount in reserved.items() if amount)
            for node, free in self._compute_free_resources(baseline).items()
            if node in profile.nodes
        ]
        if not profile.is_replicated or get_max_tasks_per_node(profile.spec):
            return 0 in spare_tasks  # A new task may have no choice of node.
        return sum(spare_tasks) < max(extra_tasks)

    def _compute_free_resources(self, baseline: Observation) -> dict[str, Counter[str]]:
        free = {
            machine.name: Counter(get_resource_amounts(machine.description.resources))
            for machine in self.scenario.cluster.machines
        }
        for name, profile in self.profiles.items():
            for node in baseline.services[name].nodes:
                free[node] -= Counter(get_resource_amounts(profile.spec.task.reservations))
        return free

    def _list_neighbors(self, profile: Profile) -> Iterator[str]:
        """Yield a service's quorum, the services that it needs, and its rivals for a host port."""
        yield from profile.quorum
        yield from self._resolve(self.scenario.applications.get(profile.name, Application()).needs)
        if ports := host_ports(profile.spec):
            for other in self.profiles.values():
                if ports & host_ports(other.spec) and set(profile.nodes) & set(other.nodes):
                    yield other.name

    def _list_request_handlers(self, route: Route) -> Iterator[str]:
        """Yield the services that send, forward or answer the requests of a route."""
        flow = Flow.model_validate(route.flow)
        yield from route.path
        yield from self._resolve(filter(None, (flow.service, flow.through, flow.source)))
        for settings in route.applications.values():
            for call in Application.model_validate(settings).calls or ():
                yield from self._resolve(call.names)
        yield from self._list_route_providers(flow, route.path[:-1])

    def _list_route_providers(self, flow: Flow, callers: Iterable[str]) -> Iterator[str]:
        """Yield the services from which the callers on a flow's path learn their routes."""
        if flow.through is not None:
            # Traefik has a middleware only while the service that defines it runs.
            everyone = [profile.spec for profile in self.profiles.values()]
            for name in self._resolve(filter(None, (flow.service,))):
                yield from list_contributors(self.profiles[name].spec, everyone)
        # A proxy may discover its backends through a service that has the Docker socket.
        socket_proxies = self.services.socket_proxies
        for name in callers:
            mentions = find_service_references(self.profiles[name].spec, self.services)
            yield from self._resolve(socket_proxies & {mention.host for mention in mentions})

    def _resolve(self, hosts: Iterable[str]) -> Iterator[str]:
        """Yield the name of each service that has one of these names or aliases."""
        for host in hosts:
            yield from (service.name for service in self.services.find_by_name_or_alias(host))
