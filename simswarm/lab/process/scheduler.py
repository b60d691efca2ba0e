"""Schedules a program's simulated threads one at a time, in a deterministic random order.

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
POLL_WEIGHT = 50
"""The cost of a poll for busy-loop detection. Reading a clock or taking a lock costs 1."""
FIRST_SPIN = 20 * POLL_WEIGHT
"""The cost of calls without I/O at which a thread is paused for the first time."""
LATER_SPIN = 4 * POLL_WEIGHT
"""The cost at which it is paused again."""
MAX_SWITCHES = 1000
"""The maximum number of context switches before simulated time must advance."""
MAX_EXITS = 100
"""The maximum number of attempts to terminate a thread that catches every exception."""


def never() -> bool:
    """Return False. This is the wake-up condition of a thread that only waits for a timeout."""
    return False


def _swap_current_asyncio_task(task: asyncio.Task[Any] | None) -> asyncio.Task[Any] | None:
    """Replace the real thread's current task, and return the previous task.

    Before Python 3.14 the current task belongs to the event loop, so there is nothing to replace.
    """
    previous: asyncio.Task[Any] | None = None
    if sys.version_info >= (3, 14) and (loop := asyncio._get_running_loop()):
        previous = vars(asyncio.tasks)["_swap_current_task"](loop, task)
    return previous


class _WouldBlock(BaseException):
    """Raised when a function that only inspects the program, such as `view`, would block."""


@dataclass(slots=True, eq=False, repr=False)
class Thread:
    """A simulated thread."""

    greenlet: Any
    ident: int
    handle: threading.Thread | None = None
    """The `threading.Thread` object that the program sees."""
    is_ready: Callable[[], object] = never
    deadline: float = 0
    loop: asyncio.AbstractEventLoop | None = None
    task: asyncio.Task[Any] | None = None
    generator_hooks: tuple[Any, Any] = (None, None)
    spin: int = 0
    """The accumulated cost of the thread's calls since it last blocked or did I/O."""
    pause: Duration = 0
    """The duration of the last pause imposed on the thread's busy loop, or 0."""
    sends: int = 0
    """The number of TCP or UDP sends since the thread last blocked or received data."""
    exits: int = 0


