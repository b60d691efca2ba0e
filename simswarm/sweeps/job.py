"""Runs a batch of a sweep's simulations in a worker process, and returns one row per run.

A row contains the seed, verdict, digest, assumptions, checks and metrics of a run. If simswarm
raises an exception, the row gets the verdict `bug`, so that a single seed never aborts a sweep.

A cell is a combination of grid values, and runs with every seed. A measure is the name of an
expectation (or its kind, if that is unique), of one of `COUNTS`, or of a user's function. A time
that is still unknown at the end of a run is censored: `waited` is its lower bound. If a run ended
inside the expectation's window or before its deadline, the row has no exact value and is marked
`partial`.
"""

from __future__ import annotations

import json
import traceback
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from itertools import product
from pathlib import Path
from typing import Any, Final

from msgspec.structs import astuple

from simswarm.files.problems import Problem, ScenarioErrors
from simswarm.files.userfiles import OptionalOutput, make_subfolder
from simswarm.parallel.user_function import PackedFunction, PackedStrategy, attach_strategy
from simswarm.runner.options import RunOptions
from simswarm.runner.results.journal import Row
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_locked_with_overrides
from simswarm.scenario.model import Scenario
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.files import TEXT_NAME
from simswarm.scenario.text.setting_files import resolve_file_names
from simswarm.scenario.text.settings import SettingPathError, parse_setting
from simswarm.swarm.base.errors import ScenarioError, SimswarmError, StrategyError
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.strategies import Strategy
from simswarm.sweeps.axes import ACCEPTED
from simswarm.sweeps.checks import extract_value, list_checks, list_checks_after_bug
from simswarm.sweeps.functions import call_measure
from simswarm.sweeps.notes import (
    describe_run,
    find_begin_failure,
    find_note_captions,
    find_note_subjects,
    list_checks_not_passed,
)
from simswarm.sweeps.phases import INFIX
from simswarm.sweeps.strategies import find_strategy_path, pack_strategies

BUG = "bug"
RESULT_COLUMNS: Final = ("verdict", "digest", "simulated_seconds", "events")
"""Columns of a row that are fields of the result."""


class Job(Value, frozen=True):
    """A batch of simulation runs for one combination of grid values.

    It contains all data that a remote worker needs to execute the runs.
    """

    text: str
    """The scenario in locked (self-contained) form, with all referenced files inlined."""
    cell: Cell
    number: int
    """The index of the cell in the sweep."""
    seeds: tuple[int, ...]
    measures: tuple[str, ...]
    base: str = "."
    """The directory that paths in the cell's values are relative to."""
    functions: tuple[tuple[str, PackedFunction], ...] = ()
    """The measures that are a user's functions, with their names."""
    key: SecretKey | None = None
    """The key for the secrets in the files that the cell names. A remote worker has another one."""


@lru_cache(maxsize=64)
def load_cell_scenario(
    text: str, cell: Cell, base: str = ".", key: SecretKey | None = None
) -> Scenario:
    """Parse a self-contained scenario, and apply one combination of grid values to it.

    The result is cached, so that all seeds in this process share it.

    Raises:
        ScenarioError: the settings make it invalid, or it can't run yet.
    """
    return load_locked_with_overrides(text, cell.settings, Path(base), key)


@contextmanager
def attribute_errors_to_cell(scenario: Scenario, cell: Cell) -> Iterator[None]:
    """Make errors name the scenario's file and the cell, instead of a line of the locked scenario.

    The user has never seen that text. Errors in files and in options keep their positions.
    """

    def attribute(problem: Problem) -> Problem:
        if problem.file != TEXT_NAME or not cell.values:
            return problem
        return problem._replace(
            message=f"with {cell.label}: {problem.message}",
            file=scenario.file,
            line=0,
            column=0,
            excerpt=problem.excerpt[-1:],
        )

    try:
        yield
    except ScenarioErrors as errors:
        raise ScenarioErrors(map(attribute, errors.problems)) from None


