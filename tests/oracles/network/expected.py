"""Computes the expected contents of each node's routing tables, and compares the tables with them.

Table contents are represented as facts (see `state/gossip_tables.py`):

    required   facts about tasks that are running and desired to run, on ready nodes
    allowed    also facts about starting or stopping containers, and nodes without a session

A Docker quirk exempts only the facts that it explains, on the node where its cause occurred.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.state import gossip_tables as facts
from simswarm.runner.state.gossip_tables import Fact
from simswarm.runner.state.ground_truth import Container
from simswarm.swarm.base.trace.gossip import OverlayMembershipChanged, ServiceRecordChanged
from simswarm.swarm.base.trace.nodes import SessionChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.gossip.networkdb import Entry, Key
from simswarm.swarm.model.networks import OVERLAY, Attachment
from simswarm.swarm.model.objects import Node, Task, TaskState
from simswarm.swarm.model.versions import Rules, get_version_rules
from simswarm.swarm.node.networks import PEERS, NodeNetworks, PeerRow
from simswarm.swarm.store import Change, Updated
from tests.oracles.base import RunContext
from tests.oracles.network.disturbances import collect_gossip_tables
from tests.oracles.network.group import GossipSplitDetector, find_ready_nodes

TABLE_RECORDS = (SessionChanged, OverlayMembershipChanged, ServiceRecordChanged)
"""The trace record kinds that must be passed to `ExpectedTables.on_record`."""


class _ServiceLoadBalancer(NamedTuple):
    """A service's load balancer on one network, as described by one of the service's tasks."""

    network: str
    service: str
    virtual_ip: str
    ports: tuple[str, ...]
    names: tuple[str, ...]


@dataclass(slots=True, eq=False)
class _TableHistory:
    """The past changes of one node's routing tables, kept to recognize known Docker bugs."""

    addresses: dict[_ServiceLoadBalancer, dict[str, str]] = field(default_factory=dict)
    """Load balancer → task id → address, for the tasks currently in the node's tables."""
    conflicts: dict[tuple[str, str], Quirk] = field(default_factory=dict)
    """Maps (network id, address, port or DNS name) to the Docker quirk that corrupted that entry.
    """
    reused: set[tuple[str, str]] = field(default_factory=set)
    """The (network id, IP address) pairs that two tasks of one service have used simultaneously."""
    left: set[str] = field(default_factory=set)
    """The names of the networks that the node has left."""

    def add(self, balancer: _ServiceLoadBalancer, task: str, address: str, rules: Rules) -> None:
        if balancer not in self.addresses:
            for other in self.addresses:
                for subject, quirk in _find_conflicts(balancer, other, rules):
                    self.conflicts[balancer.network, subject] = quirk
        known = self.addresses.setdefault(balancer, {})
        if task not in known and address in known.values():
            self.reused.add((balancer.network, address))
        known[task] = address

    def remove(self, balancer: _ServiceLoadBalancer, task: str) -> None:
        known = self.addresses.get(balancer, {})
        if known.pop(task, None) and not known:
            del self.addresses[balancer]

    def find_explaining_quirk(self, fact: Fact) -> Quirk | None:
        is_backend = fact.form in (facts.BACKEND, facts.PORT_BACKEND)
        if is_backend and (fact.network, fact.value) in self.reused:
            return Quirk.REUSED_TASK_ADDRESS
        if is_backend and fact.value == "nothing" and self._has_reused_backend_address(fact):
            return Quirk.REUSED_TASK_ADDRESS
        return self.conflicts.get((fact.network, fact.subject))

    def _has_reused_backend_address(self, fact: Fact) -> bool:
        return any(
            (fact.network, address) in self.reused
            for balancer, known in self.addresses.items()
            if (balancer.network, balancer.virtual_ip) == (fact.network, fact.subject)
            for address in known.values()
        )


