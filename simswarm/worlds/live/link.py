"""One outgoing stream of a node: its frames to one peer on one channel, in order.

    push ──> queue (limited) ──> head: blocked? due? ──> carrier (TCP, or the loopback)
           └─ beyond the limit, or the carrier breaks: everything is lost, `lost` is called once

Invariants:
    I1. Frames leave in the order in which they were pushed.
    I2. At most `STREAM_QUEUE_LIMIT` frames wait; one more breaks the stream.
    I3. A blocked link with waiting frames breaks after its channel's `STREAM_TIMEOUT`; on CALLS,
        only the frame that has waited so long is dropped. If the link is healed before that, the
        frames arrive late, at TCP's next retransmission.

Source: the simulator has the same rules and timeouts for its links (`sim/network/streams.py`).
Not here: sockets (`live/transport.py`), faults (`live/faults.py`).
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import NamedTuple, Protocol

from simswarm.swarm.base.effects import STREAM_QUEUE_LIMIT, Address, Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.faults import HEALTHY, datagram_copies, datagram_delay, stream_delay
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.streams import STREAM_TIMEOUT, retransmission, syn_retransmission


class LinkOwner(Protocol):
    """Callbacks of a link to its node's transport."""

    entropy: Entropy

    def fault(self, target: Address) -> LinkFault:
        """Return the fault of the link to a peer."""

    def lost(self, target: Address, channel: Channel) -> None:
        """Called when the stream broke."""

    def dropped(self, target: Address, frame: bytes, why: str) -> None:
        """Called when a frame was lost, for the trace."""


class Carrier(Protocol):
    """Transports frames to the peer."""

    async def carry(self, frame: bytes) -> None:
        """Send one frame.

        Raises:
            OSError: the peer can't be reached, or the connection broke.
        """

    def finish(self) -> None:
        """Close the connection after everything was sent."""

    def close(self) -> None:
        """Close the connection at once, if there is one."""


class _Waiting(NamedTuple):
    """A frame in the queue."""

    frame: bytes
    due: float
    since: float


class Link:
    """The stream to one peer on one channel."""

    def __init__(
        self, target: Address, channel: Channel, owner: LinkOwner, carrier: Carrier
    ) -> None:
        self.target = target
        self.channel = channel
        self._owner = owner
        self._carrier = carrier
        self._queue: deque[_Waiting] = deque()
        self._changed = asyncio.Event()
        self._due = 0.0
        self._worker: asyncio.Task[None] | None = None

    @property
    def waiting(self) -> int:
        """Number of frames that were not sent yet."""
        return len(self._queue)

    def push(self, frame: bytes) -> None:
        """Queue a frame."""
        if self.channel is Channel.GOSSIP and not datagram_copies(
            self._owner.fault(self.target), self._owner.entropy
        ):
            # Gossip's datagrams use a stream, whose certificate proves that a member sent them.
            self._owner.dropped(self.target, frame, "lost")
            return
        if len(self._queue) >= STREAM_QUEUE_LIMIT:
            self._owner.dropped(self.target, frame, "queue full")
            self.on_broken()
            return
        now = asyncio.get_running_loop().time()
        self._queue.append(_Waiting(frame, self._arrival_time(frame), now))
        if self._worker is None:
            self._worker = spawn(self._work())

    def _arrival_time(self, frame: bytes) -> float:
        """Return when a frame may arrive: delayed by the link, never before the previous frame."""
        fault = self._owner.fault(self.target)
        now = asyncio.get_running_loop().time()
        if fault == HEALTHY or fault.loss >= MILLION:
            return self._due if self._due > now else 0.0
        delay_of = datagram_delay if self.channel is Channel.GOSSIP else stream_delay
        delay = delay_of(fault, len(frame), self._owner.entropy) / SECOND
        self._due = max(self._due, now + delay)
        return self._due

    def wake(self) -> None:
        """Check the queue again, because the link's faults have changed."""
        self._changed.set()

    def reconnect(self) -> None:
        """Use a new connection for the next frame, so that the peer sees the new certificate."""
        self._carrier.finish()

    def on_broken(self) -> None:
        """Drop all waiting frames; the next frame opens a new stream."""
        for waiting in self._queue:
            self._owner.dropped(self.target, waiting.frame, "stream broke")
        self._queue.clear()
        self._due = 0.0
        self._carrier.close()
        self._owner.lost(self.target, self.channel)
        self._changed.set()

    async def _work(self) -> None:
        try:
            while self._queue:
                item = self._queue[0]
                await self._wait_until_sendable(item)
                if not self._queue or self._queue[0] is not item:
                    continue  # The stream broke in the meantime.
                try:
                    await self._carrier.carry(item.frame)
                except OSError:
                    if self._queue and self._queue[0] is item:
                        self.on_broken()
                    continue
                if self._queue and self._queue[0] is item:
                    self._queue.popleft()
        finally:
            self._worker = None

    async def _wait_until_sendable(self, item: _Waiting) -> None:
        """Wait while the first frame is blocked or not due, up to the link's timeout."""
        due = item.due
        loop = asyncio.get_running_loop()
        cut_since: float | None = None
        while self._queue and self._queue[0] is item:
            self._changed.clear()
            now = loop.time()
            if self._owner.fault(self.target).loss >= MILLION:
                cut_since = now if cut_since is None else cut_since
                since = item.since if self.channel is Channel.CALLS else cut_since
                limit = since + STREAM_TIMEOUT.get(self.channel, 0) / SECOND - now
                if limit <= 0:
                    self._give_up(item)
                    return
            elif cut_since is not None:
                opens = self.channel is Channel.GOSSIP_STREAM  # a connection for each exchange
                repeat = syn_retransmission if opens else retransmission
                at = repeat(round(cut_since * SECOND), round(now * SECOND))
                due = max(due, at / SECOND)
                cut_since = None
                continue
            elif due > now:
                limit = due - now
            else:
                return
            await self._wait_for_change(limit)

    def _give_up(self, item: _Waiting) -> None:
        """Break a stream that was blocked for too long; only drop a call or a datagram."""
        if self.channel in (Channel.CALLS, Channel.GOSSIP):
            self._owner.dropped(self.target, item.frame, "too late")
            self._queue.popleft()
        else:
            self.on_broken()

    async def _wait_for_change(self, limit: float) -> None:
        try:
            async with asyncio.timeout(limit):
                await self._changed.wait()
        except TimeoutError:
            pass

    def drop(self) -> None:
        """Drop everything without a report, because the node itself stops."""
        self._queue.clear()
        self._carrier.close()
        self._changed.set()
