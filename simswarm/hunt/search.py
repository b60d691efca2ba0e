"""Searches many seeds on many workers for a violation.

    seeds A..B ──chunks──> workers: draw, play ──totals──> here ──> journal
    first violation ─────> here: play again, shrink ──> Counterexample

A run depends only on target and seed, so that an interrupted search continues with the remaining
seeds. Workers run hunts; the calling process shrinks what they find.

Not here: what a hunt is (`target.py`, `run.py`), its output (`cli/hunt.py`), where workers come
from (`runner/executor.py`).
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from dataclasses import asdict, dataclass, field
from pathlib import Path

from simswarm.hunt.raft.run import NOT_RECOVERABLE, UNKNOWN, Outcome
from simswarm.hunt.target import Target
from simswarm.runner import executor
from simswarm.runner.journal import Journal, Row, run_parameters, short_id

QUEUED_CHUNKS = 2
"""Chunks in the queue beyond those that are running."""
POLL_SECONDS = 0.2
"""Seconds between two checks of the time budget."""


@dataclass(frozen=True)
class Chunk:
    """Consecutive seeds for one worker."""

    target: Target
    first: int
    count: int
    stop: bool = True
    """Stop at the first violation."""


@dataclass
class Totals:
    """Totals of many hunts."""

    runs: int = 0
    cpu_seconds: float = 0.0
    simulated: int = 0
    """Nanoseconds."""
    steps: int = 0
    not_recoverable: int = 0
    unknown: int = 0
    counters: dict[str, int] = field(default_factory=dict)
    failed: list[tuple[int, str, str]] = field(default_factory=list)
    """(Seed, invariant, message) of violations."""

    def add_run(self, seed: int, outcome: Outcome) -> None:
        """Add a run."""
        failed = [(seed, outcome.invariant, outcome.message)] if outcome.violated else []
        lost, unknown = (outcome.verdict == verdict for verdict in (NOT_RECOVERABLE, UNKNOWN))
        self.add(Totals(1, 0.0, outcome.at, outcome.steps, lost, unknown, outcome.counters, failed))

    def add(self, other: Totals) -> None:
        """Add other totals."""
        self.runs += other.runs
        self.cpu_seconds += other.cpu_seconds
        self.simulated += other.simulated
        self.steps += other.steps
        self.not_recoverable += other.not_recoverable
        self.unknown += other.unknown
        for name, seen in other.counters.items():
            self.counters[name] = self.counters.get(name, 0) + seen
        self.failed += other.failed


def run_chunk(chunk: Chunk) -> Totals:
    """Play the seeds of a chunk, in a worker."""
    totals = Totals()
    begun = time.process_time()
    for seed, outcome in chunk.target.outcomes(range(chunk.first, chunk.first + chunk.count)):
        totals.add_run(seed, outcome)
        if totals.failed and chunk.stop:
            break
    totals.cpu_seconds = time.process_time() - begun
    return totals


# ── what is done already ─────────────────────────────────────────────────────────────────────


class FinishedSeeds:
    """The finished seeds, kept in a journal if there is a folder."""

    def __init__(self, parameters: Row, folder: Path | None = None, *, fresh: bool = False) -> None:
        """Continue the folder's journal, unless that search is complete."""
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
            self._take(row)

    def _take(self, row: Row) -> None:
        if row["first"] in self._chunks:
            return
        self._chunks[row["first"]] = row["count"]
        failed = [(int(seed), str(name), str(why)) for seed, name, why in row["failed"]]
        kept = {key: row[key] for key in asdict(Totals()) if key != "failed"}
        self.totals.add(Totals(**kept, failed=failed))

    def add(self, chunk: Chunk, totals: Totals) -> None:
        """Record the seeds that were run: a violation may have ended the chunk early."""
        self._chunks[chunk.first] = totals.runs
        self.totals.add(totals)
        if self._journal is not None:
            row = {"first": chunk.first, "count": totals.runs, **asdict(totals)}
            self._journal.add([row])

    def end(self, reason: str) -> None:
        """Mark the search as complete."""
        if self._journal is not None:
            self._journal.add([{"end": reason}])

    def remaining(self, first: int, last: int, chunk_size: int = 1) -> Iterator[tuple[int, int]]:
        """Remaining chunks of at most `chunk_size` seeds, as (first seed, count)."""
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