def _find_conflicts(
    first: _ServiceLoadBalancer, second: _ServiceLoadBalancer, rules: Rules
) -> Iterator[tuple[str, Quirk]]:
    """Yield the routing entries that Docker corrupts if one node has both load balancers.

    Each item is a pair of a virtual IP, port or DNS name and the quirk that affects it.
    """
    if first.network != second.network:
        return
    ports = (*first.ports, *second.ports)
    is_same_service = first.service == second.service
    if is_same_service and first.virtual_ip != second.virtual_ip:
        for subject in (first.virtual_ip, second.virtual_ip, *ports, *first.names, *second.names):
            yield subject, Quirk.CHANGED_SERVICE_NAMES
    elif is_same_service and first.ports == second.ports:
        for name in () if rules.counts_aliases else sorted(set(first.names) ^ set(second.names)):
            yield name, Quirk.CHANGED_SERVICE_NAMES
    elif first.virtual_ip and first.virtual_ip == second.virtual_ip:
        # Even if they may share the address, the first one to go away removes it.
        shared = [port for port in first.ports if port in second.ports]
        for subject in (first.virtual_ip, *(shared if rules.shares_virtual_ips else ports)):
            yield subject, Quirk.SHARED_VIRTUAL_IP
    else:
        for port in first.ports:
            if port in second.ports:
                yield port, Quirk.SHARED_VIRTUAL_IP


def get_overlay_attachments(task: Task) -> list[Attachment]:
    """Return a task's attachments to networks that span nodes."""
    return [network for network in task.networks if network.driver == OVERLAY and network.addresses]


class Differences(NamedTuple):
    """The differences between one node's routing tables and their expected contents."""

    missing: set[Fact]
    wrong: set[Fact]
    exemptions: dict[Fact, Quirk]
    """The differences caused by known Docker quirks, which are excluded from `missing` and `wrong`.
    """
    compared: int


class _ExpectedFact(NamedTuple):
    """An expected routing table entry, with the node and task that announce it through gossip."""

    fact: Fact
    owner: str
    is_required: bool
    task: str = ""
    """The task id; empty for the peer table, whose rows are identified by address."""
    quirk: Quirk | None = None


