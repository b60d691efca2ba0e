"""Says what each node's tables must hold and what they may hold, and compares them with that.

    must    the facts of tasks that run and are meant to, on nodes that are ready
    may     also those of containers that start or stop, and of nodes without a session

A quirk of Docker excuses only the facts that it explains, on the node where its cause occurred.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.network.disturbances import all_tables
from simswarm.runner.outcome.network.group import Separations, ready_nodes
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.state import gossip_tables as facts
from simswarm.runner.state.gossip_tables import Fact
from simswarm.runner.state.ground_truth import Container
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.gossip.networkdb import Entry, Key
from simswarm.swarm.model.networks import OVERLAY, Attachment
from simswarm.swarm.model.objects import Node, Task, TaskState
from simswarm.swarm.node.networks import INGRESS, PEERS, NodeNetworks, PeerRow
from simswarm.swarm.store import Change, Updated

TABLE_RECORDS = ("agent.session", "overlay.")
"""The kinds of records that `ExpectedTables` has to follow."""


class _Balancer(NamedTuple):
    """A service on one network, as one of its tasks describes it."""

    network: str
    service: str
    virtual_ip: str
    ports: tuple[str, ...]
    names: tuple[str, ...]


@dataclass(slots=True, eq=False)
class _History:
    """The contents of one node's tables since it began to gossip."""

    addresses: dict[_Balancer, dict[str, str]] = field(default_factory=dict)
    """Those of the tasks that it knows now, by task."""
    clashes: dict[tuple[str, str], Quirk] = field(default_factory=dict)
    """By network and the subject of facts."""
    reused: set[tuple[str, str]] = field(default_factory=set)
    """Networks and addresses that two tasks of a service have had at once."""
    left: set[str] = field(default_factory=set)
    """The names of the networks that it has left."""

    def add(self, balancer: _Balancer, task: str, address: str) -> None:
        if balancer not in self.addresses:
            for other in self.addresses:
                for subject, quirk in _clashes(balancer, other):
                    self.clashes[balancer.network, subject] = quirk
        known = self.addresses.setdefault(balancer, {})
        if task not in known and address in known.values():
            self.reused.add((balancer.network, address))
        known[task] = address

    def remove(self, balancer: _Balancer, task: str) -> None:
        known = self.addresses.get(balancer, {})
        if known.pop(task, None) and not known:
            del self.addresses[balancer]

    def explain(self, fact: Fact) -> Quirk | None:
        is_backend = fact.form in (facts.BACKEND, facts.PORT_BACKEND)
        if is_backend and (fact.network, fact.value) in self.reused:
            return Quirk.REUSED_TASK_ADDRESS
        if is_backend and fact.value == "nothing" and self._has_reused(fact):
            return Quirk.REUSED_TASK_ADDRESS
        return self.clashes.get((fact.network, fact.subject))

    def _has_reused(self, fact: Fact) -> bool:
        return any(
            (fact.network, address) in self.reused
            for balancer, known in self.addresses.items()
            if (balancer.network, balancer.virtual_ip) == (fact.network, fact.subject)
            for address in known.values()
        )


def _clashes(one: _Balancer, other: _Balancer) -> Iterator[tuple[str, Quirk]]:
    """Yield the subjects of the facts that go wrong if a node knows both at once."""
    if one.network != other.network:
        return
    ports = (*one.ports, *other.ports)
    is_same_service = one.service == other.service
    if is_same_service and one.virtual_ip != other.virtual_ip:
        for subject in (one.virtual_ip, other.virtual_ip, *ports, *one.names, *other.names):
            yield subject, Quirk.CHANGED_SERVICE_NAMES
    elif is_same_service and one.ports == other.ports:
        for name in sorted(set(one.names) ^ set(other.names)):
            yield name, Quirk.CHANGED_SERVICE_NAMES
    elif one.virtual_ip and one.virtual_ip == other.virtual_ip:
        for subject in (one.virtual_ip, *ports):
            yield subject, Quirk.SHARED_VIRTUAL_IP
    else:
        shared = set(map(port_number, one.ports)) & set(map(port_number, other.ports))
        for port in ports:
            if port_number(port) in shared:
                yield port, Quirk.SHARED_VIRTUAL_IP


def port_number(port: str) -> int:
    """Return the number of a port such as `8000/tcp`."""
    return int(port.partition("/")[0])


def overlays_of(task: Task) -> list[Attachment]:
    """Return a task's attachments to networks that span nodes."""
    return [one for one in task.networks if one.driver == OVERLAY and one.addresses]


class Differences(NamedTuple):
    """The differences between one node's tables and what they must and may hold."""

    missing: set[Fact]
    wrong: set[Fact]
    excused: dict[Fact, Quirk]
    """Those that a quirk explains; they are in neither set."""
    compared: int


