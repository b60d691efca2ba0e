"""A one-way network link between two nodes, combining the network profile with injected faults.

Links are created when first used (a thousand nodes have a million). Each link has its own random
stream, `network/<source>><target>`: traffic on one link never changes the draws of another. Gossip
has links of its own, so that it never changes what happens to other messages.

Bursts of losses follow Gilbert's model: a good state that loses nothing and a bad one that loses
everything, with a transition at every message. For a loss rate of p in bursts of n messages on
average:

    good ── p / (n (1 − p)) ──> bad ── 1 / n ──> good

Invariants:
    I1. A link that needs no randomness (constant latency, no losses) takes no draw.
    I2. A cut link lets nothing through. A link with `hold` loses nothing and keeps the order.

Source: E. N. Gilbert, Capacity of a burst-noise channel (1960).

Ordering and retransmission are implemented in `streams.py`; `faults.py` tracks the active faults.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Protocol

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.faults import LinkKind
from simswarm.swarm.wire.codec import peek_tag
from simswarm.worlds.sim.distributions import (
    MILLION,
    U32,
    Draws,
    Fixed,
    Sampler,
    sampler,
)
from simswarm.worlds.sim.network.faults import (
    Condition,
    LinkFault,
    list_added_latencies,
    union_probability,
)
from simswarm.worlds.sim.network.kinds import get_message_tags
from simswarm.worlds.sim.network.profiles import LinkProfile

LOOPBACK = LinkProfile(Fixed(10 * MICROSECOND))
"""The link from a node to itself. Source: round trips on Linux loopback take some tens of µs."""
ARP_EXPIRY = (8 * SECOND, 53 * SECOND)
"""The range of times for which Linux keeps the address of a silent neighbour. Source: an entry is
valid for up to 45 s (1.5 base_reachable_time), then for delay_first_probe_time and three probes.
"""
ARP_EXPIRY_IN_USE = (23 * SECOND, 53 * SECOND)
"""The same range if TCP has just confirmed the entry, which is then valid for at least 15 s."""
ARP_TIMEOUT: Duration = 3 * SECOND
"""The time after which an unknown address is unreachable. Source: Linux mcast_solicit."""
ARP_INTERVAL: Duration = SECOND
"""Time between requests for an unknown address. Source: Linux retrans_time."""
SLOW_LATENCY: Duration = 10 * MILLISECOND
"""The median latency from which Raft messages are sent one at a time, as Swarm always does.

