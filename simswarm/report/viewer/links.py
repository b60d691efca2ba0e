"""Follows the network faults of a trace, to say for each node which others it can't reach."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.report.story import WHOLE, only_words
from simswarm.swarm.base.trace import TraceRecord

MAX_NAMES = 5
"""More peers than this are counted instead of named."""


class _Fault(NamedTuple):
    effect: str
    scope: str
    peers: dict[str, frozenset[str]]
    """The targets of each node's faulty links."""


class FaultyLinks:
    """The network faults that are in force."""

    def __init__(self) -> None:
        self._faults: dict[int, _Fault] = {}
        self._no_route = _Fault("can't reach", "", {})

    def on_record(self, record: TraceRecord) -> None:
        """Apply a `network.partition`, `network.link`, `network.heal` or `network.routes`."""
        if record.kind == "network.routes":
            self._no_route = self._no_route._replace(peers=_other_groups(record.get("groups")))
            return
        if record.kind == "network.heal":
            self._heal(record)
            return
        effect = "can't reach"
        if record.kind == "network.partition":
            peers = _other_groups(record.get("groups"))
        else:
            sources, targets = frozenset(record.get("sources")), frozenset(record.get("targets"))
            peers = dict.fromkeys(sources, targets)
            if not record.get("oneway"):
                peers |= {name: sources.union(peers.get(name, ())) for name in targets}
            if (record.get("loss") or 0) < WHOLE:
                effect = "bad links to"
        self._faults[record.get("fault")] = _Fault(effect, only_words(record), peers)

    def describe(self, node: str) -> str:
        """Return a text such as `can't reach m2, m3`; empty if the node's links are sound."""
        affected: dict[tuple[str, str], set[str]] = {}
        for effect, scope, peers in (*self._faults.values(), self._no_route):
            if others := peers.get(node, frozenset()) - {node}:
                affected.setdefault((effect, scope), set()).update(others)
        return "; ".join(
            f"{effect} {_names(others)}{scope}" for (effect, scope), others in affected.items()
        )

    def _heal(self, record: TraceRecord) -> None:
        if record.get("fault") is not None:
            self._faults.pop(record.get("fault"), None)
            return
        healed, across = frozenset(record.get("targets")), _other_groups(record.get("groups", ()))
        for fault in self._faults.values():
            for name, others in list(fault.peers.items()):
                if across:
                    fault.peers[name] = others.difference(across.get(name, ()))
                elif name in healed:
                    del fault.peers[name]
                else:
                    fault.peers[name] = others - healed


def _other_groups(groups: Sequence[str]) -> dict[str, frozenset[str]]:
    """Return for each node the nodes of the other groups; a group is a text such as `m1,w1`."""
    sides = [frozenset(filter(None, group.split(","))) for group in groups]
    everybody = frozenset().union(*sides)
    peers: dict[str, frozenset[str]] = {}
    for side in sides:
        peers |= dict.fromkeys(side, everybody - side)
    return peers


def _names(nodes: set[str]) -> str:
    return ", ".join(sorted(nodes)) if len(nodes) <= MAX_NAMES else f"{len(nodes)} nodes"