def run_job(job: Job) -> list[Row]:
    """Run all seeds of a job, and return one row per run."""
    scenario = load_cell_scenario(job.text, job.cell, job.base, job.key)
    functions = dict(job.functions)
    rows: list[Row] = []
    for seed in job.seeds:
        row: Row = {"cell": job.number, "seed": seed}
        rows.append(row)
        where = f"seed {seed} with {job.cell.label}" if job.cell.values else f"seed {seed}"
        scenario = attach_strategy(scenario, job.cell.strategy)
        try:
            run = play(scenario, RunOptions(seed=seed, hashes_trace=bool(functions)))
            result = run.result
            row |= {name: result[name] for name in RESULT_COLUMNS}
            if begin_failure := find_begin_failure(result):
                row["error"] = begin_failure
            elif run.unmet_premises:
                row["error"] = "; ".join(map(str, run.unmet_premises))
            if result["verdict"] != "pass" and (names := list_checks_not_passed(result)):
                row["not_passed"] = "; ".join(names)
                row["checks_not_passed"] = names
            row["checks"] = [list(check) for check in list_checks(run)]
            if result["verdict"] != "pass":
                row["run_hints"] = [note.message for note in run.remarks if note.effect == "hint"]
            row["assumed"] = [list(astuple(assumption)) for assumption in run.assumptions]
            if notes := describe_run(run):
                row["notes"] = notes
                row["note_captions"] = find_note_captions(run)
                row["note_subjects"] = find_note_subjects(run)
            for name in job.measures:
                if name in functions:
                    row[name] = call_measure(functions[name], run, where)
                    row[f"{name}.waited"] = None
                    row[f"{name}.partial"] = False
                elif name.endswith(ACCEPTED):
                    amounts = {outcome.name: outcome.accepted for outcome in run.expectations}
                    row[name] = float(amounts[_find_expectation(result, name)["name"]])
                    row[f"{name}.partial"] = is_partial(result, name)
                else:
                    row[name], row[f"{name}.waited"] = measure(result, name)
                    row[f"{name}.partial"] = is_partial(result, name)
                    row |= _measure_phases(result, name)
        except StrategyError as error:
            raise StrategyError(f"{where}: {error.message}") from None
        except SimswarmError:
            # A measure that this cell lacks, or a function that fails, is the user's error.
            raise
        except Exception as error:
            last = traceback.extract_tb(error.__traceback__)[-1]
            place = f"{Path(last.filename).name}:{last.lineno}"
            row |= {"verdict": BUG, "error": f"{type(error).__name__}: {error} ({place})"}
            row["checks"] = [list(check) for check in list_checks_after_bug(scenario, row["error"])]
    return rows


def save_bundle(scenario: Scenario, seed: int, path: Path) -> None:
    """Repeat a run with full tracing, and save its bundle at `path`."""
    with OptionalOutput("the bundle of a failed run"):
        make_subfolder(path.parent.parent, path.parent.name)
        play(scenario, RunOptions(seed=seed, keeps_summaries=True)).save(path)


# ── the grid ─────────────────────────────────────────────────────────────────────────────────


class Cell(Value, frozen=True):
    """One combination of grid values."""

    values: tuple[tuple[str, str], ...]
    """The pairs of a setting's path and its value in `--set` syntax, or a function's label."""
    strategy: PackedStrategy | None = None
    """The placement strategy that replaces the scenario's own."""

    @property
    def options(self) -> tuple[tuple[str, str], ...]:
        """The values that `--set` can express: all but a function."""
        skipped = self.strategy and find_strategy_path(dict(self.values))
        return tuple((path, value) for path, value in self.values if path != skipped)

    @property
    def settings(self) -> dict[str, Any]:
        """The cell's options parsed into settings, by path."""
        return dict(parse_setting(f"{path}={value}") for path, value in self.options)

    @property
    def label(self) -> str:
        """The cell's label, such as `cluster.managers=3`; `all` if the sweep has no grid."""
        return ", ".join(f"{path}={value}" for path, value in self.values) or "all"

    def resolve_files(self, base: str) -> Cell:
        """Return the cell for use with `--set`, given the directory that its files are in."""
        values = dict(self.options)
        for path, value in self.settings.items():
            with suppress(SettingPathError):  # `--set` reports an ambiguous file
                if (resolved := resolve_file_names(path, value, Path(base), Path())) != value:
                    values[path] = _format_value(resolved)
        return Cell(tuple(values.items()))