Faster links skip the queue, which saves CPU time. The limit must stay low enough that crossing it
doesn't visibly change a convergence time: at 200 ms, the queue adds several seconds.
"""


class FrameSender(Protocol):
    """A stream or a datagram flow that uses a link."""

    def on_frame_released(self, frame: bytes) -> None:
        """Called when the link releases a frame that it had held back, to resume sending it."""
        ...


class Link:
    """A one-way network link between two nodes."""

    def __init__(self, source: str, target: str, entropy: Entropy, kind: LinkKind = "raft") -> None:
        self.source = source
        self.target = target
        self._entropy = entropy
        self.kind = kind
        self._settings: tuple[LinkProfile, LinkFault] | None = None
        self._draws: Draws | None = None
        self._base: Sampler = sampler(LOOPBACK.latency)
        self._added: Sequence[Sampler] = ()
        self._constant: Duration = self._base.minimum
        """The delay if it is constant, else -1."""
        self.generation = 0
        """Datagrams that were sent in an earlier generation don't arrive."""
        self.cut = False
        self.stalls_streams = False
        """True if this direction is cut, or the one that must carry TCP's acknowledgements."""
        self.uses_arp = False
        """True if the source asks for the target's address, and so notices when it is gone."""
        self._silent_since: Instant | None = None
        self.arp_resolved_at: Instant = 0
        """The time at which ARP resolves the target's address again after a long partition."""
        self.plain = True
        """True if messages are only delayed, and never lost, duplicated, reordered or throttled."""
        self.loss = 0
        self.duplicate = 0
        self.reorder = 0
        self.bandwidth = 0
        self.is_slow = False
        """True with a limited bandwidth, or a latency of at least `SLOW_LATENCY`."""
        self.holds = False
        """True while a `hold` fault buffers all messages."""
        self.selective = False
        """True if messages are filtered by type or size; see `drops` and `is_too_large`."""
        self._held: deque[tuple[FrameSender, bytes]] = deque()
        self.mtu = 0
        """The size of the largest packet that passes; 0: no limit."""
        self._kinds = b""
        self._burst = 0
        self._burst_start_probability = 0
        self._is_in_burst = False

    def configure(self, profile: LinkProfile, condition: Condition) -> None:
        """Apply a profile and the combined active faults to the link."""
        self.cut = condition.cut
        fault = condition.fault
        if (profile, fault) == self._settings:
            return  # every fault configures all links, and most stay as they are
        self._settings = profile, fault
        self._base = sampler(profile.latency)
        self._added = list_added_latencies(fault)
        self._constant = self._base.minimum if self._base.constant and not self._added else -1
        self.loss = union_probability(profile.loss, fault.loss)
        self.duplicate = union_probability(profile.duplicate, fault.duplicate)
        self.reorder = union_probability(profile.reorder, fault.reorder)
        limits = [limit for limit in (profile.bandwidth, fault.bandwidth) if limit]
        self.bandwidth = min(limits, default=0)
        median = (
            self._base.at(U32 // 2) + fault.latency + sum(added.p50 for added in fault.quantiles)
        )
        self.is_slow = bool(self.bandwidth) or median >= SLOW_LATENCY
        self.holds = fault.hold
        self.selective = bool(fault.mtu or fault.drop)
        self.mtu = fault.mtu
        if self.selective:
            self._kinds = get_message_tags(fault.drop)
        self._burst = fault.burst if self.loss < MILLION else 0
        if self._burst:
            self._burst_start_probability = min(
                MILLION, self.loss * MILLION // (MILLION - self.loss) // self._burst
            )
        self.plain = not (
            self.loss
            or self.duplicate
            or self.reorder
            or self.bandwidth
            or self.holds
            or self.selective
        )
        if self._held and not self.holds:
            held = self._held
            self._held = deque()
            for flow, frame in held:
                flow.on_frame_released(frame)

    @property
    def is_silent(self) -> bool:
        """True if the link uses ARP, and a cut blocks even that."""
        return self._silent_since is not None

    def set_silent(self, now: Instant, *, is_silent: bool) -> None:
        """Track whether the target is unreachable even by ARP, to model ARP cache expiry."""
        since = self._silent_since
        if is_silent and since is None:
            self._silent_since = now
        elif not is_silent and since is not None:
            self._silent_since = None
            entropy = self._entropy.fork(f"arp/{self.source}>{self.target}/{since}")
            expired = since + entropy.integer(*ARP_EXPIRY)
            if expired <= now:
                self.arp_resolved_at = now + ARP_INTERVAL - (now - expired) % ARP_INTERVAL

    @property
    def draws(self) -> Draws:
        """The random stream of this link."""
        if self._draws is None:
            stream = "network" if self.kind == "raft" else self.kind
            self._draws = Draws(self._entropy.fork(f"{stream}/{self.source}>{self.target}"))
        return self._draws

    def delay(self) -> Duration:
        """Return the one-way latency of the next message."""
        if self._constant >= 0:
            return self._constant
        draws = self._draws or self.draws
        delay = draws.duration(self._base)
        for added in self._added:
            delay += draws.duration(added)
        return delay

    def draw_packet_loss(self) -> bool:
        """Randomly decide whether the next message is lost, and return True if it is."""
        if not self._burst:
            return self.draws.draw_bool(self.loss)
        if self._is_in_burst:
            self._is_in_burst = not self.draws.draw_bool(MILLION // self._burst)
        else:
            self._is_in_burst = self.draws.draw_bool(self._burst_start_probability)
        return self._is_in_burst

    def hold(self, flow: FrameSender, frame: bytes) -> None:
        """Buffer a frame until the fault that holds back the link's messages has ended."""
        self._held.append((flow, frame))

    def should_drop(self, frame: bytes) -> bool:
        """True if the link drops this kind of message."""
        return peek_tag(frame) in self._kinds

    def is_too_large(self, frame: bytes) -> bool:
        """True if a frame is too large for this link."""
        return 0 < self.mtu < len(frame)

    def draw_reorder_delay(self) -> Duration:
        """Return the extra delay of the next message if it is reordered, usually 0."""
        if self.reorder and self.draws.draw_bool(self.reorder):
            return self.delay() + self.delay()
        return 0

    def compute_transmission_time(self, size: int) -> Duration:
        """Return the time to transmit `size` bytes at the link's bandwidth."""
        return size * SECOND // self.bandwidth if self.bandwidth else 0

    def compute_departure_time(self, size: int, now: Instant, idle_at: Instant) -> Instant:
        """Return the time at which a message of `size` bytes has been fully transmitted.

        Transmission can't begin before `idle_at`, when the sender finishes its previous message.
        """
        if not self.bandwidth:
            return now
        return max(now, idle_at) + self.compute_transmission_time(size)
