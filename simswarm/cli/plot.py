"""`simswarm plot`: a figure of a sweep or of one run, as PNG and SVG, with its CSV."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import InvalidUsage, guarded
from simswarm.cli.latest import find_latest
from simswarm.cli.state import put, put_result, say
from simswarm.files.userfiles import note_inputs
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.analysis.sweep.table import Table
    from simswarm.report.figure import Drawing
    from simswarm.runner.results.bundle import Bundle
    from simswarm.scenario.model import Scenario

GOSSIP_KINDS = ("spread", "views", "stale")
SWEEP_KINDS, RUN_KINDS = (
    ("ecdf", "band"),
    ("tasks", "roles", "requests", "exposure", "topology", *GOSSIP_KINDS),
)


@guarded
def plot(
    source: Annotated[
        Path,
        typer.Argument(help="A sweep's folder, or a run bundle; 'last': the latest of either."),
    ],
    kind: Annotated[
        str | None,
        typer.Option(
            help="ecdf, band (of a sweep); tasks, roles, requests, exposure (of a run); topology "
            "(of a run or a scenario file); spread, views, stale (of a run's gossip). "
            "Default: ecdf, or band with --by; tasks."
        ),
    ] = None,
    metric: Annotated[
        str | None, typer.Option(help="Which measure of the sweep; default: its first.")
    ] = None,
    by: Annotated[
        str | None,
        typer.Option(
            help="A path of the grid: show the measure against it, with its band. "
            "With --kind ecdf: one curve for each of its values."
        ),
    ] = None,
    at: Annotated[
        str | None, typer.Option(help="The time of views, or from which spread takes a change.")
    ] = None,
    out: Annotated[Path | None, typer.Option(help="Where to, without ending.")] = None,
) -> None:
    """Draw a figure and keep the numbers behind it."""
    if str(source) == "last" and not source.exists():
        needs_sweep = kind in SWEEP_KINDS or metric is not None or by is not None
        source = find_latest(sweeps=needs_sweep or kind not in RUN_KINDS, runs=not needs_sweep)
        say(f"plotting {source}")
    source = _found(source)
    of_sweep = source.is_dir()
    known = SWEEP_KINDS if of_sweep else RUN_KINDS
    if by is not None and not of_sweep:
        raise InvalidUsage(f"--by goes with a sweep's folder, and {source} is a file")
    chosen = kind or ("band" if by else known[0])
    if chosen not in known:
        what = "a sweep" if of_sweep else "one run"
        raise InvalidUsage(f"--kind {chosen}: of {what} there are {', '.join(known)}")
    if at is not None and chosen not in ("spread", "views"):
        raise InvalidUsage("--at goes with --kind spread or --kind views")
    if of_sweep:
        note_inputs(source / "summary.csv")  # not read, but a part of the sweep
        metric, drawing = _of_sweep(source, chosen, metric, by)
        # the name comes from the sweep's table, and must not lead out of its folder
        target = out or source / (re.sub(r"[^\w -]", "_", metric) + f"-{chosen}")
    else:
        drawing = _topology(source) if chosen == "topology" else _of_run(source, chosen, at)
        target = out or source.with_name(f"{source.stem}-{chosen}")
    paths = [str(path) for path in drawing.save(target)]
    put_result({"files": paths}, lambda: put(*paths))


def _found(source: Path) -> Path:
    """Open a sweep's folder or a bundle; bundles are named as for every other command."""
    from simswarm.cli.bundles import open_bundle

    return source if source.exists() else open_bundle(str(source)).path


