"""Runs the seeds of `runner/seeds.py` for `simswarm run`, with progress, workers and Ctrl-C.

Invariant: the outcome depends only on the scenario, never on the clock or the number of cores. So
the results of the seeds are taken in their order, in whichever order they finish.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from operator import attrgetter
from typing import TYPE_CHECKING

from simswarm.cli.progress import show_seed_progress
from simswarm.cli.running import RunStoppedEarly, run_with_progress
from simswarm.cli.seed_trial import (
    SeedResult,
    SeedSummary,
    SeedTrial,
    estimate_percent,
    summarize_seed,
)
from simswarm.cli.seed_workers import SeedWorkers, start_seed_workers
from simswarm.cli.show import print_header
from simswarm.cli.state import state
from simswarm.runner.seeds import SEEDS, find_deciding_result

if TYPE_CHECKING:
    from simswarm.parallel.user_function import PackedStrategy
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario

LONG_RUN_SECONDS = 1.0
"""The real time of a run from which workers pay off. They can take as long to start."""


def try_seeds(scenario: Scenario) -> SeedTrial:
    """Run a scenario with `SEEDS` until its verdict is certain, and print the report's header.

    Ctrl-C keeps the runs that have finished.
    An error is raised as by `run_with_progress`, below a header that names its seed.
    """
    from simswarm.runner.results.coverage import find_spared

    trial = _Trial(scenario)
    was_interrupted = False
    try:
        with closing(trial.run_seeds()) as results:
            find_deciding_result(results)
    except RunStoppedEarly as stopped:
        trial.add(stopped.run)
        was_interrupted = True
    except KeyboardInterrupt:
        if trial.first_run is None:
            raise
        was_interrupted = True
    except Exception:
        print_header(scenario, trial.current_seed)
        raise
    assert trial.first_run is not None
    # After Ctrl-C, the workers may have results that the trial hasn't reached.
    finished = trial.summaries | trial.workers.collect_finished()
    summaries = [finished[seed] for seed in sorted(finished)]
    reported = find_deciding_result(summaries).failed_run or trial.first_run
    print_header(scenario, reported.seed)
    verdicts = {summary.seed: summary.verdict for summary in summaries}
    if reported.verdict != "pass":
        tried = {seed: verdict for seed, verdict in verdicts.items() if seed <= reported.seed}
        return SeedTrial(reported, tried, was_interrupted, worst={}, spared=None)
    worst = _find_worst_results([summary for summary in summaries if summary.verdict == "pass"])
    spared = find_spared([summary.coverage for summary in summaries])
    return SeedTrial(reported, verdicts, was_interrupted, worst, spared)


class _Trial:
    """Runs the seeds, and keeps their results also if Ctrl-C or an error ends that."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._strategy = _pack_strategy_function(scenario)
        self.current_seed = SEEDS[0]
        self.first_run: Run | None = None
        self.summaries: dict[int, SeedSummary] = {}
        self.workers = SeedWorkers()

    def add(self, run: Run) -> None:
        """Keep the result of a run of this process."""
        self.summaries[run.seed] = summarize_seed(run)
        self.first_run = self.first_run or run

    def run_seeds(self) -> Generator[SeedSummary]:
        """Yield the result of each seed in order. Closing the generator ends the workers."""
        first = run_with_progress(self._scenario, SEEDS[0], None)
        self.add(first)
        yield self.summaries[first.seed]
        seconds = first.result["timing"]["wall_seconds"]
        length = round(first.result["simulated_seconds"] * 1e9)
        with (
            self._start_workers(seconds, length) as self.workers,
            show_seed_progress(SEEDS, waited=seconds) as report,
        ):
            for seed in SEEDS[1:]:
                self.current_seed = seed
                if (summary := self.workers.wait_for(seed, report)) is not None:
                    self.summaries[seed] = summary
                else:
                    self.add(self._run_here(seed, length, report))
                yield self.summaries[seed]
                report(seed, 100)

    def _start_workers(self, seconds: float, length: int) -> AbstractContextManager[SeedWorkers]:
        """Start workers if the first run has taken long, and the scenario can be sent to them."""
        is_portable = self._scenario.cluster.strategy.function is None or self._strategy is not None
        if seconds < LONG_RUN_SECONDS or state.is_in_browser or not is_portable:
            return nullcontext(SeedWorkers())
        return start_seed_workers(self._scenario, self._strategy, SEEDS[1:], length)

    def _run_here(self, seed: int, length: int, report: Callable[[int, int], None]) -> Run:
        scenario = self._scenario
        if self._strategy is not None:
            scenario = scenario.with_strategy(self._strategy.load())
        return run_with_progress(
            scenario,
            seed,
            None,
            repetition_progress=lambda now, end: report(seed, estimate_percent(now, end, length)),
        )


def _pack_strategy_function(scenario: Scenario) -> PackedStrategy | None:
    """Copy the user's placement function before any run calls it, so every seed gets it unchanged.

    Return None if there is no such function, or if it can't be copied.
    """
    if scenario.cluster.strategy.function is None:
        return None
    from simswarm.parallel.user_function import pack_strategy
    from simswarm.swarm.base.errors import FailedPrecondition

    with suppress(FailedPrecondition):
        return pack_strategy(scenario.cluster.strategy)
    return None


def _find_worst_results(runs: list[SeedSummary]) -> dict[int, SeedResult]:
    """Return the result with the smallest margin for each expectation, by its index."""
    worst = {}
    for index in range(len(runs[0].expectations)):
        results = [SeedResult(run.seed, run.expectations[index]) for run in runs]
        with_margin = [result for result in results if result.outcome.margin is not None]
        if with_margin and len(runs) > 1:
            worst[index] = min(with_margin, key=attrgetter("outcome.margin"))
    return worst
