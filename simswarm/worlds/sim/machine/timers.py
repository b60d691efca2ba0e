"""A node's timers, with lazily updated deadlines in the kernel's queue.

Postponing a timer (the election timeout, at every heartbeat) costs nothing: when its old queue
entry is reached, the timer finds the later deadline and waits again. Only an earlier deadline needs
a new entry; the old one is then ignored.

    set(key, at) ─> deadline ─> [queue entry no later than the deadline] ─> due: fired
                                                                          └─ not yet: again

Invariants:
    I1. A timer fires once for the last deadline set, never before it, and not after it was
        cancelled, even if it had already fired while the node was too busy to take the input.
    I2. At most one queue entry of a timer is valid.
    I3. A machine with late timers fires each one later by a random time, never earlier; timers
        without lateness take no draws.

Deadlines are lazy because that is several times cheaper than interrupting a SimPy process.
Expired timers are delivered to the node in `driver.py`.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.swarm.base.effects import TimerFired, TimerKey
from simswarm.swarm.base.time import Duration, Instant
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.clock import Clock

_NEVER = -1


class Timer:
    """A timer that a node has set since it last booted."""

    __slots__ = ("_late", "_timers", "armed", "deadline", "fired", "key", "waiting")

    def __init__(self, timers: Timers, key: TimerKey) -> None:
        self._timers = timers
        self.armed = _NEVER
        """The time of the timer's valid queue entry, or `_NEVER`."""
        self.key = key
        self.deadline = _NEVER
        """The expiry time, on the node's monotonic clock."""
        self.fired = TimerFired(key)
        self.waiting = False
        """True if the timer has fired, but the node hasn't processed it yet."""
        self._late = False
        """True if the deadline has passed and the timer is waiting out an injected delay."""

    def arm(self, at: Instant) -> None:
        """Ensure that the kernel's event queue has an entry for this timer no later than `at`."""
        if self.armed == _NEVER or at < self.armed:
            self.armed = at
            self._timers.env.call_at(at, self._on_scheduled_wakeup, at)

    def disarm(self) -> None:
        """Invalidate the timer's entry in the event queue, so that the entry is ignored."""
        self.armed = _NEVER

    def _on_scheduled_wakeup(self, at: Instant) -> None:
        if self.armed != at:
            return  # An earlier deadline has replaced it.
        self.armed = _NEVER
        timers = self._timers
        if self.deadline == _NEVER:
            timers.forget(self)
            return
        due = timers.clock.to_simulated_time(self.deadline)
        if due > at:
            self._late = False
            self.arm(due)
        elif timers.draw_lateness is not None and not self._late:
            self._late = True
            self.arm(at + timers.draw_lateness())
        else:
            self._late = False
            self.deadline = _NEVER
            timers.on_fired(self)


class Timers:
    """The timers that a node has set since its last boot."""

    def __init__(
        self, env: SimEnvironment, clock: Clock, on_fired: Callable[[Timer], None]
    ) -> None:
        self.env = env
        self.clock = clock
        self.on_fired = on_fired
        self._timers: dict[TimerKey, Timer] = {}
        self.draw_lateness: Callable[[], Duration] | None = None
        """Draws the injected delay with which a timer fires; None: on time."""

    def set(self, key: TimerKey, at: Instant) -> None:
        """Fire `key` when the monotonic clock shows `at`; replaces an earlier deadline."""
        timer = self._timers.get(key)
        if timer is None:
            timer = self._timers[key] = Timer(self, key)
        timer.deadline = max(at, 0)
        timer.waiting = False
        timer.arm(max(self.env.now, self.clock.to_simulated_time(at)))

    def cancel(self, key: TimerKey) -> None:
        """Cancel a timer; ignored if it isn't set."""
        timer = self._timers.get(key)
        if timer is not None:
            timer.deadline = _NEVER
            timer.waiting = False
            self.forget(timer)

    def forget(self, timer: Timer) -> None:
        """Delete a timer that has no deadline and no entry in the event queue."""
        if timer.deadline == _NEVER == timer.armed and self._timers.get(timer.key) is timer:
            del self._timers[timer.key]

    def rearm(self) -> None:
        """Recompute the times of all deadlines, because the clock's rate has changed."""
        now = self.env.now
        for timer in self._timers.values():
            if timer.deadline != _NEVER:
                timer.disarm()
                timer.arm(max(now, self.clock.to_simulated_time(timer.deadline)))

    def drop(self) -> None:
        """Remove all timers, because the node went down."""
        for timer in self._timers.values():
            timer.disarm()
        self._timers.clear()
