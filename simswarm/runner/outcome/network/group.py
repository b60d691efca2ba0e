"""Checks that the nodes end up in one gossip group, which has no member that is gone."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import all_tables, share_keys
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.gossip.memberlist import MemberState
from simswarm.swarm.gossip.networkdb import NodeState
from simswarm.swarm.model import objects
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.node import Node


def ready_nodes(run: Observed) -> dict[str, objects.Node]:
    """Return the nodes that gossip, have a session and are ready, as committed, by name."""
    found = {}
    for name in all_tables(run):
        node = run.world.hosts[name].node
        facts = run.view.committed.nodes.get(node.node_id) if isinstance(node, Node) else None
        is_ready = facts is not None and facts.node.status.state is objects.NodeState.READY
        if facts is not None and is_ready and run.world.is_registered(name):
            found[name] = facts.node
    return found


class Separations:
    """The quirks that keep two nodes from gossiping. It follows `agent.session` records."""

    def __init__(self, run: Observed) -> None:
        self._run = run
        self._contacts: dict[str, tuple[str, ...]] = {}
        """By gossip name: the other managers at the node's first session."""
        self._names: dict[str, list[str]] = {}
        """By node: the gossip names that it has had."""

    def on_record(self, record: TraceRecord) -> None:
        """Follow a record of any kind."""
        if record.kind != "agent.session" or record.get("to") != "open":
            return
        node = self._run.world.hosts[record.node].node
        if isinstance(node, Node) and (tables := node.lifecycle.networks) is not None:
            name, managers = tables.gossip.name, node.lifecycle.config.managers
            if name not in self._contacts:
                self._contacts[name] = tuple(one for one in managers if one != record.node)
                self._names.setdefault(record.node, []).append(name)

    def find(self) -> dict[tuple[str, str], Quirk]:
        """Return the pairs of nodes that are kept apart now, in both orders."""
        tables = all_tables(self._run)
        groups = self._groups(tables)
        found = {}
        for node, own in tables.items():
            for other, theirs in tables.items():
                if node == other:
                    continue
                if not share_keys(own, theirs):
                    found[node, other] = Quirk.MISSED_GOSSIP_KEYS
                elif self._has_dropped(own, other, theirs) or self._has_dropped(theirs, node, own):
                    found[node, other] = Quirk.OLD_GOSSIP_NAME
                elif groups[node] is not groups[other]:
                    found[node, other] = Quirk.SPLIT_GOSSIP
        return found

    def _has_dropped(self, own: NodeNetworks, other: str, theirs: NodeNetworks) -> bool:
        """True if a node has first heard of another one's present name, and then of an old one."""
        heard = [name for name in own.gossip.db.nodes if name in self._names.get(other, ())]
        name = theirs.gossip.name
        return name in heard[:-1] and own.gossip.db.nodes[name].state is NodeState.LEFT

    def _groups(self, tables: Mapping[str, NodeNetworks]) -> dict[str, list[str]]:
        """Return for each node all nodes that will find each other."""
        groups = {node: [node] for node in tables}
        for node, own in tables.items():
            for other in self._addressed(node, tables):
                is_apart = other in tables and groups[other] is not groups[node]
                if is_apart and share_keys(own, tables[other]):
                    groups[node].extend(groups[other])
                    groups.update(dict.fromkeys(groups[other], groups[node]))
        return groups

    def _addressed(self, node: str, tables: Mapping[str, NodeNetworks]) -> Iterator[str]:
        """Yield the nodes that a node gossips with, or keeps trying to join."""
        gossip = tables[node].gossip
        known = gossip.db.nodes
        yield from (one.address for one in known.values() if one.state is not NodeState.LEFT)
        contacts = self._contacts.get(gossip.name, ())
        names = [tables[contact].gossip.name for contact in contacts if contact in tables]
        if not any(name in known and known[name].state is NodeState.ACTIVE for name in names):
            yield from contacts


class OneGossipGroup(OutcomeCheck):
    """In the end each ready node takes all others for alive, and no member that is gone."""

    rule = "nodes form one gossip group"
    record_kinds = ("agent.session",)

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._separations = Separations(run)
        self._was_right: set[tuple[str, str]] = set()
        """Pairs of gossip names. On a network that loses packets, suspicions never end."""

    def on_record(self, record: TraceRecord) -> None:
        self._separations.on_record(record)

    def missing(self) -> str:
        tables, ready = all_tables(self.run), ready_nodes(self.run)
        apart = self._separations.find()
        names = {one.gossip.name for one in tables.values()}
        lacks = []
        for node in ready:
            lacks += [
                f"{node} takes {address} for alive under a name that is gone"
                for name, address in _members(tables[node])
                if name not in names
            ]
            for other in ready:
                pair = tables[node].gossip.name, tables[other].gossip.name
                if node == other or pair in self._was_right:
                    continue
                if self._takes_for_alive(node, tables[node], other, pair[1]):
                    self.checked += 1
                    self._was_right.add(pair)
                elif (node, other) in apart:
                    self.excuse(apart[node, other])
                else:
                    lacks.append(f"{node} doesn't take {other} for alive")
        return next(iter(lacks), "")

    def _takes_for_alive(self, node: str, tables: NodeNetworks, other: str, name: str) -> bool:
        member, known = tables.gossip.members.members.get(name), tables.gossip.db.nodes.get(name)
        return (
            member is not None
            and member.state is MemberState.ALIVE
            and known is not None
            and known.state is NodeState.ACTIVE
            and self.view.truth.gossip_members.get(node, {}).get(other, False)
        )


def _members(tables: NodeNetworks) -> Iterator[tuple[str, str]]:
    """Yield the names and addresses that are alive for the member list or for NetworkDB."""
    for member in tables.gossip.members.members.values():
        if not member.is_gone:
            yield member.name, member.address
    for node in tables.gossip.db.nodes.values():
        if node.state is NodeState.ACTIVE:
            yield node.name, node.address
