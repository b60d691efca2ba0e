"""Checks that all nodes converge to a single gossip group that contains no departed members."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.base.trace.nodes import SessionChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.gossip.memberlist import MemberState
from simswarm.swarm.gossip.networkdb import NodeState
from simswarm.swarm.model import objects
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.node import Node
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.network.disturbances import collect_gossip_tables, have_compatible_keys


def find_ready_nodes(run: RunContext) -> dict[str, objects.Node]:
    """Return the store objects of the nodes that are ready, connected and gossiping, by name."""
    result = {}
    for name in collect_gossip_tables(run):
        node = run.world.hosts[name].node
        facts = run.view.committed.nodes.get(node.node_id) if isinstance(node, Node) else None
        is_ready = facts is not None and facts.node.status.state is objects.NodeState.READY
        if facts is not None and is_ready and run.world.is_registered(name):
            result[name] = facts.node
    return result


class GossipSplitDetector:
    """Detects pairs of nodes that cannot gossip with each other because of a Docker quirk."""

    def __init__(self, run: RunContext) -> None:
        self._run = run
        self._contacts: dict[str, tuple[str, ...]] = {}
        """Gossip name → the other managers that the node knew at its first session."""
        self._names: dict[str, list[str]] = {}
        """Node → all gossip names that it has had."""

    def on_record(self, record: TraceRecord) -> None:
        """Record a node's gossip name and known managers when it opens a session."""
        if not isinstance(record, SessionChanged) or record.to != "open":
            return
        node = self._run.world.hosts[record.node].node
        if isinstance(node, Node) and (tables := node.lifecycle.networks) is not None:
            name, managers = tables.gossip.name, node.lifecycle.config.managers
            if name not in self._contacts:
                self._contacts[name] = tuple(
                    manager for manager in managers if manager != record.node
                )
                self._names.setdefault(record.node, []).append(name)

    def find_separated_pairs(self) -> dict[tuple[str, str], Quirk]:
        """Map each pair of nodes that cannot gossip with each other to the quirk that causes it.

        Each pair appears in both orders.
        """
        tables = collect_gossip_tables(self._run)
        groups = self._compute_gossip_groups(tables)
        result = {}
        for node, own in tables.items():
            for other, theirs in tables.items():
                if node == other:
                    continue
                if not have_compatible_keys(own, theirs):
                    result[node, other] = Quirk.MISSED_GOSSIP_KEYS
                elif self._has_dropped_peer(own, other, theirs) or self._has_dropped_peer(
                    theirs, node, own
                ):
                    result[node, other] = Quirk.OLD_GOSSIP_NAME
                elif groups[node] is not groups[other]:
                    result[node, other] = Quirk.SPLIT_GOSSIP
        return result

    def _has_dropped_peer(self, own: NodeNetworks, other: str, theirs: NodeNetworks) -> bool:
        """Return True if a node wrongly considers a restarted peer to have left.

        This happens if the node learns the peer's old gossip name after its new name.
        """
        heard = [name for name in own.gossip.db.nodes if name in self._names.get(other, ())]
        name = theirs.gossip.name
        return name in heard[:-1] and own.gossip.db.nodes[name].state is NodeState.LEFT

    def _compute_gossip_groups(self, tables: Mapping[str, NodeNetworks]) -> dict[str, list[str]]:
        """Return, for each node, the group of nodes that will eventually discover each other."""
        groups = {node: [node] for node in tables}
        for node, own in tables.items():
            for other in self._find_contacted_nodes(node, tables):
                is_apart = other in tables and groups[other] is not groups[node]
                if is_apart and have_compatible_keys(own, tables[other]):
                    groups[node].extend(groups[other])
                    groups.update(dict.fromkeys(groups[other], groups[node]))
        return groups

    def _find_contacted_nodes(self, node: str, tables: Mapping[str, NodeNetworks]) -> Iterator[str]:
        """Yield the nodes that a node gossips with, or keeps trying to join."""
        gossip = tables[node].gossip
        known = gossip.db.nodes
        yield from (
            gossip_node.address
            for gossip_node in known.values()
            if gossip_node.state is not NodeState.LEFT
        )
        contacts = self._contacts.get(gossip.name, ())
        names = [tables[contact].gossip.name for contact in contacts if contact in tables]
        if not any(name in known and known[name].state is NodeState.ACTIVE for name in names):
            yield from contacts


class OneGossipGroup(OutcomeCheck):
    """Checks that each ready node eventually sees all others as alive, and no departed member."""

    rule = "nodes form one gossip group"
    record_kinds = (SessionChanged,)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._separations = GossipSplitDetector(run)
        self._verified_pairs: set[tuple[str, str]] = set()
        """Pairs of gossip names that passed the check once. They are not checked again, because new
        suspicions keep arising on a lossy network.
        """

    def on_record(self, record: TraceRecord) -> None:
        self._separations.on_record(record)

    def find_unmet_condition(self) -> str:
        tables, ready = collect_gossip_tables(self.run), find_ready_nodes(self.run)
        apart = self._separations.find_separated_pairs()
        names = {table.gossip.name for table in tables.values()}
        problems = []
        for node in ready:
            problems += [
                f"{node} still considers {address} alive under an obsolete name"
                for name, address in _find_alive_members(tables[node])
                if name not in names
            ]
            for other in ready:
                pair = tables[node].gossip.name, tables[other].gossip.name
                if node == other or pair in self._verified_pairs:
                    continue
                if self._considers_alive(node, tables[node], other, pair[1]):
                    self.checked += 1
                    self._verified_pairs.add(pair)
                elif (node, other) in apart:
                    self.exempt(apart[node, other])
                else:
                    problems.append(f"{node} doesn't consider {other} alive")
        return next(iter(problems), "")

    def _considers_alive(self, node: str, tables: NodeNetworks, other: str, name: str) -> bool:
        member, known = tables.gossip.members.members.get(name), tables.gossip.db.nodes.get(name)
        return (
            member is not None
            and member.state is MemberState.ALIVE
            and known is not None
            and known.state is NodeState.ACTIVE
            and self.view.truth.gossip_members.get(node, {}).get(other, False)
        )


def _find_alive_members(tables: NodeNetworks) -> Iterator[tuple[str, str]]:
    """Yield (name, address) for each peer that a node's memberlist or NetworkDB considers alive."""
    for member in tables.gossip.members.members.values():
        if not member.is_gone:
            yield member.name, member.address
    for node in tables.gossip.db.nodes.values():
        if node.state is NodeState.ACTIVE:
            yield node.name, node.address
