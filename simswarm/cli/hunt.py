"""`simswarm hunt`: runs with random faults until an invariant is violated, and shrinks the failing
run.

Not here: saving and printing counterexamples (`counterexamples.py`).
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NoReturn

import typer

from simswarm.cli.exits import (
    FAILED,
    NOT_DETERMINISTIC,
    OK,
    UNDECIDED,
    InvalidUsage,
    guarded,
    put_failure,
    sigterm_interrupts,
)
from simswarm.cli.progress import activity, time_left
from simswarm.cli.run import duration_option, overrides
from simswarm.cli.show import warn_of_files
from simswarm.cli.state import put_detail, put_json, put_text, say, state, warn
from simswarm.cli.sweep import EXECUTOR, JOBS, SCHEDULER
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.files.userfiles import check_outputs, make_subfolder

if TYPE_CHECKING:
    from simswarm.hunt.search import Search, Totals
    from simswarm.hunt.swarm.target import Swarm
    from simswarm.hunt.target import Counterexample, Target
    from simswarm.scenario.model import Scenario

HUNTS = Path(".simswarm/hunts")
SEEDS_WITHOUT_BUDGET = 1000
MAX_SEEDS = 1 << 31
MAX_SHRUNK = 10
"""The maximum number of distinct violations that --keep-going shrinks."""


FILE = Annotated[
    str | None,
    typer.Argument(help="A scenario whose whole swarm is hunted; without: managers alone."),
]
PROFILE = Annotated[
    str,
    typer.Option(
        help="Faults to draw: swarm (all of them), process, network, disk, clock, churn, calm "
        "(none); of managers alone also elections, replication, snapshots, membership, reads, "
        "leases, clocks, transfer, basic, uniform (the last two to compare with)."
    ),
]
SEEDS = Annotated[
    str | None, typer.Option(help="N: seeds 1..N; or A..B. Default: 1..1000, or the budget.")
]
BUDGET = Annotated[str | None, typer.Option(help="Stop after this time, such as 60s or 10m.")]
MUTANT = Annotated[
    str, typer.Option(help="Without FILE: plant this bug of consensus first; `list` shows all.")
]
SET = Annotated[
    list[str] | None, typer.Option("--set", help="With FILE: PATH=VALUE in it, as in run.")
]
BETWEEN = Annotated[
    str | None, typer.Option(help="With FILE: when faults may happen, such as 20s..2m.")
]
KEEP_QUORUM = Annotated[
    bool,
    typer.Option(
        "--keep-quorum/--no-quorum",
        help="With FILE: whether a majority of the managers always stays up and connected.",
    ),
]
SHRINK_FOR = Annotated[
    str, typer.Option(help="With FILE: shrink a failure for this time at most, and keep the best.")
]
KEEP_GOING = Annotated[
    bool, typer.Option("--keep-going", help="Collect distinct violations, not just the first.")
]
FRESH = Annotated[
    bool, typer.Option("--fresh", help="Start over instead of resuming a stopped hunt.")
]
OUT = Annotated[
    Path | None, typer.Option(help=f"Folder for what is found, and the journal; default {HUNTS}.")
]


@guarded
def hunt(
    file: FILE = None,
    profile: PROFILE = "swarm",
    seeds: SEEDS = None,
    budget: BUDGET = None,
    workers: JOBS = None,
    mutant: MUTANT = "",
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    between: BETWEEN = None,
    keep_quorum: KEEP_QUORUM = True,
    shrink_for: SHRINK_FOR = "30s",
    keep_going: KEEP_GOING = False,
    fresh: FRESH = False,
    out: OUT = None,
    executor: EXECUTOR = "local",
    scheduler: SCHEDULER = None,
) -> None:
    """Search for bugs with random faults, and shrink the runs that fail.

    Without FILE, only managers run: Raft, its log and its disk under load. With FILE, that
    scenario's whole swarm runs with added faults; its expectations and all invariants must hold,
    and the swarm must recover. `simswarm hunt control-plane` draws the scenarios, too.

    A failure is saved as a scenario file, which `simswarm run` reproduces exactly. The same command
    resumes a hunt that was stopped (Ctrl-C, SIGTERM, --budget).
    """
    if mutant == "list":
        _list_mutants()
        return
    for_files: dict[str, object] = {"--set": set, "--env": env, "--env-file": env_file}
    for_files |= {"--between": between, "--no-quorum": not keep_quorum}
    if mutant:
        _require_known_mutant(mutant)
    can_recover = True
    if file is None:
        for flag, value in for_files.items():
            if value:
                raise InvalidUsage(f"{flag} goes with a FILE")
        target = _managers(profile, mutant)
    else:
        if mutant:
            raise InvalidUsage(f"--mutant {mutant} is for managers alone: leave FILE out")
        given = overrides(set, env, env_file)
        swarm, can_recover = _swarm(file, profile, given, between, keep_quorum, out)
        target = replace(swarm, shrink_seconds=duration_option(shrink_for, "--shrink-for") / 1e9)
    limit = _budget(budget)
    first, last = _range(seeds, endless=limit is not None)
    from simswarm.hunt.search import Search, journal_folder
    from simswarm.runner.journal import default_journal_folder, locked_folder

    root = out or HUNTS
    folder = journal_folder(target, first, last, root)
    if out is not None:
        make_subfolder(out, folder.name)
    with (
        locked_folder(folder)
        if out
        else default_journal_folder(folder, root, fresh=fresh) as locked
    ):
        journals = None if locked is None else root
        search = Search(target, first, last, limit, keep_going, journals, fresh, can_recover)
        _search(search, executor, scheduler, workers, root)


# ── what is asked for ────────────────────────────────────────────────────────────────────────


def _require_known_mutant(mutant: str) -> None:
    from simswarm.files.problems import did_you_mean
    from simswarm.hunt.mutants import MUTANTS

    if mutant.upper() not in MUTANTS:
        hints = "--mutant list shows all", did_you_mean(mutant.upper(), MUTANTS)
        raise InvalidUsage(
            f"--mutant: expected the id of a planted bug of consensus, found '{mutant}'; "
            + "; ".join(filter(None, hints))
        )


def _managers(profile: str, mutant: str) -> Target:
    from simswarm.hunt.raft.draw import PROFILES
    from simswarm.hunt.target import Managers

    _require_known("--profile", profile, PROFILES)
    return Managers(profile, mutant.upper())


def _swarm(
    file: str,
    profile: str,
    given: dict[str, Any],
    between: str | None,
    keep_quorum: bool,
    out: Path | None,
) -> tuple[Swarm, bool]:
    """Return a file's target, and whether its swarm can recover from the file's own events."""
    from simswarm.hunt.swarm.target import PROFILES, Swarm
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.loading.write import lock
    from simswarm.scenario.shipped import find_scenario

    scenario = load_scenario(find_scenario(file), given, runnable=True)
    if scenario.hunt is not None:
        raise InvalidUsage(f"{file} is what a hunt has found: simswarm run {file} plays it")
    _require_known("--profile", profile, PROFILES)
    warn_of_files(scenario.origin.file_warnings)
    check_outputs({}, out)
    window = _window(between)
    can_recover = True if scenario.x_services else _run_without_faults(scenario, file)
    return Swarm(lock(scenario), profile, keep_quorum, window), can_recover


def _run_without_faults(scenario: Scenario, file: str) -> bool:
    """Return True if a scenario's swarm can recover. Refuse one that misses an expectation by
    itself; any other failure is a bug of the swarm, which the hunt will find and shrink."""
    from simswarm.hunt.raft.run import NOT_RECOVERABLE
    from simswarm.hunt.swarm.failures import run_scenario

    say(f"running {file} without faults first …")
    outcome = run_scenario(scenario.model_copy(update={"x_outcome": "checked"}))
    failure = outcome.failure
    if failure is not None and failure.kind == "expectation":
        raise InvalidUsage(
            f"{file} fails without any fault drawn ({failure.name}: {failure.message}); "
            f"see it with: simswarm run {file} --set x-outcome=checked"
        )
    # The hunt itself accepts failed commands, because its random faults can break any of them.
    for premise in outcome.run.unmet_premises if outcome.run else ():
        if premise.cause == "command":
            warn(f"warning: {premise.name} fails even without random faults: {premise.advice}")
    return outcome.to_hunt_outcome().verdict != NOT_RECOVERABLE


def _require_known(flag: str, word: str, known: Any) -> None:
    from simswarm.files.problems import did_you_mean

    if word not in known:
        hint = did_you_mean(word, known) or f"there are {', '.join(known)}"
        raise InvalidUsage(f"{flag}: there is no '{word}'; {hint}")


def _window(text: str | None) -> tuple[int, int] | None:
    if text is None:
        return None
    first, dots, last = text.partition("..")
    if not dots:
        raise InvalidUsage(f"--between {text}: such as 20s..2m")
    start, end = duration_option(first, "--between"), duration_option(last, "--between")
    if not start < end:
        raise InvalidUsage(f"--between {text}: it ends before it begins")
    return start, end


def _budget(text: str | None) -> float | None:
    if text is None:
        return None
    return duration_option(text, "--budget") / 1e9


def _range(seeds: str | None, *, endless: bool) -> tuple[int, int]:
    if seeds is None:
        return 1, (MAX_SEEDS if endless else SEEDS_WITHOUT_BUDGET)
    chosen = read_seed_range(seeds, start=1)
    return chosen[0], chosen[-1]


def read_seed_range(seeds: str, *, start: int) -> range:
    """Parse `--seeds A..B`, or `--seeds N` for N seeds from `start` on."""
    first, dots, last = seeds.partition("..")
    try:
        low, high = (int(first), int(last)) if dots else (start, start + int(first) - 1)
    except ValueError:
        raise InvalidUsage(f"--seeds {seeds}: a number, or a range such as 1001..2000") from None
    if not 0 <= low <= high:
        raise InvalidUsage(f"--seeds {seeds}: the first seed must not be above the last")
    return range(low, high + 1)


def _list_mutants() -> None:
    from simswarm.hunt.mutants import MUTANTS

    every = MUTANTS.values()
    if state.format != "text":
        put_json(
            [
                {"id": found.id, "mutation": found.mutation, "equivalent": found.equivalent}
                for found in every
            ]
        )
        return
    widest = max(len(found.id) for found in every)
    for found in every:
        note = "  (equivalent)" if found.equivalent else ""
        put_text(f"{found.id:<{widest}}  {found.mutation}{note}")


# ── searching ────────────────────────────────────────────────────────────────────────────────


def _search(
    search: Search, executor: str, scheduler: str | None, workers: int | None, out: Path
) -> None:
    from simswarm.hunt.target import NotReproducible
    from simswarm.runner.executor import open_workers

    _announce(search)
    found: list[tuple[Counterexample, Path | None]] = []
    with sigterm_interrupts():
        try:
            if not search.is_over and not (search.totals.failed and not search.keep_going):
                pool = open_workers(
                    executor, scheduler, workers, fork=state.owns_process, notify=warn
                )
                waits = False
                try:
                    with _progress(search) as add:
                        search.run(pool, pool.count, add)
                    # a chunk that outlived the answer is of no use any more
                    waits = search.is_over
                finally:
                    pool.shutdown(wait=waits)
            for seed, invariant, message in search.distinct[:MAX_SHRUNK]:
                put_detail(f"seed {seed} fails: {invariant}", style="bold red")
                put_detail(f"  {message}")
                found.append(_shrink(search.target, seed, out))
        except KeyboardInterrupt:
            _print_resume_hint(search, found)
            raise
        except NotReproducible as error:
            say(f"NOT DETERMINISTIC: {error.message}")
            put_failure(NOT_DETERMINISTIC, error.message)
            raise typer.Exit(NOT_DETERMINISTIC) from None
    _report(search, found)


def _announce(search: Search) -> None:
    about = search.target.about
    planted = f" with {about['mutant']} planted" if about.get("mutant") else ""
    what = "managers alone" if "mutant" in about else search.target.label
    put_detail(f"hunt  {what}, profile {about['profile']}, seeds from {search.first}{planted}")
    if search.totals.runs:
        say(f"{_done(search.totals)} are done already: going on at seed {search.next_seed}")


def _shrink(target: Target, seed: int, out: Path) -> tuple[Counterexample, Path | None]:
    """Shrink a seed's failing scenario, and save the smallest file at every step."""
    from simswarm.cli.counterexamples import save_counterexample, saving
    from simswarm.hunt.target import Managers
    from simswarm.runner.journal import short_id

    # Different scenarios may have the same name, as a scenario and its counterexample do.
    suffix = "" if isinstance(target, Managers) else f"-{short_id(target.about)}"
    path = out / f"{target.label}{suffix}-{seed}.yaml"
    if save_counterexample(target.counterexample(seed), path):
        say(f"saved {path}; shrinking it …")
    with saving(path) as save:
        small = target.shrink(seed, save)
    return small, save_counterexample(small, path)


