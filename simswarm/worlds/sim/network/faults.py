"""Tracks the active network faults: partitions and degraded links, each with an id for healing.

    partition [[m1, w1], [m2, m3]]     m1 ✂ m2, m1 ✂ m3, w1 ✂ m2, w1 ✂ m3, both ways
    link {from: m1, to: w1, loss: …}   m1 ⇄ w1, or only m1 → w1 (one-way)

Faults add up: a link is cut if any fault cuts it. Otherwise delays are added, probabilities are
combined as independent events, the smallest bandwidth and message size and the longest bursts
apply, and all kinds of messages that any fault drops are dropped. So the order of faults doesn't
matter.

With a topology, a fault can also name the two ends of a physical link. It then affects all nodes
whose route has this link. Routes avoid switches that are off and links that are cut altogether, but
not links that are bad, or cut only in one direction or for one kind of message.

Invariants:
    I1. A partition doesn't affect nodes that are in none of its groups: they reach all nodes.
    I2. A fault never affects a node's messages to itself.
    I3. Healing a fault twice, or one that has ended, does nothing.

Faults are applied to messages in `links.py` and `streams.py`, and traced in `worlds/world.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise, permutations
from typing import NamedTuple, TypeAlias, get_args

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.trace.faults import LinkKind
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import (
    MILLION,
    Quantiles,
    Sampler,
    build_uniform_distribution,
    sampler,
)
from simswarm.worlds.sim.network.topology import PhysicalNetwork

FaultID: TypeAlias = int
"""Identifies an injected fault in its world; the first one is 1."""


class LinkFault(Value, frozen=True):
    """The degradation injected into a network link: extra latency, packet loss and so on.

    Probabilities are in parts per million; a loss of a million cuts the link.
    """

    latency: Duration = 0
    """Added to the profile's latency."""
    jitter: Duration = 0
    """Uniform deviation (±) from the added latency."""
    loss: int = 0
    duplicate: int = 0
    reorder: int = 0
    bandwidth: int = 0
    """Bytes per second; 0: no limit."""
    burst: int = 0
    """Average number of consecutive losses (Gilbert's model); 0: losses are independent."""
    hold: bool = False
    """True if the link buffers all messages, and delivers them only after the fault has ended."""
    mtu: int = 0
    """Larger messages (in bytes) never arrive; 0: no limit."""
    drop: tuple[str, ...] = ()
    """Kinds of messages that are dropped."""
    quantiles: tuple[Quantiles, ...] = ()
    """Further latencies, each of which is drawn for every message and added."""


class Condition(Value, frozen=True):
    """The combined effect of all faults on one direction of a link."""

    cut: bool
    fault: LinkFault


HEALTHY = Condition(False, LinkFault())


LinkPredicate = Callable[[str, str], bool]
"""A predicate on one direction of a link: (source, target)."""


LINK_KINDS: tuple[LinkKind, ...] = get_args(LinkKind)


class _Fault(NamedTuple):
    """An injected network fault, and the links that it affects."""

    fault: LinkFault | None
    """The degradation of the link, or None if the link is cut."""
    affects: LinkPredicate
    healed: list[LinkPredicate]
    """Predicates that match the directions in which the fault has been healed."""
    only: tuple[LinkKind, ...]
    """The kinds of links that it affects."""

    def is_active_on(self, source: str, target: str, kind: LinkKind) -> bool:
        """Return True if the fault is active in this direction, for this kind of link."""
        return (
            kind in self.only
            and self.affects(source, target)
            and not any(applies(source, target) for applies in self.healed)
        )


