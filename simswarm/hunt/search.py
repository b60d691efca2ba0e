"""Runs the fuzzer over a range of seeds on parallel workers, and saves progress for resuming.

    seeds A..B ──chunks──> workers: draw, run  ──totals──> here ──> journal
    first violation ─────> here: rerun, shrink ──> Counterexample

A run depends only on target and seed, so that an interrupted search continues with the remaining
seeds. Workers run hunts; the calling process shrinks what they find.

Targets are defined in `target.py`, output is printed by `cli/hunt.py`, and workers are provided by
`parallel/executor.py`.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from dataclasses import asdict, dataclass, field
from itertools import takewhile
from pathlib import Path

from simswarm.hunt.raft.run import NOT_RECOVERABLE, UNKNOWN, Outcome
from simswarm.hunt.target import Target
from simswarm.parallel import executor
from simswarm.runner.results.journal import Journal, Row, build_run_parameters, compute_short_id

QUEUED_CHUNKS = 2
"""The number of jobs to keep queued, in addition to the running jobs."""
POLL_SECONDS = 0.2
"""Seconds between two checks of the time budget."""


@dataclass(frozen=True)
class Chunk:
    """A range of consecutive seeds that is submitted to a worker as one job."""

    target: Target
    first: int
    count: int
    stop: bool = True
    """True to stop at the first violation."""
    deadline: float = math.inf
    """The Unix time after which no run starts; monotonic clocks differ between machines."""


@dataclass
class Totals:
    """Aggregated statistics of many runs."""

    runs: int = 0
    cpu_seconds: float = 0.0
    simulated: int = 0
    """The total simulated time, in nanoseconds."""
    steps: int = 0
    not_recoverable: int = 0
    unknown: int = 0
    counters: dict[str, int] = field(default_factory=dict)
    unmet_premises: dict[str, int] = field(default_factory=dict)
    """The number of runs that didn't meet each precondition, by its description."""
    failed: list[tuple[int, str, str]] = field(default_factory=list)
    """The (seed, invariant, message) of each violation."""
    undecided_seeds: list[int] = field(default_factory=list)

    def add_run(self, seed: int, outcome: Outcome) -> None:
        """Add the outcome of one run to the totals."""
        failed = [(seed, outcome.invariant, outcome.message)] if outcome.violated else []
        self.add(
            Totals(
                runs=1,
                simulated=outcome.at_ns,
                steps=outcome.steps,
                not_recoverable=outcome.verdict == NOT_RECOVERABLE,
                unknown=outcome.verdict == UNKNOWN,
                counters=outcome.counters,
                unmet_premises=dict.fromkeys(outcome.unmet_premises, 1),
                failed=failed,
                undecided_seeds=[seed] if outcome.verdict == UNKNOWN else [],
            )
        )

    def add(self, other: Totals) -> None:
        """Merge other totals into these."""
        self.runs += other.runs
        self.cpu_seconds += other.cpu_seconds
        self.simulated += other.simulated
        self.steps += other.steps
        self.not_recoverable += other.not_recoverable
        self.unknown += other.unknown
        for name, count in other.counters.items():
            self.counters[name] = self.counters.get(name, 0) + count
        for premise, count in other.unmet_premises.items():
            self.unmet_premises[premise] = self.unmet_premises.get(premise, 0) + count
        self.failed += other.failed
        self.undecided_seeds += other.undecided_seeds


def run_chunk(chunk: Chunk) -> Totals:
    """Run the seeds of a chunk and return their totals. This function runs in a worker."""
    totals = Totals()
    begun = time.process_time()
    seeds = range(chunk.first, chunk.first + chunk.count)
    timely_seeds = takewhile(lambda _: time.time() < chunk.deadline, seeds)
    for seed, outcome in chunk.target.run_seeds(timely_seeds):
        totals.add_run(seed, outcome)
        if totals.failed and chunk.stop:
            break
    totals.cpu_seconds = time.process_time() - begun
    return totals


# ── saved progress ───────────────────────────────────────────────────────────────────────────


class FinishedSeeds:
    """Tracks the finished seeds of a search, and saves them in a journal if given a directory."""

    def __init__(self, parameters: Row, folder: Path | None = None, *, fresh: bool = False) -> None:
        """Load saved progress from the journal in `folder`.

        The journal is discarded if `fresh` is True or if it records a completed search.
        """
        self._chunks: dict[int, int] = {}
        self._journal = None if folder is None else Journal(folder)
        self.totals = Totals()
        """Totals of all finished seeds."""
        if self._journal is None:
            return
        if fresh:
            self._journal.delete()
        rows = self._journal.open(parameters)
        if rows and "end" in rows[-1]:
            # that search was complete, so this one starts again
            self._journal.delete()
            rows = self._journal.open(parameters)
        for row in rows:
            self._load_journal_row(row)

    def _load_journal_row(self, row: Row) -> None:
        if row["first"] in self._chunks:
            return
        self._chunks[row["first"]] = row["count"]
        failed = [(int(seed), str(name), str(why)) for seed, name, why in row["failed"]]
        kept = {key: row[key] for key in asdict(Totals()) if key != "failed" and key in row}
        self.totals.add(Totals(**kept, failed=failed))

    def add(self, chunk: Chunk, totals: Totals) -> None:
        """Record a job's statistics, and mark the seeds that it actually ran as finished."""
        if not totals.runs:  # The job began after its deadline.
            return
        self._chunks[chunk.first] = totals.runs
        self.totals.add(totals)
        if self._journal is not None:
            row = {"first": chunk.first, "count": totals.runs, **asdict(totals)}
            self._journal.add([row])

    def end(self, reason: str) -> None:
        """Mark the search as complete."""
        if self._journal is not None:
            self._journal.add([{"end": reason}])

    def iter_remaining_ranges(
        self, first: int, last: int, chunk_size: int = 1
    ) -> Iterator[tuple[int, int]]:
        """Yield the unfinished ranges as (first seed, count), each at most `chunk_size` long."""
        at = first
        while at <= last:
            if at in self._chunks:
                at += self._chunks[at]
                continue
            size = 1
            while size < chunk_size and at + size <= last and at + size not in self._chunks:
                size += 1
            yield at, size
            at += size


