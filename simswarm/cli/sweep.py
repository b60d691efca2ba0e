"""`simswarm sweep`: run a scenario with many seeds and settings, write tables of the results."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import BUG, FAILED, OK, UNDECIDED, InvalidUsage, guarded
from simswarm.cli.grid import GRID, read_grid
from simswarm.cli.latest import remember_sweep
from simswarm.cli.progress import counted_runs
from simswarm.cli.run import FILE, SET, overrides, repeat_arguments
from simswarm.cli.show import run_command, warn_of_files
from simswarm.cli.state import put_detail, put_json, put_text, say, state, warn
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.analysis.sweep.job import Cell
    from simswarm.analysis.sweep.sweep import CellSummary, Sweep
    from simswarm.runner.journal import Row

SWEEPS = Path(".simswarm/sweeps")
SEEDS_SHOWN = 20
JOBS = Annotated[
    int | None, typer.Option("-j", "--jobs", help="Processes; default: one a core.", min=1)
]
EXECUTOR = Annotated[
    str, typer.Option(help="local: processes of this machine; dask: a cluster's workers.")
]
SCHEDULER = Annotated[
    str | None, typer.Option(help="Of --executor dask, such as tls://10.0.0.1:8786.")
]


@guarded
def sweep(
    file: FILE,
    seeds: Annotated[
        str | None, typer.Option(help="A..B, instead of the scenario's own seeds.")
    ] = None,
    grid: GRID = None,
    workers: JOBS = None,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    out: Annotated[Path | None, typer.Option(help="Folder; one that exists is resumed.")] = None,
    executor: EXECUTOR = "local",
    scheduler: SCHEDULER = None,
) -> None:
    """Run a scenario many times: seeds × grid. An interrupted sweep is resumed."""
    from simswarm.analysis.sweep.sweep import Sweep, plan
    from simswarm.runner.executor import open_workers
    from simswarm.runner.journal import default_journal_folder, locked_folder, short_id
    from simswarm.runner.runner import require_swarm
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    given = overrides(set, env, env_file)
    scenario = load_scenario(find_scenario(file), given, runnable=True)
    require_swarm(scenario)
    planned = plan(scenario, read_seeds(seeds), read_grid(grid, scenario, given) if grid else None)
    warn_of_files((*planned.file_warnings, *planned.notes))
    for path in scenario.sweep.grid if scenario.sweep else ():
        if path not in planned.paths:
            warn(f"warning: --grid replaces the scenario's grid, so {path} is not varied")
        elif path in given:
            warn(f"warning: the scenario's grid overrides {path}; use --grid to choose its values")
    folder = out or SWEEPS / f"{scenario.name}-{short_id(planned.parameters)}"
    with locked_folder(folder) if out else default_journal_folder(folder, folder) as locked:
        running = Sweep(planned, folder, saves=locked is not None)
        _show_plan(running)
        try:
            if running.left:
                with (
                    open_workers(
                        executor, scheduler, workers, fork=state.owns_process, notify=warn
                    ) as pool,
                    _progress(running) as add,
                ):
                    running.run(pool, pool.count, add, remote=pool.remote)
        except KeyboardInterrupt:
            if running.saves:
                say("", f"stopped: {len(running.rows)} of {planned.total} runs are kept")
                say("the same command continues")
            raise
        finally:
            written = running.write()
            if written and running.rows:
                remember_sweep(folder)
    _report(running, written, repeat_arguments(file, set, env, env_file), out)


def read_seeds(text: str | None) -> list[int] | None:
    """Parse `--seeds A..B`."""
    if text is None:
        return None
    from simswarm.scenario.grammar import quantities

    try:
        return list(quantities.seeds(text))
    except ValueError as error:
        raise InvalidUsage(f"--seeds {text}: {error}; write a range such as 1..200") from error


def _show_plan(running: Sweep) -> None:
    plan = running.plan
    cells = plural(len(plan.cells), "cell")
    seeds = plural(len(plan.seeds), "seed")
    put_detail(f"{plan.scenario.name}: {cells} × {seeds} = {plural(plan.total, 'run')}")
    if running.rows:
        say(f"{len(running.rows):,} of them are done already in {running.folder}")


@contextmanager
def _progress(running: Sweep) -> Iterator[Callable[[Sequence[Row]], None]]:
    """Show the runs done, their rate and the failures. Yields a function for new results."""
    with counted_runs(len(running.rows)) as update:
        total = running.plan.total
        yield lambda _: update(len(running.rows), total, f"{running.not_passed} not passed")


def _failures(running: Sweep, asked: Sequence[str]) -> list[dict[str, Any]]:
    """Return the seeds that didn't pass, by cell and verdict, with the command for the first."""
    groups: dict[tuple[int, str], list[Row]] = {}
    for row in running.table():
        if row["verdict"] != "pass":
            groups.setdefault((row["cell"], row["verdict"]), []).append(row)
    failures = []
    for (number, verdict), rows in groups.items():
        until = rows[0].get("extended_until")
        arguments = asked if until is None else [*asked, "--until", f"{until:.0f}s"]
        seeds = [row["seed"] for row in rows]
        failures.append(failure_json(running.plan.cells[number], verdict, seeds, arguments))
        if verdict != "bug" and rows[0].get("error"):
            failures[-1]["reason"] = rows[0]["error"]
    return failures


