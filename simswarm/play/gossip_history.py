"""Follow gossip's probes from the first ping to the last ack, for the page's Gossip layer.

Every node starts a probe each second, and their messages together would be unreadable. So this
observer follows one probe at a time. It never modifies the simulation.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, replace
from itertools import count
from typing import Literal

from simswarm.play.raft_history import HISTORY_LIMIT, MESSAGE_WINDOW, Fate, list_newer
from simswarm.swarm.base.effects import Channel, Deliver, Effect, Input, Send
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.messages import FrameDelivered, FrameRecord, FrameSent
from simswarm.swarm.gossip.agent import Packet, Part
from simswarm.swarm.gossip.probe import Ack, IndirectPing, Nack, Ping
from simswarm.swarm.wire import codec
from simswarm.worlds.sim.driver import Host, Observer
from simswarm.worlds.sim.network.streams import Flow
from simswarm.worlds.sim.world import SimulatedWorld

FOLLOW_TIME: Duration = 2 * SECOND
"""The time for which a probe is followed, unless its direct ping gets an ack."""
_CHANNELS = (Channel.GOSSIP, Channel.GOSSIP_STREAM)

MessageKind = Literal["ping", "ping-request", "relay", "ack", "nack"]


@dataclass(frozen=True, slots=True)
class PingMessage:
    """A message of a probe, with its fate so far."""

    source: str
    target: str
    kind: MessageKind
    label: str
    fate: Fate = "travelling"


@dataclass(frozen=True, slots=True)
class Probe:
    """One node's attempt to reach another, with its messages in the order of sending."""

    number: int
    prober: str
    target: str
    messages: tuple[PingMessage, ...] = ()


class GossipHistory(Observer):
    """An observer of the pings and acks between the nodes of a world."""

    def __init__(self) -> None:
        self._messages: deque[tuple[Instant, PingMessage]] = deque(maxlen=HISTORY_LIMIT)
        """The messages of the followed probes, each time that one was sent, delivered or lost."""
        self._probes: deque[tuple[Instant, Probe]] = deque(maxlen=HISTORY_LIMIT)
        """The followed probe after each of its changes."""
        self._probe = Probe(0, "", "")
        self._numbers = count(1)
        self._followed_until: Instant = 0
        self._sequences: set[tuple[str, int]] = set()
        """The prober and the relays, each with the sequence number of its ping."""
        self._frames: list[bytes] = []
        """The frames of the probe's messages."""

    def attach(self, world: SimulatedWorld) -> None:
        """Begin to observe a world whose nodes have not booted yet."""
        self._world = world
        world.add_observer(self)
        world.add_tap(self._on_frame)

    def read(self, at: Instant) -> Probe | None:
        """Return the probe that was being followed at a session time, if there is a recent one."""
        at += self._world.origin
        for t, probe in reversed(self._probes):
            if t <= at:
                return probe if t >= at - MESSAGE_WINDOW else None
        return None

    def describe_events(self, after: Instant) -> list[str]:
        """Describe the messages that were sent, delivered or lost after a session time."""
        return [
            f"{message.source} to {message.target}: {message.label} ({message.fate})"
            for message in list_newer(self._messages, after + self._world.origin)
        ]

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is Send and effect.channel in _CHANNELS:
                self._on_send(host.name, effect, input)

    def _on_send(self, source: str, send: Send, cause: Input) -> None:
        words: tuple[MessageKind, str]
        match _decode_first_part(send.frame):
            case Ping(sequence, is_stream=False):
                # Only its cause distinguishes a relay's ping from the start of a probe.
                request = _decode_first_part(cause.frame) if type(cause) is Deliver else None
                if type(cause) is Deliver and type(request) is IndirectPing:
                    if (cause.source, request.sequence) not in self._sequences:
                        return
                    words = "relay", f"ping for {cause.source}"
                elif self._world.env.now >= self._followed_until:
                    self._follow_probe(source, send.target)
                    words = "ping", "ping"
                else:
                    return
                self._sequences.add((source, sequence))
            case IndirectPing(sequence) if (source, sequence) in self._sequences:
                words = "ping-request", f"ping {self._probe.target} for me"
            case Ack(sequence, is_stream) if (send.target, sequence) in self._sequences:
                origin = "" if source == self._probe.target else f" from {self._probe.target}"
                words = "ack", "ack over TCP" if is_stream else f"ack{origin}"
            case Nack(sequence) if (send.target, sequence) in self._sequences:
                words = "nack", f"no ack from {self._probe.target}"
            case _:
                return
        self._frames.append(send.frame)
        self._record_message(len(self._frames) - 1, PingMessage(source, send.target, *words))

    def _follow_probe(self, prober: str, target: str) -> None:
        self._probe = Probe(next(self._numbers), prober, target)
        self._followed_until = self._world.env.now + FOLLOW_TIME
        self._sequences.clear()
        self._frames.clear()

    def _on_frame(self, event: type[FrameRecord], flow: Flow, frame: bytes, why: str) -> None:
        if event is FrameSent or flow.channel not in _CHANNELS:
            return
        for position, sent in enumerate(self._frames):
            if sent is frame:  # The requests to several relays are equal.
                fate: Fate = "arrived" if event is FrameDelivered else "lost"
                message = replace(self._probe.messages[position], fate=fate)
                self._record_message(position, message)
                is_ack = message.kind == "ack" and flow.channel is Channel.GOSSIP
                if is_ack and fate == "arrived" and position == 1:  # No relay has been asked.
                    self._followed_until = 0

    def _record_message(self, position: int, message: PingMessage) -> None:
        """Replace the message at a position of the followed probe, or append it."""
        earlier = self._probe.messages
        messages = (*earlier[:position], message, *earlier[position + 1 :])
        self._probe = replace(self._probe, messages=messages)
        self._probes.append((self._world.env.now, self._probe))
        self._messages.append((self._world.env.now, message))


def _decode_first_part(frame: bytes) -> Part | None:
    """Return the message for which a packet was sent; the other parts are piggybacked."""
    packet = codec.decode(frame)
    return packet.parts[0] if type(packet) is Packet and packet.parts else None
