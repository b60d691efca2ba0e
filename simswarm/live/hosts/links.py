"""Translate a scenario's network settings and link faults into commands for the receiving hosts.

Invariant: a latency of `cluster.network` is the total. The LAN's own latency is part of it, so a
scenario with measured times doesn't get slower than the machines that were measured.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import combinations_with_replacement

from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.worlds.live.guest.commands import IncomingFault
from simswarm.worlds.sim.distributions import MILLION, U32, sampler
from simswarm.worlds.sim.network.faults import (
    LINK_KINDS,
    LinkFault,
    NetworkFaults,
    merge_link_faults,
)
from simswarm.worlds.sim.network.profiles import LinkProfile, Profile, perfect

SHORTEST_DELAY: Duration = MILLISECOND
"""The smallest delay that the relay can add; smaller extra latencies are ignored."""


def list_latency_probe_pairs(plan: HostPlan) -> Iterator[tuple[str, str]]:
    """Yield the pairs of hosts between which latency is measured.

    There is one pair for each two machines, and one within each machine that runs several hosts.
    """
    for first, second in combinations_with_replacement(plan.machines, 2):
        sources = [name for name in plan.names if plan.get_machine_of_host(name) == first][:1]
        targets = [name for name in plan.names if plan.get_machine_of_host(name) == second]
        if sources and (others := [name for name in targets if name not in sources]):
            yield sources[0], others[0]


@dataclass(eq=False)
class Links:
    """The links between all hosts of a swarm."""

    plan: HostPlan
    profile: Profile = field(default_factory=perfect)
    zones: Mapping[str, str | None] = field(default_factory=dict)
    """The zone of each node, by node name."""
    _own_latency: dict[frozenset[MachineRecord], Duration] = field(default_factory=dict)

    def set_measured_latency(self, source: str, target: str, latency: Duration) -> None:
        """Record the measured one-way latency between the machines of two hosts."""
        self._own_latency[self._get_machine_pair(source, target)] = latency

    def list_incoming_faults(self, faults: NetworkFaults, target: str) -> Iterator[IncomingFault]:
        """Yield the faults and added latencies on the links to the host `target`."""
        for source in self.plan.names:
            if source == target:
                continue
            number = self.plan.number(source)
            link = self._get_link_profile(source, target)
            own = self._own_latency.get(self._get_machine_pair(source, target), 0)
            # The 90th percentile also shows a `jitter`, which leaves the median as it is.
            is_slower = sampler(link.latency).at(U32 * 9 // 10) - own >= SHORTEST_DELAY
            standing = LinkFault(
                loss=link.loss,
                duplicate=link.duplicate,
                reorder=link.reorder,
                bandwidth=link.bandwidth,
            )
            for kind in LINK_KINDS:
                condition = faults.condition(source, target, kind)
                fault = merge_link_faults(standing, condition.fault)
                if condition.cut:
                    yield IncomingFault(number, kind, LinkFault(loss=MILLION))
                elif is_slower:
                    yield IncomingFault(number, kind, fault, link.latency, own)
                elif fault != LinkFault():
                    yield IncomingFault(number, kind, fault)

    def _get_link_profile(self, source: str, target: str) -> LinkProfile:
        source_zone = self.zones.get(source)
        target_zone = self.zones.get(target)
        if (
            self.profile.between_zones is not None
            and source_zone
            and target_zone
            and source_zone != target_zone
        ):
            return self.profile.between_zones
        return self.profile.link

    def _get_machine_pair(self, source: str, target: str) -> frozenset[MachineRecord]:
        return frozenset(
            (self.plan.get_machine_of_host(source), self.plan.get_machine_of_host(target))
        )
