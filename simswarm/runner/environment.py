"""Implements `Cluster.env`, a SimPy environment that runs user processes alongside the swarm.

The kernel counts integer nanoseconds from before the swarm was formed, so users' events have a
queue of their own. The swarm runs up to the time of the next event, and waits while that is
processed. A process therefore sees and changes the swarm just as code between two calls of
`advance` does.

Invariants:
    I1. Whenever a user's code runs, `now` is the swarm's time.
    I2. Processes that only wait and read state don't change the digest.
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
from simswarm.swarm.base.time import (
    MILLISECOND,
    SECOND,
    Duration,
    Instant,
    Span,
    parse_duration_argument,
)

STEP: Duration = 10 * MILLISECOND
"""The step by which simulated time advances while waiting for a docker command."""
Poll = Callable[[], str | None]
"""A function that polls a docker command and returns its output, or None if it is still running.

It raises the command's error if the command has failed.
"""


class SwarmEnvironment(Environment):
    """A `simpy.Environment` whose clock drives a simulated swarm. Get it from `Cluster.env`.

    `now` is in seconds since time 0. An uncaught exception in a process is raised by the call that
    advanced the time.

    Args:
        run_swarm: Runs the swarm up to a time in nanoseconds.
        send: Starts a docker command line with its standard input, and returns a function that
            polls for the output.
    """

    def __init__(
        self, run_swarm: Callable[[Instant], None], send: Callable[[str, str | bytes], Poll]
    ) -> None:
        super().__init__(0.0)
        self._run_swarm = run_swarm
        self._send = send
        self._is_in_event = False

    def timeout(self, delay: Span = 0, value: Any = None) -> Timeout:
        """Return an event that is triggered after a delay.

        Args:
            delay: The delay in seconds, or a string such as `"500ms"`.
            value: The value that `yield` returns.
        """
        seconds = parse_duration_argument(delay) / SECOND if isinstance(delay, str) else delay
        return Timeout(self, seconds, value)

    def docker(self, line: str, stdin: str | bytes = b"") -> Process:
        """Start a docker command without blocking. This is `Cluster.docker` for processes.

        Args:
            line: The command line, with or without the word `docker`. An invalid command line
                raises an error immediately.
            stdin: The standard input, for commands that read `-`.

        Returns:
            An event. Yielding it returns the command's output, or raises `CommandFailed`.
        """
        return self.process(self._wait_for_command(self._send(line, stdin)))

    def _wait_for_command(self, poll: Poll) -> Generator[Event, None, str]:
        while (output := poll()) is None:
            yield self.timeout(STEP / SECOND)
        return output

    def run(self, until: float | Event | None = None) -> Any:
        """Run the processes and the swarm.

        Args:
            until: A time in seconds, or an event to wait for. With None, run until no process has a
                scheduled event.

        Returns:
            The value of `until` if that is an event, otherwise None.

        Raises:
            FailedPrecondition: The caller is a process, or all processes wait indefinitely.
        """
        self.require_outside_process("env.run(…)", "yield the event, or swarm.env.timeout(SECONDS)")
        return super().run(until)

    def schedule(self, event: Event, priority: EventPriority = NORMAL, delay: float = 0) -> None:
        """Schedule an event. Its time is rounded to nanoseconds.

        Args:
            event: The event.
            priority: The order among simultaneous events; lower values come first.
            delay: The delay in seconds.

        Raises:
            ValueError: The delay is NaN.
        """
        if isnan(delay):  # at the head of the queue it would hold up all other events
            raise ValueError("delay: expected a number of seconds, found nan")
        # whole nanoseconds, so that ten waits of 0.1 s end at 1.0 s
        at = round(float(self._now + delay), 9)
        heappush(self._queue, (at, priority, next(self._eid), event))

    def step(self) -> None:
        """Run the swarm up to the next scheduled event, and process that event.

        Raises:
            FailedPrecondition: The caller is a process, or all processes wait indefinitely.
        """
        self.require_outside_process("env.step()", "yield an event")
        if self._queue:
            at, _, _, event = self._queue[0]
            if at == Infinity:
                raise FailedPrecondition(
                    "no SimPy process will ever resume; set an end time with env.run(until=…)"
                )
            self._advance_clock_to(round(at * SECOND))
            event.callbacks.append(_raise_uncaught)
        self._is_in_event = True
        try:
            super().step()
        finally:
            self._is_in_event = False

    def advance_to(self, to: Instant, *, inclusive: bool = True) -> None:
        """Advance the SimPy processes and the swarm to the given time, for `Cluster.advance`.

        Args:
            to: The time, in nanoseconds.
            inclusive: False to leave the processes waiting that resume at exactly that time.
        """
        last = to if inclusive else to - 1
        # an exception in `run` leaves its stop event in the queue
        while self.peek() <= last / SECOND:
            with suppress(StopSimulation):
                self.step()
        self._advance_clock_to(to)

    def _advance_clock_to(self, to: Instant) -> None:
        self._now = max(self._now, to / SECOND)
        self._run_swarm(to)

    def require_outside_process(self, call: str, instead: str) -> None:
        """Check that a blocking method was not called from inside a process.

        Args:
            call: The blocking call, for the error message.
            instead: The alternative that the error message suggests.

        Raises:
            FailedPrecondition: The caller is a process.
        """
        if self._is_in_event:
            raise FailedPrecondition(
                f"{call} is a blocking call and can't be used in a process: {instead}"
            )


def _raise_uncaught(event: Event) -> None:
    """Raise the original exception of a failed event.

    SimPy raises a copy built from the exception's `args`, which fails for many exception classes.
    """
    if not event.ok and not event.defused:
        event.defused = True
        error: Any = event.value
        raise error