class Scheduler:
    """A cooperative scheduler for a machine's threads, which also keeps its monotonic time."""

    def __init__(self, random: Random, longest_pause: Duration) -> None:
        self.now: Instant = 0
        self.threads: list[Thread] = []
        self.running: Thread | None = None
        self.is_inspecting = False
        self._random = random
        self._longest_pause = longest_pause
        self._lab = getcurrent()
        self._idents = count(1)
        self._transfers = 0
        self._is_closed = False

    # ── called by the lab ────────────────────────────────────────────────────────────────────

    def spawn(self, function: Callable[[], object]) -> Thread:
        """Start a simulated thread that runs `function`."""
        thread = Thread(greenlet(function, self._lab), next(self._idents))
        self.threads.append(thread)
        return thread

    def find_runnable_threads(self, now: Instant) -> list[Thread]:
        """Return the simulated threads that are ready to run at the time `now`."""
        return [thread for thread in self.threads if thread.deadline <= now or thread.is_ready()]

    def run(self, now: Instant) -> None:
        """Run threads until all of them are blocked."""
        for _ in range(MAX_SWITCHES):
            runnable = self.find_runnable_threads(now)
            if not runnable:
                return
            thread = self._random.choice(runnable)
            self._resume_thread(thread)
            if thread.greenlet.dead:
                self.threads.remove(thread)
                thread.handle = None
        self.spawn(never)  # it is due at once, which brings the next step

    @property
    def deadline(self) -> float:
        """The earliest time at which a blocked thread times out."""
        return min([thread.deadline for thread in self.threads], default=math.inf)

    @property
    def is_computing(self) -> bool:
        """True if a thread may be doing real work rather than busy-waiting.

        This is assumed while the thread has been paused only a few times.
        """
        return any(0 < thread.pause < self._longest_pause for thread in self.threads)

    @property
    def is_in_thread(self) -> bool:
        """True if the caller runs in one of the program's threads."""
        return self.running is not None and getcurrent() is self.running.greenlet

    def inspect(self, function: Callable[[], Any]) -> Any:
        """Call a function of the program, and return its result, or None if it would block."""
        self.is_inspecting = True
        thread = Thread(greenlet(function, self._lab), 0)
        try:
            return self._resume_thread(thread)
        except _WouldBlock:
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
                self._resume_thread(thread)
            thread.greenlet = thread.handle = thread.loop = thread.task = None
            thread.generator_hooks = None, None

    def _resume_thread(self, thread: Thread) -> Any:
        # asyncio keeps this state for each real thread, and all greenlets share one
        loop = asyncio._get_running_loop()
        hooks = sys.get_asyncgen_hooks()
        task = _swap_current_asyncio_task(None)
        asyncio._set_running_loop(thread.loop)
        _swap_current_asyncio_task(thread.task)
        sys.set_asyncgen_hooks(*thread.generator_hooks)
        self.running = thread
        try:
            return thread.greenlet.switch()
        finally:
            self.running = None
            thread.loop = asyncio._get_running_loop()
            thread.task = _swap_current_asyncio_task(None)
            thread.generator_hooks = sys.get_asyncgen_hooks()
            asyncio._set_running_loop(loop)
            _swap_current_asyncio_task(task)
            sys.set_asyncgen_hooks(*hooks)

    # ── called by the program's threads ──────────────────────────────────────────────────────

    def wait(self, is_ready: Callable[[], object], timeout: float | None = None) -> bool:
        """Block the current thread until `is_ready()` is true. Return False on timeout."""
        if is_ready():
            return True
        if timeout is not None and timeout <= 0:
            return False
        thread = self.current()
        thread.spin = thread.pause = thread.sends = 0
        self._suspend_thread(is_ready, math.inf if timeout is None else self.now + timeout * SECOND)
        return bool(is_ready())

    def preempt(self) -> None:
        """Yield to the scheduler, which may resume any runnable thread, including this one."""
        if not self.is_inspecting:
            self._suspend_thread(never, 0)

    def pause(self, until: Callable[[], object] = never, timeout: float | None = None) -> None:
        """Suspend a busy thread so that packets arrive and other threads run.

        Unlike `wait`, this doesn't reset busy-loop detection. `timeout` is in seconds, and defaults
        to the longest pause of a busy loop.
        """
        if not until():
            duration = self._longest_pause if timeout is None else timeout * SECOND
            self._suspend_thread(until, self.now + duration)

    def detect_busy_loop(self, weight: int = POLL_WEIGHT) -> None:
        """Count a call toward busy-loop detection, and pause the thread if it seems to be spinning.

        The pause ends at the next I/O, or after a timeout that grows exponentially.
        """
        thread = self.current()
        thread.spin += weight
        if thread.spin > (LATER_SPIN if thread.pause else FIRST_SPIN) and not self.is_inspecting:
            thread.spin = 0
            thread.sends = 0
            transfers = self._transfers
            thread.pause = max(MILLISECOND, min(4 * thread.pause, self._longest_pause))
            self._suspend_thread(lambda: self._transfers != transfers, self.now + thread.pause)

    def record_io_activity(self) -> None:
        """Record I/O activity, which wakes spinning threads and resets busy-loop detection."""
        self._transfers += 1
        if self.running is not None:
            self.running.spin = self.running.pause = 0

    def current(self) -> Thread:
        """Return the running thread. After `close`, raise `GreenletExit` to terminate it."""
        thread = self.running
        if thread is None:
            raise RuntimeError("can't use an object created by another member, or before a restart")
        if self._is_closed:
            thread.exits += 1
            if thread.exits > MAX_EXITS:
                self._suspend_thread_permanently()
            raise GreenletExit
        return thread

    def abort(self, error: BaseException) -> NoReturn:
        """Abort the test run by raising `error` in the harness, outside the simulated threads."""
        if not self._is_closed:
            self._lab.throw(error)
        self.current()
        raise GreenletExit

    def refuse(self, feature: str, hint: str = "") -> NoReturn:
        """Abort the test run with `NotSimulated` because a feature is unsupported."""
        places = describe_callers()
        advice = f"; {hint}" if hint else ""
        self.abort(NotSimulated(f"{feature} isn't simulated{places}{advice}"))

    def _suspend_thread(self, is_ready: Callable[[], object], deadline: float) -> None:
        if self.is_inspecting:
            raise _WouldBlock
        thread = self.current()
        thread.is_ready = is_ready
        thread.deadline = deadline
        self._lab.switch()
        thread.is_ready = never
        self.current()

    def _suspend_thread_permanently(self) -> None:
        # Freeing a greenlet would resume it, so keep it alive by a reference from its own stack.
        itself = getcurrent()
        itself.parent.switch()
