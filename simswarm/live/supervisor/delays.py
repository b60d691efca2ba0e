"""Measure how late a live run executes the actions of its scenario.

    due ──the observed time catches up──> commands sent ──the hosts confirm them──> executed

The time that an action itself takes, such as a graceful stop or a boot, is not a delay.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any, NamedTuple

from simswarm.live.supervisor.following import STALL
from simswarm.swarm.base.time import SECOND, Duration, Instant

LONGEST_DELAY: Duration = 3 * SECOND
"""The delay of an action beyond which a run no longer follows its scenario."""


class LateAction(NamedTuple):
    """An action that was executed too late; `due` is in nanoseconds since t = 0."""

    due: Instant
    text: str


class TimedAction:
    """An action whose commands have just been sent. Times are on the monotonic clock."""

    def __init__(self, name: str, due: Instant, receipts: Sequence[Future[Any]]) -> None:
        self._name = name
        self._due = due
        self._sent = time.monotonic_ns()
        self.receipts = receipts
        self._confirmed: list[Instant] = []
        for receipt in receipts:
            receipt.add_done_callback(lambda _: self._confirmed.append(time.monotonic_ns()))

    def check(self, origin: Instant, end: Instant) -> LateAction | None:
        """Describe the delay if it is too long for a run from `origin` to `end`."""
        is_confirmed = len(self._confirmed) == len(self.receipts)
        executed = max([self._sent, *self._confirmed]) if is_confirmed else time.monotonic_ns()
        delay = executed - self._due
        # Every action lags a little, so only a stall counts as missing the end of the run.
        has_missed_end = self._due < end < executed and delay > STALL
        if delay <= LONGEST_DELAY and not has_missed_end:
            return None
        due = self._due - origin
        outcome = f"was executed {delay / SECOND:.1f} s late"
        if has_missed_end or not is_confirmed:
            outcome = "had not been executed when the run ended"
        return LateAction(due, f"{self._name}, due at {due / SECOND:.1f} s, {outcome}")
