"""Network faults in force: partitions and shaped links, each with an id to heal it by.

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
    I1. A partition doesn't affect nodes that are in none of its groups: they reach everybody.
    I2. A fault never affects a node's messages to itself.
    I3. Healing a fault twice, or one that has ended, does nothing.

Not here: the effect of a faulty link on a message (`links.py`, `streams.py`), trace records
(`world.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Literal, NamedTuple, TypeAlias, get_args

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.topology import PhysicalNetwork

FaultID: TypeAlias = int
"""Identifies an injected fault in its world; the first one is 1."""


class LinkFault(Value, frozen=True):
    """A fault of a link, in addition to the link's profile.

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
    """Nothing is lost, but everything arrives only when the fault has ended."""
    mtu: int = 0
    """Larger messages (in bytes) never arrive; 0: no limit."""
    drop: tuple[str, ...] = ()
    """Kinds of messages that are dropped."""


class Condition(Value, frozen=True):
    """The combined effect of all faults on one direction of a link."""

    cut: bool
    fault: LinkFault


HEALTHY = Condition(False, LinkFault())


Applies = Callable[[str, str], bool]
"""Tells if something applies from a source to a target."""


LinkKind: TypeAlias = Literal["raft", "gossip", "overlay"]
"""The kinds of messages that a firewall tells apart: port 2377 (the whole control plane), port 7946
(gossip), port 4789 (requests between containers)."""
LINK_KINDS: tuple[LinkKind, ...] = get_args(LinkKind)


class _Fault(NamedTuple):
    """One fault."""

    fault: LinkFault | None
    """None: the link is cut."""
    concerns: Applies
    healed: list[Applies]
    """The directions in which it has ended."""
    only: tuple[LinkKind, ...]
    """The kinds of links that it affects."""

    def applies(self, source: str, target: str, kind: LinkKind) -> bool:
        """True if the fault is in force in this direction."""
        return (
            kind in self.only
            and self.concerns(source, target)
            and not any(applies(source, target) for applies in self.healed)
        )