def expand_grid(grid: Mapping[str, Sequence[Any]], strategy: Strategy | None = None) -> list[Cell]:
    """Return all combinations of a grid; one empty cell for an empty grid.

    `strategy` applies to the cells that name it, or to all if the grid doesn't vary the strategy.
    """
    grid, packed = pack_strategies(grid, strategy)
    paths = list(grid)
    strategy_path = find_strategy_path(grid)
    options = [[_format_value(value) for value in grid[path]] for path in paths]
    cells = (dict(zip(paths, values, strict=True)) for values in product(*options))
    return [
        Cell(tuple(cell.items()), packed.get(strategy_path and cell[strategy_path]))
        for cell in cells
    ]


def split_runs(
    cell_count: int,
    seeds: Sequence[int],
    finished_runs: Container[tuple[int, int]],
    batch_size: int,
) -> Iterator[tuple[int, tuple[int, ...]]]:
    """Yield the remaining runs as (cell index, seeds) batches of at most `batch_size` seeds.

    `finished_runs` contains (cell, seed) pairs. Cells are served round-robin, so that an
    interrupted sweep has results for every cell.
    """
    left = [
        [seed for seed in seeds if (cell, seed) not in finished_runs] for cell in range(cell_count)
    ]
    for start in range(0, max(map(len, left), default=0), batch_size):
        for cell, todo in enumerate(left):
            if chunk := tuple(todo[start : start + batch_size]):
                yield cell, chunk


def _format_value(value: Any) -> str:
    """Return a grid value as `--set` accepts it."""
    return value if isinstance(value, str) else json.dumps(value)


Result = Mapping[str, Any]


def _count_leader_changes(result: Result) -> float:
    return float(sum(change["at"] >= 0 for change in result["raft"]["leader_changes"]))


def _get_raft_term(result: Result) -> float:
    return float(result["raft"]["term"] or 0)


def _count_tasks(result: Result) -> float:
    return float(sum(len(service["tasks"]) for service in result["services"].values()))


COUNTS: dict[str, Callable[[Result], float]] = {
    "leader_changes": _count_leader_changes,
    "term": _get_raft_term,
    "tasks": _count_tasks,
}


def measure(result: Result, name: str) -> tuple[float | None, float | None]:
    """Extract a metric from the result of a run.

    Returns:
        `(value, None)` if the value was measured, or `(None, lower bound in seconds)` if it is
        censored. `(None, None)` if nothing is known, for example because the event that starts the
        measurement never fired.

    Raises:
        ScenarioError: No expectation or count has this name.
    """
    if name in COUNTS:
        return COUNTS[name](result), None
    return extract_value(_find_expectation(result, name))


def is_partial(result: Result, name: str) -> bool:
    """Return True if the run ended before the named metric was fully measured."""
    return name not in COUNTS and _find_expectation(result, name).get("partial", False)


def _measure_phases(result: Result, name: str) -> dict[str, float]:
    phases = {} if name in COUNTS else _find_expectation(result, name).get("phases", {})
    return {f"{name}{INFIX}{phase}": seconds for phase, seconds in phases.items()}


def _find_expectation(result: Result, name: str) -> Result:
    for key in ("name", "kind"):
        expectation: Result
        for expectation in result["expectations"]:
            if expectation[key] == name.removesuffix(ACCEPTED):
                return expectation
    known = [expectation["kind"] for expectation in result["expectations"]] + sorted(COUNTS)
    raise ScenarioError(
        f"unknown measure '{name}': expected one of {', '.join(dict.fromkeys(known))}"
    )
