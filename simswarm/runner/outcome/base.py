"""The base class of checks by outcome."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import ClassVar

from simswarm.check.invariant import Invariant
from simswarm.check.monitor import Monitor
from simswarm.runner.client import Exchange
from simswarm.runner.outcome.disturbances import Disturbances
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import MINUTE, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.store import Change
from simswarm.worlds.sim.traffic.servers import Servers
from simswarm.worlds.sim.world import World

SETTLING_LIMIT: Duration = 6 * MINUTE
"""The longest settling phase. The slowest retry of a swarm is the allocator's, after 5 minutes."""


@dataclass(frozen=True)
class Observed:
    """The run that checks look at."""

    scenario: Scenario
    world: World
    view: ClusterView
    monitor: Monitor
    disturbances: Disturbances
    clock: Callable[[], Instant]
    """Nanoseconds since the swarm was up; 0 before. It never goes back."""
    servers: Servers


class OutcomeCheck(Invariant):
    """A rule about what a swarm achieves. It may `fail` at any time, or miss something at the
    end."""

    rule: ClassVar[str]
    """Its name in results."""
    record_kinds: ClassVar[tuple[str, ...]] = ()
    """The beginnings of the kinds of trace records that `on_record` gets."""

    def __init__(self, run: Observed) -> None:
        super().__init__(self.rule, run.clock)
        self.run = run
        self.view = run.view
        self.excused: Counter[Quirk] = Counter()

    def on_record(self, record: TraceRecord) -> None:
        """Follow a trace record, which the view has applied already."""

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Follow the changes of a committed entry, which the view has applied already."""

    def on_answer(self, exchange: Exchange) -> None:
        """Follow the answer to a request of a docker command."""

    def obstacle(self) -> str:
        """Say why no check may expect the swarm to settle; empty if this one knows no reason.
        Called before each round of `missing`."""
        return ""

    def missing(self) -> str:
        """Say what the swarm has yet to achieve; empty if nothing. Called once a second while it
        settles."""
        return ""

    def excuse(self, quirk: Quirk) -> None:
        """Record that Docker itself would miss the outcome here."""
        self.excused[quirk] += 1
