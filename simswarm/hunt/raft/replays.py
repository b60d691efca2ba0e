"""Redelivers old Raft messages, simulating a network that duplicates and delays datagrams.

    Send ──copied──> kept for `delay` ──> given to its target again, whatever has happened since

Invariants:
    I1. Only messages that were sent are repeated: not one that still waited for a write when its
        sender crashed.
    I2. A copy is not subject to network faults. If it bypasses one, the tracker is told, so that a
        scenario doesn't pass as if that fault had held.

The messages to redeliver are selected by `plan.Replay`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.hunt.raft.missed_faults import FaultTracker
from simswarm.hunt.raft.plan import ANY, Replay
from simswarm.swarm.base.effects import Deliver, Effect, Identity, Input, Send, Written
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, Instant
from simswarm.swarm.base.trace.messages import FrameDelivered
from simswarm.swarm.base.words import plural
from simswarm.swarm.wire.codec import peek_tag
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.network.kinds import get_message_tags
from simswarm.worlds.sim.network.tap import describe_frame
from simswarm.worlds.sim.world import SimulatedWorld

MAX_COPIES = 2_000
"""The maximum number of copies in a run: a replay of replays would never end."""


class _CopiedMessage(NamedTuple):
    source: str
    boot: int
    send: Send
    fault: Replay


class ReplayedMessage(NamedTuple):
    """A copy of a message that was delivered."""

    t: Instant
    source: str
    target: str
    frame: bytes
    fault: Replay


def describe_replays(messages: Sequence[ReplayedMessage]) -> list[tuple[Instant, str]]:
    """Return a time and a sentence for the messages that each fault has replayed."""
    by_fault: dict[Replay, list[ReplayedMessage]] = {}
    for message in messages:
        by_fault.setdefault(message.fault, []).append(message)
    sentences = []
    for first, *later in by_fault.values():
        kind, _ = describe_frame(first.frame)
        text = (
            f"an old {kind} from {first.source} is replayed to {first.target}, "
            f"{first.fault.delay} ms after it was sent"
        )
        if later:
            text += f" (and {plural(len(later), 'more message')}, until {later[-1].t / 1e9:.3f}s)"
        sentences.append((first.t, text))
    return sentences


class _ActiveReplay(NamedTuple):
    fault: Replay
    tags: bytes
    """The tags of the messages to copy; empty for all."""
    targets: tuple[str, ...]
    """The members whose incoming messages are copied."""


class MessageReplayer:
    """Copies messages while a `Replay` fault is active, and delivers the copies later."""

    def __init__(self, world: SimulatedWorld, entropy: Entropy, tracker: FaultTracker) -> None:
        self._tracker = tracker
        self._world = world
        self._entropy = entropy
        self._copies_left = MAX_COPIES
        self._open: list[_ActiveReplay] = []
        self._durable: dict[tuple[str, int, int], None] = {}
        """Member, boot and token of each durable write. Writes to two files end in any order."""
        self.delivered: list[ReplayedMessage] = []

    def begin(self, fault: Replay, targets: tuple[str, ...]) -> None:
        """Start duplicating the messages to `targets` that match a `Replay` fault."""
        tags = b"" if fault.message == ANY else get_message_tags([fault.message])
        self._open.append(_ActiveReplay(fault, tags, targets))

    def end(self, fault: Replay) -> None:
        """Stop duplicating messages for a fault; scheduled copies are still delivered."""
        self._open = [active for active in self._open if active.fault is not fault]

    def stop(self) -> None:
        """End all replays, and drop the copies that are still to be delivered."""
        self._open.clear()
        self._copies_left = -1

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Schedule duplicates of a member's outgoing messages while a replay fault is active."""
        if type(input) is Written and input.error is None:
            self._durable[host.name, host.boot_number, input.token] = None
        if not self._open:
            return
        for effect in effects:
            if type(effect) is Send:
                self._copy_message(host, effect)

    def _copy_message(self, host: Host, send: Send) -> None:
        for fault, tags, targets in self._open:
            if send.target not in targets or (tags and peek_tag(send.frame) not in tags):
                continue
            if self._copies_left > 0 and self._entropy.integer(1, 100) <= fault.share:
                self._copies_left -= 1
                copy = _CopiedMessage(host.name, host.boot_number, send, fault)
                self._world.env.call_in(fault.delay * MILLISECOND, self._deliver_copy, copy)

    def _deliver_copy(self, copy: _CopiedMessage) -> None:
        target = self._world.hosts.get(copy.send.target)
        was_sent = not copy.send.after or (copy.source, copy.boot, copy.send.after) in self._durable
        if self._copies_left < 0 or target is None or not target.up or not was_sent:
            return
        self.delivered.append(
            ReplayedMessage(self._world.now, copy.source, target.name, copy.send.frame, copy.fault)
        )
        self._tracker.record_effect(copy.fault)
        if self._is_link_blocked(copy):
            self._tracker.record_bypassed_link(
                copy.fault, copy.source, target.name, self._world.now
            )
        if (tap := self._world.message_tap) is not None:
            tap.record(FrameDelivered, copy.source, target.name, copy.send.frame)
        target.deliver_input(Deliver(copy.source, Identity(copy.source), copy.send.frame))

    def _is_link_blocked(self, copy: _CopiedMessage) -> bool:
        """Return True if a network fault would now keep this message from its target."""
        link = self._world.get_link_condition(copy.source, copy.send.target, "raft")
        is_filtered = peek_tag(copy.send.frame) in get_message_tags(link.fault.drop)
        return link.cut or link.fault.hold or is_filtered
