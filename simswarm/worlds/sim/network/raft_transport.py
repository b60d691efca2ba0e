"""Models how a manager sends Raft messages over slow links: sequentially, with timeouts.

    send ──> queue of the peer ──> call: bytes leave, response returns ──> next message
                                     └── longer than 2 s ──> SendTimedOut ──> next message

Swarm sends each message in a call of its own, and waits for the response before it sends the next
one to that peer. So heartbeats wait behind a snapshot, and the queue grows while a round trip takes
longer than a tick. A message whose bytes can't leave within `SEND_TIMEOUT` is lost. If only the
response is late, the message arrives, but its sender counts it as failed. Before Engine 24.0.3 the
timeout is for a whole snapshot; since then, for each piece of it.

Invariants:
    I1. Messages for a peer leave in the order sent.
    I2. Messages that wait when their sender crashes are lost.

Source: swarmkit manager/state/raft/transport/peer.go (send, run, sendProcessMessage).
Simplified: on other links messages don't wait for each other. An abandoned message leaves nothing
in the socket's buffer. Cuts, losses and resets are implemented in `streams.py`.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Protocol, get_args

from simswarm.swarm.base.effects import STREAM_QUEUE_LIMIT, Channel, Input, SendTimedOut
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.defaults import SEND_TIMEOUT
from simswarm.swarm.model.versions import get_version_rules
from simswarm.swarm.raft import RaftMessage
from simswarm.swarm.wire.codec import peek_tag, tags
from simswarm.swarm.wire.consensus import SnapshotChunk
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.network import Network
from simswarm.worlds.sim.network.streams import Port, Stream

_RAFT = tags(*get_args(RaftMessage), SnapshotChunk)


class Sender(Protocol):
    """The host whose node sends the Raft messages."""

    config: NodeConfig
    port: Port

    def deliver_input(self, input: Input) -> None:
        """Deliver an input to the node."""


@dataclass(slots=True, eq=False)
class _OutgoingRaftMessage:
    """One Raft message: a single frame, or all pieces of a snapshot."""

    channel: Channel
    sent_at: Instant
    frames: list[bytes]


@dataclass(slots=True, eq=False)
class _PeerSendQueue:
    """The messages that one process has yet to send to a peer."""

    peer: str
    incarnation: int
    waiting: deque[_OutgoingRaftMessage] = field(default_factory=deque)
    failure: SendTimedOut | None = None
    """The failure to report for the call in progress, or None if it will succeed."""


class RaftTransport:
    """A node's outgoing Raft message queues, one for each peer behind a slow link."""

    def __init__(self, env: SimEnvironment, network: Network, sender: Sender) -> None:
        self._env = env
        self._network = network
        self._sender = sender
        self._queues: dict[str, _PeerSendQueue] = {}
        """The queue of each peer to which a call is in progress."""

    def take(self, stream: Stream, frame: bytes) -> bool:
        """Queue a Raft frame for a slow link; return False if the caller must send it directly."""
        if peek_tag(frame) not in _RAFT:
            return False
        peer = stream.target.name
        incarnation = stream.source.incarnation
        queue = self._queues.get(peer)
        if queue is None or queue.incarnation != incarnation:
            if not (stream.link.is_slow or stream.back.is_slow):
                return False
            queue = self._queues[peer] = _PeerSendQueue(peer, incarnation)
            self._env.call_in(0, self._send_next_queued_message, queue)
        channel = stream.channel
        now = self._env.now
        last = queue.waiting[-1] if queue.waiting else None
        if last is not None and channel is last.channel is Channel.BULK and last.sent_at == now:
            last.frames.append(frame)
        elif len(queue.waiting) < STREAM_QUEUE_LIMIT:
            queue.waiting.append(_OutgoingRaftMessage(channel, now, [frame]))
        else:
            stream.discard(frame, "queue full")
        return True

    def _send_next_queued_message(self, queue: _PeerSendQueue) -> None:
        """Complete the Raft RPC in progress, if any, and send the next queued message."""
        port = self._sender.port
        failure = queue.failure
        queue.failure = None
        if failure is not None and port.incarnation == queue.incarnation:
            self._sender.deliver_input(failure)
        if queue.waiting and port.incarnation == queue.incarnation:
            self._start_rpc(queue, queue.waiting.popleft())
        elif self._queues.get(queue.peer) is queue:
            del self._queues[queue.peer]

    def _start_rpc(self, queue: _PeerSendQueue, message: _OutgoingRaftMessage) -> None:
        stream = self._network.stream(self._sender.port, queue.peer, message.channel)
        times = [stream.link.compute_transmission_time(len(frame)) for frame in message.frames]
        round_trip = stream.link.delay() + stream.back.delay()
        rules = get_version_rules(self._sender.config.description.engine_version)
        timed = times if rules.timeout_for_each_piece else [sum(times)]
        is_lost = max(timed) > SEND_TIMEOUT
        for frame in message.frames:
            if is_lost:
                stream.discard(frame, "too late")
            else:
                stream.send(frame)
        needed = sum(times) + round_trip
        allowed = SEND_TIMEOUT if is_lost else sum(timed[:-1]) + SEND_TIMEOUT
        if needed > allowed:
            is_snapshot = message.channel is Channel.BULK
            queue.failure = SendTimedOut(queue.peer, is_snapshot, round_trip > SEND_TIMEOUT)
        self._env.call_in(min(needed, allowed), self._send_next_queued_message, queue)
