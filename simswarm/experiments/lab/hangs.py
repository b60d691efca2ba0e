"""Interrupts a user's Raft node that hangs in a step (its reaction to one input).

Not here: nodes in other processes (`process.py`), runs with too many steps (`watching.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager

from simswarm.experiments.hunt.raft.found import InvariantViolated
from simswarm.experiments.hunt.raft.watchdog import every_cpu_interval

HANGS = "every step returns"
STEP_SECONDS = 10.0
"""The CPU time that one step may take. No other verdict of the lab depends on real time."""


def hang() -> InvariantViolated:
    """Return the violation of a step that has used up its time."""
    return InvariantViolated(HANGS, f"one step has computed or slept for over {STEP_SECONDS:g} s")


def watch_steps(steps: Callable[[], int]) -> AbstractContextManager[None]:
    """Raise `hang()` in the block if `steps()` doesn't change for `STEP_SECONDS` of CPU time."""
    seen, tenths = -1, 0

    def check() -> None:
        nonlocal seen, tenths
        seen, tenths = steps(), tenths + 1 if steps() == seen else 0
        if tenths >= 10:
            raise hang()

    return every_cpu_interval(check, STEP_SECONDS / 10, STEP_SECONDS / 10)
