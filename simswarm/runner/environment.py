"""`Cluster.env`: the SimPy environment of users' processes, whose time is in seconds.

The kernel counts integer nanoseconds from before the swarm was formed, so users' events have a
queue of their own. The swarm runs up to the time of the next event, and waits while that is
processed. A process therefore sees and changes the swarm just as code between two calls of
`advance` does.

Invariants:
    I1. Whenever a user's code runs, `now` is the swarm's time.
    I2. Processes that only wait and look change no digest.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import suppress
from heapq import heappush
from math import isnan
from typing import Any

from simpy import Environment, Event, Process, Timeout
from simpy.core import Infinity, StopSimulation
from simpy.events import NORMAL, EventPriority

from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant, Span, duration_argument

STEP: Duration = 10 * MILLISECOND
"""Time advances in steps of this length while a command runs."""
Poll = Callable[[], str | None]
"""Returns the output of a command, or None while it runs; raises its error."""


class SwarmEnvironment(Environment):
    """A `simpy.Environment` that moves a swarm along. `now` is in seconds since the swarm was up.

    An exception that ends a process, and that no other process catches, is raised by the call that
    let time pass.
    """

    def __init__(
        self, run_swarm: Callable[[Instant], None], send: Callable[[str, str | bytes], Poll]
    ) -> None:
        super().__init__(0.0)
        self._run_swarm = run_swarm
        self._send = send
        self._is_in_event = False

    def timeout(self, delay: Span = 0, value: Any = None) -> Timeout:
        """Return an event that happens after `delay`: seconds, or a text such as `"500ms"`."""
        seconds = duration_argument(delay) / SECOND if isinstance(delay, str) else delay
        return Timeout(self, seconds, value)

    def docker(self, line: str, stdin: str | bytes = b"") -> Process:
        """Start a docker command line, and return the event of its end; see `Cluster.docker`.

        `yield` gives the command's output, or raises `CommandFailed`. A command line that
        docker's client refuses raises at once.
        """
        return self.process(self._wait_for(self._send(line, stdin)))

    def _wait_for(self, poll: Poll) -> Generator[Event, None, str]:
        while (output := poll()) is None:
            yield self.timeout(STEP / SECOND)
        return output

    def run(self, until: float | Event | None = None) -> Any:
        """Run processes and swarm until a time in seconds, an event, or no process waits."""
        self.require_outside("env.run(…)", "yield the event, or swarm.env.timeout(SECONDS)")
        return super().run(until)

    def schedule(self, event: Event, priority: EventPriority = NORMAL, delay: float = 0) -> None:
        if isnan(delay):  # at the head of the queue it would hold up all other events
            raise ValueError("delay: expected a number of seconds, found nan")
        # whole nanoseconds, so that ten waits of 0.1 s end at 1.0 s
        at = round(float(self._now + delay), 9)
        heappush(self._queue, (at, priority, next(self._eid), event))

    def step(self) -> None:
        self.require_outside("env.step()", "yield an event")
        if self._queue:
            at, _, _, event = self._queue[0]
            if at == Infinity:
                raise FailedPrecondition("every process waits forever: give env.run an end")
            self._move_to(round(at * SECOND))
            event.callbacks.append(_raise_uncaught)
        self._is_in_event = True
        try:
            super().step()
        finally:
            self._is_in_event = False

    def advance_to(self, to: Instant) -> None:
        # an exception in `run` leaves its stop event in the queue
        while self.peek() <= to / SECOND:
            with suppress(StopSimulation):
                self.step()
        self._move_to(to)

    def _move_to(self, to: Instant) -> None:
        self._now = max(self._now, to / SECOND)
        self._run_swarm(to)

    def require_outside(self, call: str, instead: str) -> None:
        if self._is_in_event:
            raise FailedPrecondition(f"{call} blocks, so a process can't call it: {instead}")


def _raise_uncaught(event: Event) -> None:
    """Raise the error of a failed event itself. SimPy raises a copy made from its `args`, which
    fails for many classes of errors."""
    if not event.ok and not event.defused:
        event.defused = True
        error: Any = event.value
        raise error
