"""Repeats a run and records its Raft events, to be checked against the TLA+ specification."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.raft.formal.tla import Event
from simswarm.check.raft.formal.watching import FormalTrace
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.base.values import Value

LIMIT: Duration = 1 * SECOND
"""The latest time after t = 0 at which a trace may begin."""


class Traced(Value, frozen=True):
    """The Raft members and events of a run."""

    digest: str
    members: Sequence[str]
    events: Sequence[Event]


def traced(scenario: Scenario, until: Duration | None = None) -> Traced:
    """Run a scenario and return its Raft events.

    Raises:
        Unsupported: the run uses a feature that the specification lacks.
    """
    runner = ScenarioRunner(scenario, until=until)
    world = runner.world
    trace = FormalTrace(lambda: world.now)
    world.observers.append(trace)
    runner.form()
    while not trace.begin():
        if world.t > LIMIT:
            raise Unsupported("Raft's members are never at rest: there is no state to begin with")
        world.run(world.now + MILLISECOND)
    runner.play()
    return Traced(world.digest, trace.members, trace.events(world.origin))
