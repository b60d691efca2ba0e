"""The physical network as a graph of racks, switches and nodes, and the routes through it.

    m1 w1 ─ rack r1 ─┬─ switch s1 ─┬─ rack r2 ─ m2 w2
                     └─ switch s2 ─┘

A rack stands for its nodes and for their switch. Messages take the working route with the lowest
latency, then the fewest links. Nodes forward nothing. Without any links, all racks reach each other
directly; so do nodes that the topology doesn't name.

networkx is imported late: it takes a fifth of a second, and most runs have no links.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import combinations
from typing import Any, TypeAlias

from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value

Ends: TypeAlias = tuple[str, str]
"""The two ends of a link."""


class PhysicalLink(Value, frozen=True):
    """The properties of a physical link, which add to those of the network's profile."""

    latency: Duration = 0
    bandwidth: int = 0
    """Bytes per second; 0: no limit."""


@dataclass(frozen=True)
class PhysicalNetwork:
    """Racks with their nodes, switches, and the links between them."""

    racks: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    switches: tuple[str, ...] = ()
    links: Mapping[Ends, PhysicalLink] = field(default_factory=dict)

    @cached_property
    def graph(self) -> Any:
        """The racks, the switches and the nodes outside racks, as a `networkx.Graph`."""
        import networkx as nx

        graph = nx.Graph()
        graph.add_nodes_from((*self.racks, *self.switches))
        links = self.links or dict.fromkeys(combinations(self.racks, 2), PhysicalLink())
        for index, (ends, link) in enumerate(links.items()):
            # No two routes cost the same, so the choice doesn't depend on the version of networkx.
            cost = ((link.latency * len(links) + 1) << len(links)) + (1 << index)
            graph.add_edge(*ends, link=link, cost=cost)
        return graph

    @cached_property
    def places(self) -> Mapping[str, str]:
        """The graph vertex of each node: its rack, or the node itself if it is linked directly."""
        linked = {end: end for ends in self.links for end in ends if not self.can_forward(end)}
        return linked | {node: rack for rack, nodes in self.racks.items() for node in nodes}

    def can_forward(self, name: str) -> bool:
        """Return True if the vertex forwards traffic, that is, if it is a rack or a switch."""
        return name in self.racks or name in self.switches

    def neighbours(self, name: str) -> tuple[str, ...]:
        """Return the vertices that are directly linked to a rack, switch or node."""
        return tuple(b if a == name else a for a, b in self.links if name in (a, b))

    def routes(self, start: str, is_link_up: Callable[[str, str], bool]) -> Mapping[str, list[str]]:
        """Return the best route from `start` to each reachable vertex, including both endpoints."""
        import networkx as nx

        def cost(here: str, there: str, edge: Mapping[str, int]) -> int | None:
            is_open = (here == start or self.can_forward(here)) and is_link_up(here, there)
            return edge["cost"] if is_open else None

        return dict(nx.single_source_dijkstra_path(self.graph, start, weight=cost))

    def find_reachable_nodes(
        self, node: str, others: Sequence[str], broken: Sequence[str] = ()
    ) -> list[str]:
        """Return the nodes among `others` that are reachable from `node`.

        `broken` names a failed rack or switch, or the two ends of a failed link.
        """
        start = self.places[node]
        failed = set(broken)
        if failed == {start}:
            return []
        if not self.links:
            return [other for other in others if failed != {self.places[other]}]
        routes = self.routes(start, lambda *ends: not failed or not failed <= set(ends))
        return [other for other in others if self.places[other] in routes]

    def single_points_of_failure(self, managers: Sequence[str]) -> Iterator[tuple[str, ...]]:
        """Yield each rack, switch and link whose failure leaves no manager with a quorum."""
        if not all(manager in self.places for manager in managers):
            return
        for broken in (*zip((*self.racks, *self.switches)), *self.links):
            counts = (
                len(self.find_reachable_nodes(manager, managers, broken)) for manager in managers
            )
            if not any(2 * count > len(managers) for count in counts):
                yield broken
