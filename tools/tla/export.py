"""Runs a scenario and records its Raft events, to be checked against the TLA+ specification."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.base.values import Value
from tools.tla.module import TRACE_MODULE, Event, format_module
from tools.tla.recording import FormalTrace

SPECIFICATION = ("SwarmRaft.tla", "RaftTrace.tla", "RaftTrace.cfg")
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
    runner = ScenarioRunner(scenario, RunOptions(until=until))
    world = runner.world
    trace = FormalTrace(lambda: world.now)
    world.add_observer(trace)
    runner.form()
    while not trace.begin():
        if world.t > LIMIT:
            raise Unsupported("Raft never became quiescent, so the trace has no initial state")
        world.run(world.now + MILLISECOND)
    runner.play()
    return RaftRecording(world.digest, trace.members, trace.events(world.origin))


def write_modules(folder: Path, events: Sequence[Event], members: Sequence[str], note: str) -> None:
    """Write the events as a TLA+ module with `note` as its comment, and copy the specification."""
    folder.mkdir(parents=True, exist_ok=True)
    module = format_module(events, members, note)
    (folder / f"{TRACE_MODULE}.tla").write_text(module, encoding="utf-8")
    for name in SPECIFICATION:
        shutil.copyfile(Path(__file__).with_name(name), folder / name)