def journal_folder(target: Target, first: int, last: int, folder: Path) -> Path:
    """Return the folder of a search's journal."""
    return folder / f"{target.label}-{short_id(_parameters(target, first, last))}"


def _parameters(target: Target, first: int, last: int) -> Row:
    return run_parameters(target=target.about, first=first, last=last)


@dataclass
class Search:
    """A search over seeds first … last."""

    target: Target
    first: int
    last: int
    budget: float | None = None
    """Wall time in seconds; None: until all seeds are finished."""
    keep_going: bool = False
    """Continue after a violation."""
    folder: Path | None = None
    """The folder of the journal; None if nothing is saved."""
    fresh: bool = False
    """Forget what the journal holds."""
    can_recover: bool = True
    """False if the target's own events leave a fault in force, or no quorum."""
    done: FinishedSeeds = field(init=False)

    def __post_init__(self) -> None:
        searched = self.target, self.first, self.last
        place = self.folder and journal_folder(*searched, self.folder)
        self.done = FinishedSeeds(_parameters(*searched), place, fresh=self.fresh)

    @property
    def totals(self) -> Totals:
        """Totals, including earlier calls."""
        return self.done.totals

    @property
    def next_seed(self) -> int:
        """The seed to continue with."""
        return next(self.done.remaining(self.first, self.last), (self.last + 1,))[0]

    def run(
        self, workers: Executor, count: int, on_totals: Callable[[Totals], None] | None = None
    ) -> None:
        """Search until a violation is found, or the seeds or the time are used up."""
        began = time.monotonic()
        remaining_chunks = self.done.remaining(self.first, self.last, self.target.chunk)
        running: dict[Future[Totals], Chunk] = {}
        is_out_of_time = False
        while not self._should_stop:
            for _ in range(0 if is_out_of_time else count + QUEUED_CHUNKS - len(running)):
                seeds = next(remaining_chunks, None)
                if seeds is not None:
                    chunk = Chunk(self.target, *seeds, stop=not self.keep_going)
                    running[workers.submit(run_chunk, chunk)] = chunk
            if not running:
                return
            # wake up regularly to handle signals and to check the time budget
            finished, _ = wait(running, timeout=POLL_SECONDS, return_when=FIRST_COMPLETED)
            for future in [future for future in running if future in finished]:
                totals = executor.result_of(future, resumable=self.folder is not None)
                self.done.add(running.pop(future), totals)
            if on_totals is not None:
                on_totals(self.totals)
            is_out_of_time = self.budget is not None and time.monotonic() - began > self.budget
            for future in [future for future in running if is_out_of_time and not future.running()]:
                del running[future]

    @property
    def _should_stop(self) -> bool:
        return bool(self.totals.failed) and not self.keep_going

    @property
    def distinct(self) -> list[tuple[int, str, str]]:
        """For each violated invariant, the failure with the smallest seed."""
        found: dict[str, tuple[int, str, str]] = {}
        for failure in sorted(self.totals.failed):
            found.setdefault(failure[1], failure)
        return list(found.values())

    @property
    def never_reached(self) -> list[str]:
        """The target's states that no hunt has reached."""
        return [state for state in self.target.states if not self.totals.counters.get(state)]

    @property
    def is_decided(self) -> bool:
        """True if some hunt was judged as far as the target allows."""
        totals = self.totals
        return totals.runs > totals.unknown + (totals.not_recoverable if self.can_recover else 0)

    @property
    def is_over(self) -> bool:
        """True if no seed is left."""
        return self.next_seed > self.last
