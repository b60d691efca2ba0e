"""Measures how well hunts find planted bugs, and how often they raise false alarms.

    python -m tools.benchmarks.detection [--cpu 60] [--repeats 1] [-j 2]
        the planted bugs of consensus
    python -m tools.benchmarks.detection --catalogue control-plane
        those of the whole swarm
    python -m tools.benchmarks.detection --control 100000
        the correct code, all profiles
    python -m tools.benchmarks.detection --page
        only write the pages

    main       every planted bug, one search or more with different seeds and all checks
    uniform    the same with uniform random faults, for comparison
    client     the same with checks of client responses only, for comparison
    shrink     the first failure for each bug, reduced: its size, and whether all of it is necessary
    control    the correct code: counts false alarms, and the faults that occurred

A search ends when it finds something or has used its CPU seconds. A journal records finished work,
so the command resumes after an interruption, and with a larger budget it continues the searches
that found nothing. Violations that the correct code shows, too, don't count as found. The command
fails if there is a false alarm, or if some kind of fault or probe never occurred.

Bugs and targets are listed in `catalogues.py`. `survival.py` computes the estimates, and
`detectionpage.py` writes the pages.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from simswarm.hunt.mutants import Mutant
from simswarm.hunt.target import Target
from simswarm.parallel.executor import create_process_pool
from tools.benchmarks.catalogues import BUGS, CATALOGUES, CONTROLS, PARTS
from tools.benchmarks.detectionpage import write_pages
from tools.benchmarks.journal import Journal, Line
from tools.benchmarks.running import ROOT
from tools.origin import REPORTS

SEED_DISTANCE = 1_000_000
"""Difference between the first seeds of two searches for the same bug."""
CHECKPOINT_SECONDS = 2.0
"""CPU seconds after which a search records its progress."""
CHUNK = 100
"""Number of hunts of the correct code per line of the journal."""
FIRST_OF_CONTROL = 900_000_001


@dataclass(frozen=True)
class ProbeResult:
    """Result of a search in one process."""

    found: bool
    seeds: int
    """Number of seeds tried."""
    cpu_seconds: float
    invariant: str = ""
    seed: int = 0


def probe(
    target: Target, *, first: int = 1, cpu_seconds: float = 60.0, max_seeds: int = 1 << 31
) -> ProbeResult:
    """Run seeds in this process until one violates an invariant or the budget is used up.

    Args:
        target: The system under test.
        first: The first seed.
        cpu_seconds: The budget of this process, checked after every run.
        max_seeds: The maximum number of seeds.
    """
    begun = time.process_time()
    tried = 0
    for seed, outcome in target.run_seeds(range(first, first + max_seeds)):
        tried += 1
        spent = time.process_time() - begun
        if outcome.violated:
            return ProbeResult(True, tried, spent, outcome.invariant, seed)
        if spent >= cpu_seconds:
            break
    return ProbeResult(False, tried, time.process_time() - begun)


@dataclass(frozen=True)
class Job:
    """A unit of work for one worker process."""

    part: str
    mutant: str = ""
    repeat: int = 0
    first: int = 0
    cpu: float = 0.0
    profile: str = ""
    count: int = 0

    @property
    def key(self) -> tuple[str, str, int]:
        """The key of the search that the job's journal line belongs to."""
        return self.part, self.mutant, self.repeat


def run_job(job: Job) -> Line:
    """Run a job in a worker."""
    if job.part == "control":
        return _control(job)
    return _shrink(job) if job.part == "shrink" else _search(job)


def _search(job: Job) -> Line:
    target = BUGS[job.mutant].targets[job.part]
    hunted, right = target(job.mutant), target("")
    limit, first = min(job.cpu, CHECKPOINT_SECONDS), job.first
    spent, alarms = 0.0, 0
    found: Line = {}
    while not found and spent < limit:
        tried = probe(hunted, first=first, cpu_seconds=limit - spent)
        first += tried.seeds
        spent += tried.cpu_seconds
        if tried.found:
            # violations that the correct code shows, too, don't count
            again = probe(right, first=tried.seed, max_seeds=1)
            spent += again.cpu_seconds
            if again.found:
                alarms += 1
            else:
                found = {"seed": tried.seed, "invariant": tried.invariant}
    figures = {"runs": first - job.first, "cpu": round(spent, 4), "alarms": alarms}
    return _line(job, figures | found)


def _shrink(job: Job) -> Line:
    begun = time.process_time()
    caught = BUGS[job.mutant].targets["main"](job.mutant).shrink(job.first)
    return _line(
        job,
        {
            "cpu": round(time.process_time() - begun, 4),
            "seed": job.first,
            "invariant": caught.invariant,
            "before": caught.original_count,
            "after": len(caught.faults),
            "necessary": caught.necessary.count(True),
        },
    )


def _control(job: Job) -> Line:
    counters: dict[str, int] = {}
    verdicts: dict[str, int] = {}
    alarms = []
    steps = simulated = 0
    begun = time.process_time()
    target = CONTROLS[job.profile].control[job.profile]
    for seed, outcome in target.run_seeds(range(job.first, job.first + job.count)):
        verdicts[outcome.verdict] = verdicts.get(outcome.verdict, 0) + 1
        steps += outcome.steps
        simulated += outcome.at_ns
        for name, count in outcome.counters.items():
            counters[name] = counters.get(name, 0) + (count > 0)
        if outcome.violated:
            alarms.append((seed, outcome.invariant, outcome.message))
    spent = time.process_time() - begun
    line = {"profile": job.profile, "runs": job.count, "cpu": round(spent, 4), "steps": steps}
    line |= {"simulated": simulated, "verdicts": verdicts, "counters": counters, "alarms": alarms}
    return _line(job, line)


