"""Seeks to a time in a run, by running its scenario again."""

from __future__ import annotations

from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import Instant


def replay_until(scenario: Scenario, to: Instant, planted: str | None = None) -> ScenarioRunner:
    """Return a runner that has run a scenario up to and including a time.

    Args:
        scenario: The scenario, with its seed.
        to: The time in nanoseconds. It may fall within the wait for `begin: converged`.
        planted: The bug that the caller has planted.
    """
    runner = ScenarioRunner(scenario, RunOptions(until=to, planted=planted))
    runner.form()
    if runner.end <= to:
        runner.play_to_end()
    else:
        # The wait for `begin: converged` went past the time. Run again, without that wait.
        origin = runner.world.origin
        runner = ScenarioRunner(scenario, RunOptions(planted=planted))
        runner.startup.form_and_deploy()
        runner.simulation.move_origin(origin - runner.world.origin)
        runner.advance(to)
    runner.state.now = runner.end
    return runner
