"""One direction between two nodes: the combined effect of its profile and its faults.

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

Not here: order and retransmission (`streams.py`), the faults in force (`faults.py`).
"""

from __future__ import annotations

from collections import deque
from typing import Protocol

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.wire.codec import tag_of
from simswarm.worlds.sim.distributions import (
    MILLION,
    U32,
    Draws,
    Fixed,
    Sampler,
    sampler,
    span_around,
)
from simswarm.worlds.sim.network.faults import Condition, LinkFault, LinkKind, either_probability
from simswarm.worlds.sim.network.kinds import kind_tags
from simswarm.worlds.sim.network.profiles import LinkProfile

LOOPBACK = LinkProfile(Fixed(10 * MICROSECOND))
"""The link from a node to itself. Source: round trips on Linux loopback take some tens of µs."""
ARP_EXPIRY = (8 * SECOND, 53 * SECOND)
"""The range of times for which Linux keeps the address of a silent neighbour. Source: an entry is
valid for up to 45 s (1.5 base_reachable_time), then for delay_first_probe_time and three probes.
"""
ARP_INTERVAL: Duration = SECOND
"""Time between requests for an unknown address. Source: Linux retrans_time."""
SLOW_LATENCY: Duration = 250 * MILLISECOND
"""Own value: the median latency from which Raft's messages wait for each other."""


class Flow(Protocol):
    """A stream or datagrams on a link."""

    def released(self, frame: bytes) -> None:
        """Continue to send a frame that the link held back."""
        ...


class Link:
    """One direction between two nodes."""

    def __init__(self, source: str, target: str, entropy: Entropy, kind: LinkKind = "raft") -> None:
        self.source = source
        self.target = target
        self._entropy = entropy
        self.kind = kind
        self._settings: tuple[LinkProfile, LinkFault] | None = None
        self._draws: Draws | None = None
        self._base: Sampler = sampler(LOOPBACK.latency)
        self._added: Sampler | None = None
        self._constant: Duration = self._base.minimum
        """The delay if it is constant, else -1."""
        self.generation = 0
        """Datagrams that were sent in an earlier generation don't arrive."""
        self.cut = False
        self._silent_since: Instant | None = None
        self.arp_answered: Instant = 0
        """The time at which the source learns the target's address again, after a long cut."""
        self.plain = True
        """Messages are only delayed: none is lost, duplicated, reordered or throttled."""
        self.loss = 0
        self.duplicate = 0
        self.reorder = 0
        self.bandwidth = 0
        self.is_slow = False
        """True with a limited bandwidth, or a latency of at least `SLOW_LATENCY`."""
        self.holds = False
        """Messages wait until this ends."""
        self.selective = False
        """Some messages never arrive: check them with `drops` and `is_too_large`."""
        self._held: deque[tuple[Flow, bytes]] = deque()
        self.mtu = 0
        """The size of the largest packet that passes; 0: no limit."""
        self._kinds = b""
        self._burst = 0
        self._enter = 0
        self._bad = False

    def configure(self, profile: LinkProfile, condition: Condition) -> None:
        """Apply a profile and the faults in force from now on."""
        self.cut, fault = condition.cut, condition.fault
        if (profile, fault) == self._settings:
            return  # every fault configures all links, and most stay as they are
        self._settings = profile, fault
        self._base = sampler(profile.latency)
        added = sampler(span_around(fault.latency, fault.jitter))
        self._added = None if added.constant and added.minimum == 0 else added
        self._constant = self._base.minimum if self._base.constant and not self._added else -1
        self.loss = either_probability(profile.loss, fault.loss)
        self.duplicate = either_probability(profile.duplicate, fault.duplicate)
        self.reorder = either_probability(profile.reorder, fault.reorder)
        limits = [limit for limit in (profile.bandwidth, fault.bandwidth) if limit]
        self.bandwidth = min(limits, default=0)
        median = self._base.at(U32 // 2) + fault.latency
        self.is_slow = bool(self.bandwidth) or median >= SLOW_LATENCY
        self.holds = fault.hold
        self.selective = bool(fault.mtu or fault.drop)
        self.mtu = fault.mtu
        if self.selective:
            self._kinds = kind_tags(fault.drop)
        self._burst = fault.burst if self.loss < MILLION else 0
        if self._burst:
            self._enter = min(MILLION, self.loss * MILLION // (MILLION - self.loss) // self._burst)
        self.plain = not (
            self.loss
            or self.duplicate
            or self.reorder
            or self.bandwidth
            or self.holds
            or self.selective
        )
        if self._held and not self.holds:
            held, self._held = self._held, deque()
            for flow, frame in held:
                flow.released(frame)

    def set_silent(self, now: Instant, *, is_silent: bool) -> None:
        """Follow whether the target is on the source's LAN, and not even ARP reaches it."""
        since = self._silent_since
        if is_silent and since is None:
            self._silent_since = now
        elif not is_silent and since is not None:
            self._silent_since = None
            entropy = self._entropy.fork(f"arp/{self.source}>{self.target}/{since}")
            expired = since + entropy.integer(*ARP_EXPIRY)
            if expired <= now:
                self.arp_answered = now + ARP_INTERVAL - (now - expired) % ARP_INTERVAL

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
        return delay if self._added is None else delay + draws.duration(self._added)

    def loses(self) -> bool:
        """True if the next message is lost."""
        if not self._burst:
            return self.draws.happens(self.loss)
        if self._bad:
            self._bad = not self.draws.happens(MILLION // self._burst)
        else:
            self._bad = self.draws.happens(self._enter)
        return self._bad

    def hold(self, flow: Flow, frame: bytes) -> None:
        """Keep a frame until the link no longer holds messages."""
        self._held.append((flow, frame))

    def drops(self, frame: bytes) -> bool:
        """True if the link drops this kind of message."""
        return tag_of(frame) in self._kinds

    def is_too_large(self, frame: bytes) -> bool:
        """True if a frame is too large for this link."""
        return 0 < self.mtu < len(frame)

    def out_of_order(self) -> Duration:
        """Return the extra delay of the next message if it is reordered, usually 0."""
        if self.reorder and self.draws.happens(self.reorder):
            return self.delay() + self.delay()
        return 0

    def time_to_send(self, size: int) -> Duration:
        """Return how long `size` bytes take to leave."""
        return size * SECOND // self.bandwidth if self.bandwidth else 0

    def leaves(self, size: int, now: Instant, free: Instant) -> Instant:
        """Return when the last byte of a message has left; the sender's queue is empty by
        `free`.
        """
        if not self.bandwidth:
            return now
        return max(now, free) + self.time_to_send(size)
