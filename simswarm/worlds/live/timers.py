"""A node's timers on an event loop.

There is one queue of (deadline, sequence), as in the simulator, so that timers with the same
deadline fire in the order in which they were set. Only the earliest is scheduled on the loop.

Invariants:
    I1. A key has at most one deadline; setting it again moves it.
    I2. `on_due` is called no earlier than the deadline by the node's own clock.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from heapq import heappop, heappush

from simswarm.swarm.base.effects import TimerKey
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.worlds.live.system import Clock


class Timers:
    """A node's timers, identified by key and scheduled on the asyncio event loop."""

    def __init__(self, clock: Clock, on_due: Callable[[TimerKey], None]) -> None:
        self._clock = clock
        self._due = on_due
        self._queue: list[tuple[Instant, int, TimerKey]] = []
        self._set: dict[TimerKey, int] = {}
        self._sequence = 0
        self._alarm: asyncio.TimerHandle | None = None

    def set(self, key: TimerKey, at: Instant) -> None:
        """Set a timer to fire at the monotonic time `at`, replacing any timer with the same key."""
        self._sequence += 1
        self._set[key] = self._sequence
        heappush(self._queue, (at, self._sequence, key))
        if self._queue[0][2] is key:
            self._schedule_next_wakeup()

    def cancel(self, key: TimerKey) -> None:
        """Cancel a timer, if it is set. Its entry in the queue is skipped later."""
        self._set.pop(key, None)

    def clear(self) -> None:
        """Cancel all timers."""
        self._set.clear()
        self._queue.clear()
        self._schedule_next_wakeup()

    def _schedule_next_wakeup(self) -> None:
        if self._alarm is not None:
            self._alarm.cancel()
            self._alarm = None
        if self._queue:
            loop = asyncio.get_running_loop()
            wait = (self._queue[0][0] - self._clock.now().mono) / SECOND
            self._alarm = loop.call_later(max(wait, 0.0), self._fire_due_timers)

    def _fire_due_timers(self) -> None:
        self._alarm = None
        now = self._clock.now().mono
        while self._queue and self._queue[0][0] <= now:
            _, sequence, key = heappop(self._queue)
            if self._set.get(key) == sequence:
                del self._set[key]
                self._due(key)
        self._schedule_next_wakeup()