def _print_resume_hint(search: Search, found: list[tuple[Counterexample, Path | None]]) -> None:
    put_detail("", f"stopped: {_done(search.totals)}")
    for _, path in found:
        if path is not None:
            put_detail(f"found  {path}", wrap=False)
    if search.folder is not None:
        put_detail(
            f"go on with the same command: it takes up its journal at seed {search.next_seed}"
        )
    if state.format != "text":
        put_json(_json(search) | {"verdict": "interrupted", "exit_code": 130})


def _done(totals: Totals) -> str:
    return f"{totals.runs:,} hunts, {totals.simulated / 1e9:,.0f} simulated seconds"


# ── reporting ────────────────────────────────────────────────────────────────────────────────


def _report(search: Search, found: list[tuple[Counterexample, Path | None]]) -> NoReturn:
    from simswarm.cli.counterexamples import print_story, rerun, save_page, to_json

    if found:
        search.done.end("violated")
    elif search.is_over:
        search.done.end("held")
    if state.format != "text":
        rows = []
        for counterexample, path in found:
            page = None if path is None else save_page(rerun(counterexample, path), path)
            rows.append(to_json(counterexample, path) | {"page": str(page) if page else None})
        if rows:
            put_json(_json(search) | {"verdict": "violated"} | rows[0] | {"found": rows})
        else:
            put_json(_json(search) | {"verdict": _verdict(search)})
    else:
        for counterexample, path in found:
            print_story(counterexample, path)
        if not found:
            _print_no_violation(search)
    if found:
        raise typer.Exit(FAILED)
    raise typer.Exit(OK if search.is_decided else UNDECIDED)