def _line(job: Job, figures: dict[str, Any]) -> Line:
    return {"part": job.part, "mutant": job.mutant, "repeat": job.repeat, **figures}


# ── the remaining work ───────────────────────────────────────────────────────────────────────


def searches(journal: Journal, args: argparse.Namespace) -> Iterator[Job]:
    """Return the next part of every unfinished search, the shortest searches first."""
    wanted = [id for id in args.only or BUGS if args.equivalent or not _mutant(id).equivalent]
    for part in args.parts:
        budget = args.cpu if part == "main" else args.cpu_others
        repeats = args.repeats if part == "main" else 1
        for repeat in range(repeats):
            for id in wanted:
                if part not in BUGS[id].targets:
                    continue
                done = journal.search(part, id, repeat)
                if not done.found and done.cpu < budget:
                    first = 1 + SEED_DISTANCE * (repeat + 1) + done.runs
                    yield Job(part, id, repeat, first, budget - done.cpu)


def _mutant(id: str) -> Mutant:
    return BUGS[id].bugs[id]


def shrinks(journal: Journal, args: argparse.Namespace) -> Iterator[Job]:
    """Return the failures of first searches that aren't reduced yet."""
    for id in args.only or BUGS:
        found = journal.search("main", id, 0)
        if found.found and not journal.small(id):
            yield Job("shrink", id, 0, found.seed)


def controls(journal: Journal, count: int, only: Sequence[str] = ()) -> Iterator[Job]:
    """Return hunts of the correct code, distributed evenly over all profiles, or over the given
    ones."""
    profiles = only or tuple(CONTROLS)
    done = {(line["profile"], line["first"]) for line in journal.of("control")}
    each = -(-count // len(profiles))
    for start in range(0, each, CHUNK):
        for profile in profiles:
            first = FIRST_OF_CONTROL + start
            if (profile, first) not in done:
                yield Job("control", first=first, profile=profile, count=min(CHUNK, each - start))


class JobRunner:
    """Runs several jobs at a time and records their results."""

    def __init__(self, journal: Journal, executor: Executor, workers: int, until: float) -> None:
        self._journal = journal
        self._executor = executor
        self._workers = workers
        self._until = until

    def run(self, jobs: Sequence[Job]) -> None:
        """Run these jobs in order; start no more after the time limit."""
        waiting = list(reversed(jobs))
        running: dict[Future[Line], Job] = {}
        while waiting or running:
            late = time.monotonic() >= self._until
            while waiting and not late and len(running) < self._workers:
                job = waiting.pop()
                running[self._executor.submit(run_job, job)] = job
            if not running:
                return
            finished, _ = wait(running, return_when=FIRST_COMPLETED)
            for future in finished:
                job = running.pop(future)
                line = future.result() | {"first": job.first}
                self._journal.add(line)
                _log(line)

    @property
    def late(self) -> bool:
        """Return True if the time limit has expired."""
        return time.monotonic() >= self._until


def main() -> int:
    """Run the command."""
    args = _options()
    journal = Journal(args.journal)
    catalogue = next(known for known in CATALOGUES if known.slug == args.catalogue)
    if not args.only:
        args.only = list(catalogue.control if args.control else catalogue.bugs)
    if not args.page:
        pool = create_process_pool(args.jobs)
        until = time.monotonic() + args.minutes * 60
        with pool:
            runner = JobRunner(journal, pool, pool.count, until)
            if args.control:
                runner.run(list(controls(journal, args.control, args.only)))
            else:
                _find_all(runner, journal, args)
    problems = write_pages(journal, args.out, catalogue)
    for problem in problems:
        sys.stderr.write(f"detection: {problem}\n")
    return 1 if problems else 0


def _find_all(runner: JobRunner, journal: Journal, args: argparse.Namespace) -> None:
    while not runner.late and (left := list(searches(journal, args))):
        runner.run(left)
    if "main" in args.parts and not runner.late:
        runner.run(list(shrinks(journal, args)))


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tools.benchmarks.detection",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--cpu", type=float, default=60.0, help="CPU seconds per main search")
    parser.add_argument(
        "--cpu-others", type=float, default=3.0, help="CPU seconds per uniform or client search"
    )
    parser.add_argument("--repeats", type=int, default=1, help="number of main searches per bug")
    parser.add_argument(
        "--only", nargs="*", default=[], metavar="ID", help="only these bugs or profiles"
    )
    parser.add_argument(
        "--catalogue", choices=[known.slug for known in CATALOGUES], default=CATALOGUES[0].slug
    )
    parser.add_argument("--parts", nargs="*", default=list(PARTS), choices=PARTS)
    parser.add_argument(
        "--equivalent", action="store_true", help="include equivalent (undetectable) bugs"
    )
    parser.add_argument(
        "--control", type=int, default=0, metavar="N", help="run N hunts of the correct code"
    )
    parser.add_argument("--page", action="store_true", help="only write the pages")
    parser.add_argument(
        "--minutes", type=float, default=1e9, help="start no new job after this many minutes"
    )
    parser.add_argument("-j", "--jobs", type=int, default=1, help="number of worker processes")
    parser.add_argument("--journal", type=Path, default=ROOT / ".simswarm" / "detection.jsonl")
    parser.add_argument("--out", type=Path, default=REPORTS)
    return parser.parse_args()


def _log(line: Line) -> None:
    what = line.get("invariant") or f"{line['runs']} runs"
    head = f"{line['part']:8} {line['mutant'] or line.get('profile')} {line['repeat']}"
    sys.stderr.write(f"{head}: {what}, {line['cpu']:.2f} s\n")
    sys.stderr.flush()


if __name__ == "__main__":
    sys.exit(main())
