"""The base class of outcome checks, which verify what a swarm must eventually achieve."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import ClassVar

from simswarm.check.invariant import Invariant
from simswarm.check.monitor import Monitor
from simswarm.runner.events.client import Exchange
from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import MINUTE, Duration, Instant
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.store import Change
from simswarm.worlds.sim.traffic.servers import Servers
from simswarm.worlds.sim.world import SimulatedWorld
from tests.oracles.disturbances import Disturbances

SETTLING_LIMIT: Duration = 6 * MINUTE
"""The maximum time that the swarm is given to converge after a scenario's last fault.

It exceeds Swarm's longest retry interval, which is the allocator's 5 minutes.
"""


@dataclass(frozen=True)
class RunContext:
    """The components of a simulation run that outcome checks inspect."""

    scenario: Scenario
    world: SimulatedWorld
    view: ClusterView
    monitor: Monitor
    disturbances: Disturbances
    clock: Callable[[], Instant]
    """Returns the nanoseconds since the swarm formed, or 0 before that. It is monotonic."""
    servers: Servers
    commands_are_valid: bool
    """True if a manager must not refuse any of the scenario's stacks or commands as malformed."""


class OutcomeCheck(Invariant):
    """Base class for a rule about what a swarm must achieve.

    A check can call `fail` at any time, or report an unmet condition while the swarm settles.
    """

    rule: ClassVar[str]
    """The check's name, as shown in results."""
    record_kinds: ClassVar[tuple[type[TraceRecord], ...]] = ()
    """The classes of the trace records that are passed to `on_record`."""

    def __init__(self, run: RunContext) -> None:
        super().__init__(self.rule, run.clock)
        self.run = run
        self.view = run.view
        self.exemptions: Counter[Quirk] = Counter()

    def on_record(self, record: TraceRecord) -> None:
        """Handle a trace record. The cluster view has already applied it."""

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Handle a committed log entry. The cluster view has already applied its changes."""

    def on_response(self, exchange: Exchange) -> None:
        """Handle the response to a request that a docker command sent."""

    def find_obstacle(self) -> str:
        """Return a legitimate reason why the swarm may never converge, or "" if there is none.

        This is called before each round of `find_unmet_condition`. A reason makes the run
        undecided.
        """
        return ""

    def find_unmet_condition(self) -> str:
        """Describe a condition that the swarm does not meet yet, or return "" if it meets all.

        This is called once per simulated second during the settling phase.
        """
        return ""

    def exempt(self, quirk: Quirk) -> None:
        """Record that a violation was tolerated because real Docker has the same known quirk."""
        self.exemptions[quirk] += 1
