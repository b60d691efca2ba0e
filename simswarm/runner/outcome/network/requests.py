"""Checks that requests reach every container of a service, by every way that leads there.

The check opens the connections itself while the swarm settles, from each node whose tables are
right. A connection that a container accepts has succeeded: what an application does with a request
is up to the scenario.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import all_tables
from simswarm.runner.outcome.network.expected import (
    TABLE_RECORDS,
    Differences,
    ExpectedTables,
    overlays_of,
    port_number,
)
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.state.gossip_tables import (
    address_of,
    ingress_ports,
    task_facts,
    virtual_ip_of,
)
from simswarm.runner.state.ground_truth import Container
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.objects import Task
from simswarm.swarm.node.networks import INGRESS, NodeNetworks
from simswarm.swarm.store import Change
from simswarm.worlds.sim.traffic.exchange import Exchange, Order, Origin
from simswarm.worlds.sim.traffic.requests import Outcome
from simswarm.worlds.sim.traffic.routing import Destination, Name, PublishedPort

TIMEOUT: Duration = 10 * SECOND
MOST_VERSIONS = 3
"""A way is tried for so many different sets of containers; some services never come to rest."""


class _Way(NamedTuple):
    """A way from a node to a service."""

    node: str
    to: Destination
    addresses: tuple[str, ...]
    """Those of the containers that it leads to; one empty address for a host port."""
    is_balanced: bool
    """True if it leads to each of them in turn, False if to a random one."""

    def __str__(self) -> str:
        port = f" at port {self.to.number}" if isinstance(self.to, PublishedPort) else ""
        return f"requests from {self.node} to {self.to.name}{port}"


class RequestsSucceed(OutcomeCheck):
    """In the end, requests from every node reach all containers of each service that is at rest."""

    rule = "requests succeed"
    record_kinds = TABLE_RECORDS

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        run.world.use_programs(run.servers.start)
        self._expected = ExpectedTables(run)
        self._entropy = Entropy(run.world.seed).fork("outcome/requests")
        self._outcomes: dict[_Way, list[Outcome]] = {}
        """Those of the last attempt."""
        self._errors: dict[_Way, str] = {}
        """Of the last attempt that has ended; empty if it has succeeded."""
        self._versions: Counter[tuple[str, Destination]] = Counter()

    def on_committed(self, changes: Sequence[Change]) -> None:
        self._expected.on_committed(changes)

    def on_record(self, record: TraceRecord) -> None:
        self._expected.on_record(record)

    def missing(self) -> str:
        for way, outcomes in list(self._outcomes.items()):
            if len(outcomes) == len(way.addresses):
                self.checked += len(outcomes)
                self._errors[way] = _error(way, self._outcomes.pop(way))
        lacks = []
        for way in self._ways():
            if way not in self._errors and way not in self._outcomes:
                self._versions[way.node, way.to] += 1
                if self._versions[way.node, way.to] > MOST_VERSIONS:
                    continue
            if error := self._errors.get(way, "have no answer yet"):
                lacks.append(f"{way} {error}")
                if way not in self._outcomes:
                    self._send(way)
        return next(iter(lacks), "")

    def _send(self, way: _Way) -> None:
        outcomes = self._outcomes[way] = []
        for _ in way.addresses:
            order = Order(way.node, way.to, TIMEOUT, Origin(), is_handshake_only=True)
            Exchange(self.run.servers, order, self._entropy, outcomes.append).start()

    def _ways(self) -> Iterator[_Way]:
        """Yield the ways that must work now."""
        compared, tables = self._expected.compare(), all_tables(self.run)
        by_service: defaultdict[str, list[Container]] = defaultdict(list)
        for container in self.view.truth.containers.values():
            by_service[container.service].append(container)
        for name, containers in by_service.items():
            is_at_rest = all(
                one.node in compared
                and one.listening
                and one.is_bound
                and self._expected.is_in_service(one)
                for one in containers
            )
            # After a paused update, the tasks of a service may have different ports and addresses.
            known = self._expected.tasks
            if is_at_rest and len({known[one.task].endpoint for one in containers}) == 1:
                tasks = {one.task: one.node for one in containers}
                yield from self._ways_to(name, tasks, tables, compared)

    def _ways_to(
        self,
        service: str,
        nodes: Mapping[str, str],
        tables: Mapping[str, NodeNetworks],
        compared: Mapping[str, Differences],
    ) -> Iterator[_Way]:
        """Yield the ways to a service at rest. `nodes`: those of its tasks, by id."""
        targets: defaultdict[tuple[str, Destination, bool], list[Task]] = defaultdict(list)
        for id, node in nodes.items():
            task = self._expected.tasks[id]
            for port in task.endpoint.ports if task.endpoint else ():
                if port.mode == "host":
                    local = PublishedPort(service, "host", port.published or port.target)
                    yield _Way(node, local, ("",), is_balanced=True)
            for key in dict.fromkeys(self._destinations(task)):
                targets[key].append(task)
        for (network, to, is_balanced), tasks in targets.items():
            attachments = [
                (task, one) for task in tasks for one in task.networks if one.network_id == network
            ]
            addresses = tuple(sorted(address_of(one) for _, one in attachments))
            subjects = {fact.subject for pair in attachments for fact in task_facts(*pair)}
            virtual_ip = virtual_ip_of(tasks[0], network) if is_balanced else ""
            for node in compared:
                if own := tables[node].own_address(network):
                    is_known = _is_right(compared[node], network, {own, *subjects, *addresses})
                    if is_known and tables[node].discovery.endpoints_at(network, virtual_ip):
                        self.excuse(Quirk.ADDRESS_CLAIMED_TWICE)
                    elif is_known and all(
                        _is_right(compared[nodes[task.id]], network, {own}) for task in tasks
                    ):
                        yield _Way(node, to, addresses, is_balanced)

    def _destinations(self, task: Task) -> Iterator[tuple[str, Destination, bool]]:
        """Yield the network of each destination that leads to a task, and True if it balances."""
        service = task.service_name
        for attachment in overlays_of(task):
            network = attachment.network_id
            if attachment.name == INGRESS:
                for port in ingress_ports(task):
                    yield network, PublishedPort(service, "ingress", port_number(port)), True
                continue
            is_balanced = bool(virtual_ip_of(task, network))
            if self.view.committed.services_named(service, (network,)) == [service]:
                yield network, Name(service, (network,)), is_balanced
                yield network, Name(f"tasks.{service}", (network,)), False


def _is_right(found: Differences, network: str, subjects: set[str]) -> bool:
    """True if a node's tables have no difference about these subjects, not even an excused one."""
    differences = (*found.missing, *found.wrong, *found.excused)
    return not any(fact.network == network and fact.subject in subjects for fact in differences)


def _error(way: _Way, outcomes: Sequence[Outcome]) -> str:
    """Say what is wrong with one request for each address of a way; empty if nothing."""
    for outcome in outcomes:
        if outcome.error:
            return f"fail: {outcome.error} ({outcome.cause})"
        if outcome.route.address not in way.addresses:
            return f"reach {outcome.task} at {outcome.route.address}"
    reached = {outcome.route.address for outcome in outcomes}
    if way.is_balanced and len(reached) < len(way.addresses):
        return f"reach only {len(reached)} of its {len(way.addresses)} containers"
    return ""
