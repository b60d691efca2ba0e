"""The operating system's clocks and randomness, with the simulator's interface.

Invariants:
    I1. `mono` is CLOCK_MONOTONIC, which all processes of a machine share, so that records of
        several nodes can be merged by it; it never goes back.
    I2. System entropy has no seed: forks are independent because every draw is.

Seeded entropy, which the conformance suite uses for live nodes, is in `base/entropy.py`.
"""

from __future__ import annotations

import time
from random import SystemRandom
from typing import Protocol

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Now


class Clock(Protocol):
    """A node's source of time."""

    def now(self) -> Now:
        """Return the current monotonic and wall-clock times."""


class SystemClock:
    """The machine's monotonic clock and its wall clock."""

    def now(self) -> Now:
        """Return the current monotonic and wall-clock times, in nanoseconds."""
        return Now(time.monotonic_ns(), time.time_ns())


class SystemEntropy(Entropy):
    """Randomness from the operating system, in place of a seeded generator."""

    def __init__(self) -> None:
        self._random = SystemRandom()

    def fork(self, name: str) -> SystemEntropy:
        """Return `self`: the operating system's randomness needs no separate named streams."""
        return self