def _verdict(search: Search) -> str:
    return "held" if search.is_decided else "undecided"


def _print_no_violation(search: Search) -> None:
    from simswarm.hunt.swarm.failures import QUIRK, UNMET

    totals = search.totals
    put_text(f"{_verdict(search)}: {_done(totals)} in {totals.cpu_seconds:.1f} CPU-seconds")
    put_text(f"  not recoverable {totals.not_recoverable}, undecided {totals.unknown}")
    if totals.not_recoverable:
        put_text(
            f"  recovery wasn't judged in {totals.not_recoverable:,} of {totals.runs:,} hunts: "
            "a fault never ends, or no quorum is left"
        )
    counts = sorted(totals.counters.items())
    seen = [f"{name} {count:,}" for name, count in counts if not name.startswith((QUIRK, UNMET))]
    quirks = [
        f"{name.removeprefix(QUIRK)} {count:,}" for name, count in counts if name.startswith(QUIRK)
    ]
    for name, count in counts:
        if name.startswith(UNMET):
            put_text(
                f"  undecided in {count:,} of {totals.runs:,} hunts: {name.removeprefix(UNMET)}"
            )
    if seen:
        put_text(f"  reached: {', '.join(seen)}")
    put_text(f"  never reached: {', '.join(search.never_reached) or 'nothing'}")
    if quirks:
        put_text(f"  quirks of Docker that were allowed for: {', '.join(quirks)}")
    if search.is_over:
        put_detail(f"more  --seeds {search.last + 1}..{2 * search.last - search.first + 1}")
    elif search.folder is not None:
        put_detail("more  the same command continues from here")