class NetworkFaults:
    """All network faults of a world."""

    def __init__(self, changed: Callable[[], None] = lambda: None) -> None:
        """`changed` is called after every change, to apply the faults in force."""
        self._on_change = changed
        self._faults: dict[FaultID, _Fault] = {}
        self._last = 0
        self.topology = PhysicalNetwork()
        self.switched_off: dict[str, None] = {}
        """Racks and switches without power."""
        self._routes: dict[str, Mapping[str, list[str]]] = {}
        """By start and end; computed when needed."""

    @property
    def in_force(self) -> bool:
        """True if a partition or a fault of a link hasn't ended."""
        return bool(self._faults)

    def use_topology(self, topology: PhysicalNetwork) -> None:
        """Route messages through this network from now on."""
        self.topology = topology
        if topology.links:
            self._changed()

    def set_power(self, switch: str, *, is_on: bool) -> None:
        """Switch a rack or a switch on or off."""
        if is_on:
            del self.switched_off[switch]
        else:
            self.switched_off[switch] = None
        self._changed()

    def _changed(self) -> None:
        self._routes.clear()
        self._on_change()

    def partition(
        self, groups: Sequence[Sequence[str]], only: tuple[LinkKind, ...] = LINK_KINDS
    ) -> FaultID:
        """Cut every link between two groups, in both directions; with `only`, of these kinds.

        Raises:
            InvalidSpec: a node is in two groups.
        """
        return self._add(None, _between(groups), only)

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
        from_, to = dict.fromkeys(sources), dict.fromkeys(targets)

        def concerns(source: str, target: str) -> bool:
            back = not oneway and source in to and target in from_
            return back or (source in from_ and target in to)

        return self._add(None if fault.loss >= MILLION else fault, concerns, only)

    def heal_all(self) -> None:
        self._faults.clear()
        self._changed()

    def heal(self, fault: FaultID) -> bool:
        """End one fault; False if it isn't in force."""
        ended = self._faults.pop(fault, None) is not None
        self._changed()
        return ended

    def heal_nodes(self, names: Sequence[str]) -> None:
        """End every fault for the links of these nodes."""
        healed = dict.fromkeys(names)
        self._heal_where(lambda source, target: source in healed or target in healed)

    def heal_groups(self, groups: Sequence[Sequence[str]]) -> None:
        """End every fault for links between different groups."""
        self._heal_where(_between(groups))

    def _heal_where(self, applies: Applies) -> None:
        for fault in self._faults.values():
            fault.healed.append(applies)
        self._changed()

    def condition(self, source: str, target: str, kind: LinkKind = "raft") -> Condition:
        """Return the combined effect of all faults on this direction, for one kind of link."""
        condition = self._direct(source, target, kind)
        if not self.topology.links:
            return condition
        start, end = map(self.topology.places.get, (source, target))
        if start is None or end is None or start == end:
            return condition
        route = self._routes_from(start).get(end, [])
        cut, total = condition.cut or not route, condition.fault
        for ends in pairwise(route):
            hop, cable = self._direct(*ends, kind), self.topology.graph.edges[ends]["cable"]
            plain = LinkFault(latency=cable.latency, bandwidth=cable.bandwidth)
            cut, total = cut or hop.cut, combined(total, combined(plain, hop.fault))
        return Condition(cut, total)

    def islands(self) -> list[list[str]]:
        """Return the groups of nodes between which no physical route is left."""
        places, groups = self.topology.places, list[set[str]]()
        for start in dict.fromkeys(places.values()):
            reached = set(self._routes_from(start))
            joined = reached.union(*(group for group in groups if group & reached))
            groups = [*(group for group in groups if not group & reached), joined]
        return sorted([node for node in places if places[node] in group] for group in groups)

    def _routes_from(self, start: str) -> Mapping[str, list[str]]:
        if start not in self._routes:
            self._routes[start] = self.topology.routes(start, self._works)
        return self._routes[start]

    def _works(self, one: str, other: str) -> bool:
        """True if routes can use a physical link."""
        if one in self.switched_off or other in self.switched_off:
            return False
        ways = ((one, other), (other, one))
        return not all(self._direct(*way, kind).cut for way in ways for kind in LINK_KINDS)

    def _direct(self, source: str, target: str, kind: LinkKind) -> Condition:
        """Combine the faults that name these two nodes, or these ends of a physical link."""
        if source == target or not self._faults:
            return HEALTHY
        cut, sum_of = False, HEALTHY.fault
        for fault in self._faults.values():
            if not fault.applies(source, target, kind):
                continue
            if fault.fault is None:
                cut = True
            else:
                sum_of = combined(sum_of, fault.fault)
        return Condition(cut, sum_of)

    def _add(
        self, fault: LinkFault | None, concerns: Applies, only: tuple[LinkKind, ...]
    ) -> FaultID:
        self._last += 1
        self._faults[self._last] = _Fault(fault, concerns, [], only)
        self._changed()
        return self._last


def _between(groups: Sequence[Sequence[str]]) -> Applies:
    """Return a function that tells if two nodes are in different groups.

    Raises:
        InvalidSpec: a node is in two groups.
    """
    placed: dict[str, int] = {}
    for number, group in enumerate(groups):
        for name in group:
            if placed.setdefault(name, number) != number:
                raise InvalidSpec(f"{name} can't be in two groups of a partition")

    def separates(source: str, target: str) -> bool:
        mine, other = placed.get(source), placed.get(target)
        return mine is not None and other is not None and mine != other

    return separates


def either_probability(one: int, other: int) -> int:
    """Return the probability of at least one of two independent events, in parts per million."""
    return MILLION - (MILLION - one) * (MILLION - other) // MILLION


@lru_cache(maxsize=256)
def combined(one: LinkFault, other: LinkFault) -> LinkFault:
    """Return the effect of two faults on one link."""
    limits = [limit for limit in (one.bandwidth, other.bandwidth) if limit]
    sizes = [size for size in (one.mtu, other.mtu) if size]
    return LinkFault(
        latency=one.latency + other.latency,
        jitter=one.jitter + other.jitter,
        loss=either_probability(one.loss, other.loss),
        duplicate=either_probability(one.duplicate, other.duplicate),
        reorder=either_probability(one.reorder, other.reorder),
        bandwidth=min(limits, default=0),
        burst=max(one.burst, other.burst),
        hold=one.hold or other.hold,
        mtu=min(sizes, default=0),
        drop=tuple(sorted({*one.drop, *other.drop})),
    )
