"""Runs the threads of one program, one at a time and in a seeded order.

A thread runs until it waits. Computing takes no simulated time, so a thread that polls without ever
waiting is paused.

Invariants:
    I1. The program can't catch an error that is passed to `abort`.
"""

from __future__ import annotations

import asyncio
import math
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Any, NoReturn

from simswarm.extras import needed_by
from simswarm.lab.hosting import NotSimulated
from simswarm.lab.tracebacks import describe_callers
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant

with needed_by("simswarm.lab.Process"):
    from greenlet import GreenletExit, getcurrent, greenlet

Calls = dict[str, Callable[..., Any]]
"""Replacements for functions and classes of the standard library, by `module:name`."""
POLL = 50
"""The weight of one poll in a busy loop. Reading a clock or taking a lock has the weight 1."""
FIRST_SPIN, LATER_SPIN = 20 * POLL, 4 * POLL
"""The weight of calls without IO after which a thread is paused for the first time, and again."""
MAX_SWITCHES = 1000
"""Switches between threads after which time must pass."""
MAX_EXITS = 100
"""Attempts to end a thread that catches every exception."""


def never() -> bool:
    """Return False: the condition of a thread that waits only for its timeout."""
    return False


def _swap_task(task: asyncio.Task[Any] | None) -> asyncio.Task[Any] | None:
    """Replace the real thread's current task, and return the previous task.

    Before Python 3.14 the current task belongs to the event loop, so there is nothing to replace.
    """
    previous: asyncio.Task[Any] | None = None
    if sys.version_info >= (3, 14) and (loop := asyncio._get_running_loop()):
        previous = vars(asyncio.tasks)["_swap_current_task"](loop, task)
    return previous


class _WouldWait(BaseException):
    """A function that only inspects the program has tried to wait."""


@dataclass(slots=True, eq=False, repr=False)
class Thread:
    """A simulated thread."""

    greenlet: Any
    ident: int
    handle: threading.Thread | None = None
    """The program's object for this thread."""
    is_ready: Callable[[], object] = never
    deadline: float = 0
    loop: asyncio.AbstractEventLoop | None = None
    task: asyncio.Task[Any] | None = None
    generator_hooks: tuple[Any, Any] = (None, None)
    spin: int = 0
    """The weight of its calls since it has last waited or done IO."""
    pause: Duration = 0
    """The last pause of its busy loop."""
    sends: int = 0
    """Its sends over TCP or UDP since it has last waited or received data."""
    exits: int = 0