class NetworkFaults:
    """All network faults of a world."""

    def __init__(self, changed: Callable[[], None] = lambda: None) -> None:
        """Create an empty set of faults. `changed` is called after every change."""
        self._on_change = changed
        self._faults: dict[FaultID, _Fault] = {}
        self._last_id = 0
        self.topology = PhysicalNetwork()
        self.switched_off: dict[str, None] = {}
        """Racks and switches without power."""
        self._routes: dict[str, Mapping[str, list[str]]] = {}
        """Cache of the routes, by start and end vertex."""

    @property
    def has_active_faults(self) -> bool:
        """True if any partition or link fault is active."""
        return bool(self._faults)

    def is_active_between(self, fault_id: FaultID, names: Sequence[str]) -> bool:
        """Return True if a fault still affects a link between two of these nodes or switches."""
        fault = self._faults.get(fault_id)
        return fault is not None and any(
            fault.is_active_on(source, target, kind)
            for source, target in permutations(names, 2)
            for kind in fault.only
        )

    def use_topology(self, topology: PhysicalNetwork) -> None:
        """Set the physical network topology through which messages are routed."""
        self.topology = topology
        if topology.links:
            self._notify_change()

    def set_power(self, switch: str, *, is_on: bool) -> None:
        """Switch a rack or a switch on or off."""
        if is_on:
            del self.switched_off[switch]
        else:
            self.switched_off[switch] = None
        self._notify_change()

    def _notify_change(self) -> None:
        self._routes.clear()
        self._on_change()

    def partition(
        self, groups: Sequence[Sequence[str]], only: tuple[LinkKind, ...] = LINK_KINDS
    ) -> FaultID:
        """Cut all links between nodes of different groups, in both directions.

        `only` restricts the partition to the given kinds of links.

        Raises:
            InvalidSpec: a node is in two groups.
        """
        return self._add_fault(None, _build_partition_predicate(groups), only)

    def shape(
        self,
        sources: Sequence[str],
        targets: Sequence[str],
        fault: LinkFault,
        *,
        oneway: bool,
        only: tuple[LinkKind, ...] = LINK_KINDS,
    ) -> FaultID:
        """Apply a fault to the links from `sources` to `targets`, and back unless `oneway`."""
        from_ = dict.fromkeys(sources)
        to = dict.fromkeys(targets)

        def affects(source: str, target: str) -> bool:
            back = not oneway and source in to and target in from_
            return back or (source in from_ and target in to)

        return self._add_fault(None if fault.loss >= MILLION else fault, affects, only)

    def heal_all(self) -> None:
        self._faults.clear()
        self._notify_change()

    def heal(self, fault: FaultID) -> bool:
        """Heal one fault. Return False if it isn't active."""
        ended = self._faults.pop(fault, None) is not None
        self._notify_change()
        return ended

    def heal_nodes(self, names: Sequence[str]) -> None:
        """End every fault for the links of these nodes."""
        healed = dict.fromkeys(names)
        self._heal_matching_links(lambda source, target: source in healed or target in healed)

    def heal_groups(self, groups: Sequence[Sequence[str]]) -> None:
        """End every fault for links between different groups."""
        self._heal_matching_links(_build_partition_predicate(groups))

    def _heal_matching_links(self, applies: LinkPredicate) -> None:
        for fault in self._faults.values():
            fault.healed.append(applies)
        self._notify_change()

    def condition(self, source: str, target: str, kind: LinkKind = "raft") -> Condition:
        """Return the combined effect of all faults on this direction, for one kind of link."""
        condition = self._combine_direct_faults(source, target, kind)
        if not self.topology.links:
            return condition
        start, end = map(self.topology.places.get, (source, target))
        if start is None or end is None or start == end:
            return condition
        route = self._get_routes_from(start).get(end, [])
        cut = condition.cut or not route
        total = condition.fault
        for ends in pairwise(route):
            hop = self._combine_direct_faults(*ends, kind)
            physical_link = self.topology.graph.edges[ends]["link"]
            plain = LinkFault(latency=physical_link.latency, bandwidth=physical_link.bandwidth)
            cut = cut or hop.cut
            total = merge_link_faults(total, merge_link_faults(plain, hop.fault))
        return Condition(cut, total)

    def find_disconnected_groups(self) -> list[list[str]]:
        """Return the groups of nodes between which no physical route is left."""
        places = self.topology.places
        groups = list[set[str]]()
        for start in dict.fromkeys(places.values()):
            reached = set(self._get_routes_from(start))
            joined = reached.union(*(group for group in groups if group & reached))
            groups = [*(group for group in groups if not group & reached), joined]
        return sorted([node for node in places if places[node] in group] for group in groups)

    def _get_routes_from(self, start: str) -> Mapping[str, list[str]]:
        if start not in self._routes:
            self._routes[start] = self.topology.routes(start, self._is_link_usable)
        return self._routes[start]

    def _is_link_usable(self, first: str, second: str) -> bool:
        """Return True if the physical link between two vertices is usable for routing."""
        if first in self.switched_off or second in self.switched_off:
            return False
        directions = ((first, second), (second, first))
        return not all(
            self._combine_direct_faults(*direction, kind).cut
            for direction in directions
            for kind in LINK_KINDS
        )

    def _combine_direct_faults(self, source: str, target: str, kind: LinkKind) -> Condition:
        """Merge the faults injected directly between `source` and `target`, ignoring routing."""
        if source == target or not self._faults:
            return HEALTHY
        cut = False
        total = HEALTHY.fault
        for fault in self._faults.values():
            if not fault.is_active_on(source, target, kind):
                continue
            if fault.fault is None:
                cut = True
            else:
                total = merge_link_faults(total, fault.fault)
        return Condition(cut, total)

    def _add_fault(
        self, fault: LinkFault | None, affects: LinkPredicate, only: tuple[LinkKind, ...]
    ) -> FaultID:
        self._last_id += 1
        self._faults[self._last_id] = _Fault(fault, affects, [], only)
        self._notify_change()
        return self._last_id


