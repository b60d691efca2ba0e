"""Extends a run until its expectations have measured their durations.

An ordinary run stops waiting for an expectation soon after its deadline. A sweep and a comparison
with a real swarm need the time until the expectation holds, even long after the deadline.
"""

from __future__ import annotations

from collections.abc import Collection

from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Run
from simswarm.runner.run_length import SLICE
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import replace

MEASURING_LIMIT: Duration = 1800 * SECOND
"""The maximum run time after the last event while a requested duration is still being measured."""
LATE_TIMES_LIMIT: Duration = 300 * SECOND
"""The maximum run time after the last event in `measure_durations_past_end`, whose callers need
quick verdicts.
"""


def run_until_measured(
    runner: ScenarioRunner, names: Collection[str], limit: Duration = MEASURING_LIMIT
) -> Run:
    """Run a scenario, extending it until the named expectations have measured a duration.

    An explicit `until` is never exceeded. If the run is extended, the result's `until` is the new
    end, so an ordinary run with that `until` has the same verdict and digest.

    Args:
        runner: A runner that hasn't formed its swarm yet.
        names: Names or kinds of expectations. Those that measure no time are ignored.
        limit: The longest time to continue after the last event and window, in nanoseconds.
    """
    runner.form()
    runner.play_to_end()
    if runner.length.until is None and not runner.startup.failure:
        usual_end = runner.end
        latest_end = runner.length.known_end + limit
        while runner.end < latest_end and runner.simulation.expectations.is_measuring(names):
            runner.advance(runner.end + SLICE)
            runner.play_to_end()  # A late event may have opened another window.
        if runner.end > usual_end:
            runner.length.until = runner.end
    runner.play()
    return runner.finish()


def measure_durations_past_end(scenario: Scenario, run: Run) -> list[ExpectationResult]:
    """Return a run's expectation results, including durations that were unknown when it ended."""
    unknown = [
        result.name
        for result in run.expectations
        # availability is measured over a window, which must remain that of `run`
        if result.waited is not None and result.verdict == "fail" and result.kind != "availability"
    ]
    if not unknown or run.until is not None:
        return list(run.expectations)
    runner = ScenarioRunner(scenario, RunOptions(seed=run.seed, digest=False))
    longer = run_until_measured(runner, unknown, LATE_TIMES_LIMIT)
    late = {result.name: result for result in longer.expectations if result.name in unknown}
    return [
        replace(result, measured=found.measured, waited=found.waited)
        if (found := late.get(result.name))
        else result
        for result in run.expectations
    ]
