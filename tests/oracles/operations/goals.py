"""The base class of checks that wait for a set of goals during the settling phase.

Some services never stabilize, so the goals need not all hold at the same time. Once a goal has been
observed as reached, exempt or unreachable, it is not evaluated again.

Invariants:
    I1. A goal is awaited only if the remaining settling time covers its duration plus `MARGIN`.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from enum import Enum
from typing import NamedTuple

from simswarm.check.swarm.committed_history import compute_max_timer_delay
from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.base.time import MINUTE, Duration, Instant
from tests.oracles.base import SETTLING_LIMIT, OutcomeCheck, RunContext
from tests.oracles.operations.machines import Machines

MARGIN: Duration = 2 * MINUTE
"""A safety margin that is subtracted from the time available for reaching a goal.

It allows for elections, new sessions, and a new task that waits up to a minute for its predecessor
to stop.
"""


class Verdict(Enum):
    """The final state of a goal."""

    REACHED = 1
    NOT_EVALUATED = 2
    """The scenario itself prevents the goal from being reached."""


State = str | Verdict | Quirk
"""The state of a goal: a final verdict, an exempting quirk, or a message saying what is unmet."""


class Goal(NamedTuple):
    """A condition that the swarm must reach at least once during the settling phase."""

    key: Hashable
    state: State
    time_needed: Duration = 0
    """The time that reaching the goal may take under the scenario's settings."""


def evaluate_goal(is_reached: bool, failure_message: str) -> State:
    """Return `Verdict.REACHED` if the goal is reached, and `failure_message` otherwise."""
    return Verdict.REACHED if is_reached else failure_message


class GoalCheck(OutcomeCheck):
    """Base class for checks that list conditions (goals) which the swarm must eventually reach."""

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self.settling_since: Instant | None = None
        self._closed: set[Hashable] = set()
        self._awaited: set[Hashable] = set()

    @property
    def is_forced_cluster(self) -> bool:
        """True after `--force-new-cluster`, when nodes may belong to either cluster."""
        return self.run.monitor.trust.certificates.has_lost_state

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        """Yield the check's goals with their current states."""
        raise NotImplementedError

    def find_unmet_condition(self) -> str:
        if self.settling_since is None:
            self.settling_since = self.clock()
        if self.is_forced_cluster:
            return ""
        time_left = self.settling_since + SETTLING_LIMIT - MARGIN - self.clock()
        first_unmet = ""
        for key, state, time_needed in self.build_goals(Machines(self.run)):
            if key in self._closed:
                continue
            if isinstance(state, str) and (
                key in self._awaited or compute_max_timer_delay(time_needed) <= time_left
            ):
                self._awaited.add(key)
                first_unmet = first_unmet or state
                continue
            self._closed.add(key)
            if state is Verdict.REACHED:
                self.checked += 1
            if isinstance(state, Quirk):
                self.exempt(state)
        return first_unmet
