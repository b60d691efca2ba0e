"""Runs some seeds of one cell in a worker process and returns one row of figures per run.

A row has seed, verdict, digest, guesses and a few numbers. The bundle of a failed run is saved to a
file. If simswarm itself fails, the row has the verdict `bug`: a single seed never ends a sweep.

A cell is a combination of grid values, and runs with every seed. A measure is the name of an
expectation (or its kind, if no other has the same kind), or one of `COUNTS`. Without `until`, a run
continues until its measured times are known, and `extended_until` is the `until` that repeats it.
A time that is still unknown at the end is censored: `waited` is its lower bound. If a run ended
inside the expectation's window, the row has no value and says `partial`.
"""

from __future__ import annotations

import json
import traceback
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import product
from pathlib import Path
from typing import Any

from simswarm.files.userfiles import ByProduct, make_subfolder
from simswarm.runner.journal import Row
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_changed
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.settings import parse_setting
from simswarm.swarm.base.errors import ScenarioError, SimswarmError
from simswarm.swarm.base.values import Value

BUG = "bug"
FIGURES = ("verdict", "digest", "simulated_seconds", "events")
"""Columns of a row that are fields of the result."""


class Job(Value, frozen=True):
    """Some seeds of one cell, with everything that a remote worker needs to run them."""

    text: str
    """The locked scenario, which needs no other files."""
    cell: Cell
    number: int
    """The place of the cell in the sweep."""
    seeds: tuple[int, ...]
    measures: tuple[str, ...]
    failures: str | None
    """The folder for bundles of failed runs; None: the worker saves none."""
    base: str = "."
    """The folder that paths in the cell's values are relative to."""


@lru_cache(maxsize=64)
def cell_scenario(text: str, cell: Cell, base: str = ".") -> Scenario:
    """Read a locked scenario with the settings of a cell, once for all seeds in this process.

    Raises:
        ScenarioError: the settings make it invalid, or it can't run yet.
    """
    return load_changed(text, cell.settings, Path(base))


def run_job(job: Job) -> list[Row]:
    """Do all runs of a job and return their rows."""
    scenario = cell_scenario(job.text, job.cell, job.base)
    rows: list[Row] = []
    for seed in job.seeds:
        row: Row = {"cell": job.number, "seed": seed}
        rows.append(row)
        try:
            runner = ScenarioRunner(scenario, seed=seed, hashes_trace=False)
            run = runner.run_until_measured(job.measures)
            if scenario.until is None and run.until is not None:
                row["extended_until"] = run.until / 1e9
            result = run.result
            row |= {name: result[name] for name in FIGURES}
            if run.unmet_premises:
                row["error"] = "; ".join(map(str, run.unmet_premises))
            row["guesses"] = [str(guess) for guess in run.guesses]
            for name in job.measures:
                row[name], row[f"{name}.waited"] = measure(result, name)
                row[f"{name}.partial"] = is_partial(result, name)
        except SimswarmError:
            # `measure` may refuse, too: only some cells may have a measure
            raise
        except Exception as error:
            last = traceback.extract_tb(error.__traceback__)[-1]
            place = f"{Path(last.filename).name}:{last.lineno}"
            row |= {"verdict": BUG, "error": f"{type(error).__name__}: {error} ({place})"}
        if row["verdict"] not in ("pass", BUG) and job.failures is not None:
            save_bundle(job, seed, Path(job.failures))
    return rows


def save_bundle(job: Job, seed: int, folder: Path) -> None:
    """Repeat a run with all records, and save its bundle."""
    scenario = cell_scenario(job.text, job.cell, job.base)
    with ByProduct("the bundle of a failed run"):
        make_subfolder(folder.parent, folder.name)
        run = ScenarioRunner(scenario, seed=seed, views=True).run_until_measured(job.measures)
        run.save(folder / f"cell{job.number}-seed{seed}.swrun")


# ── the grid ─────────────────────────────────────────────────────────────────────────────────


class Cell(Value, frozen=True):
    """One combination of grid values."""

    values: tuple[tuple[str, str], ...]
    """(path, value as written in a file)."""

    @property
    def settings(self) -> dict[str, Any]:
        """Return the settings as `--set` would read them."""
        return dict(parse_setting(f"{path}={value}") for path, value in self.values)

    @property
    def words(self) -> str:
        """Return `cluster.managers=3, cluster.network=lan`, or `all` without a grid."""
        return ", ".join(f"{path}={value}" for path, value in self.values) or "all"


def cells(grid: Mapping[str, Sequence[Any]]) -> list[Cell]:
    """Return all combinations of a grid; one empty cell for an empty grid."""
    paths = list(grid)
    options = [[_text(value) for value in grid[path]] for path in paths]
    return [Cell(tuple(zip(paths, values, strict=True))) for values in product(*options)]


def split_runs(
    count: int, seeds: Sequence[int], done: Container[tuple[int, int]], size: int
) -> Iterator[tuple[int, tuple[int, ...]]]:
    """Yield the remaining runs as cells with at most `size` seeds; `done`: finished (cell, seed).

    The cells take turns, so an unfinished sweep has runs of every cell.
    """
    left = [[seed for seed in seeds if (cell, seed) not in done] for cell in range(count)]
    for start in range(0, max(map(len, left), default=0), size):
        for cell, todo in enumerate(left):
            if chunk := tuple(todo[start : start + size]):
                yield cell, chunk


def _text(value: Any) -> str:
    """Return a grid value as `--set` accepts it."""
    return value if isinstance(value, str) else json.dumps(value)


Result = Mapping[str, Any]


def _leader_changes(result: Result) -> float:
    return float(sum(change["at"] >= 0 for change in result["raft"]["leader_changes"]))


def _term(result: Result) -> float:
    return float(result["raft"]["term"] or 0)


def _tasks(result: Result) -> float:
    return float(sum(len(service["tasks"]) for service in result["services"].values()))


COUNTS: dict[str, Callable[[Result], float]] = {
    "leader_changes": _leader_changes,
    "term": _term,
    "tasks": _tasks,
}


def measure(result: Result, name: str) -> tuple[float | None, float | None]:
    """Return (value, None) if the run reached it, else (None, lower bound in seconds); (None, None)
    if nothing is known, for example because the event that starts the measurement never fired.

    Raises:
        ScenarioError: neither an expectation nor a count has this name.
    """
    if name in COUNTS:
        return COUNTS[name](result), None
    return _duration(_expectation(result, name))


def is_partial(result: Result, name: str) -> bool:
    """Return True if the run ended before a measure was complete."""
    return name not in COUNTS and _expectation(result, name).get("partial", False)


def _expectation(result: Result, name: str) -> Result:
    for key in ("name", "kind"):
        expectation: Result
        for expectation in result["expectations"]:
            if expectation[key] == name:
                return expectation
    known = [expectation["kind"] for expectation in result["expectations"]] + sorted(COUNTS)
    raise ScenarioError(f"unknown measure '{name}': there are {', '.join(dict.fromkeys(known))}")


def _duration(expectation: Mapping[str, Any]) -> tuple[float | None, float | None]:
    if expectation.get("partial"):
        return None, expectation.get("waited")
    value = expectation["measured"]
    if isinstance(value, int | float) and not isinstance(value, bool):
        bound = expectation.get("waited")  # of a downtime that hasn't ended
        return (float(value), None) if bound is None else (None, bound)
    if expectation["kind"] == "leader_elected" and expectation["verdict"] == "pass":
        return 0.0, None  # no election was needed
    return None, expectation.get("waited")
