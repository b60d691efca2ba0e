"""A node's outgoing stream: an ordered queue of frames to one peer on one channel.

    push ──> queue (limited) ──> head: blocked? due? ──> carrier (TCP, or the loopback)
           └─ beyond the limit, or the carrier breaks: all is lost; `on_stream_lost` is called once

Invariants:
    I1. Frames leave in the order in which they were pushed.
    I2. At most `STREAM_QUEUE_LIMIT` frames wait; one more breaks the stream.
    I3. A blocked link with waiting frames breaks after its channel's `STREAM_TIMEOUT`; on CALLS,
        only the frame that has waited so long is dropped. If the link is healed before that, the
        frames arrive late, at TCP's next retransmission.

Source: the simulator has the same rules and timeouts for its links (`sim/network/streams.py`).
Sockets are implemented in `transport.py`, and faults in `faults.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from simswarm.swarm.base.effects import STREAM_QUEUE_LIMIT, Address, Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.faults import (
    HEALTHY,
    draw_datagram_copies,
    sample_datagram_delay,
    sample_stream_delay,
)
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.streams import (
    STREAM_TIMEOUT,
    next_retransmission_time,
    next_syn_retransmission_time,
)


class LinkCallbacks(Protocol):
    """Callbacks of a link to its node's transport."""

    entropy: Entropy

    def get_link_fault(self, target: Address) -> LinkFault:
        """Return the fault currently injected on the link to a peer."""

    def on_stream_lost(self, target: Address, channel: Channel) -> None:
        """Handle a broken stream to a peer."""

    def on_frame_dropped(self, target: Address, frame: bytes, reason: str) -> None:
        """Record in the trace that an outgoing frame was dropped."""


class FrameCarrier(Protocol):
    """The interface of a connection that sends a link's frames to the peer."""

    async def send_frame(self, frame: bytes) -> None:
        """Send one frame.

        Raises:
            OSError: the peer can't be reached, or the connection broke.
        """

    def finish(self) -> None:
        """Close the connection gracefully, after the buffered data has been sent."""

    def close(self) -> None:
        """Close the connection at once, if there is one."""


class _QueuedFrame(NamedTuple):
    """A frame in the queue."""

    frame: bytes
    due: float
    since: float


@dataclass(slots=True, eq=False, repr=False)
class Link:
    """An ordered queue of outgoing frames to one peer on one channel, subject to link faults."""

    target: Address
    channel: Channel
    _owner: LinkCallbacks
    _carrier: FrameCarrier
    _queue: deque[_QueuedFrame] = field(default_factory=deque)
    _changed: asyncio.Event = field(default_factory=asyncio.Event)
    _due: float = 0.0
    _worker: asyncio.Task[None] | None = None
    is_superseded: bool = False
    """True if a newer link has the same peer and channel. Only that one reports a break."""

    @property
    def is_idle(self) -> bool:
        """True if no frame is waiting or being sent."""
        return self._worker is None

    def push(self, frame: bytes) -> None:
        """Queue a frame."""
        if self.channel is Channel.GOSSIP and not draw_datagram_copies(
            self._owner.get_link_fault(self.target), self._owner.entropy
        ):
            # Gossip's datagrams use a stream, whose certificate proves that a member sent them.
            self._owner.on_frame_dropped(self.target, frame, "lost")
            return
        if len(self._queue) >= STREAM_QUEUE_LIMIT:
            self._owner.on_frame_dropped(self.target, frame, "queue full")
            self.on_broken()
            return
        now = asyncio.get_running_loop().time()
        self._queue.append(_QueuedFrame(frame, self._compute_arrival_time(frame), now))
        if self._worker is None:
            self._worker = spawn(self._send_queued_frames())

    def _compute_arrival_time(self, frame: bytes) -> float:
        """Return a frame's delivery time, applying the link's delay but keeping frames in order."""
        fault = self._owner.get_link_fault(self.target)
        now = asyncio.get_running_loop().time()
        if fault == HEALTHY or fault.loss >= MILLION:
            return self._due if self._due > now else 0.0
        delay_of = sample_datagram_delay if self.channel is Channel.GOSSIP else sample_stream_delay
        delay = delay_of(fault, len(frame), self._owner.entropy) / SECOND
        self._due = max(self._due, now + delay)
        return self._due

    def wake(self) -> None:
        """Wake the sender task to re-examine the queue after the link's faults have changed."""
        self._changed.set()

    def reconnect(self) -> None:
        """Use a new connection for the next frame, so that the peer sees the new certificate."""
        self._carrier.finish()

    def on_broken(self) -> None:
        """Handle a broken stream: drop all queued frames. The next frame opens a new connection."""
        for waiting in self._queue:
            self._owner.on_frame_dropped(self.target, waiting.frame, "stream broke")
        self._queue.clear()
        self._due = 0.0
        self._carrier.close()
        if not self.is_superseded:
            self._owner.on_stream_lost(self.target, self.channel)
        self._changed.set()

    async def _send_queued_frames(self) -> None:
        try:
            while self._queue:
                item = self._queue[0]
                await self._wait_until_sendable(item)
                if not self._queue or self._queue[0] is not item:
                    continue  # The stream broke in the meantime.
                try:
                    await self._carrier.send_frame(item.frame)
                except OSError:
                    if self._queue and self._queue[0] is item:
                        self.on_broken()
                    continue
                if self._queue and self._queue[0] is item:
                    self._queue.popleft()
        finally:
            self._worker = None

    async def _wait_until_sendable(self, item: _QueuedFrame) -> None:
        """Wait until the first queued frame can be sent, or until the link's timeout expires."""
        due = item.due
        loop = asyncio.get_running_loop()
        cut_since: float | None = None
        while self._queue and self._queue[0] is item:
            self._changed.clear()
            now = loop.time()
            if self._owner.get_link_fault(self.target).loss >= MILLION:
                cut_since = now if cut_since is None else cut_since
                since = item.since if self.channel is Channel.CALLS else cut_since
                limit = since + STREAM_TIMEOUT.get(self.channel, 0) / SECOND - now
                if limit <= 0:
                    self._on_frame_timeout(item)
                    return
            elif cut_since is not None:
                opens = self.channel is Channel.GOSSIP_STREAM  # a connection for each exchange
                repeat = next_syn_retransmission_time if opens else next_retransmission_time
                at = repeat(round(cut_since * SECOND), round(now * SECOND))
                due = max(due, at / SECOND)
                cut_since = None
                continue
            elif due > now:
                limit = due - now
            else:
                return
            await self._wait_for_link_change(limit)

    def _on_frame_timeout(self, item: _QueuedFrame) -> None:
        """Handle a frame that timed out on a blocked link.

        On the call and gossip channels, only that frame is dropped. On other channels, the stream
        breaks.
        """
        if self.channel in (Channel.CALLS, Channel.GOSSIP):
            self._owner.on_frame_dropped(self.target, item.frame, "too late")
            self._queue.popleft()
        else:
            self.on_broken()

    async def _wait_for_link_change(self, limit: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit):
                await self._changed.wait()

    def drop(self) -> None:
        """Discard all queued frames without reporting them, and close the connection."""
        self._queue.clear()
        self._carrier.close()
        self._changed.set()
