"""`simswarm validate --calibrate`: writes what real runs have measured into a scenario."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from simswarm.cli.exits import InvalidUsage
from simswarm.cli.options import format_options
from simswarm.cli.progress import show_spinner
from simswarm.cli.state import print_text, put
from simswarm.files.userfiles import check_writable, make_folder, write_file
from simswarm.quoting import format_command
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.live.validate.calibration import Calibration
    from simswarm.live.validate.runs import RealRun
    from simswarm.scenario.model import Scenario


class CalibratedFile(NamedTuple):
    """The result of `--calibrate`."""

    path: Path
    calibration: Calibration
    unreproduced: Sequence[str] = ()
    """The failures of the real runs that a simulation of the file doesn't have."""
    options: Sequence[str] = ()
    """The values of `--set` that the file doesn't contain, because they change a stack file."""

    @property
    def is_written(self) -> bool:
        """True if anything could be measured."""
        return bool(self.calibration.changes)


def check_calibration_output(path: Path) -> None:
    """Refuse an unusable output file before the real runs start."""
    if path.suffix not in (".yaml", ".yml"):
        raise InvalidUsage(
            f"--calibrate {path}: expected the scenario file to write, such as measured.yaml; "
            "pass saved runs with --bundle"
        )
    check_writable(path)


def write_calibration(
    path: Path,
    scenario: Scenario,
    source: Path,
    settings: Mapping[str, Any],
    runs: Sequence[RealRun],
) -> CalibratedFile:
    """Measure real runs, and write a scenario that uses the results, unless there are none.

    Args:
        path: The file to write.
        scenario: The scenario of the runs.
        source: The file from which it was loaded.
        settings: The overrides with which it was loaded.
        runs: The real runs.
    """
    from simswarm.live.validate import calibrated_file
    from simswarm.live.validate.calibration import calibrate
    from simswarm.scenario.loading.linked import link_scenario
    from simswarm.scenario.loading.option_mask import mask_setting
    from simswarm.scenario.loading.write import format_flow_style

    key = scenario.origin.key
    with show_spinner("measuring"):
        calibration = calibrate(scenario, runs)
        if not calibration.changes:
            return CalibratedFile(path, calibration)
        make_folder(path.parent)  # File names such as `../stack.yml` lead through it.
        data, left_out = link_scenario(scenario, source, settings, path.parent)
        text = calibrated_file.format_calibrated_scenario(data, calibration.changes)
        calibrated = calibrated_file.load_calibrated_scenario(text, path.parent, left_out, key)
        unreproduced = calibrated_file.find_unreproduced_failures(calibrated, runs)
    options = [
        mask_setting(f"{name}={format_flow_style(left_out[name])}", scenario) for name in left_out
    ]
    result = CalibratedFile(path, calibration, unreproduced, options)
    write_file(path, _format_header(result, scenario.name, len(runs)) + text)
    return result


def _format_header(file: CalibratedFile, name: str, run_count: int) -> str:
    lines = [
        f"{name}, as measured in {plural(run_count, 'real run')} (simswarm validate --calibrate)"
    ]
    for change in file.calibration.changes:
        basis = plural(change.samples, "sample") if change.samples else change.remark
        lines.append(f"  {change.path}: {basis}")
    if file.options:
        lines.append(f"Run it with: {_format_settings(file.options)}")
    if file.unreproduced:
        lines.append("This file can't reproduce what failed in these runs:")
        lines += (f"  {failure}" for failure in file.unreproduced)
    return "".join(f"# {part}\n" for line in lines for part in line.splitlines())


def _format_settings(options: Sequence[str]) -> str:
    return format_command(*format_options({"--set": list(options)}))


def encode_calibration(file: CalibratedFile) -> dict[str, Any]:
    """Return the `calibration` section of the JSON report."""
    return {
        "changes": [
            asdict(change) | {"too_few": change.has_too_few_samples}
            for change in file.calibration.changes
        ],
        "notes": file.calibration.notes,
        "unreproduced": list(file.unreproduced),
        "set": list(file.options),
        "out": str(file.path) if file.is_written else None,
    }


def show_calibration(file: CalibratedFile, run_count: int) -> None:
    """Print the measured settings, and whether the file was written."""
    from simswarm.live.validate.calibration import MIN_SAMPLES
    from simswarm.live.validate.formatting import align_columns
    from simswarm.scenario.loading.write import format_flow_style

    calibration = file.calibration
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
    if not file.is_written:
        print_text(f"UNDECIDED  nothing could be measured, so {file.path} was not written")
        return
    print_text(f"wrote {file.path}")
    if file.options:
        print_text(f"it refers to your stack files, so repeat {_format_settings(file.options)}")
    if file.unreproduced:
        print_text("it can't reproduce what failed in the real runs, so don't rely on its passes:")
        print_text(*(f"  - {failure}" for failure in file.unreproduced))
