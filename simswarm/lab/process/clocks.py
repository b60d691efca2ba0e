"""Simulates the clocks of a program, and its sources of random numbers."""

from __future__ import annotations

import random
import time
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, tzinfo
from functools import partial
from time import asctime, ctime, gmtime, localtime, strftime
from typing import Any, Self

from simswarm.lab.process.scheduler import Calls, Scheduler, never
from simswarm.swarm.base.time import SECOND, Duration

READING: Duration = 1000
"""Nanoseconds that reading a clock takes, so that no two readings are equal."""
UPTIME: Duration = 1000 * SECOND
"""The monotonic clock at the start of a run. Programs take 0 for a time long ago."""
_real_seed = random.Random.seed


class _Datetime(datetime):
    """A `datetime` that reads `time.time`; the original asks the operating system."""

    @classmethod
    def now(cls, tz: tzinfo | None = None) -> Self:
        return cls.fromtimestamp(time.time(), tz)

    @classmethod
    def utcnow(cls) -> Self:
        return cls.now(UTC).replace(tzinfo=None)


class Clocks:
    """The monotonic clock and the wall clock of one boot."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self.wall_offset: Duration = 0
        """The wall clock minus the scheduler's time."""

    def calls(self) -> Calls:
        """Return the replacements for the standard library."""
        clocks: Calls = {"time": self._wall, "clock_gettime": self._by_id}
        steady = ("monotonic", "perf_counter", "process_time", "thread_time")
        clocks |= dict.fromkeys(steady, self._monotonic)
        return {
            **{f"time:{name}_ns": read for name, read in clocks.items()},
            **{f"time:{name}": partial(_in_seconds, read) for name, read in clocks.items()},
            "time:sleep": self._sleep,
            "time:gmtime": partial(_convert, gmtime),
            "time:localtime": partial(_convert, localtime),
            "time:ctime": partial(_convert, ctime),
            "time:asctime": lambda when=None: asctime(when or time.localtime()),
            "time:strftime": lambda format, when=None: strftime(format, when or time.localtime()),
            "datetime:datetime": _Datetime,
        }

    def _monotonic(self) -> int:
        scheduler = self._scheduler
        if not scheduler.is_inspecting:
            scheduler.spin(1)
            scheduler.now += READING
        return scheduler.now + UPTIME

    def _wall(self) -> int:
        return self._monotonic() - UPTIME + self.wall_offset

    def _by_id(self, clock: int) -> int:
        return self._wall() if clock == time.CLOCK_REALTIME else self._monotonic()

    def _sleep(self, seconds: float) -> None:
        if seconds < 0:
            raise ValueError("sleep length must be non-negative")
        if seconds == 0:
            self._scheduler.spin()
            self._scheduler.preempt()
        self._scheduler.wait(never, seconds)


def _in_seconds(read: Callable[..., int], *clock: int) -> float:
    return read(*clock) / SECOND


def _convert(convert: Callable[[float], Any], seconds: float | None = None) -> Any:
    return convert(time.time() if seconds is None else seconds)


def random_calls(entropy: random.Random) -> Calls:
    """Return replacements for the standard library that draw from `entropy`."""

    def seed(generator: random.Random, a: Any = None, version: int = 2) -> None:
        _real_seed(generator, entropy.getrandbits(64) if a is None else a, version)

    own, pid = random.Random(entropy.getrandbits(64)), entropy.randrange(100, 32768)
    return {
        **{f"random:{name}": getattr(own, name) for name in random.__all__ if name.islower()},
        "random:seed": partial(seed, own),
        "random:Random.seed": seed,
        "os:urandom": entropy.randbytes,
        "os:getrandom": lambda size, flags=0: entropy.randbytes(size),
        "os:getpid": lambda: pid,
        "uuid:uuid1": lambda *_, **__: uuid.UUID(bytes=entropy.randbytes(16), version=1),
    }
