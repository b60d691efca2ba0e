"""Describes the benchmark machine, pins the process to a core, and measures a baseline speed."""

from __future__ import annotations

import os
import platform
import sys
from contextlib import suppress
from importlib.metadata import version
from pathlib import Path
from time import process_time

LIBRARIES = ("simpy", "msgspec")
"""Libraries that affect the speed of the measured code."""
BARE_CALLS = 1_000_000


def pin() -> str:
    """Run on one core only, if the system allows it; return its number."""
    with suppress(AttributeError, OSError):
        core = max(os.sched_getaffinity(0))
        os.sched_setaffinity(0, {core})
        return f"core {core}"
    return "not pinned"


def describe() -> dict[str, str | int]:
    """Return the description of the machine that is stored with every result."""
    return {
        "cpu": _cpu_model(),
        "cores": os.cpu_count() or 0,
        "system": f"{platform.system()} {platform.machine()}",
        "python": f"{platform.python_implementation()} {platform.python_version()}",
        "simswarm": version("simswarm"),
        **{name: version(name) for name in LIBRARIES},
        "load": _load(),
    }


def _load() -> str:
    """Return the one-minute load average. Competing processes inflate the measured CPU time."""
    try:
        return f"{os.getloadavg()[0]:.1f}"
    except (AttributeError, OSError):
        return "unknown"


def _cpu_model() -> str:
    with suppress(OSError):
        for line in Path("/proc/cpuinfo").read_text().splitlines():
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.processor() or "unknown"


def max_rss() -> int:
    """Return the peak memory use of this process in bytes, or 0 if it is unavailable."""
    try:
        import resource
    except ImportError:
        return 0
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak * 1024


class _Bare:
    __slots__ = ("count",)

    def __init__(self) -> None:
        self.count = 0

    def call(self) -> None:
        self.count += 1


def bare_calls() -> float:
    """Return plain method calls per CPU second, to compare machines and times."""
    bare = _Bare()
    began = process_time()
    for _ in range(BARE_CALLS):
        bare.call()
    return BARE_CALLS / (process_time() - began)
