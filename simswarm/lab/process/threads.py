"""Simulates `threading`. Conditions, events, queues and pools are Python's own, on these locks."""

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
    """A `threading.Lock`."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._is_locked = False
        self._waiters = 0

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        scheduler = self._scheduler
        scheduler.spin(1)
        # the standard library may hold a real lock, for which another thread would wait for ever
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


def lock_like(real: object, scheduler: Scheduler) -> Any:
    """Return a simulated lock in place of one of `REAL_LOCKS`."""
    if type(real) is REAL_LOCKS[0]:
        return Lock(scheduler)
    reentrant = vars(threading)["_PyRLock"]()
    reentrant._block = Lock(scheduler)
    return threading.Condition(reentrant) if isinstance(real, threading.Condition) else reentrant


class _Task(asyncio.Task[Any]):
    """A task whose place in a set doesn't depend on its address in memory."""

    def __init__(self, number: int, coroutine: Any, **options: Any) -> None:
        self._number = number
        super().__init__(coroutine, **{"name": f"Task-{number}", **options})

    def __hash__(self) -> int:
        return self._number


class _LoopOfThread(_threading_local.local):
    """The state of asyncio's policy for each simulated thread."""

    _loop = None
    _set_called = False


class Threads:
    """The threads and event loops of one boot, as the program sees them."""

    def __init__(self, scheduler: Scheduler, on_error: Callable[[BaseException], None]) -> None:
        """`on_error` is called with each exception that ends a thread or a task."""
        self._scheduler, self._on_error = scheduler, on_error
        self._numbers = count(1)

    def calls(self) -> Calls:
        """Return the replacements for the standard library."""
        scheduler = self._scheduler
        return {
            "threading:Lock": partial(Lock, scheduler),
            "threading:_allocate_lock": partial(Lock, scheduler),
            "threading:_CRLock": vars(threading)["_PyRLock"],
            "threading:local": _threading_local.local,
            "threading:get_ident": lambda: scheduler.current().ident,
            "threading:get_native_id": lambda: scheduler.current().ident,
            "threading:current_thread": self._current,
            "threading:main_thread": lambda: scheduler.threads[0].handle,
            "threading:enumerate": self._all,
            "threading:active_count": lambda: len(self._all()),
            "threading:Thread.start": self._start,
            "threading:Thread.join": self._join,
            "threading:Thread.is_alive": self._is_alive,
            "threading:Thread.__hash__": self._hash,
            "threading:Thread.__repr__": lambda handle: f"<Thread({handle.name})>",
            "threading:Event.is_set": self._is_set,
            "_thread:start_new_thread": self._start_function,
            "queue:SimpleQueue": vars(queue)["_PySimpleQueue"],
            "concurrent.futures:Future.__hash__": self._hash,
            f"{_LOOP_POLICY}._Local": _LoopOfThread,
            f"{_LOOP_POLICY}.new_event_loop": self._new_loop,
        }

    def spawn(self, function: Callable[[], object], handle: Any = None) -> int:
        """Start a thread whose exception ends only itself, and return its id."""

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

    def running_loop(self) -> asyncio.AbstractEventLoop | None:
        """Return the event loop of the oldest thread that runs one."""
        return next((thread.loop for thread in self._scheduler.threads if thread.loop), None)

    def _current(self) -> threading.Thread:
        thread = self._scheduler.current()
        if thread.handle is None:
            name = "MainThread" if thread.ident == 1 else "request"
            thread.handle = threading.Thread(name=name, daemon=False)
            vars(thread.handle)["_ident"] = thread.ident
        return thread.handle

    def _all(self) -> list[threading.Thread]:
        return [thread.handle for thread in self._scheduler.threads if thread.handle is not None]

    def _start(self, handle: threading.Thread) -> None:
        if handle.ident is not None:
            raise RuntimeError("threads can only be started once")
        vars(handle)["_ident"] = self.spawn(handle.run, handle)

    def _start_function(self, function: Any, args: Any, kwargs: Any = None) -> int:
        return self.spawn(partial(function, *args, **(kwargs or {})))

    def _join(self, handle: threading.Thread, timeout: float | None = None) -> None:
        if handle.ident is None:
            raise RuntimeError("cannot join thread before it is started")
        if handle is self._current():
            raise RuntimeError("cannot join current thread")
        thread = next((one for one in self._scheduler.threads if one.handle is handle), None)
        if thread is not None:
            self._scheduler.wait(lambda: thread.greenlet.dead, timeout)

    def _is_alive(self, handle: threading.Thread) -> bool:
        self._scheduler.spin(1)
        return any(thread.handle is handle for thread in self._scheduler.threads)

    def _is_set(self, event: threading.Event) -> bool:
        self._scheduler.spin(1)
        return bool(vars(event)["_flag"])

    def _hash(self, item: object) -> int:
        """Return a hash that doesn't depend on an address in memory."""
        if "_lab_hash" not in vars(item):
            vars(item)["_lab_hash"] = 0 if self._scheduler.is_inspecting else next(self._numbers)
        return int(vars(item)["_lab_hash"])

    def _new_loop(self, policy: object) -> asyncio.AbstractEventLoop:
        loop = asyncio.SelectorEventLoop()
        loop.set_task_factory(self._new_task)
        return loop

    def _new_task(self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> _Task:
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
