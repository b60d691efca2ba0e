"""`simswarm validate --calibrate`: the times of real runs as settings of their scenario."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simswarm.cli.exits import InvalidUsage
from simswarm.cli.progress import activity
from simswarm.cli.state import put, put_text
from simswarm.files.userfiles import check_writable, write_file
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.live.validate.calibration import Calibration
    from simswarm.live.validate.runs import RealRun
    from simswarm.scenario.model import Scenario


def check_calibration_output(path: Path) -> None:
    """Refuse an unusable output file before the real runs start."""
    if path.suffix not in (".yaml", ".yml"):
        raise InvalidUsage(
            f"--calibrate {path}: expected the scenario file to write, such as measured.yaml; "
            "name saved runs with --bundle"
        )
    check_writable(path)


def write_calibration(path: Path, scenario: Scenario, runs: Sequence[RealRun]) -> Calibration:
    """Measure times in real runs and, if there are any, write a copy of the scenario with them."""
    from simswarm.live.validate.calibration import calibrate, calibrated_text

    with activity("measuring"):
        calibration = calibrate(scenario, runs)
    if calibration.changes:
        source = f"{plural(len(runs), 'real run')} (simswarm validate --calibrate)"
        remarks = [f"{scenario.name}, with the times of {source}"]
        for change in calibration.changes:
            basis = plural(change.samples, "sample") if change.samples else change.remark
            remarks.append(f"  {change.path}: {basis}")
        write_file(path, calibrated_text(scenario, calibration.changes, "\n".join(remarks)))
    return calibration


def encode_calibration(calibration: Calibration, path: Path) -> dict[str, Any]:
    """Return the key `calibration` of the JSON report."""
    return {
        "changes": [
            asdict(change) | {"too_few": change.has_too_few} for change in calibration.changes
        ],
        "notes": calibration.notes,
        "out": str(path) if calibration.changes else None,
    }


def show_calibration(calibration: Calibration, path: Path, run_count: int) -> None:
    """Print the measured settings, and whether the file was written."""
    from simswarm.live.validate.calibration import ENOUGH_SAMPLES
    from simswarm.live.validate.showing import aligned
    from simswarm.scenario.loading.write import flow

    put("", f"calibration from {plural(run_count, 'real run')}")
    rows = [["setting", "was", "measured", "samples", ""]]
    for change in calibration.changes:
        samples = f"{change.samples or '-'}{', too few' if change.has_too_few else ''}"
        rows.append([change.path, flow(change.before), flow(change.after), samples, change.remark])
    for line in aligned(rows) if calibration.changes else []:
        put(line)
    for note in calibration.notes:
        put_text(f"note  {note}")
    if few := [change.samples for change in calibration.changes if change.has_too_few]:
        runs = -(-ENOUGH_SAMPLES * run_count // min(few))
        put_text(
            f"note  fewer than {ENOUGH_SAMPLES} samples miss the slow cases. About {runs} runs "
            "like these would give enough of each: use --runs N, or more replicas"
        )
    if calibration.changes:
        put_text(f"wrote {path}, with its stacks inside it and without the content of secrets")
    else:
        put_text(f"UNDECIDED  nothing could be measured, so {path} was not written")
