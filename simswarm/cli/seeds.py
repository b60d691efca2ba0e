"""Runs the seeds of `runner/seeds.py` for `simswarm run`, with progress, workers and Ctrl-C.

Invariant: the outcome depends only on the scenario, never on the clock or the number of cores. So
the results of the seeds are taken in their order, in whichever order they finish.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from itertools import chain, islice
from operator import attrgetter
from typing import TYPE_CHECKING

from simswarm.cli.progress import show_extra_seed_progress, show_seed_progress
from simswarm.cli.running import RunStoppedEarly, run_with_progress
from simswarm.cli.seed_trial import SeedResult, SeedTrial, estimate_percent
from simswarm.cli.seed_workers import SeedWorkers, start_seed_workers
from simswarm.cli.show import print_header
from simswarm.cli.state import state
from simswarm.runner.seeds import EXTRA_SEEDS, SEEDS, SeedSeries, SeedSummary, summarize_seed

if TYPE_CHECKING:
    from simswarm.parallel.user_function import PackedStrategy
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario

LONG_RUN_SECONDS = 1.0
"""The real time of a run from which workers pay off. They can take as long to start."""


def try_seeds(scenario: Scenario) -> SeedTrial:
    """Run a scenario with seeds until its verdict is certain, and print the report's header.

    Ctrl-C keeps the runs that have finished.
    An error is raised as by `run_with_progress`, below a header that names its seed.
    """
    from simswarm.runner.results.coverage import find_spared_and_unnamed

    series = SeedSeries(scenario)
    trial = _Trial(series)
    was_interrupted = False
    try:
        trial.run_seeds()
    except RunStoppedEarly as stopped:
        series.add(summarize_seed(stopped.run))
        was_interrupted = True
    except KeyboardInterrupt:
        if not series.summaries:
            raise
        was_interrupted = True
    except Exception:
        print_header(scenario, trial.current_seed)
        raise
    if was_interrupted:  # The workers may have results that the trial hasn't reached.
        series.summaries |= trial.workers.collect_finished()
    reported = series.conclude()
    print_header(scenario, reported.seed)
    summaries = [series.summaries[seed] for seed in sorted(series.summaries)]
    verdicts = {summary.seed: summary.verdict for summary in summaries}
    if reported.verdict != "pass":
        return SeedTrial(reported, verdicts, was_interrupted, worst={}, spared=None)
    spared = find_spared_and_unnamed(scenario, series.list_coverage())
    return SeedTrial(reported, verdicts, was_interrupted, _find_worst_results(summaries), spared)


class _Trial:
    """Runs the seeds of a series, which keeps their results also if Ctrl-C ends that."""

    def __init__(self, series: SeedSeries) -> None:
        self._series = series
        self._scenario = series.scenario
        self._strategy = _pack_strategy_function(series.scenario)
        self._seconds = 0.0
        self._length = 0
        """The real time of the first run in seconds, and its simulated time in nanoseconds."""
        self.current_seed = SEEDS[0]
        self.workers = SeedWorkers()

    def run_seeds(self) -> None:
        """Add the result of each seed that the series chooses, in order."""
        seeds = self._series.choose_seeds()
        first = run_with_progress(self._scenario, next(seeds), None)
        self._series.add(summarize_seed(first))
        self._seconds = first.result["timing"]["wall_seconds"]
        self._length = round(first.result["simulated_seconds"] * 1e9)
        # Workers start only once a seed is needed, and each group of seeds has its own.
        if (seed := next(seeds, None)) is not None:
            self._run_usual_seeds(islice(chain([seed], seeds), len(SEEDS) - 1))
        if (seed := next(seeds, None)) is not None:
            self._run_extra_seeds(chain([seed], seeds))

    def _run_usual_seeds(self, seeds: Iterator[int]) -> None:
        with (
            self._start_workers(SEEDS[1:]) as self.workers,
            show_seed_progress(SEEDS, waited=self._seconds) as report,
        ):
            for seed in seeds:
                self._add_result(seed, report)
                report(seed, 100)

    def _run_extra_seeds(self, seeds: Iterator[int]) -> None:
        with (
            self._start_workers(EXTRA_SEEDS) as self.workers,
            show_extra_seed_progress(EXTRA_SEEDS[-1]) as show,
        ):

            def report(*_: int) -> None:
                show(self.current_seed, self._series.gaps[0].subject)

            for seed in seeds:
                self._add_result(seed, report)

    def _add_result(self, seed: int, report: Callable[[int, int], None]) -> None:
        self.current_seed = seed
        report(seed, 0)
        summary = self.workers.wait_for(seed, report)
        self._series.add(summary or summarize_seed(self._run_here(seed, report)))

    def _start_workers(self, seeds: Sequence[int]) -> AbstractContextManager[SeedWorkers]:
        """Start workers if the first run has taken long, and the scenario can be sent to them."""
        is_portable = self._scenario.cluster.strategy.function is None or self._strategy is not None
        if self._seconds < LONG_RUN_SECONDS or state.is_in_browser or not is_portable:
            return nullcontext(SeedWorkers())
        return start_seed_workers(self._scenario, self._strategy, seeds, self._length)

    def _run_here(self, seed: int, report: Callable[[int, int], None]) -> Run:
        def report_time(now: int, end: int) -> None:
            report(seed, estimate_percent(now, end, self._length))

        scenario = self._scenario
        if self._strategy is not None:
            scenario = scenario.with_strategy(self._strategy.load())
        return run_with_progress(scenario, seed, None, repetition_progress=report_time)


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