def _build_partition_predicate(groups: Sequence[Sequence[str]]) -> LinkPredicate:
    """Return a predicate that is True for two nodes in different groups.

    Raises:
        InvalidSpec: A node is in two groups.
    """
    group_numbers: dict[str, int] = {}
    for number, group in enumerate(groups):
        for name in group:
            if group_numbers.setdefault(name, number) != number:
                raise InvalidSpec(f"{name} can't be in two groups of a partition")

    def separates(source: str, target: str) -> bool:
        source_group = group_numbers.get(source)
        target_group = group_numbers.get(target)
        return (
            source_group is not None and target_group is not None and source_group != target_group
        )

    return separates


def list_added_latencies(fault: LinkFault) -> list[Sampler]:
    """Return the samplers whose sum is the latency that a fault adds; none if it adds nothing."""
    samplers = [sampler(quantiles) for quantiles in fault.quantiles]
    if fault.latency or fault.jitter:
        samplers.append(sampler(build_uniform_distribution(fault.latency, fault.jitter)))
    return samplers


def union_probability(first: int, second: int) -> int:
    """Return the probability of at least one of two independent events, in parts per million."""
    return MILLION - (MILLION - first) * (MILLION - second) // MILLION


@lru_cache(maxsize=256)
def merge_link_faults(first: LinkFault, second: LinkFault) -> LinkFault:
    """Merge two faults on the same link into one fault that has their combined effect."""
    limits = [limit for limit in (first.bandwidth, second.bandwidth) if limit]
    sizes = [size for size in (first.mtu, second.mtu) if size]
    return LinkFault(
        latency=first.latency + second.latency,
        jitter=first.jitter + second.jitter,
        loss=union_probability(first.loss, second.loss),
        duplicate=union_probability(first.duplicate, second.duplicate),
        reorder=union_probability(first.reorder, second.reorder),
        bandwidth=min(limits, default=0),
        burst=max(first.burst, second.burst),
        hold=first.hold or second.hold,
        mtu=min(sizes, default=0),
        drop=tuple(sorted({*first.drop, *second.drop})),
        quantiles=first.quantiles + second.quantiles,
    )
