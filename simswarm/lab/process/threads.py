"""Simulates threads and locks. Python's conditions, queues and pools run unchanged on top."""

from __future__ import annotations

import _threading_local
import asyncio
import queue
import sys
import threading
from collections.abc import Callable
from functools import partial
from itertools import count
from typing import Any

from simswarm.lab.process.scheduler import Calls, Scheduler
from simswarm.lab.tracebacks import is_standard_library

REAL_LOCKS = (type(threading.Lock()), type(threading.RLock()), threading.Condition)
_LOOP_POLICY = "asyncio.unix_events:_UnixDefaultEventLoopPolicy"
"""The public name of this class is deprecated since Python 3.14."""


class Lock:
    """A simulated `threading.Lock`."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._is_locked = False
        self._waiters = 0

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        scheduler = self._scheduler
        scheduler.detect_busy_loop(1)
        # the standard library may hold a real lock, for which another thread would wait forever
        if self._waiters or not is_standard_library(sys._getframe(1)):
            scheduler.preempt()
        if self._is_locked and blocking:
            self._waiters += 1
            try:
                scheduler.wait(lambda: not self._is_locked, None if timeout < 0 else timeout)
            finally:
                self._waiters -= 1
        if self._is_locked:
            return False
        self._is_locked = True
        return True

    def release(self) -> None:
        if not self._is_locked:
            raise RuntimeError("release unlocked lock")
        self._is_locked = False

    def locked(self) -> bool:
        return self._is_locked

    def _at_fork_reinit(self) -> None:
        self._is_locked = False

    __enter__ = acquire

    def __exit__(self, *error: object) -> None:
        self.release()


def create_simulated_lock(real: object, scheduler: Scheduler) -> Any:
    """Return a simulated lock that replaces the real lock `real`."""
    if type(real) is REAL_LOCKS[0]:
        return Lock(scheduler)
    reentrant = vars(threading)["_PyRLock"]()
    reentrant._block = Lock(scheduler)
    return threading.Condition(reentrant) if isinstance(real, threading.Condition) else reentrant


class _Task(asyncio.Task[Any]):
    """An asyncio task with a deterministic hash, so that the order of task sets is reproducible."""

    def __init__(self, number: int, coroutine: Any, **options: Any) -> None:
        self._number = number
        super().__init__(coroutine, **{"name": f"Task-{number}", **options})

    def __hash__(self) -> int:
        return self._number


class _ThreadLocalEventLoop(_threading_local.local):
    """The state of asyncio's policy for each simulated thread."""

    _loop = None
    _set_called = False


class Threads:
    """A machine's simulated `threading` module and asyncio event loops."""

    def __init__(self, scheduler: Scheduler, on_error: Callable[[BaseException], None]) -> None:
        """Set up threading. `on_error` receives each exception that terminates a thread or task."""
        self._scheduler = scheduler
        self._on_error = on_error
        self._numbers = count(1)

    def build_replacements(self) -> Calls:
        """Return the simulated replacements for threading functions, keyed by function name."""
        scheduler = self._scheduler
        return {
            "threading:Lock": partial(Lock, scheduler),
            "threading:_allocate_lock": partial(Lock, scheduler),
            "threading:_CRLock": vars(threading)["_PyRLock"],
            "threading:local": _threading_local.local,
            "threading:get_ident": lambda: scheduler.current().ident,
            "threading:get_native_id": lambda: scheduler.current().ident,
            "threading:current_thread": self._current_thread,
            "threading:main_thread": lambda: scheduler.threads[0].handle,
            "threading:enumerate": self._enumerate_threads,
            "threading:active_count": lambda: len(self._enumerate_threads()),
            "threading:Thread.start": self._start_thread,
            "threading:Thread.join": self._join_thread,
            "threading:Thread.is_alive": self._is_alive,
            "threading:Thread.__hash__": self._compute_stable_hash,
            "threading:Thread.__repr__": lambda handle: f"<Thread({handle.name})>",
            "threading:Event.is_set": self._is_set,
            "_thread:start_new_thread": self._start_function,
            "queue:SimpleQueue": vars(queue)["_PySimpleQueue"],
            "concurrent.futures:Future.__hash__": self._compute_stable_hash,
            f"{_LOOP_POLICY}._Local": _ThreadLocalEventLoop,
            f"{_LOOP_POLICY}.new_event_loop": self._create_event_loop,
        }

    def spawn(self, function: Callable[[], object], handle: Any = None) -> int:
        """Start a thread and return its id. An uncaught exception terminates only that thread."""

        def run() -> None:
            try:
                function()
            except SystemExit:
                pass
            except BaseException as error:
                self._on_error(error)

        thread = self._scheduler.spawn(run)
        thread.handle = handle
        return thread.ident

    def get_running_loop(self) -> asyncio.AbstractEventLoop | None:
        """Return the running asyncio event loop of the oldest simulated thread that has one."""
        return next((thread.loop for thread in self._scheduler.threads if thread.loop), None)

    def _current_thread(self) -> threading.Thread:
        thread = self._scheduler.current()
        if thread.handle is None:
            name = "MainThread" if thread.ident == 1 else "request"
            thread.handle = threading.Thread(name=name, daemon=False)
            vars(thread.handle)["_ident"] = thread.ident
        return thread.handle

    def _enumerate_threads(self) -> list[threading.Thread]:
        return [thread.handle for thread in self._scheduler.threads if thread.handle is not None]

    def _start_thread(self, handle: threading.Thread) -> None:
        if handle.ident is not None:
            raise RuntimeError("threads can only be started once")
        vars(handle)["_ident"] = self.spawn(handle.run, handle)

    def _start_function(self, function: Any, args: Any, kwargs: Any = None) -> int:
        return self.spawn(partial(function, *args, **(kwargs or {})))

    def _join_thread(self, handle: threading.Thread, timeout: float | None = None) -> None:
        if handle.ident is None:
            raise RuntimeError("cannot join thread before it is started")
        if handle is self._current_thread():
            raise RuntimeError("cannot join current thread")
        thread = next(
            (candidate for candidate in self._scheduler.threads if candidate.handle is handle), None
        )
        if thread is not None:
            self._scheduler.wait(lambda: thread.greenlet.dead, timeout)

    def _is_alive(self, handle: threading.Thread) -> bool:
        self._scheduler.detect_busy_loop(1)
        return any(thread.handle is handle for thread in self._scheduler.threads)

    def _is_set(self, event: threading.Event) -> bool:
        self._scheduler.detect_busy_loop(1)
        return bool(vars(event)["_flag"])

    def _compute_stable_hash(self, item: object) -> int:
        """Return a deterministic hash that doesn't depend on the object's memory address."""
        if "_lab_hash" not in vars(item):
            vars(item)["_lab_hash"] = 0 if self._scheduler.is_inspecting else next(self._numbers)
        return int(vars(item)["_lab_hash"])

    def _create_event_loop(self, policy: object) -> asyncio.AbstractEventLoop:
        loop = asyncio.SelectorEventLoop()
        loop.set_task_factory(self._create_task)
        return loop

    def _create_task(
        self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any
    ) -> _Task:
        task = _Task(next(self._numbers), coroutine, loop=loop, **options)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: Any) -> None:
        # asyncio clears this flag when the program gets the exception, perhaps a little later
        if task._log_traceback:
            task.get_loop().call_later(0.001, self._report_if_unhandled, task)

    def _report_if_unhandled(self, task: Any) -> None:
        if task._log_traceback:
            self._on_error(task.exception())
