"""Tracks how long gossip has been free of faults, because its time bounds apply only then.

A node crash does not count as a disturbance: the remaining nodes must continue to gossip normally.
"""

from __future__ import annotations

from itertools import permutations

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.faults import (
    ClockChanged,
    ConnectionsReset,
    ProcessBooted,
    TimersDelayed,
)
from simswarm.swarm.base.trace.gossip import GossipKeysRotated, GossipUnreadable
from simswarm.swarm.base.trace.nodes import MessageRefused
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.pki.verify import verify_peer
from simswarm.worlds.sim.distributions import U32, sampler
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.profiles import LinkProfile, Profile
from tests.oracles.base import RunContext
from tests.oracles.disturbances import NETWORK_KINDS, PROCESS_KINDS

DISTURBANCES = (
    *NETWORK_KINDS,
    *PROCESS_KINDS,
    ClockChanged,
    GossipKeysRotated,
    GossipUnreadable,
    MessageRefused,
)
"""The trace record kinds that must be passed to `GossipQuiescenceTracker.on_record`."""
HARMLESS_DELAY: Duration = 50 * MILLISECOND
"""The highest link latency that does not count as a disturbance."""


def collect_gossip_tables(run: RunContext) -> dict[str, NodeNetworks]:
    """Return the routing tables of all nodes that currently gossip, by node name."""
    by_node = {node: run.view.gossip_tables(node) for node in run.view.nodes}
    return {node: tables for node, tables in by_node.items() if tables is not None}


def have_compatible_keys(first: NodeNetworks, other: NodeNetworks) -> bool:
    """Return True if two nodes can decrypt each other's gossip messages."""
    mine, theirs = first.gossip.keys, other.gossip.keys
    return mine.primary in theirs.installed and theirs.primary in mine.installed


class GossipQuiescenceTracker:
    """Tracks how long gossip has run without network, process, clock, key or certificate faults."""

    def __init__(self, run: RunContext) -> None:
        self._run = run
        self._late: set[str] = set()
        """The nodes whose timers are late."""
        self._profile: Profile | None = None
        """The network profile at the last evaluation. Profile changes produce no trace record."""
        self._is_disturbed = False
        self._since: Instant = 0

    @property
    def duration(self) -> Duration:
        """The time since the last disturbance or the simulation's start; 0 while disturbed."""
        if self._profile is not self._run.world.profile:
            self._update_quiescence_state()
        return 0 if self._is_disturbed else self._run.world.now - self._since

    def on_record(self, record: TraceRecord) -> None:
        """Update the state from a trace record; irrelevant kinds are ignored."""
        if not isinstance(record, DISTURBANCES) or isinstance(record, ProcessBooted):
            return
        if isinstance(record, MessageRefused) and self._is_disturbed:
            return  # there may be many, and none ends a disturbance
        if isinstance(record, TimersDelayed):
            self._late.discard(record.node)
            if record.lateness:
                self._late.add(record.node)
        if isinstance(record, ConnectionsReset):
            self._since = self._run.world.now
        self._update_quiescence_state()

    def _update_quiescence_state(self) -> None:
        if self._is_disturbed:
            self._since = self._run.world.now
        self._profile, self._is_disturbed = self._run.world.profile, self._is_gossip_disturbed()

    def _is_gossip_disturbed(self) -> bool:
        world = self._run.world
        if self._late or self._run.view.truth.paused:
            return True
        links = filter(None, (world.profile.link, world.profile.between_zones))
        if not all(map(_is_fast_and_lossless, links)):
            return True
        for host in world.hosts.values():
            second = host.clock.mono(world.now + SECOND) - host.clock.mono(world.now)
            # A slow process counts as a disturbance, and so does clock drift above 2 %.
            if host.service_time > MILLISECOND or abs(second - SECOND) > SECOND // 50:
                return True
        for source, target in permutations(world.hosts, 2):
            condition = world.get_link_condition(source, target, "gossip")
            delay = min(condition.fault.latency, HARMLESS_DELAY)
            if condition.cut or condition.fault != LinkFault(latency=delay):
                return True
        return self._have_incompatible_gossip_keys() or self._has_untrusted_certificate()

    def _have_incompatible_gossip_keys(self) -> bool:
        rings = [tables.gossip.keys for tables in collect_gossip_tables(self._run).values()]
        used = {ring.primary for ring in rings if ring.installed}
        return any(ring.installed and not used.issubset(ring.installed) for ring in rings)

    def _has_untrusted_certificate(self) -> bool:
        """Return True if any node rejects another node's certificate.

        This happens to a node that was removed before a root CA rotation. Unlike Docker, simswarm
        requires certificates for gossip.
        """
        world = self._run.world
        hosts = [world.hosts[name] for name in collect_gossip_tables(self._run)]
        peers = (
            verify_peer(host.name, host.port.chain, other.port.trust, other.wall(world.now))
            for host, other in permutations(hosts, 2)
        )
        return not all(peer.identity.node_id for peer in peers)


def _is_fast_and_lossless(link: LinkProfile) -> bool:
    slowest = sampler(link.latency).at(U32 - 1)
    return not link.loss and not link.bandwidth and slowest <= HARMLESS_DELAY
