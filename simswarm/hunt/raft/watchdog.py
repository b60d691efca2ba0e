"""Aborts a fuzzing run that is stuck in an infinite loop.

    watchdog    limits the processor time, for loops within one step
    StepAndEventLimit   limits the number of steps, and of pending messages and timers

A run takes some milliseconds of processor time. `LIMIT` is so much longer that the result doesn't
depend on the machine. The watchdog works only in the main thread, because it uses a signal.
"""

from __future__ import annotations

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.violations import Checks, InvariantViolated
from simswarm.worlds.sim.world import SimulatedWorld

LIMIT = 30.0
"""The CPU time limit of one run, in seconds."""
REPEAT_AFTER = 1.0
"""Seconds of processor time until the error is raised again."""
CHECK_EVERY = 128
"""Number of steps between two checks of the limits."""
MAX_PENDING = 20_000
"""Maximum number of pending events in the simulation: messages, timers, writes."""


class MessageStorm(InvariantViolated):
    """Raised when the members keep each other busy without end."""

    def __init__(self, message: str) -> None:
        super().__init__("no endless loop", message)


class StepAndEventLimit:
    """Limits the number of steps and of pending events in one run."""

    def __init__(self, plan: Plan, world: SimulatedWorld, checks: Checks) -> None:
        self._checks = checks
        self._world = world
        self._limit = plan.step_limit
        self._extra_steps = 4 if plan.transport == "datagram" else 0
        """Extra steps per pair of entries. Datagrams may arrive out of order, so a member that has
        no entries may reject most of them each time it accepts one."""

    def check(self, steps: int, committed: int) -> None:
        """Raise `MessageStorm` if the run has too many steps or too many pending events.

        Args:
            steps: the number of steps of all members so far.
            committed: the number of committed entries.

        Raises:
            MessageStorm: a limit is exceeded.
        """
        self._checks.count("no endless loop")
        if steps > self._limit + self._extra_steps * committed**2:
            raise MessageStorm(f"the run exceeded its step limit ({steps} steps)")
        if (pending := self._world.env.waiting) > MAX_PENDING:
            message = (
                f"{pending} events are pending after {steps} steps; the limit is {MAX_PENDING}"
            )
            raise MessageStorm(message)


def watchdog(limit: float = LIMIT) -> AbstractContextManager[None]:
    """Return a context manager that limits the CPU time of its block to `limit` seconds.

    Raises:
        InvariantViolated: The block exceeded the limit.
    """
    # repeat the signal: Python ignores an exception that is raised in a `__del__`
    return interrupt_periodically(_raise_timeout, limit, REPEAT_AFTER)


@contextmanager
def interrupt_periodically(
    call: Callable[[], None], first: float, interval: float
) -> Iterator[None]:
    """Invoke a callback from a CPU timer signal while the `with` block runs.

    The first call comes after `first` seconds of CPU time, and later calls every `interval`
    seconds.
    """
    in_main_thread = threading.current_thread() is threading.main_thread()
    if not in_main_thread or not hasattr(signal, "setitimer"):
        yield
        return
    before = signal.signal(signal.SIGVTALRM, lambda signum, frame: call())
    signal.setitimer(signal.ITIMER_VIRTUAL, first, interval)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)


def _raise_timeout() -> None:
    raise InvariantViolated("no endless loop", "the run exceeded its CPU time limit")
