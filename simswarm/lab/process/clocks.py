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

CLOCK_READ_COST: Duration = 1000
"""The simulated time that reading a clock takes, in nanoseconds, so that readings are unique."""
INITIAL_UPTIME: Duration = 1000 * SECOND
"""The monotonic clock's value at the start of a run. It isn't 0, which programs use for "long ago".
"""
_real_seed = random.Random.seed


class _Datetime(datetime):
    """A `datetime` subclass that reads the simulated `time.time` instead of the system clock."""

    @classmethod
    def now(cls, tz: tzinfo | None = None) -> Self:
        return cls.fromtimestamp(time.time(), tz)

    @classmethod
    def utcnow(cls) -> Self:
        return cls.now(UTC).replace(tzinfo=None)


class Clocks:
    """The simulated monotonic clock and wall clock of a machine."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self.wall_offset: Duration = 0
        """The wall clock minus the scheduler's time."""

    def build_replacements(self) -> Calls:
        """Return a mapping from standard library time functions to their simulated replacements."""
        clocks: Calls = {"time": self._read_wall_clock, "clock_gettime": self._clock_gettime}
        steady = ("monotonic", "perf_counter", "process_time", "thread_time")
        clocks |= dict.fromkeys(steady, self._read_monotonic_clock)
        return {
            **{f"time:{name}_ns": read for name, read in clocks.items()},
            **{
                f"time:{name}": partial(_read_clock_in_seconds, read)
                for name, read in clocks.items()
            },
            "time:sleep": self._sleep,
            "time:gmtime": partial(_convert_timestamp_or_now, gmtime),
            "time:localtime": partial(_convert_timestamp_or_now, localtime),
            "time:ctime": partial(_convert_timestamp_or_now, ctime),
            "time:asctime": lambda when=None: asctime(when or time.localtime()),
            "time:strftime": lambda format, when=None: strftime(format, when or time.localtime()),
            "datetime:datetime": _Datetime,
        }

    def _read_monotonic_clock(self) -> int:
        scheduler = self._scheduler
        if not scheduler.is_inspecting:
            scheduler.detect_busy_loop(1)
            scheduler.now += CLOCK_READ_COST
        return scheduler.now + INITIAL_UPTIME

    def _read_wall_clock(self) -> int:
        return self._read_monotonic_clock() - INITIAL_UPTIME + self.wall_offset

    def _clock_gettime(self, clock: int) -> int:
        return (
            self._read_wall_clock()
            if clock == time.CLOCK_REALTIME
            else self._read_monotonic_clock()
        )

    def _sleep(self, seconds: float) -> None:
        if seconds < 0:
            raise ValueError("sleep length must be non-negative")
        if seconds == 0:
            self._scheduler.detect_busy_loop()
            self._scheduler.preempt()
        self._scheduler.wait(never, seconds)


def _read_clock_in_seconds(read: Callable[..., int], *clock: int) -> float:
    return read(*clock) / SECOND


def _convert_timestamp_or_now(convert: Callable[[float], Any], seconds: float | None = None) -> Any:
    return convert(time.time() if seconds is None else seconds)


def build_random_replacements(entropy: random.Random) -> Calls:
    """Return deterministic replacements for the standard library's sources of randomness."""

    def seed(generator: random.Random, a: Any = None, version: int = 2) -> None:
        _real_seed(generator, entropy.getrandbits(64) if a is None else a, version)

    default_generator = random.Random(entropy.getrandbits(64))
    pid = entropy.randrange(100, 32768)
    return {
        **{
            f"random:{name}": getattr(default_generator, name)
            for name in random.__all__
            if name.islower()
        },
        "random:seed": partial(seed, default_generator),
        "random:Random.seed": seed,
        "os:urandom": entropy.randbytes,
        "os:getrandom": lambda size, flags=0: entropy.randbytes(size),
        "os:getpid": lambda: pid,
        "uuid:uuid1": lambda *_, **__: uuid.UUID(bytes=entropy.randbytes(16), version=1),
    }
