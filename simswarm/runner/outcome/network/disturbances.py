"""Says since when nothing has disturbed gossip, which is the premise of every bound on time.

A crash is no disturbance: the other nodes must go on as before.
"""

from __future__ import annotations

from itertools import permutations

from simswarm.runner.outcome.base import Observed
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.pki.verify import verify_peer
from simswarm.worlds.sim.distributions import U32, sampler
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.profiles import LinkProfile, Profile

DISTURBANCES = (
    "network.",
    "switch.",
    "process.",
    "clock.",
    "gossip.keys",
    "gossip.unreadable",
    "net.refused",
)
"""The kinds of records that `CalmTime` has to follow."""
HARMLESS_DELAY: Duration = 50 * MILLISECOND
"""The longest delay of a link that is no disturbance."""


def all_tables(run: Observed) -> dict[str, NodeNetworks]:
    """Return the tables of all nodes that have some, by name."""
    found = {node: run.view.gossip_tables(node) for node in run.view.nodes}
    return {node: tables for node, tables in found.items() if tables is not None}


def share_keys(one: NodeNetworks, other: NodeNetworks) -> bool:
    """True if two nodes can read each other's gossip."""
    mine, theirs = one.gossip.keys, other.gossip.keys
    return mine.primary in theirs.installed and theirs.primary in mine.installed


class CalmTime:
    """The time for which links, processes, clocks, keys and certificates have let gossip work."""

    def __init__(self, run: Observed) -> None:
        self._run = run
        self._late: set[str] = set()
        """The nodes whose timers are late."""
        self._profile: Profile | None = None
        """The network's profile at the last look; a change of it has no record."""
        self._is_disturbed = False
        self._since: Instant = 0

    @property
    def lasted(self) -> Duration:
        """The time since the last disturbance, or since the world began; 0 during one."""
        if self._profile is not self._run.world.profile:
            self._look()
        return 0 if self._is_disturbed else self._run.world.now - self._since

    def on_record(self, record: TraceRecord) -> None:
        """Follow a record of any kind."""
        if not record.kind.startswith(DISTURBANCES) or record.kind == "process.boot":
            return
        if record.kind == "net.refused" and self._is_disturbed:
            return  # there may be many, and none ends a disturbance
        if record.kind == "process.late":
            self._late.discard(record.node)
            if record.get("lateness"):
                self._late.add(record.node)
        if record.kind == "network.reset":
            self._since = self._run.world.now
        self._look()

    def _look(self) -> None:
        if self._is_disturbed:
            self._since = self._run.world.now
        self._profile, self._is_disturbed = self._run.world.profile, self._find_disturbance()

    def _find_disturbance(self) -> bool:
        world = self._run.world
        if self._late or self._run.view.truth.paused:
            return True
        links = filter(None, (world.profile.link, world.profile.between_zones))
        if not all(map(_is_good, links)):
            return True
        for host in world.hosts.values():
            second = host.clock.mono(world.now + SECOND) - host.clock.mono(world.now)
            if host.service_time > MILLISECOND or abs(second - SECOND) > SECOND // 50:
                return True
        for source, target in permutations(world.hosts, 2):
            condition = world.link_condition(source, target, "gossip")
            delay = min(condition.fault.latency, HARMLESS_DELAY)
            if condition.cut or condition.fault != LinkFault(latency=delay):
                return True
        return self._keys_differ() or self._trust_differs()

    def _keys_differ(self) -> bool:
        rings = [tables.gossip.keys for tables in all_tables(self._run).values()]
        used = {ring.primary for ring in rings if ring.installed}
        return any(ring.installed and not used.issubset(ring.installed) for ring in rings)

    def _trust_differs(self) -> bool:
        """True if a node refuses another's certificate, as that of a node that was removed before a
        rotation of the root. Unlike Docker's gossip, simswarm's needs certificates."""
        world = self._run.world
        hosts = [world.hosts[name] for name in all_tables(self._run)]
        peers = (
            verify_peer(one.name, one.port.chain, other.port.trust, other.wall(world.now))
            for one, other in permutations(hosts, 2)
        )
        return not all(peer.identity.node_id for peer in peers)


def _is_good(link: LinkProfile) -> bool:
    slowest = sampler(link.latency).at(U32 - 1)
    return not link.loss and not link.bandwidth and slowest <= HARMLESS_DELAY