class ExpectedTables:
    """Computes the entries that each node's routing tables must contain or may contain."""

    def __init__(self, run: RunContext) -> None:
        self._run = run
        self.separations = GossipSplitDetector(run)
        self.tasks: dict[str, Task] = {}
        """All tasks that were ever assigned to a node, by id. Their containers may outlive them."""
        self._histories: defaultdict[str, _TableHistory] = defaultdict(_TableHistory)
        """Gossip name → the history of that node's tables."""
        self._balancers: dict[tuple[str, str], _ServiceLoadBalancer] = {}
        """(Task id, network name) → load balancer."""
        self._detached: set[Fact] = set()
        """Addresses that the managers revoked from a node which had a container on that network by
        the time it received the change.
        """

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Track assigned tasks, and network attachments that are removed from nodes."""
        for change in changes:
            if type(task := change.object) is Task and task.node_id:
                self.tasks[task.id] = task
            elif type(change) is Updated and type(old := change.old) is Node:
                assert type(change.object) is Node, "an update must not change the object's type"
                lost = [
                    attachment
                    for attachment in old.attachments
                    if attachment not in change.object.attachments
                ]
                self._detached.update(
                    facts.build_peer_fact(attachment, old.name)
                    for attachment in lost
                    if attachment.network_id in self.find_networks_in_use(old.name)
                )

    def find_networks_in_use(self, node: str) -> set[str]:
        """Return the ids of the networks of the containers that run on a node."""
        return {
            attachment.network_id
            for host, id in self._run.view.truth.containers
            if host == node and id in self.tasks
            for attachment in self.tasks[id].networks
        }

    def on_record(self, record: TraceRecord) -> None:
        """Handle a trace record whose kind is in `TABLE_RECORDS`."""
        self.separations.on_record(record)
        tables = self._run.view.gossip_tables(record.node)
        if tables is None:
            return
        history = self._histories[tables.gossip.name]
        match record:
            case OverlayMembershipChanged(action="leave"):
                history.left.add(record.network)
            case ServiceRecordChanged(action="add", task=task) if balancer := self._build_balancer(
                task, record.network
            ):
                rules = get_version_rules(self._run.view.versions.engine_name)
                history.add(balancer, task, record.address, rules)
                if (record.node, task) in self._run.view.truth.containers:
                    self._record_revoked_addresses_in_use(
                        record.node, tables, self.tasks[task].node_id
                    )
            case ServiceRecordChanged(action="remove", task=task) if (
                balancer := self._build_balancer(task, record.network)
            ):
                history.remove(balancer, task)

    def _record_revoked_addresses_in_use(
        self, name: str, tables: NodeNetworks, node_id: str
    ) -> None:
        """Record the revoked addresses that a node still uses because it was not notified yet."""
        if known := self._run.view.committed.nodes.get(node_id):
            self._detached.update(
                facts.build_peer_fact(attachment, name)
                for attachment in tables.attachments or ()
                if attachment not in known.node.attachments
                and attachment.network_id in self.find_networks_in_use(name)
            )

    def _build_balancer(self, id: str, network: str) -> _ServiceLoadBalancer | None:
        if (id, network) not in self._balancers and (task := self.tasks.get(id)):
            for attachment in get_overlay_attachments(task):
                self._balancers[id, attachment.name] = _ServiceLoadBalancer(
                    attachment.network_id,
                    task.service_id,
                    facts.get_virtual_ip(task, attachment.network_id),
                    facts.get_ingress_ports(task) if attachment.is_ingress else (),
                    tuple(map(str.lower, (task.service_name, *attachment.aliases))),
                )
        return self._balancers.get((id, network))

    def is_in_service(self, container: Container) -> bool:
        """Return True if a container is healthy and its task is running and should stay so."""
        task = self.tasks.get(container.task)
        service = None if task is None else self._run.view.committed.services.get(task.service_id)
        if task is None or service is None or task.id not in service.tasks:
            return False
        return container.healthy and task.status.state == task.desired_state == TaskState.RUNNING

    def compare(self) -> dict[str, Differences]:
        """Return the differences between actual and expected routing tables for each ready node."""
        tables, ready = collect_gossip_tables(self._run), find_ready_nodes(self._run)
        claims = [*self._compute_task_claims(tables, list(ready))]
        for name, own in tables.items():
            attachments = ready[name].attachments if name in ready else own.attachments or ()
            claims += [
                _ExpectedFact(facts.build_peer_fact(attachment, name), name, name in ready)
                for attachment in attachments
            ]
        apart, unsure = self.separations.find_separated_pairs(), self._find_stale_addresses(tables)
        by_node = {}
        for name, node in ready.items():
            own, attached = tables[name], [attachment.network_id for attachment in node.attachments]
            in_use, relevant = self.find_networks_in_use(name), []
            for claim in claims:
                if claim.fact.network in attached or own.has_client(claim.fact.network):
                    relevant.append(claim)
                elif claim.fact.network in in_use:
                    relevant.append(claim._replace(is_required=False))
            unreachable = {other: apart[name, other] for other in tables if (name, other) in apart}
            by_node[name] = differences = self._compare_node_tables(
                name, tables, relevant, unreachable, ready
            )
            for group in (differences.missing, differences.wrong):
                for fact in [item for item in group if item[:3] in unsure]:
                    group.remove(fact)
                    differences.exemptions[fact] = Quirk.OLD_BALANCER_ADDRESS
        return by_node

    def _find_stale_addresses(self, tables: dict[str, NodeNetworks]) -> set[tuple[str, str, str]]:
        """Return the overlay addresses that the managers have revoked but that nodes still use.

        Each address is a tuple of (entry type, network id, address). The result includes the
        replacement addresses that those nodes have not applied.
        """
        found = set()
        for fact in self._detached:
            own = tables.get(fact.value)
            is_kept = own is not None and own.get_source_address(fact.network) == fact.subject
            if (
                own is not None
                and is_kept
                and fact.network in self.find_networks_in_use(fact.value)
            ):
                new = [
                    attachment
                    for attachment in own.attachments or ()
                    if attachment.network_id == fact.network
                ]
                found |= {
                    fact[:3],
                    *(facts.build_peer_fact(attachment, "")[:3] for attachment in new),
                }
        return found

    def _compute_task_claims(
        self, tables: dict[str, NodeNetworks], ready: Sequence[str]
    ) -> Iterator[_ExpectedFact]:
        for container in self._run.view.truth.containers.values():
            task, node = self.tasks.get(container.task), container.node
            if task is None or node not in tables:
                continue
            is_required = node in ready and self.is_in_service(container)
            quirk = None if container.is_bound else Quirk.UNBOUND_TASK
            for attachment in get_overlay_attachments(task):
                yield _ExpectedFact(
                    facts.build_peer_fact(attachment, node), node, is_required, "", quirk
                )
                for fact in facts.build_task_facts(task, attachment):
                    yield _ExpectedFact(fact, node, is_required, task.id, quirk)
                virtual_ip = facts.get_virtual_ip(task, attachment.network_id)
                if virtual_ip and not is_required:
                    unused = Fact(facts.BACKEND, attachment.network_id, virtual_ip, "nothing")
                    yield _ExpectedFact(unused, node, False)

    def _compare_node_tables(
        self,
        node: str,
        tables: dict[str, NodeNetworks],
        claims: Sequence[_ExpectedFact],
        unreachable: dict[str, Quirk],
        ready: Collection[str],
    ) -> Differences:
        own = tables[node]
        actual, history = set(facts.read_routing_facts(own, node)), self._histories[own.gossip.name]
        result = Differences(set(), set(), {}, sum(claim.is_required for claim in claims))
        for claim in claims:
            if claim.is_required and claim.fact not in actual:
                quirk = (
                    claim.quirk
                    or unreachable.get(claim.owner)
                    or history.find_explaining_quirk(claim.fact)
                )
                if quirk is None and self._is_falsely_deleted(claim, own, tables[claim.owner]):
                    quirk = Quirk.FALSE_TOMBSTONE
                if quirk is None:
                    result.missing.add(claim.fact)
                else:
                    result.exemptions[claim.fact] = quirk
        stale = {
            fact: quirk
            for other, quirk in unreachable.items()
            for place, entry in own.gossip.db.entries.items()
            if entry.owner == tables[other].gossip.name and not entry.is_deleted
            for fact in self._derive_facts_from_gossip_entry(place, entry)
        }
        for fact in actual.difference(claim.fact for claim in claims):
            if quirk := stale.get(fact) or history.find_explaining_quirk(fact):
                result.exemptions[fact] = quirk
            else:
                result.wrong.add(fact)
        # If two nodes announce the same address, the kernel keeps the first announcement.
        absent = {claim.fact for claim in claims if claim.owner not in ready}
        taken = {fact[:3] for fact in actual if fact in absent or fact in stale}
        for fact in [
            item for item in result.missing if item.form == facts.PEER and item[:3] in taken
        ]:
            result.missing.remove(fact)
            result.exemptions[fact] = Quirk.ADDRESS_CLAIMED_TWICE
        return result

    def _is_falsely_deleted(
        self, claim: _ExpectedFact, own: NodeNetworks, owner: NodeNetworks
    ) -> bool:
        if get_version_rules(self._run.view.versions.engine_name).tolerates_reordering:
            return False
        network = self._run.view.committed.networks.get(claim.fact.network)
        if network is None or network.spec.name not in self._histories[owner.gossip.name].left:
            return False
        return any(
            claim.fact in self._derive_facts_from_gossip_entry(place, own.gossip.db.entries[place])
            for place in facts.find_false_tombstones(own, owner)
            if place.key == claim.task or place.table == PEERS
        )

    def _derive_facts_from_gossip_entry(self, place: Key, entry: Entry) -> Iterator[Fact]:
        if place.table == PEERS:
            row = msgspec.json.decode(entry.value, type=PeerRow)
            yield Fact(facts.PEER, place.network, row.address, row.host)
        elif task := self.tasks.get(place.key):
            for attachment in get_overlay_attachments(task):
                if attachment.network_id == place.network:
                    yield from facts.build_task_facts(task, attachment)
