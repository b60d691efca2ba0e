"""Repeats a run and records its Raft events, to be checked against the TLA+ specification."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.raft.formal.recording import FormalTrace
from simswarm.check.raft.formal.tla import Event
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.base.values import Value

LIMIT: Duration = 1 * SECOND
"""The latest time after t = 0 at which a trace may begin."""


class RaftRecording(Value, frozen=True):
    """The Raft members and events of a run."""

    digest: str
    members: Sequence[str]
    events: Sequence[Event]


def record_raft_events(scenario: Scenario, until: Duration | None = None) -> RaftRecording:
    """Run a scenario and return its Raft events.

    Raises:
        Unsupported: The run uses a feature that the specification doesn't model.
    """
    runner = ScenarioRunner(scenario, until=until)
    world = runner.world
    trace = FormalTrace(lambda: world.now)
    world.observers.append(trace)
    runner.form()
    while not trace.begin():
        if world.t > LIMIT:
            raise Unsupported("Raft never became quiescent, so the trace has no initial state")
        world.run(world.now + MILLISECOND)
    runner.play()
    return RaftRecording(world.digest, trace.members, trace.events(world.origin))
