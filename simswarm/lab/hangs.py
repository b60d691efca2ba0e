"""Detects and interrupts a user's Raft node that hangs while it is processing an input.

`child.py` detects hangs in subprocesses, and `view_checks.py` detects runs with too many steps.
"""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.hunt.raft.watchdog import interrupt_periodically
from simswarm.lab.tracebacks import describe_callers

HANGS = "every step returns"
STEP_SECONDS = 10.0
"""The CPU time that one step may take. No other verdict of the lab depends on real time."""


def build_hang_violation(places: str = "") -> InvariantViolated:
    """Return the violation for a step that exceeded its time limit."""
    return InvariantViolated(
        HANGS, f"the node hung: a single step computed or slept for over {STEP_SECONDS:g} s{places}"
    )


def detect_hangs(get_step_count: Callable[[], int]) -> AbstractContextManager[None]:
    """Return a context manager that raises an invariant violation if the node hangs.

    The node counts as hung if `get_step_count()` returns the same value for `STEP_SECONDS` of CPU
    time.
    """
    seen = -1
    tenths = 0

    def check() -> None:
        nonlocal seen, tenths
        seen, tenths = get_step_count(), tenths + 1 if get_step_count() == seen else 0
        if tenths >= 10:
            raise build_hang_violation(describe_callers())

    return interrupt_periodically(check, STEP_SECONDS / 10, STEP_SECONDS / 10)


@contextmanager
def detect_blocking_hangs() -> Iterator[None]:
    """Extend hang detection to blocking calls that use no CPU time, such as a deadlock."""
    ended = threading.Event()
    watched = threading.get_ident()
    interval = STEP_SECONDS / 10

    def watch() -> None:
        used = time.process_time()
        while watched == threading.main_thread().ident and not ended.wait(interval):
            before = used
            used = time.process_time()
            if used - before < interval / 10:
                signal.pthread_kill(watched, signal.SIGVTALRM)

    watcher = threading.Thread(target=watch, daemon=True)
    try:
        watcher.start()
        yield
    finally:
        ended.set()
        if watcher.is_alive():
            watcher.join()