def failure_json(
    cell: Cell, verdict: str, seeds: Sequence[int], asked: Sequence[str]
) -> dict[str, Any]:
    """Describe seeds of a cell that didn't pass, with the command that repeats the first."""
    grid = [word for path, value in cell.values for word in ("--set", f"{path}={value}")]
    command = run_command(*asked, *grid, "--seed", seeds[0])
    return {"cell": cell.words, "verdict": verdict, "seeds": list(seeds), "again": command}


def show_failures(failures: Sequence[dict[str, Any]]) -> None:
    """Name the seeds that didn't pass, and the commands that repeat them."""
    for failure in failures:
        seeds = failure["seeds"]
        more = f" and {len(seeds) - SEEDS_SHOWN:,} more" if len(seeds) > SEEDS_SHOWN else ""
        shown = ", ".join(map(str, seeds[:SEEDS_SHOWN]))
        put_detail(f"{failure['verdict'].upper()}  seed{'s' * (len(seeds) > 1)} {shown}{more}")
        if "reason" in failure:
            put_detail(f"  {failure['reason']}")
        put_detail(f"  again  {failure['again']}", wrap=False)


def _report(running: Sweep, paths: list[Path], asked: Sequence[str], out: Path | None) -> None:
    from simswarm.scenario.guesses import guess_lines

    failures = _failures(running, asked)
    summaries = running.summary()
    verdicts = Counter(row["verdict"] for row in running.rows)
    if state.format == "text":
        for summary in summaries:
            _show_cell(summary)
        _show_run_lengths(running, summaries)
        for line in guess_lines(running.guesses()):
            put_text(f"guess {line}")
    else:
        put_json(_json(running, summaries, paths) | {"failures": failures})
    show_failures(failures)
    if failures and (bundles := running.folder / "failures").is_dir():
        put_detail(f"bundles of the first of these runs are in {bundles}")
    for row in running.table():
        if row["verdict"] == "bug":
            say(f"bug in simswarm at seed {row['seed']}: {row['error']}", style="bold red")
    if paths:
        put_detail(f"wrote {', '.join(str(path) for path in paths)}")
        if running.plan.measures:
            put_detail(f"look  simswarm plot {running.folder}", wrap=False)
    elif out is not None:
        raise InvalidUsage(f"the sweep has ended, but its tables weren't saved in {out}")
    if verdicts.get("bug"):
        raise typer.Exit(BUG)
    if verdicts.get("fail"):
        raise typer.Exit(FAILED)
    raise typer.Exit(UNDECIDED if verdicts.get("undecided") else OK)


def _show_run_lengths(running: Sweep, summaries: Sequence[CellSummary]) -> None:
    from simswarm.report.sample import censoring_notes

    for note in censoring_notes(sample for cell in summaries for sample in cell.samples.values()):
        put_text(note)
    if extended := sum("extended_until" in row for row in running.rows):
        put_text(
            f"extended {plural(extended, 'run')} to measure late times; to repeat such a run, "
            "pass its extended_until from runs.csv as --until"
        )


def _show_cell(summary: CellSummary) -> None:
    low, high = summary.interval
    share = f"{summary.passed} of {summary.runs} pass ({low:.1%} to {high:.1%})"
    put_text(f"{summary.cell.words}: {share}")
    for name, sample in summary.samples.items():
        put_text(f"    {name:<20} {sample.words}")


def _json(running: Sweep, summaries: list[CellSummary], paths: list[Path]) -> dict[str, Any]:
    from simswarm.analysis.sweep.sweep import summary_rows

    return {
        "scenario": running.plan.scenario.name,
        "runs": len(running.rows),
        "folder": str(running.folder),
        "files": [str(path) for path in paths],
        "cells": summary_rows(summaries),
        "guessed_inputs": running.guesses(),
    }
