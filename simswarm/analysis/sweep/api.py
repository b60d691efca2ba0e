"""`simswarm.sweep`: runs a sweep from Python, and returns its table."""

from __future__ import annotations

import warnings
from collections.abc import Iterable, Mapping
from itertools import islice
from numbers import Integral
from pathlib import Path
from typing import Any

import numpy as np

from simswarm.analysis.sweep.job import run_job
from simswarm.analysis.sweep.sweep import Plan, Sweep, plan
from simswarm.analysis.sweep.table import Table
from simswarm.api import scenario_of
from simswarm.files.problems import errors_at
from simswarm.files.userfiles import protecting_inputs
from simswarm.runner.executor import process_pool
from simswarm.runner.journal import Row, locked_folder
from simswarm.runner.results.run import warn_of_private_files
from simswarm.runner.runner import require_swarm
from simswarm.scenario.grammar import quantities
from simswarm.scenario.grammar.quantities import MAX_RUNS
from simswarm.scenario.loading.load import load_changed
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Scenario


@protecting_inputs()
def sweep(
    source: str | Path | Scenario,
    seeds: int | str | Iterable[int] | None = None,
    grid: Mapping[str, Iterable[Any]] | None = None,
    *,
    measure: str | Iterable[str] | None = None,
    set: Mapping[str, Any] | None = None,
    jobs: int | None = None,
    out: str | Path | None = None,
) -> Table:
    """Run a scenario with every seed and every combination of grid values, on all cores.

    `seeds`, `grid` and `measure` each replace that key of the scenario's `sweep`. Without `until`,
    a run continues until its measured times are known, up to 30 minutes after the last event.

    Args:
        source: As for `run`.
        seeds: `range(1, 41)`, `"1..40"`, or their number, `40`. Default: 1 to 100.
        grid: Values by path: `{"cluster.managers": [3, 5, 7]}`.
        measure: Names or kinds of expectations, or `leader_changes`, `term` and `tasks`. Default:
            every expectation that measures the time until a state is reached.
        set: Values to put in place of the file's in all runs, by path.
        jobs: The number of processes; default: one per core.
        out: A folder for the files of `simswarm sweep --out`; an interrupted sweep continues
            there. Without it nothing is written.

    Raises:
        ScenarioError: the scenario, a value of the grid or a measure is wrong.
        ValueError: the seeds are wrong, or a path of the grid has no list of values.
        FailedPrecondition: `out` holds another sweep.
        OSError: `out` can't be created, or the sweep would overwrite an input file there.
    """
    if jobs is not None and jobs < 1:
        raise ValueError(f"jobs: expected at least 1, found {jobs}")
    scenario = scenario_of(source, set)
    require_swarm(scenario)
    planned = plan(
        scenario,
        None if seeds is None else _seeds(seeds),
        None if grid is None else _grid(scenario, grid),
        None if measure is None else [measure] if isinstance(measure, str) else list(measure),
    )
    for note in planned.notes:
        warnings.warn(note, stacklevel=2)
    rows = _run(planned, jobs) if out is None else _run_in(Path(out), planned, jobs)
    return Table(scenario.name, planned.paths, planned.measures, planned.table(rows), scenario)


def _run(planned: Plan, jobs: int | None) -> list[Row]:
    with process_pool(jobs, imports_main=False) as pool:
        futures = [pool.submit(run_job, job) for job in planned.jobs(pool.count)]
        return [row for future in futures for row in future.result()]


def _run_in(folder: Path, planned: Plan, jobs: int | None) -> list[Row]:
    warn_of_private_files(planned.file_warnings)
    with locked_folder(folder):
        running = Sweep(planned, folder)
        with process_pool(jobs, imports_main=False) as pool:
            running.run(pool, pool.count)
        running.write()
    return running.rows


def _seeds(given: int | str | Iterable[int]) -> list[int]:
    problem = (
        f"seeds={given!r}: expected a number of seeds, '1..40', or whole numbers from 0; "
        f"at most {MAX_RUNS:,} seeds"
    )
    found: list[Any] = []
    if isinstance(given, str):
        try:
            found = list(quantities.seeds(given))
        except ValueError:
            raise ValueError(problem) from None
    elif isinstance(given, Iterable):
        found = list(islice(given, MAX_RUNS + 1))
    elif isinstance(given, int | np.integer) and given <= MAX_RUNS:
        found = list(range(1, given + 1))
    if not 0 < len(found) <= MAX_RUNS:
        raise ValueError(problem)
    if not all(isinstance(seed, Integral) and int(seed) >= 0 for seed in found):
        raise ValueError(problem)
    # a seed that is given twice is the same run, and must not narrow an interval
    return list(dict.fromkeys(map(int, found)))


def _grid(scenario: Scenario, given: Mapping[str, Iterable[Any]]) -> dict[str, list[Any]]:
    """Return the grid as lists, after the checks that a grid in a file gets."""
    grid = {path: _values(path, values) for path, values in given.items()}
    with errors_at("the argument 'grid'"):
        load_changed(lock(scenario), {"sweep.grid": grid}, Path(scenario.file).parent)
    return grid


def _values(path: str, given: object) -> list[Any]:
    values: list[Any] = []
    if isinstance(given, Iterable) and not isinstance(given, str | Mapping):
        values = list(given)
    if not values:
        raise ValueError(f"grid: '{path}' needs a list of values, such as [3, 5], found {given!r}")
    plain = [value.item() if isinstance(value, np.generic) else value for value in values]
    if any(value in plain[:place] for place, value in enumerate(plain)):
        raise ValueError(f"grid: '{path}' has a value twice: {plain}")
    return plain
