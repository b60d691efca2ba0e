"""Checks that connections reach every container of a service, over every available route.

During the settling phase, the check opens connections itself from each node whose routing tables
are correct. A connection succeeds as soon as a container accepts it; application behavior is left
to the scenario's expectations.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.state.gossip_tables import (
    build_task_facts,
    get_ip_address,
    get_virtual_ip,
)
from simswarm.runner.state.ground_truth import Container
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.specs import Port, list_tcp_ports
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.store import Change
from simswarm.worlds.sim.traffic.exchange import Exchange, RequestContext, RequestSpec
from simswarm.worlds.sim.traffic.requests import RequestOutcome
from simswarm.worlds.sim.traffic.routing import Destination, Name, PublishedPort
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.network.disturbances import collect_gossip_tables
from tests.oracles.network.expected import (
    TABLE_RECORDS,
    Differences,
    ExpectedTables,
    get_overlay_attachments,
)

TIMEOUT: Duration = 10 * SECOND
MAX_CONTAINER_SETS = 3
"""The maximum number of times that a route is probed again because its containers changed.

The limit is needed because some services never stabilize.
"""


class _ServiceRoute(NamedTuple):
    """A route from a node to a service, through a published port or a DNS name."""

    node: str
    to: Destination
    addresses: tuple[str, ...]
    """The addresses of the target containers; a single empty address for a host port."""
    is_balanced: bool
    """True if the route selects containers round-robin, False if it selects them randomly."""

    def __str__(self) -> str:
        port = f" at port {self.to.number}" if isinstance(self.to, PublishedPort) else ""
        return f"requests from {self.node} to {self.to.name}{port}"


class RequestsSucceed(OutcomeCheck):
    """Checks that connections from every node reach all containers of each stable service."""

    rule = "requests succeed"
    record_kinds = TABLE_RECORDS

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        run.world.use_programs(run.servers.start)
        self._expected = ExpectedTables(run)
        self._entropy = Entropy(run.world.seed).fork("outcome/requests")
        self._outcomes: dict[_ServiceRoute, list[RequestOutcome]] = {}
        """Route → the outcomes collected so far in its current probe."""
        self._errors: dict[_ServiceRoute, str] = {}
        """Route → the error of its last completed probe, or "" if that probe succeeded."""
        self._versions: Counter[tuple[str, Destination]] = Counter()

    def on_committed(self, changes: Sequence[Change]) -> None:
        self._expected.on_committed(changes)

    def on_record(self, record: TraceRecord) -> None:
        self._expected.on_record(record)

    def find_unmet_condition(self) -> str:
        for route, outcomes in list(self._outcomes.items()):
            if len(outcomes) == len(route.addresses):
                self.checked += len(outcomes)
                self._errors[route] = _describe_failure(route, self._outcomes.pop(route))
        problems = []
        for route in self._find_routes():
            if route not in self._errors and route not in self._outcomes:
                self._versions[route.node, route.to] += 1
                if self._versions[route.node, route.to] > MAX_CONTAINER_SETS:
                    continue
            if error := self._errors.get(route, "have no response yet"):
                problems.append(f"{route} {error}")
                if route not in self._outcomes:
                    self._probe_route(route)
        return next(iter(problems), "")

    def _probe_route(self, route: _ServiceRoute) -> None:
        outcomes = self._outcomes[route] = []
        for _ in route.addresses:
            order = RequestSpec(
                route.node, route.to, TIMEOUT, RequestContext(), is_handshake_only=True
            )
            Exchange(self.run.servers, order, self._entropy, outcomes.append).start()

    def _find_routes(self) -> Iterator[_ServiceRoute]:
        """Yield the routes from nodes to services over which requests must currently succeed."""
        compared, tables = self._expected.compare(), collect_gossip_tables(self.run)
        by_service: defaultdict[str, list[Container]] = defaultdict(list)
        for container in self.view.truth.containers.values():
            by_service[container.service].append(container)
        for name, containers in by_service.items():
            is_stable = all(
                container.node in compared
                and container.listening
                and container.is_bound
                and self._expected.is_in_service(container)
                for container in containers
            )
            # After a paused update, the tasks of a service may have different ports and addresses.
            known = self._expected.tasks
            if is_stable and len({known[container.task].endpoint for container in containers}) == 1:
                tasks = {container.task: container.node for container in containers}
                yield from self._find_routes_to(name, tasks, tables, compared)

    def _find_routes_to(
        self,
        service: str,
        nodes: Mapping[str, str],
        tables: Mapping[str, NodeNetworks],
        compared: Mapping[str, Differences],
    ) -> Iterator[_ServiceRoute]:
        """Yield the routes to a stable service. `nodes` maps its task ids to node names."""
        targets: defaultdict[tuple[str, Destination, bool], list[Task]] = defaultdict(list)
        for id, node in nodes.items():
            task = self._expected.tasks[id]
            for port in _list_request_ports(task, "host"):
                local = PublishedPort(service, "host", port.published or port.target)
                yield _ServiceRoute(node, local, ("",), is_balanced=True)
            for key in dict.fromkeys(self._find_destinations(task)):
                targets[key].append(task)
        for (network, to, is_balanced), tasks in targets.items():
            attachments = [
                (task, attachment)
                for task in tasks
                for attachment in task.networks
                if attachment.network_id == network
            ]
            addresses = tuple(sorted(get_ip_address(attachment) for _, attachment in attachments))
            subjects = {fact.subject for pair in attachments for fact in build_task_facts(*pair)}
            virtual_ip = get_virtual_ip(tasks[0], network) if is_balanced else ""
            for node in compared:
                if own := tables[node].get_source_address(network):
                    is_known = _are_tables_correct(
                        compared[node], network, {own, *subjects, *addresses}
                    )
                    if is_known and tables[node].discovery.endpoints_at(network, virtual_ip):
                        self.exempt(Quirk.ADDRESS_CLAIMED_TWICE)
                    elif is_known and all(
                        _are_tables_correct(compared[nodes[task.id]], network, {own})
                        for task in tasks
                    ):
                        yield _ServiceRoute(node, to, addresses, is_balanced)

    def _find_destinations(self, task: Task) -> Iterator[tuple[str, Destination, bool]]:
        """Yield (network id, destination, is load-balanced) for each way to address a task."""
        service = task.service_name
        for attachment in get_overlay_attachments(task):
            network = attachment.network_id
            if attachment.is_ingress:
                for port in _list_request_ports(task, "ingress"):
                    yield network, PublishedPort(service, "ingress", port.published), True
                continue
            is_balanced = bool(get_virtual_ip(task, network))
            if self.view.committed.resolve_dns_name(service, (network,)) == [service]:
                yield network, Name(service, (network,)), is_balanced
                yield network, Name(f"tasks.{service}", (network,)), False


def _list_request_ports(task: Task, mode: str) -> list[Port]:
    ports = list_tcp_ports(task.endpoint.ports if task.endpoint else ())
    return [port for port in ports if port.mode == mode]


def _are_tables_correct(comparison: Differences, network: str, entry_keys: set[str]) -> bool:
    """Return True if a node's routing entries for the given addresses, ports and names are correct.

    A difference that a Docker quirk explains also counts as incorrect.
    """
    differences = (*comparison.missing, *comparison.wrong, *comparison.exemptions)
    return not any(fact.network == network and fact.subject in entry_keys for fact in differences)


def _describe_failure(route: _ServiceRoute, outcomes: Sequence[RequestOutcome]) -> str:
    """Describe the failure of a probe (one request per address), or return "" on success."""
    for outcome in outcomes:
        if outcome.error:
            return f"fail: {outcome.error} ({outcome.cause})"
        if outcome.route.address not in route.addresses:
            return f"reach {outcome.task} at {outcome.route.address}"
    reached = {outcome.route.address for outcome in outcomes}
    if route.is_balanced and len(reached) < len(route.addresses):
        return f"reach only {len(reached)} of the service's {len(route.addresses)} containers"
    return ""
