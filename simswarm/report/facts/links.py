"""Tracks the network faults in a trace, to show which peers each node can't reach."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.trace import faults

LinkRecord: TypeAlias = (
    faults.NetworkPartitioned | faults.LinkChanged | faults.NetworkHealed | faults.RoutesChanged
)
"""The records that change which links are faulty."""
MILLION = 1_000_000
"""A probability of 100 %, in parts per million."""
MAX_NAMES = 5
"""The maximum number of peers to list by name. Longer lists are replaced by a count."""
_CUT = "can't reach"


class _LinkFault(NamedTuple):
    effect: str
    scope: str
    peers: dict[str, frozenset[str]]
    """Maps each node to the peers that it reaches over a faulty link."""
    blocks_raft: bool = True


class FaultyLinks:
    """The currently active network faults."""

    def __init__(self) -> None:
        self._faults: dict[int, _LinkFault] = {}
        self._no_route = _LinkFault(_CUT, "", {})

    def on_record(self, record: LinkRecord) -> None:
        """Add or remove the faults that a record describes."""
        match record:
            case faults.RoutesChanged():
                self._no_route = _LinkFault(_CUT, "", _map_nodes_to_other_groups(record.groups))
            case faults.NetworkHealed():
                self._remove_healed_faults(record)
            case faults.NetworkPartitioned():
                peers = _map_nodes_to_other_groups(record.groups)
                self._add_fault(record, _CUT, peers, is_blocked=True)
            case faults.LinkChanged():
                sources, targets = frozenset(record.sources), frozenset(record.targets)
                peers = dict.fromkeys(sources, targets)
                if not record.oneway:
                    peers |= {name: sources.union(peers.get(name, ())) for name in targets}
                is_cut = record.loss >= MILLION
                effect = _CUT if is_cut else "bad links to"
                self._add_fault(record, effect, peers, is_blocked=is_cut or bool(record.hold))

    def _add_fault(
        self,
        record: faults.NetworkPartitioned | faults.LinkChanged,
        effect: str,
        peers: dict[str, frozenset[str]],
        *,
        is_blocked: bool,
    ) -> None:
        blocks_raft = is_blocked and (not record.only or "raft" in record.only)
        scope = describe_affected_traffic(record)
        self._faults[record.fault] = _LinkFault(effect, scope, peers, blocks_raft)

    def is_raft_blocked(self, node: str, peer: str) -> bool:
        """Return True if no Raft message passes between two nodes, in at least one direction."""
        return node != peer and any(
            peer in fault.peers.get(node, ()) or node in fault.peers.get(peer, ())
            for fault in (*self._faults.values(), self._no_route)
            if fault.blocks_raft
        )

    def find_faulty_peers(self, node: str) -> set[str]:
        """Return the peers whose link with a node has any fault, in at least one direction."""
        found = set[str]()
        for fault in (*self._faults.values(), self._no_route):
            found.update(fault.peers.get(node, ()))
            found.update(peer for peer, others in fault.peers.items() if node in others)
        return found - {node}

    def describe(self, node: str) -> str:
        """Return a description such as `can't reach m2, m3`; empty if no link is faulty."""
        affected: dict[tuple[str, str], set[str]] = {}
        for effect, scope, peers, _ in (*self._faults.values(), self._no_route):
            if others := peers.get(node, frozenset()) - {node}:
                affected.setdefault((effect, scope), set()).update(others)
        return "; ".join(
            f"{effect} {_format_names(others)}{scope}"
            for (effect, scope), others in affected.items()
        )

    @property
    def has_faults(self) -> bool:
        """True if a partition or link fault may still affect a link."""
        return any(fault.peers for fault in self._faults.values())

    def find_sides(self, nodes: Sequence[str]) -> dict[str, int]:
        """Return the side of the partition that each node is on, or {} if there is no partition.

        Sides are numbered from 1, in the order of `nodes`. Two nodes are on the same side if any
        traffic can pass between them in either direction, directly or through other nodes.
        """
        cuts = self._list_cuts()
        if not cuts:
            return {}
        blocked = {
            node: frozenset().union(*(peers.get(node, ()) for peers in cuts)) for node in nodes
        }
        sides: dict[str, int] = {}
        unassigned = set(nodes)
        count = 0
        for first in nodes:
            if first in sides:
                continue
            count += 1
            frontier = {first}
            while frontier:
                node = frontier.pop()
                sides[node] = count
                unassigned -= {node, *frontier}
                frontier |= {
                    other
                    for other in unassigned
                    if other not in blocked[node] or node not in blocked[other]
                }
        return sides if count > 1 else {}

    def count_cuts(self, node: str) -> int:
        """Return the number of a node's cut links. A link counts once per fault that cuts it."""
        return sum(len(peers.get(node, ())) for peers in self._list_cuts())

    def _list_cuts(self) -> list[dict[str, frozenset[str]]]:
        return [
            fault.peers
            for fault in (*self._faults.values(), self._no_route)
            if fault.effect == _CUT and not fault.scope and fault.peers
        ]

    def _remove_healed_faults(self, record: faults.NetworkHealed) -> None:
        if record.fault is not None:
            self._faults.pop(record.fault, None)
            return
        healed = frozenset(record.targets)
        across = _map_nodes_to_other_groups(record.groups or ())
        for fault in self._faults.values():
            for name, others in list(fault.peers.items()):
                if across:
                    fault.peers[name] = others.difference(across.get(name, ()))
                elif name in healed:
                    del fault.peers[name]
                else:
                    fault.peers[name] = others - healed


def describe_affected_traffic(record: faults.NetworkPartitioned | faults.LinkChanged) -> str:
    """Return a suffix naming the traffic that a network fault affects, or "" for all traffic."""
    return f" for {' and '.join(record.only)} traffic" if record.only else ""


def _map_nodes_to_other_groups(groups: Sequence[str]) -> dict[str, frozenset[str]]:
    """Map each node to the nodes in all other groups. A group is a string such as `m1,w1`."""
    sides = [frozenset(filter(None, group.split(","))) for group in groups]
    all_nodes = frozenset().union(*sides)
    peers: dict[str, frozenset[str]] = {}
    for side in sides:
        peers |= dict.fromkeys(side, all_nodes - side)
    return peers


def _format_names(nodes: set[str]) -> str:
    return ", ".join(sorted(nodes)) if len(nodes) <= MAX_NAMES else f"{len(nodes)} nodes"
