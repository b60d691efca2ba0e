"""Translate a scenario's network and its faults into orders for the hosts that receive packets.

Invariant: a latency of `cluster.network` is the total. The LAN's own latency is part of it, so a
scenario with measured times doesn't get slower than the machines that were measured.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import combinations_with_replacement

from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.worlds.live.guest.orders import IncomingFault
from simswarm.worlds.sim.distributions import MILLION, U32, sampler
from simswarm.worlds.sim.network.faults import LINK_KINDS, LinkFault, NetworkFaults, combined
from simswarm.worlds.sim.network.profiles import LinkProfile, Profile, perfect

SHORTEST_DELAY: Duration = MILLISECOND
"""The relay can't add less. A network whose median is closer to the LAN's own gets no delay."""


def measured_pairs(plan: HostPlan) -> Iterator[tuple[str, str]]:
    """Yield two hosts for each pair of machines, and for each machine that has several hosts."""
    for one, other in combinations_with_replacement(plan.machines, 2):
        sources = [name for name in plan.names if plan.machine_of(name) == one][:1]
        targets = [name for name in plan.names if plan.machine_of(name) == other]
        if sources and (others := [name for name in targets if name not in sources]):
            yield sources[0], others[0]


@dataclass(eq=False)
class Links:
    """The links between all hosts of a swarm."""

    plan: HostPlan
    profile: Profile = field(default_factory=perfect)
    zones: Mapping[str, str | None] = field(default_factory=dict)
    """By node."""
    _own_latency: dict[frozenset[MachineRecord], Duration] = field(default_factory=dict)

    def use_own_latency(self, one: str, other: str, latency: Duration) -> None:
        """Note the measured time, one way, between the machines of two hosts."""
        self._own_latency[self._machines(one, other)] = latency

    def incoming(self, faults: NetworkFaults, target: str) -> Iterator[IncomingFault]:
        """Yield all that differs from a plain LAN on the links to a host."""
        for source in self.plan.names:
            if source == target:
                continue
            number, link = self.plan.number(source), self._link(source, target)
            own = self._own_latency.get(self._machines(source, target), 0)
            is_slower = sampler(link.latency).at(U32 // 2) - own >= SHORTEST_DELAY
            standing = LinkFault(
                loss=link.loss,
                duplicate=link.duplicate,
                reorder=link.reorder,
                bandwidth=link.bandwidth,
            )
            for kind in LINK_KINDS:
                condition = faults.condition(source, target, kind)
                fault = combined(standing, condition.fault)
                if condition.cut:
                    yield IncomingFault(number, kind, LinkFault(loss=MILLION))
                elif is_slower:
                    yield IncomingFault(number, kind, fault, link.latency, own)
                elif fault != LinkFault():
                    yield IncomingFault(number, kind, fault)

    def _link(self, source: str, target: str) -> LinkProfile:
        one, other = self.zones.get(source), self.zones.get(target)
        if self.profile.between_zones is not None and one and other and one != other:
            return self.profile.between_zones
        return self.profile.link

    def _machines(self, one: str, other: str) -> frozenset[MachineRecord]:
        return frozenset((self.plan.machine_of(one), self.plan.machine_of(other)))
