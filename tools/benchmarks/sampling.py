"""A sampling profiler: records the running function every millisecond of CPU time.

A profiler that counts every call would make small functions look expensive. Time in C functions
(`heapq`, `msgspec`, `hashlib`) counts for the Python function that calls them.
"""

from __future__ import annotations

import signal
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from types import FrameType

import simswarm

INTERVAL = 0.001
PACKAGE = Path(simswarm.__file__).parent

Place = tuple[str, str]
"""Module and function."""


class Sampler:
    """Counts the samples in each function."""

    def __init__(self) -> None:
        self._hits: Counter[Place] = Counter()
        self._running = False

    def start(self) -> None:
        self._running = True
        signal.signal(signal.SIGPROF, self._sample)
        signal.setitimer(signal.ITIMER_PROF, INTERVAL, INTERVAL)

    def stop(self) -> None:
        if self._running:
            self._running = False
            signal.setitimer(signal.ITIMER_PROF, 0)
            signal.signal(signal.SIGPROF, signal.SIG_DFL)

    def _sample(self, signum: int, frame: FrameType | None) -> None:
        if frame is not None:
            code = frame.f_code
            self._hits[_module(code.co_filename), code.co_qualname] += 1

    def table(self) -> Sequence[tuple[str, str, float]]:
        """Return module, function and share of all samples, the largest first."""
        total = sum(self._hits.values())
        return [
            (module, function, hits / total)
            for (module, function), hits in sorted(
                self._hits.items(), key=lambda item: (-item[1], item[0])
            )
        ]


def _module(file: str) -> str:
    path = Path(file).with_suffix("")
    if path.is_relative_to(PACKAGE):
        return ".".join(path.relative_to(PACKAGE).parts)
    return path.name
