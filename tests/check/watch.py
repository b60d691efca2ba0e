"""A test harness that feeds explicit log entries to an invariant and its history."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from simswarm.check.swarm.committed_history import CommittedHistory, HistoryInvariant
from simswarm.check.swarm.deadlines import LeaderStallDetector
from simswarm.swarm.store import Change


class Watch:
    """Passes entries to the history first, then to the invariant, as the monitor does."""

    def __init__(
        self,
        kind: type[HistoryInvariant],
        clock: Callable[[], int] = lambda: 7,
        elections: Callable[[], int] = lambda: 1,
    ) -> None:
        self.history = CommittedHistory(clock, elections, LeaderStallDetector(clock))
        self.invariant = kind(self.history)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        self.history.on_committed(changes, index)
        self.invariant.on_committed(changes, index)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.invariant, name)
