"""Prevent Ctrl-C from corrupting the state of an asyncio event loop.

Python can raise `KeyboardInterrupt` between any two instructions. If asyncio has just dequeued a
task's wake-up callback, that task never runs again, and any code that awaits it hangs.
"""

from __future__ import annotations

import contextlib
import signal
import threading
from collections.abc import Iterator


@contextlib.contextmanager
def deferred_interrupts() -> Iterator[list[int]]:
    """Defer SIGINT and SIGTERM: collect them in a list, and raise the first after the block."""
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
def raise_on_first_interrupt_only() -> Iterator[None]:
    """Raise `KeyboardInterrupt` on the first SIGINT or SIGTERM only, so cleanup can finish."""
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
