"""`simswarm validate --calibrate`: writes the times measured in real runs into a scenario."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simswarm.cli.exits import InvalidUsage
from simswarm.cli.progress import show_spinner
from simswarm.cli.state import print_text, put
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
            "pass saved runs with --bundle"
        )
    check_writable(path)


def write_calibration(path: Path, scenario: Scenario, runs: Sequence[RealRun]) -> Calibration:
    """Measure timings in real runs, and write a copy of the scenario that uses them.

    Nothing is written if no timing could be measured.
    """
    from simswarm.live.validate.calibration import calibrate, format_calibrated_scenario

    with show_spinner("measuring"):
        calibration = calibrate(scenario, runs)
    if calibration.changes:
        source = f"{plural(len(runs), 'real run')} (simswarm validate --calibrate)"
        remarks = [f"{scenario.name}, with the times measured in {source}"]
        for change in calibration.changes:
            basis = plural(change.samples, "sample") if change.samples else change.remark
            remarks.append(f"  {change.path}: {basis}")
        write_file(
            path, format_calibrated_scenario(scenario, calibration.changes, "\n".join(remarks))
        )
    return calibration


def encode_calibration(calibration: Calibration, path: Path) -> dict[str, Any]:
    """Return the `calibration` section of the JSON report."""
    return {
        "changes": [
            asdict(change) | {"too_few": change.has_too_few_samples}
            for change in calibration.changes
        ],
        "notes": calibration.notes,
        "out": str(path) if calibration.changes else None,
    }


def show_calibration(calibration: Calibration, path: Path, run_count: int) -> None:
    """Print the measured settings, and whether the file was written."""
    from simswarm.live.validate.calibration import MIN_SAMPLES
    from simswarm.live.validate.formatting import align_columns
    from simswarm.scenario.loading.write import format_flow_style

    put("", f"calibration from {plural(run_count, 'real run')}")
    rows = [["setting", "was", "measured", "samples", ""]]
    for change in calibration.changes:
        samples = f"{change.samples or '-'}{', too few' if change.has_too_few_samples else ''}"
        rows.append(
            [
                change.path,
                format_flow_style(change.before),
                format_flow_style(change.after),
                samples,
                change.remark,
            ]
        )
    for line in align_columns(rows) if calibration.changes else []:
        put(line)
    for note in calibration.notes:
        print_text(f"note  {note}")
    if low_counts := [
        change.samples for change in calibration.changes if change.has_too_few_samples
    ]:
        runs = -(-MIN_SAMPLES * run_count // min(low_counts))  # rounded up
        print_text(
            f"note  fewer than {MIN_SAMPLES} samples can miss slow outliers. About {runs} "
            "such runs would give enough samples: use --runs N, or more replicas"
        )
    if calibration.changes:
        print_text(f"wrote {path}, with its stacks inlined and without the content of secrets")
    else:
        print_text(f"UNDECIDED  nothing could be measured, so {path} was not written")
