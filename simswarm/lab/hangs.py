"""Interrupts a user's Raft node that hangs in a step (its reaction to one input).

Not here: nodes in other processes (`child.py`), runs with too many steps (`watching.py`).
"""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from simswarm.hunt.raft.found import InvariantViolated
from simswarm.hunt.raft.watchdog import every_cpu_interval
from simswarm.lab.tracebacks import describe_callers

HANGS = "every step returns"
STEP_SECONDS = 10.0
"""The CPU time that one step may take. No other verdict of the lab depends on real time."""


def hang(places: str = "") -> InvariantViolated:
    """Return the violation of a step that has used up its time."""
    return InvariantViolated(
        HANGS, f"one step has computed or slept for over {STEP_SECONDS:g} s{places}"
    )


def watch_steps(steps: Callable[[], int]) -> AbstractContextManager[None]:
    """Raise `hang()` in the block if `steps()` doesn't change for `STEP_SECONDS` of CPU time."""
    seen, tenths = -1, 0

    def check() -> None:
        nonlocal seen, tenths
        seen, tenths = steps(), tenths + 1 if steps() == seen else 0
        if tenths >= 10:
            raise hang(describe_callers())

    return every_cpu_interval(check, STEP_SECONDS / 10, STEP_SECONDS / 10)


@contextmanager
def watch_real_waits() -> Iterator[None]:
    """Let `watch_steps` also count the time in which this process is idle, as in a deadlock."""
    ended, watched, interval = threading.Event(), threading.get_ident(), STEP_SECONDS / 10

    def watch() -> None:
        used = time.process_time()
        while watched == threading.main_thread().ident and not ended.wait(interval):
            before, used = used, time.process_time()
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
