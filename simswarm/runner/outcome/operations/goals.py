"""The base class of checks that wait for goals.

Some services never come to rest, so goals needn't be reached at the same moment: a goal that was
seen reached, excused or out of reach is never looked at again.

Invariants:
    I1. A goal is awaited only if the settling phase has the time that it may take, and `MARGIN`.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from enum import Enum
from typing import NamedTuple

from simswarm.check.swarm.committed_history import wait_of_slow_clock
from simswarm.runner.outcome.base import SETTLING_LIMIT, Observed, OutcomeCheck
from simswarm.runner.outcome.operations.machines import Machines
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.base.time import MINUTE, Duration, Instant

MARGIN: Duration = 2 * MINUTE
"""Time for elections, for new sessions, and for a start that waits a minute for an old task."""


class Verdict(Enum):
    """The end of a wait for a goal."""

    REACHED = 1
    NOT_JUDGED = 2
    """The scenario itself keeps the swarm from it."""


State = str | Verdict | Quirk
"""A text says what is still missing."""


class Goal(NamedTuple):
    """Something that the swarm must achieve."""

    key: Hashable
    state: State
    takes: Duration = 0
    """The time that the scenario's settings allow for it."""


def unless(is_reached: bool, missing: str) -> State:
    """Return the state of a goal that has no exceptions."""
    return Verdict.REACHED if is_reached else missing


class GoalCheck(OutcomeCheck):
    """A check that misses something as long as one of its goals is open."""

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self.settling_since: Instant | None = None
        self._closed: set[Hashable] = set()
        self._awaited: set[Hashable] = set()

    @property
    def is_forced_cluster(self) -> bool:
        """True after `--force-new-cluster`: nodes may follow either group, so nothing is judged."""
        return self.run.monitor.trust.certificates.is_forced_cluster

    def goals(self, machines: Machines) -> Iterator[Goal]:
        """Yield the goals with their present states."""
        raise NotImplementedError

    def missing(self) -> str:
        if self.settling_since is None:
            self.settling_since = self.clock()
        if self.is_forced_cluster:
            return ""
        left = self.settling_since + SETTLING_LIMIT - MARGIN - self.clock()
        first = ""
        for key, state, takes in self.goals(Machines(self.run)):
            if key in self._closed:
                continue
            if isinstance(state, str) and (
                key in self._awaited or wait_of_slow_clock(takes) <= left
            ):
                self._awaited.add(key)
                first = first or state
                continue
            self._closed.add(key)
            self.checked += state is Verdict.REACHED
            if isinstance(state, Quirk):
                self.excuse(state)
        return first