def _json(search: Search) -> dict[str, Any]:
    totals = search.totals
    about = search.target.about
    return {
        "profile": about["profile"],
        "mutant": about.get("mutant") or None,
        "scenario": None if "mutant" in about else search.target.label,
        "runs": totals.runs,
        "cpu_seconds": round(totals.cpu_seconds, 3),
        "simulated_seconds": totals.simulated / 1e9,
        "steps": totals.steps,
        "not_recoverable": totals.not_recoverable,
        "unknown": totals.unknown,
        "seen": totals.counters,
        "never_reached": search.never_reached,
        "next_seed": search.next_seed,
    }


@contextmanager
def _progress(search: Search) -> Iterator[Callable[[Totals], None]]:
    """Show the hunts done and their rate. Yields a function for new figures."""
    before, simulated = search.totals.runs, search.totals.simulated
    began = time.monotonic()

    def add(totals: Totals) -> None:
        elapsed = max(time.monotonic() - began, 1e-3)
        rate = (totals.runs - before) / elapsed
        seconds = (totals.simulated - simulated) / 1e9 / elapsed
        left = (search.last - search.first + 1 - totals.runs) / rate if rate else math.inf
        if search.budget is not None:
            left = min(left, search.budget - elapsed)
        tell(
            f"{totals.runs:,} hunts, {rate:.1f}/s, {seconds:,.0f} simulated s/s, "
            f"{len(totals.failed)} violations" + (f", {time_left(left)}" if rate else "")
        )

    with activity("hunting") as tell:
        yield add
