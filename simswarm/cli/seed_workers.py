"""Runs one scenario with several seeds side by side, in the worker processes that sweeps use.

Invariant: workers only save time. A seed for which they deliver no result, for whatever reason, is
left to the main process, which also reports the errors of a run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, wait
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from simswarm.cli.running import Interrupted, defer_interrupts
from simswarm.cli.seed_trial import estimate_percent
from simswarm.cli.state import state
from simswarm.runner.seeds import SeedSummary, summarize_seed

if TYPE_CHECKING:
    from simswarm.parallel.executor import SharedMemory
    from simswarm.parallel.user_function import PackedStrategy
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario
    from simswarm.swarm.base.time import Duration

POLL_PERIOD = 0.1
"""The interval at which the progress of the workers is read, in seconds."""


@dataclass(slots=True, eq=False, repr=False)
class SeedWorkers:
    """The seeds that have been given to workers; by default, none."""

    jobs: dict[int, Future[SeedSummary]] = field(default_factory=dict)
    percentages: SharedMemory | None = None
    """The progress of each job, as one byte at the index of its seed."""

    def wait_for(self, seed: int, on_progress: Callable[[int, int], None]) -> SeedSummary | None:
        """Return the result of a seed once it has finished, or None if no worker can deliver it.

        Args:
            seed: The seed to wait for.
            on_progress: Called regularly with each seed and the percentage of its run that is done.
        """
        if seed not in self.jobs:
            return None
        assert self.percentages is not None
        while wait([self.jobs[seed]], POLL_PERIOD).not_done:
            for other in self.jobs:
                on_progress(other, _get_bytes(self.percentages)[other])
        return self.collect_finished().get(seed)

    def collect_finished(self) -> dict[int, SeedSummary]:
        """Return the results that the workers have delivered so far, by seed."""
        finished = {seed: job for seed, job in self.jobs.items() if job.done()}
        return {seed: job.result() for seed, job in finished.items() if job.exception() is None}


@contextmanager
def start_seed_workers(
    scenario: Scenario, strategy: PackedStrategy | None, seeds: Sequence[int], length: Duration
) -> Iterator[SeedWorkers]:
    """Give the seeds to one worker for each core, and end all workers with the block.

    With a single core, or if the system refuses new processes, the result has no jobs.

    Args:
        scenario: The scenario to run.
        strategy: The scenario's placement function, if it has one.
        seeds: The seeds, in the order in which they begin.
        length: The simulated time that a run is expected to last, in nanoseconds.
    """
    from simswarm.parallel.executor import count_available_cores, create_process_pool, share_memory

    workers = SeedWorkers()
    count = min(count_available_cores(), len(seeds))
    if count == 1:
        yield workers
        return
    with ExitStack() as cleanup:
        try:
            # Ctrl-C in the middle of the start would leave a worker that nothing knows of.
            with defer_interrupts(lambda *_: None), suppress(OSError, RuntimeError):
                workers.percentages = cleanup.enter_context(share_memory(max(seeds) + 1))
                pool = create_process_pool(count, fork=state.owns_process, imports_main=False)
                cleanup.callback(pool.shutdown, wait=False)
                portable = _remove_strategy_function(scenario)
                for seed in seeds:
                    workers.jobs[seed] = pool.submit(
                        _run_seed, portable, strategy, seed, length, workers.percentages
                    )
        except Interrupted:
            raise KeyboardInterrupt from None
        yield workers


def _run_seed(
    scenario: Scenario,
    strategy: PackedStrategy | None,
    seed: int,
    length: Duration,
    percentages: SharedMemory,
) -> SeedSummary:
    """Run one seed in a worker, and publish its progress in `percentages`."""
    from simswarm.hunt.planting import plant_scenario_bug
    from simswarm.parallel.user_function import attach_strategy
    from simswarm.runner.options import RunOptions
    from simswarm.runner.runner import ScenarioRunner

    def publish(now: int, end: int) -> None:
        _get_bytes(percentages)[seed] = estimate_percent(now, end, length)

    options = RunOptions(seed=seed, keeps_summaries=True, planted=scenario.x_mutant)
    runner = ScenarioRunner(attach_strategy(scenario, strategy), options)
    with plant_scenario_bug(scenario):
        summary = summarize_seed(runner.run(publish))
    _get_bytes(percentages)[seed] = 100
    if summary.run is None:
        return summary
    return summary._replace(run=_detach_run(summary.run))


def _get_bytes(memory: SharedMemory) -> memoryview:
    assert memory.buf is not None, "the shared memory has been closed"
    return memory.buf


def _detach_run(run: Run) -> Run:
    """Return a copy of a run that can be pickled, for the main process to report and save."""
    return replace(
        run,
        scenario=_remove_strategy_function(run.scenario),
        _records=list(run._records),
        invariants=[invariant.detach() for invariant in run.invariants],
    )


def _remove_strategy_function(scenario: Scenario) -> Scenario:
    """Return the scenario without the user's placement function, which `pickle` can't send."""
    from simswarm.swarm.base import values

    return scenario.with_strategy(values.replace(scenario.cluster.strategy, function=None))
