"""Runs a sweep: one scenario with all seeds and grid values, on all cores.

    scenario ──> cells × seeds ──> jobs ──> executor ──> journal ──> runs.csv, summary.csv, parquet

A cell is one combination of grid values. Any `concurrent.futures.Executor` can be used (see
`executor.py`). Finished runs are written to the journal at once, so Ctrl-C loses only the runs
in progress.

The tables are sorted by cell and seed, whatever order the runs had. The summary has one row per
cell: the share of passed runs with its interval, and quantiles of the measures, which include
censored runs.

Not here: the work of a single process (`job.py`), progress output (`cli/sweep.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from hashlib import sha256
from itertools import islice
from math import prod
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from simswarm.analysis.sweep.axes import measures_duration
from simswarm.analysis.sweep.job import (
    BUG,
    COUNTS,
    Cell,
    Job,
    cell_scenario,
    cells,
    run_job,
    save_bundle,
    split_runs,
)
from simswarm.files.userfiles import ByProduct, refuse_inputs, replacing, write_file
from simswarm.report.figure import write_csv
from simswarm.report.sample import Sample, share_interval
from simswarm.runner.executor import result_of
from simswarm.runner.journal import Journal, Row, run_parameters
from simswarm.scenario.grammar.quantities import MAX_RUNS
from simswarm.scenario.loading.lint import unused_image_notes
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.expect import expectation_names
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.values import Value

SEEDS_PER_JOB = 4
WAITING_JOBS = 4
"""Jobs submitted to the executor beyond those that its workers are doing."""
FAILURES_KEPT = 20
FILES = ("journal.ndjson", "runs.csv", "runs.parquet", "summary.csv", "scenario.lock.yaml")
COLUMNS = (
    "cell",
    "seed",
    "verdict",
    "simulated_seconds",
    "events",
    "digest",
    "error",
    "extended_until",
)
"""Columns that the table of runs always has."""

OnRows = Callable[[Sequence[Row]], None]


class Plan(Value, frozen=True):
    """The cells, seeds and measures of a sweep."""

    scenario: Scenario
    cells: tuple[Cell, ...]
    seeds: tuple[int, ...]
    measures: tuple[str, ...]
    file_warnings: tuple[str, ...] = ()
    """Warnings of the private files that any cell reads."""
    notes: tuple[str, ...] = ()
    """A sentence for each entry of `images` that has no effect in any cell."""

    @property
    def base(self) -> str:
        """The folder that paths in the grid are relative to."""
        return str(Path(self.scenario.file).parent)

    @property
    def paths(self) -> tuple[str, ...]:
        """The paths that the grid varies."""
        return tuple(path for path, _ in self.cells[0].values)

    @property
    def total(self) -> int:
        """The number of all runs."""
        return len(self.cells) * len(self.seeds)

    @property
    def parameters(self) -> Row:
        """Return what identifies its journal."""
        text = sha256(lock(self.scenario).encode()).hexdigest()
        words = [cell.words for cell in self.cells]
        return run_parameters(scenario=text, cells=words, measures=self.measures)

    def jobs(self, workers: int, done: Collection[tuple[int, int]] = ()) -> Iterator[Job]:
        """Yield jobs that save no bundles, for all runs except the (cell, seed) in `done`."""
        text, left = lock(self.scenario), self.total - len(done)
        size = max(1, min(SEEDS_PER_JOB, left // (SEEDS_PER_JOB * workers)))  # keep all busy
        for cell, seeds in split_runs(len(self.cells), self.seeds, done, size):
            yield Job(text, self.cells[cell], cell, seeds, self.measures, None, self.base)

    def table(self, rows: Iterable[Row]) -> list[Row]:
        """Return these runs with their grid values, sorted by cell and seed."""
        return [
            {**dict(self.cells[row["cell"]].values), **row}
            for row in sorted(rows, key=lambda row: (row["cell"], row["seed"]))
        ]


def check_run_count(grid: Mapping[str, Sequence[object]], seed_count: int) -> None:
    """Check the size of a sweep without enumerating its cells.

    Raises:
        ScenarioError: the sweep has more than `MAX_RUNS` runs.
    """
    if (total := seed_count * prod(map(len, grid.values()))) > MAX_RUNS:
        raise ScenarioError(
            f"expected a sweep of at most {MAX_RUNS:,} runs, found {total:,}: "
            "use fewer seeds or a smaller grid"
        )


def plan(
    scenario: Scenario,
    seeds: Sequence[int] | None = None,
    grid: Mapping[str, Sequence[Any]] | None = None,
    measures: Sequence[str] | None = None,
) -> Plan:
    """Return the sweep that a scenario describes; other arguments replace parts of it.

    Every cell is read and checked before the first run.

    Raises:
        ScenarioError: a grid value makes the scenario invalid, or it can't run yet.
    """
    described = scenario.sweep
    if grid is None:
        grid = described.grid if described else {}
    if measures is None and described:
        measures = described.measure
    chosen = tuple(seeds if seeds is not None else described.seeds if described else range(1, 101))
    check_run_count(grid, len(chosen))
    found = tuple(cells(grid))
    text = lock(scenario)
    warnings = dict(scenario.origin.file_warnings)
    notes = unused_image_notes(scenario)
    for cell in found:
        varied = cell_scenario(text, cell, str(Path(scenario.file).parent))
        warnings |= varied.origin.file_warnings
        unused = unused_image_notes(varied)
        notes = {name: note for name, note in notes.items() if name in unused}
    measured = _measures(scenario, measures)
    return Plan(scenario, found, chosen, measured, tuple(warnings), tuple(notes.values()))


def _measures(scenario: Scenario, asked: Sequence[str] | None) -> tuple[str, ...]:
    """Return the measures of the sweep, one per column.

    The default is every expectation that measures a duration. If several expectations have the same
    kind, the kind stands for all of them, each under its own name.

    Raises:
        ScenarioError: an expectation has the name of another column.
    """
    names = expectation_names(scenario.expect)
    by_kind: dict[str, list[str]] = {}
    for expectation, name in zip(scenario.expect, names, strict=True):
        by_kind.setdefault(expectation.kind, []).append(name)
    if asked is None:
        asked = [kind for kind in ("converged", "leader_elected") if kind in by_kind]
        for expectation, name in zip(scenario.expect, names, strict=True):
            if measures_duration(expectation.check) and name not in (*COLUMNS, *COUNTS):
                asked.append(expectation.kind if by_kind[expectation.kind] == [name] else name)
    chosen = [one.name for one in scenario.expect]
    found: dict[str, None] = {}
    for measure in asked:
        of_kind = by_kind.get(measure, []) if measure not in chosen else []
        found.update(dict.fromkeys(of_kind if len(of_kind) > 1 else [measure]))
    for name in found:
        if name in COLUMNS or (name in COUNTS and name in names):
            raise ScenarioError(
                f"'{name}' is a column of every sweep: give the expectation another name"
            )
    return tuple(found)


class Sweep:
    """A sweep in its folder, with finished and remaining runs."""

    def __init__(self, plan: Plan, folder: Path, *, saves: bool = True) -> None:
        """Continue the sweep in this folder, if there is one. Without `saves`, use no files.

        Raises:
            FailedPrecondition: the folder contains another sweep.
            OSError: a file of the sweep would overwrite an input file.
        """
        outputs = [*(folder / name for name in FILES), *folder.glob("failures/*.swrun")]
        refuse_inputs(*outputs, inputs=plan.scenario.origin.input_files)
        self.saves = saves
        self.plan = plan
        self.folder = folder
        self._journal = Journal(folder)
        wanted = {(cell, seed) for cell in range(len(plan.cells)) for seed in plan.seeds}
        earlier = self._journal.open(plan.parameters) if saves else []
        found = {(row["cell"], row["seed"]): row for row in earlier}
        self.rows = [row for run, row in found.items() if run in wanted]
        self.not_passed = sum(row["verdict"] != "pass" for row in self.rows)

    @property
    def left(self) -> int:
        """The number of remaining runs."""
        return self.plan.total - len(self.rows)

    def run(
        self,
        executor: Executor,
        workers: int,
        on_rows: OnRows | None = None,
        *,
        remote: bool = False,
    ) -> None:
        """Do the remaining runs. Rows are written to the journal as they arrive, so an interrupt
        keeps them.

        Args:
            executor: Runs the jobs.
            workers: The number of its workers.
            on_rows: Called with new rows.
            remote: True if the workers have other disks; failed runs are then saved here.
        """
        jobs = self._jobs(workers, remote)
        running: dict[Future[list[Row]], Job] = {}
        while True:
            for job in islice(jobs, workers + WAITING_JOBS - len(running)):
                running[executor.submit(run_job, job)] = job
            if not running:
                return
            finished, _ = wait(running, return_when=FIRST_COMPLETED)
            for future in [future for future in running if future in finished]:
                job, rows = running.pop(future), result_of(future, resumable=self.saves)
                if self.saves:
                    self._journal.add(rows)
                self.rows += rows
                self.not_passed += sum(row["verdict"] != "pass" for row in rows)
                if on_rows is not None:
                    on_rows(rows)
                if remote and self.saves:
                    self._keep_failures(job, rows)

    def _keep_failures(self, job: Job, rows: Sequence[Row]) -> None:
        """Save the bundles of failed runs, which a worker on the same machine does itself."""
        failed = [row for row in rows if row["verdict"] not in ("pass", BUG)]
        folder = self.folder / "failures"
        for row in failed:
            if not folder.is_dir() or len(list(folder.iterdir())) < FAILURES_KEPT:
                save_bundle(job, row["seed"], folder)

    def _jobs(self, workers: int, remote: bool) -> Iterator[Job]:
        done = {(row["cell"], row["seed"]) for row in self.rows}
        for job in self.plan.jobs(workers, done):
            keeps = self.saves and not remote and self.not_passed < FAILURES_KEPT
            yield replace(job, failures=str(self.folder / "failures")) if keeps else job

    def summary(self) -> list[CellSummary]:
        """Return the results so far, one summary per cell."""
        return summarise(self.plan.cells, self.rows, self.plan.measures)

    def guesses(self) -> list[str]:
        """Return the guesses that can bear on the verdict of any run so far."""
        return guesses_of(self.table())

    def write(self) -> list[Path]:
        """Write the tables, sorted by cell and seed, and return their paths; none on a failure."""
        if self.saves:
            with ByProduct("the sweep's tables"):
                return self._write_tables()
        return []

    def _write_tables(self) -> list[Path]:
        table = self.table()
        runs, summary = self.folder / "runs.csv", self.folder / "summary.csv"
        write_csv(runs, self._columns(), table)
        rows = summary_rows(self.summary())
        write_csv(summary, list(rows[0]) if rows else ["runs"], rows)
        write_file(self.folder / "scenario.lock.yaml", lock(self.plan.scenario))
        written = [runs, summary]
        parquet = self._write_parquet(table)
        return [*written, parquet] if parquet else written

    def table(self) -> list[dict[str, Any]]:
        """Return all runs with their grid values, sorted by cell and seed."""
        return self.plan.table(self.rows)

    def _columns(self) -> list[str]:
        measured = [*self._timed_columns(), *self._partial_columns()]
        return ["cell", *self.plan.paths, *COLUMNS[1:3], *measured, *COLUMNS[3:]]

    def _timed_columns(self) -> list[str]:
        return [column for name in self.plan.measures for column in (name, f"{name}.waited")]

    def _partial_columns(self) -> list[str]:
        return [f"{name}.partial" for name in self.plan.measures]

    def _write_parquet(self, table: list[dict[str, Any]]) -> Path | None:
        """Write the runs as Parquet if pyarrow is installed (extra `data`)."""
        try:
            import pyarrow as arrow
            import pyarrow.parquet as parquet
        except ImportError:
            return None
        path = self.folder / "runs.parquet"
        columns = {name: [row.get(name) for row in table] for name in self._columns()}
        # these columns may be empty, and must still have the same type in every sweep
        types = {"error": arrow.string(), "extended_until": arrow.float64()}
        types |= dict.fromkeys(self._timed_columns(), arrow.float64())
        types |= dict.fromkeys(self._partial_columns(), arrow.bool_())
        arrays = {name: arrow.array(values, types.get(name)) for name, values in columns.items()}
        with replacing(path) as file:
            parquet.write_table(arrow.table(arrays), file)
        return path


class CellSummary(Value, frozen=True):
    """One cell: the number of runs by verdict, and a sample of each measure."""

    cell: Cell
    verdicts: dict[str, int]
    samples: dict[str, Sample]

    @property
    def runs(self) -> int:
        """The number of runs."""
        return sum(self.verdicts.values())

    @property
    def passed(self) -> int:
        """The number of runs in which everything held."""
        return self.verdicts.get("pass", 0)

    @property
    def interval(self) -> tuple[float, float]:
        """The 95 % interval of the share of passed runs."""
        return share_interval(self.passed, self.runs)


def summarise(
    cells: Sequence[Cell], rows: Iterable[Row], measures: Sequence[str]
) -> list[CellSummary]:
    """Return a summary for each cell that has runs, in the order of cells."""
    by_cell: dict[int, list[Row]] = {}
    for row in rows:
        by_cell.setdefault(row["cell"], []).append(row)
    return [
        CellSummary(
            cells[number],
            dict(sorted(Counter(row["verdict"] for row in found).items())),
            {name: sample(found, name) for name in measures},
        )
        for number, found in sorted(by_cell.items())
    ]


def guesses_of(rows: Iterable[Row]) -> list[str]:
    """Return the guesses of these runs, each once."""
    return list(dict.fromkeys(guess for row in rows for guess in row.get("guesses", ())))


def sample(rows: Sequence[Row], name: str) -> Sample:
    """Return a measure's values over these runs, with censored ones marked."""
    reached = [row[name] for row in rows if row.get(name) is not None]
    censored = [row.get(f"{name}.waited") for row in rows if row.get(name) is None]
    waited = [float(one) for one in censored if one is not None]
    # rows that were read from runs.csv have texts
    complete = [row for row in rows if row.get(f"{name}.partial") not in (True, "True")]
    unmeasured = sum(
        row.get(name) is None and row.get(f"{name}.waited") is None and row["verdict"] != BUG
        for row in complete
    )
    return Sample(tuple(map(float, reached)), tuple(waited), len(rows) - len(complete), unmeasured)


def summary_rows(summaries: Iterable[CellSummary]) -> list[dict[str, Any]]:
    """Return the summary as a flat table: grid values, counts, interval, quantiles of each
    measure."""
    table = []
    for summary in summaries:
        low, high = summary.interval
        row: dict[str, Any] = {
            **dict(summary.cell.values),
            "runs": summary.runs,
            "passed": summary.passed,
            "share": summary.passed / summary.runs,
            "share_low": round(low, 4),
            "share_high": round(high, 4),
        }
        for name, found in summary.samples.items():
            row[f"{name}.censored"] = len(found.waited)
            row[f"{name}.partial"] = found.partial
            row[f"{name}.unmeasured"] = found.unmeasured
            for column, value in found.quantile_columns((50, 90, 99)).items():
                row[f"{name}.{column}"] = value
        table.append(row)
    return table
