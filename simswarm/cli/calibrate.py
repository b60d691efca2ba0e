"""`simswarm calibrate`: the times of real runs as settings of their scenario."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.bundles import open_bundle
from simswarm.cli.exits import OK, UNDECIDED, InvalidUsage, guarded
from simswarm.cli.progress import activity
from simswarm.cli.state import put, put_detail, put_result, put_text
from simswarm.files.userfiles import check_outputs, write_file
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.live.validate.calibration import Calibration
    from simswarm.runner.results.bundle import Bundle
    from simswarm.scenario.model import Scenario


@guarded
def calibrate(
    bundles: Annotated[
        list[str],
        typer.Argument(
            help="Bundles of real runs; 'last': those of the last validate or live run."
        ),
    ],
    out: Annotated[
        Path | None, typer.Option(help="Write the first bundle's scenario with these times here.")
    ] = None,
) -> None:
    """Measure the times of images, boots and the network in real runs, for their scenario."""
    from simswarm.live.validate import calibration
    from simswarm.live.validate.runs import read_real_run
    from simswarm.scenario.loading.load import load_locked

    if out is not None and out.suffix not in (".yaml", ".yml"):
        raise InvalidUsage(f"--out {out}: name a scenario file, such as measured.yaml")
    named = (
        one for name in bundles for one in (_last() if name == "last" else [open_bundle(name)])
    )
    opened = list({bundle.path.resolve(): bundle for bundle in named}.values())
    check_outputs({"--out": out})
    runs = [read_real_run(bundle) for bundle in opened]
    scenario = load_locked(opened[0].lock)
    for bundle in opened[1:]:
        _require_same_swarm(bundle, scenario, opened[0].path)
    with activity("measuring"):
        found = calibration.calibrate(scenario, runs)
    path = out if found.changes else None
    if path is not None:
        _write(path, scenario, found, len(runs))
    answer = {
        "bundles": [run.path for run in runs],
        "changes": [asdict(one) | {"too_few": one.has_too_few} for one in found.changes],
        "notes": found.notes,
        "out": None if path is None else str(path),
    }
    put_result(answer, lambda: _show(found, [run.path for run in runs]))
    if path is not None:
        put_detail(
            "", f"wrote {path}, with its stacks inside it and without the content of secrets"
        )
        put_detail(f"  next  simswarm validate {shlex.quote(str(path))}", wrap=False)
    elif found.changes:
        put_detail("", "--out FILE writes a copy of the scenario with these settings")
    raise typer.Exit(OK if found.changes else UNDECIDED)


def _require_same_swarm(bundle: Bundle, scenario: Scenario, source: Path) -> None:
    """Refuse to mix the times of different stacks or clusters. Their timelines may differ."""
    from simswarm.live.compare.scenarios import compare_scenarios
    from simswarm.runner.results.changes import list_changes

    settings = [
        change.describe(bundle.path.name, source.name)
        for change in compare_scenarios(bundle, scenario).settings
        if change.path[0] not in ("events", "nemesis", "expect", "until")
    ]
    if settings:
        raise InvalidUsage(
            f"{bundle.path} and {source} are runs of different scenarios; calibrate them "
            f"separately\n{list_changes(settings)}"
        )


def _last() -> list[Bundle]:
    """Return the newest real run of the default folder, with the others of its `validate`."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, SUFFIX, Bundle

    paths = sorted(DEFAULT_FOLDER.glob(f"*{SUFFIX}"), key=lambda path: path.stat().st_mtime_ns)
    newest = next((one for one in map(Bundle, reversed(paths)) if "live" in one.result), None)
    if newest is None:
        raise InvalidUsage(
            f"there is no real run in {DEFAULT_FOLDER}: simswarm validate saves some"
        )
    mark = newest.meta.get("validation")
    alike = [Bundle(path) for path in paths if mark and f"-{mark}-" in path.name]
    return [one for one in alike if one.meta.get("validation") == mark] or [newest]


def _write(path: Path, scenario: Scenario, found: Calibration, runs: int) -> None:
    from simswarm.live.validate.calibration import calibrated_text

    remarks = [
        f"{scenario.name}, with the times of {plural(runs, 'real run')} (simswarm calibrate)"
    ]
    remarks += [
        f"  {one.path}: {one.remark if not one.samples else plural(one.samples, 'sample')}"
        for one in found.changes
    ]
    write_file(path, calibrated_text(scenario, found.changes, "\n".join(remarks)))


def _show(found: Calibration, paths: Sequence[str]) -> None:
    from simswarm.live.validate.calibration import ENOUGH_SAMPLES
    from simswarm.live.validate.showing import aligned
    from simswarm.scenario.loading.write import flow

    put_text(f"measured in {', '.join(Path(path).name for path in paths)}")
    rows = [["setting", "was", "measured", "samples", ""]]
    for one in found.changes:
        samples = f"{one.samples or '-'}{', too few' if one.has_too_few else ''}"
        rows.append([one.path, flow(one.before), flow(one.after), samples, one.remark])
    for line in aligned(rows) if found.changes else ["UNDECIDED  nothing could be measured"]:
        put(line)
    for note in found.notes:
        put_text(f"note  {note}")
    if few := [one.samples for one in found.changes if one.has_too_few]:
        runs = -(-ENOUGH_SAMPLES * len(paths) // min(few))
        put_text(
            f"note  fewer than {ENOUGH_SAMPLES} samples miss the slow cases. About {runs} runs "
            "like these would give enough of each: use validate --runs N, or more replicas"
        )
