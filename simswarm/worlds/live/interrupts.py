"""Keep Ctrl-C from breaking an event loop.

Python raises `KeyboardInterrupt` between any two instructions. If asyncio has just taken a task's
wake-up from its queue, that task never runs again, and whoever waits for its end waits for ever.
"""

from __future__ import annotations

import contextlib
import signal
import threading
from collections.abc import Iterator


@contextlib.contextmanager
def deferred_interrupts() -> Iterator[list[int]]:
    """Collect SIGINT and SIGTERM in a list, and give them to their handlers after the block."""
    arrived: list[int] = []
    if threading.current_thread() is not threading.main_thread():
        yield arrived
        return
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    deferred = [number for number, handler in handlers.items() if callable(handler)]
    try:
        for number in deferred:
            signal.signal(number, lambda number, _: arrived.append(number))
        yield arrived
    finally:
        for number in deferred:
            signal.signal(number, handlers[number])
        if arrived:
            signal.raise_signal(arrived[0])


@contextlib.contextmanager
def one_interrupt() -> Iterator[None]:
    """Raise `KeyboardInterrupt` at the first SIGINT or SIGTERM, and ignore the later ones, so that
    nothing stops the cleaning up."""
    is_first = True

    def interrupt(number: int, frame: object) -> None:
        nonlocal is_first
        if is_first:
            is_first = False
            raise KeyboardInterrupt

    if threading.current_thread() is not threading.main_thread():
        yield
        return
    numbers = (signal.SIGINT, signal.SIGTERM)
    handlers = {number: signal.signal(number, interrupt) for number in numbers}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