class Scheduler:
    """The threads of one boot, and its monotonic time in nanoseconds."""

    def __init__(self, random: Random, longest_pause: Duration) -> None:
        self.now: Instant = 0
        self.threads: list[Thread] = []
        self.running: Thread | None = None
        self.is_inspecting = False
        self._random, self._longest_pause = random, longest_pause
        self._lab = getcurrent()
        self._idents = count(1)
        self._transfers = 0
        self._is_closed = False

    # ── called by the lab ────────────────────────────────────────────────────────────────────

    def spawn(self, function: Callable[[], object]) -> Thread:
        """Start a thread."""
        thread = Thread(greenlet(function, self._lab), next(self._idents))
        self.threads.append(thread)
        return thread

    def runnable(self, now: Instant) -> list[Thread]:
        """Return the threads that can continue at this time."""
        return [thread for thread in self.threads if thread.deadline <= now or thread.is_ready()]

    def run(self, now: Instant) -> None:
        """Run threads until all of them wait."""
        for _ in range(MAX_SWITCHES):
            runnable = self.runnable(now)
            if not runnable:
                return
            thread = self._random.choice(runnable)
            self._resume(thread)
            if thread.greenlet.dead:
                self.threads.remove(thread)
                thread.handle = None
        self.spawn(never)  # it is due at once, which brings the next step

    @property
    def deadline(self) -> float:
        """The time of the first timeout."""
        return min([thread.deadline for thread in self.threads], default=math.inf)

    @property
    def is_computing(self) -> bool:
        """True if a thread is paused that may be at long work, and not in a busy loop."""
        return any(0 < thread.pause < self._longest_pause for thread in self.threads)

    @property
    def is_in_thread(self) -> bool:
        """True if the caller runs in one of the program's threads."""
        return self.running is not None and getcurrent() is self.running.greenlet

    def inspect(self, function: Callable[[], Any]) -> Any:
        """Return the result of a function of the program, or None if it has to wait."""
        self.is_inspecting = True
        thread = Thread(greenlet(function, self._lab), 0)
        try:
            return self._resume(thread)
        except _WouldWait:
            return None
        finally:
            self.is_inspecting = False
            if thread.greenlet:  # it was aborted, so `close` has to end it
                self.threads.append(thread)

    def close(self) -> None:
        """Unwind the stacks of all threads, to free their memory."""
        self._is_closed = True
        while self.threads:
            thread = self.threads.pop()
            if thread.greenlet:  # it has begun, and not ended
                self._resume(thread)
            thread.greenlet = thread.handle = thread.loop = thread.task = None
            thread.generator_hooks = None, None

    def _resume(self, thread: Thread) -> Any:
        # asyncio keeps this state for each real thread, and all greenlets share one
        loop, hooks = asyncio._get_running_loop(), sys.get_asyncgen_hooks()
        task = _swap_task(None)
        asyncio._set_running_loop(thread.loop)
        _swap_task(thread.task)
        sys.set_asyncgen_hooks(*thread.generator_hooks)
        self.running = thread
        try:
            return thread.greenlet.switch()
        finally:
            self.running = None
            thread.loop, thread.task = asyncio._get_running_loop(), _swap_task(None)
            thread.generator_hooks = sys.get_asyncgen_hooks()
            asyncio._set_running_loop(loop)
            _swap_task(task)
            sys.set_asyncgen_hooks(*hooks)

    # ── called by the program's threads ──────────────────────────────────────────────────────

    def wait(self, is_ready: Callable[[], object], timeout: float | None = None) -> bool:
        """Wait for a condition; return False if it doesn't hold after `timeout` seconds."""
        if is_ready():
            return True
        if timeout is not None and timeout <= 0:
            return False
        thread = self.current()
        thread.spin = thread.pause = thread.sends = 0
        self._suspend(is_ready, math.inf if timeout is None else self.now + timeout * SECOND)
        return bool(is_ready())

    def preempt(self) -> None:
        """Let any thread continue, perhaps this one."""
        if not self.is_inspecting:
            self._suspend(never, 0)

    def pause(self, until: Callable[[], object] = never, timeout: float | None = None) -> None:
        """Let packets and other threads reach a busy thread; this doesn't count as waiting.

        `timeout` is in seconds. By default it is the longest pause of a busy loop.
        """
        if not until():
            duration = self._longest_pause if timeout is None else timeout * SECOND
            self._suspend(until, self.now + duration)

    def spin(self, weight: int = POLL) -> None:
        """Count a call that a busy loop may make. After many, pause the thread until the next IO,
        or for a time that grows with each pause."""
        thread = self.current()
        thread.spin += weight
        if thread.spin > (LATER_SPIN if thread.pause else FIRST_SPIN) and not self.is_inspecting:
            thread.spin, thread.sends, transfers = 0, 0, self._transfers
            thread.pause = max(MILLISECOND, min(4 * thread.pause, self._longest_pause))
            self._suspend(lambda: self._transfers != transfers, self.now + thread.pause)

    def note_io(self) -> None:
        """Note that data has arrived, or was read or written."""
        self._transfers += 1
        if self.running is not None:
            self.running.spin = self.running.pause = 0

    def current(self) -> Thread:
        """Return the running thread; after `close`, end it."""
        thread = self.running
        if thread is None:
            raise RuntimeError("this object belongs to another member, or to an earlier boot")
        if self._is_closed:
            thread.exits += 1
            if thread.exits > MAX_EXITS:
                self._abandon()
            raise GreenletExit
        return thread

    def abort(self, error: BaseException) -> NoReturn:
        """End the run: raise an error in the lab."""
        if not self._is_closed:
            self._lab.throw(error)
        self.current()
        raise GreenletExit

    def refuse(self, what: str, hint: str = "") -> NoReturn:
        """End the run, because the program uses something that isn't simulated."""
        places = describe_callers()
        self.abort(NotSimulated(f"lab: {what} isn't simulated{places}{hint and '; '}{hint}"))

    def _suspend(self, is_ready: Callable[[], object], deadline: float) -> None:
        if self.is_inspecting:
            raise _WouldWait
        thread = self.current()
        thread.is_ready, thread.deadline = is_ready, deadline
        self._lab.switch()
        thread.is_ready = never
        self.current()

    def _abandon(self) -> None:
        # A greenlet runs once more when it is freed. One that its own stack refers to never is.
        itself = getcurrent()
        itself.parent.switch()