# ── searching ────────────────────────────────────────────────────────────────────────────────


def get_journal_directory(target: Target, first: int, last: int, folder: Path) -> Path:
    """Return the directory of a search's journal."""
    return (
        folder / f"{target.label}-{compute_short_id(_build_search_parameters(target, first, last))}"
    )


def _build_search_parameters(target: Target, first: int, last: int) -> Row:
    return build_run_parameters(target=target.about, first=first, last=last)


@dataclass
class Search:
    """A resumable search for violations over the seeds `first` to `last`, inclusive."""

    target: Target
    first: int
    last: int
    budget: float | None = None
    """The wall-clock time limit in seconds, or None to run all seeds."""
    keep_going: bool = False
    """True to continue after a violation."""
    folder: Path | None = None
    """The parent directory of the journal, or None if progress is not saved."""
    fresh: bool = False
    """True to discard saved progress and start over."""
    can_recover: bool = True
    """False if the target doesn't recover even without random faults."""
    unchecked: tuple[str, ...] = ()
    """The expectations of recovery that no run checks, as they fail even without random faults."""
    done: FinishedSeeds = field(init=False)

    def __post_init__(self) -> None:
        scope = self.target, self.first, self.last
        journal_directory = (
            None if self.folder is None else get_journal_directory(*scope, self.folder)
        )
        self.done = FinishedSeeds(
            _build_search_parameters(*scope), journal_directory, fresh=self.fresh
        )

    @property
    def totals(self) -> Totals:
        """The totals of all finished seeds, including those loaded from the journal."""
        return self.done.totals

    @property
    def next_seed(self) -> int:
        """The lowest seed that has not been run yet."""
        return next(self.done.iter_remaining_ranges(self.first, self.last), (self.last + 1,))[0]

    def run(
        self, workers: Executor, count: int, on_totals: Callable[[Totals], None] | None = None
    ) -> None:
        """Run seeds in parallel until a violation is found, or the seeds or time run out."""
        deadline = math.inf if self.budget is None else time.time() + self.budget
        remaining_chunks = self.done.iter_remaining_ranges(self.first, self.last, self.target.chunk)
        running: dict[Future[Totals], Chunk] = {}
        is_out_of_time = False
        while not self._should_stop:
            for _ in range(0 if is_out_of_time else count + QUEUED_CHUNKS - len(running)):
                seeds = next(remaining_chunks, None)
                if seeds is not None:
                    chunk = Chunk(self.target, *seeds, stop=not self.keep_going, deadline=deadline)
                    running[workers.submit(run_chunk, chunk)] = chunk
            if not running:
                return
            # wake up regularly to handle signals and to check the time budget
            finished, _ = wait(running, timeout=POLL_SECONDS, return_when=FIRST_COMPLETED)
            for future in [future for future in running if future in finished]:
                totals = executor.get_job_result(future, resumable=self.folder is not None)
                self.done.add(running.pop(future), totals)
            if on_totals is not None:
                on_totals(self.totals)
            is_out_of_time = time.time() >= deadline
            for future in [future for future in running if is_out_of_time and not future.running()]:
                del running[future]

    @property
    def _should_stop(self) -> bool:
        return bool(self.totals.failed) and not self.keep_going

    @property
    def distinct_failures(self) -> list[tuple[int, str, str]]:
        """For each violated invariant, the failure with the smallest seed."""
        first_failures: dict[str, tuple[int, str, str]] = {}
        for failure in sorted(self.totals.failed):
            first_failures.setdefault(failure[1], failure)
        return list(first_failures.values())

    @property
    def unreached_goals(self) -> list[str]:
        """The coverage goals that no run of this search has reached."""
        return [state for state in self.target.states if not self.totals.counters.get(state)]

    @property
    def is_decided(self) -> bool:
        """True if at least one run was conclusive.

        `not recoverable` counts as conclusive only if the target itself can't recover.
        """
        totals = self.totals
        return totals.runs > totals.unknown + (totals.not_recoverable if self.can_recover else 0)

    @property
    def unchecked_runs(self) -> int:
        """The number of runs that passed without a complete check of their recovery."""
        totals = self.totals
        passed = totals.runs - totals.unknown - len(totals.failed)
        return passed if self.unchecked else totals.not_recoverable

    @property
    def is_complete(self) -> bool:
        """True if all seeds have been run."""
        return self.next_seed > self.last
