"""Delivers old messages again, as a network does that keeps datagrams for minutes.

    Send ──copied──> kept for `delay` ──> given to its target again, whatever has happened since

Invariants:
    I1. Only messages that were sent are repeated: not one that still waited for a write when its
        sender crashed.

Not here: which messages (`plan.Replay`).
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.hunt.raft.plan import ANY, Replay
from simswarm.swarm.base.effects import Deliver, Effect, Identity, Input, Send, Written
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.wire.codec import tag_of
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.network.kinds import kind_tags
from simswarm.worlds.sim.world import World

MAX_COPIES = 2_000
"""The maximum number of copies in a run: a replay of replays would never end."""


class _Copy(NamedTuple):
    source: str
    boot: int
    send: Send


class Replays:
    """Keeps copies of messages."""

    def __init__(self, world: World, entropy: Entropy) -> None:
        self._world = world
        self._entropy = entropy
        self._left = MAX_COPIES
        self._open: list[tuple[Replay, bytes]] = []
        """Faults in force, and the tags of what they copy; empty for all."""
        self._durable: dict[tuple[str, int], int] = {}
        """(Member, boot) → its newest durable write."""
        self.heard = 0
        """Copies that were delivered."""

    def begin(self, fault: Replay) -> None:
        """Copy matching messages from now on."""
        tags = b"" if fault.message == ANY else kind_tags([fault.message])
        self._open.append((fault, tags))

    def end(self, fault: Replay) -> None:
        """Stop copying for this fault; earlier copies are still delivered."""
        self._open = [(held, tags) for held, tags in self._open if held is not fault]

    def stop(self) -> None:
        """End all replays, and drop the copies that are still to be delivered."""
        self._open.clear()
        self._left = -1

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Copy the messages of a member's step."""
        if type(input) is Written and input.error is None:
            self._durable[host.name, host.boot_number] = input.token
        if not self._open:
            return
        for effect in effects:
            if type(effect) is Send:
                self._copy(host, effect)

    def _copy(self, host: Host, send: Send) -> None:
        for fault, tags in self._open:
            if tags and tag_of(send.frame) not in tags:
                continue
            if self._left > 0 and self._entropy.integer(1, 100) <= fault.share:
                self._left -= 1
                copy = _Copy(host.name, host.boot_number, send)
                self._world.env.call_in(fault.delay * MILLISECOND, self._deliver, copy)

    def _deliver(self, copy: _Copy) -> None:
        target = self._world.hosts.get(copy.send.target)
        durable = self._durable.get((copy.source, copy.boot), 0)
        if self._left < 0 or target is None or not target.up or copy.send.after > durable:
            return
        self.heard += 1
        if (tap := self._world.message_tap) is not None:
            tap.record("net.delivered", copy.source, target.name, copy.send.frame)
        target.give(Deliver(copy.source, Identity(copy.source), copy.send.frame))