def _of_sweep(folder: Path, kind: str, metric: str | None, by: str | None) -> tuple[str, Drawing]:
    from simswarm.report.sample import censoring_notes

    table = _read_table(folder)
    if not table.measures:
        raise InvalidUsage(
            f"{folder}: this sweep measured nothing; add an expectation such as `converged`, "
            "or list expectations under `sweep.measure`"
        )
    name = metric or table.measures[0]
    if name not in table.measures:
        measured = ", ".join(table.measures)
        raise InvalidUsage(f"--metric {name}: this sweep measured {measured}")
    varied = f"the grid varies {', '.join(table.grid) or 'nothing'}"
    if by is not None and by not in table.grid:
        raise InvalidUsage(f"--by {by}: {varied}")
    if by is None and kind == "band":
        raise InvalidUsage(f"--kind band needs --by: {varied}")
    samples = table.samples(name, [by] if by and kind == "ecdf" else table.grid)
    for label, sample in samples.items():
        say(f"  {label}: {plural(sample.size, 'run')}  {sample.words}")
    for note in censoring_notes(samples.values()):
        say(note)
    try:
        return name, table.plot(name, by=by, kind=kind)
    except ValueError as error:  # No run has a value.
        raise InvalidUsage(f"{folder}: {error}") from error


def _read_table(folder: Path) -> Table:
    from simswarm.analysis.sweep.table import Table
    from simswarm.report.figure import read_csv

    path = folder / "runs.csv"
    if not path.exists():
        raise InvalidUsage(f"{folder}: no runs.csv here, so this is no sweep")
    rows = [{key: value or None for key, value in row.items()} for row in read_csv(path)]
    columns = list(rows[0]) if rows else []
    grid = columns[1 : columns.index("seed")] if "seed" in columns else []
    measures = [name.removesuffix(".waited") for name in columns if name.endswith(".waited")]
    return Table(folder.name, tuple(grid), tuple(measures), rows, _read_scenario(folder))


def _read_scenario(folder: Path) -> Scenario | None:
    from simswarm.files.problems import ScenarioErrors
    from simswarm.scenario.loading.load import load_locked
    from simswarm.scenario.text.files import read_text

    try:
        return load_locked(read_text(folder / "scenario.lock.yaml")[0])
    except ScenarioErrors:
        say("  the sweep's scenario can't be read, so unit and limit are unknown")
        return None


def _topology(source: Path) -> Drawing:
    from simswarm.cli.bundles import open_bundle
    from simswarm.report.topology import topology
    from simswarm.scenario.loading.load import load_locked, load_scenario

    if source.suffix in (".yaml", ".yml"):
        return topology(load_scenario(source).cluster)
    return topology(load_locked(open_bundle(str(source)).lock).cluster)


def _of_run(bundle: Path, kind: str, at: str | None) -> Drawing:
    from simswarm.cli.bundles import open_bundle, reporting_damage
    from simswarm.cli.run import duration_option
    from simswarm.report.gossip_plots import spread, views
    from simswarm.report.plots import PLOTS

    kept = open_bundle(str(bundle))
    with reporting_damage(kept):
        records: Iterable[dict[str, Any]] = kept
        end = float(kept.result["simulated_seconds"])
        seconds = None if at is None else duration_option(at, "--at") / 1e9
        if seconds is not None and seconds > end:
            raise InvalidUsage(f"--at {at}: the run ends at {end:g} s")
        if kind in GOSSIP_KINDS and all(record["kind"] != "overlay.network" for record in records):
            records = _with_gossip(kept, end)
        try:
            if seconds is None:
                return PLOTS[kind](records, end)
            return {"spread": spread, "views": views}[kind](records, end, seconds)
        except InvalidSpec as error:  # The run has nothing to show.
            raise InvalidUsage(f"{kept.path}: {error.message}") from error


def _with_gossip(bundle: Bundle, end: float) -> list[dict[str, Any]]:
    """Repeat a run with gossip, which changes nothing in the control plane; return its records."""
    from simswarm.api import run
    from simswarm.scenario.loading.load import load_locked

    scenario = load_locked(bundle.lock)
    if "live" in bundle.result or scenario.hunt is not None:
        raise InvalidUsage(f"{bundle.path}: only simulated runs of a whole swarm have gossip")
    say("this run had no gossip: repeating it with gossip")
    cluster = scenario.cluster.model_copy(update={"gossip": True})
    again = run(scenario.model_copy(update={"cluster": cluster}), bundle.result["seed"], until=end)
    return [json.loads(record.line()) for record in again.records]