class _Claim(NamedTuple):
    """A fact, and the row of a gossiped table from which it follows."""

    fact: Fact
    owner: str
    is_required: bool
    task: str = ""
    """Empty for the peer table, whose rows are known by their addresses."""
    quirk: Quirk | None = None


class ExpectedTables:
    """The facts that the tables of a run's nodes must and may hold."""

    def __init__(self, run: Observed) -> None:
        self._run = run
        self.separations = Separations(run)
        self.tasks: dict[str, Task] = {}
        """All tasks that were given a node, by id; their containers may outlive them."""
        self._histories: defaultdict[str, _History] = defaultdict(_History)
        """By gossip name."""
        self._balancers: dict[tuple[str, str], _Balancer] = {}
        """By task and the name of the network."""
        self._detached: set[Fact] = set()
        """The addresses that the managers took from nodes which, by the time they heard of it, had
        a container on the network."""

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Follow the changes of a committed entry."""
        for change in changes:
            if type(task := change.object) is Task and task.node_id:
                self.tasks[task.id] = task
            elif type(change) is Updated and type(old := change.old) is Node:
                assert type(change.object) is Node, "an update keeps the type"
                lost = [one for one in old.attachments if one not in change.object.attachments]
                self._detached.update(
                    facts.peer_fact(one, old.name)
                    for one in lost
                    if one.network_id in self.networks_in_use(old.name)
                )

    def networks_in_use(self, node: str) -> set[str]:
        """Return the ids of the networks of the containers that run on a node."""
        return {
            attachment.network_id
            for host, id in self._run.view.truth.containers
            if host == node and id in self.tasks
            for attachment in self.tasks[id].networks
        }

    def on_record(self, record: TraceRecord) -> None:
        """Follow a record of a kind in `TABLE_RECORDS`."""
        self.separations.on_record(record)
        tables = self._run.view.gossip_tables(record.node)
        if tables is None:
            return
        history, task = self._histories[tables.gossip.name], record.get("task", None)
        match record.get("action", None):
            case "leave":
                history.left.add(record.get("network"))
            case "add" if balancer := self._balancer(task, record.get("network")):
                history.add(balancer, task, record.get("address"))
                if (record.node, task) in self._run.view.truth.containers:
                    self._on_own_task(record.node, tables, self.tasks[task].node_id)
            case "remove" if balancer := self._balancer(task, record.get("network")):
                history.remove(balancer, task)

    def _on_own_task(self, name: str, tables: NodeNetworks, node_id: str) -> None:
        """Note the addresses that a node uses because it hasn't heard yet that it has lost them."""
        if known := self._run.view.committed.nodes.get(node_id):
            self._detached.update(
                facts.peer_fact(one, name)
                for one in tables.attachments or ()
                if one not in known.node.attachments
                and one.network_id in self.networks_in_use(name)
            )

    def _balancer(self, id: str, network: str) -> _Balancer | None:
        if (id, network) not in self._balancers and (task := self.tasks.get(id)):
            for one in overlays_of(task):
                self._balancers[id, one.name] = _Balancer(
                    one.network_id,
                    task.service_id,
                    facts.virtual_ip_of(task, one.network_id),
                    facts.ingress_ports(task) if one.name == INGRESS else (),
                    tuple(map(str.lower, (task.service_name, *one.aliases))),
                )
        return self._balancers.get((id, network))

    def is_in_service(self, container: Container) -> bool:
        """True if a container is healthy, and its task runs and is meant to."""
        task = self.tasks.get(container.task)
        service = None if task is None else self._run.view.committed.services.get(task.service_id)
        if task is None or service is None or task.id not in service.tasks:
            return False
        return container.healthy and task.status.state == task.desired_state == TaskState.RUNNING

    def compare(self) -> dict[str, Differences]:
        """Compare the tables of all ready nodes."""
        tables, ready = all_tables(self._run), ready_nodes(self._run)
        claims = [*self._claims_of_tasks(tables, list(ready))]
        for name, own in tables.items():
            attachments = ready[name].attachments if name in ready else own.attachments or ()
            claims += [
                _Claim(facts.peer_fact(one, name), name, name in ready) for one in attachments
            ]
        apart, unsure = self.separations.find(), self._old_addresses(tables)
        found = {}
        for name, node in ready.items():
            own, attached = tables[name], [one.network_id for one in node.attachments]
            in_use, relevant = self.networks_in_use(name), []
            for claim in claims:
                if claim.fact.network in attached or own.has_client(claim.fact.network):
                    relevant.append(claim)
                elif claim.fact.network in in_use:
                    relevant.append(claim._replace(is_required=False))
            unheard = {other: apart[name, other] for other in tables if (name, other) in apart}
            found[name] = differences = self._compare(name, tables, relevant, unheard, ready)
            for group in (differences.missing, differences.wrong):
                for fact in [one for one in group if one[:3] in unsure]:
                    group.remove(fact)
                    differences.excused[fact] = Quirk.OLD_BALANCER_ADDRESS
        return found

    def _old_addresses(self, tables: dict[str, NodeNetworks]) -> set[tuple[str, str, str]]:
        """Return the beginnings of the facts about old addresses that nodes have had to keep, and
        about the new ones that they lack."""
        found = set()
        for fact in self._detached:
            own = tables.get(fact.value)
            is_kept = own is not None and own.own_address(fact.network) == fact.subject
            if own is not None and is_kept and fact.network in self.networks_in_use(fact.value):
                new = [one for one in own.attachments or () if one.network_id == fact.network]
                found |= {fact[:3], *(facts.peer_fact(one, "")[:3] for one in new)}
        return found

    def _claims_of_tasks(
        self, tables: dict[str, NodeNetworks], ready: Sequence[str]
    ) -> Iterator[_Claim]:
        for container in self._run.view.truth.containers.values():
            task, node = self.tasks.get(container.task), container.node
            if task is None or node not in tables:
                continue
            is_required = node in ready and self.is_in_service(container)
            quirk = None if container.is_bound else Quirk.UNBOUND_TASK
            for attachment in overlays_of(task):
                yield _Claim(facts.peer_fact(attachment, node), node, is_required, "", quirk)
                for fact in facts.task_facts(task, attachment):
                    yield _Claim(fact, node, is_required, task.id, quirk)
                virtual_ip = facts.virtual_ip_of(task, attachment.network_id)
                if virtual_ip and not is_required:
                    unused = Fact(facts.BACKEND, attachment.network_id, virtual_ip, "nothing")
                    yield _Claim(unused, node, False)

    def _compare(
        self,
        node: str,
        tables: dict[str, NodeNetworks],
        claims: Sequence[_Claim],
        unheard: dict[str, Quirk],
        ready: Collection[str],
    ) -> Differences:
        own = tables[node]
        found, history = set(facts.found_facts(own, node)), self._histories[own.gossip.name]
        result = Differences(set(), set(), {}, sum(claim.is_required for claim in claims))
        for claim in claims:
            if claim.is_required and claim.fact not in found:
                quirk = claim.quirk or unheard.get(claim.owner) or history.explain(claim.fact)
                if quirk is None and self._is_falsely_deleted(claim, own, tables[claim.owner]):
                    quirk = Quirk.FALSE_TOMBSTONE
                if quirk is None:
                    result.missing.add(claim.fact)
                else:
                    result.excused[claim.fact] = quirk
        stale = {
            fact: quirk
            for other, quirk in unheard.items()
            for place, entry in own.gossip.db.entries.items()
            if entry.owner == tables[other].gossip.name and not entry.is_deleted
            for fact in self._facts_of_row(place, entry)
        }
        for fact in found.difference(claim.fact for claim in claims):
            if quirk := stale.get(fact) or history.explain(fact):
                result.excused[fact] = quirk
            else:
                result.wrong.add(fact)
        # Of two nodes that claim an address, the kernel has the first.
        absent = {claim.fact for claim in claims if claim.owner not in ready}
        taken = {fact[:3] for fact in found if fact in absent or fact in stale}
        for fact in [one for one in result.missing if one.form == facts.PEER and one[:3] in taken]:
            result.missing.remove(fact)
            result.excused[fact] = Quirk.ADDRESS_CLAIMED_TWICE
        return result

    def _is_falsely_deleted(self, claim: _Claim, own: NodeNetworks, owner: NodeNetworks) -> bool:
        network = self._run.view.committed.networks.get(claim.fact.network)
        if network is None or network.spec.name not in self._histories[owner.gossip.name].left:
            return False
        return any(
            claim.fact in self._facts_of_row(place, own.gossip.db.entries[place])
            for place in facts.falsely_deleted(own, owner)
            if place.key == claim.task or place.table == PEERS
        )

    def _facts_of_row(self, place: Key, entry: Entry) -> Iterator[Fact]:
        if place.table == PEERS:
            row = msgspec.json.decode(entry.value, type=PeerRow)
            yield Fact(facts.PEER, place.network, row.address, row.host)
        elif task := self.tasks.get(place.key):
            for attachment in overlays_of(task):
                if attachment.network_id == place.network:
                    yield from facts.task_facts(task, attachment)
