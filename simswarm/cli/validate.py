"""`simswarm validate`: checks whether the simulation of a scenario predicts its real runs.

The procedure is implemented in `live/validate/procedure.py`.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, NamedTuple

import typer

from simswarm.cli.bundles import open_bundle, warn_of_other_model_versions, warn_of_stored_passwords
from simswarm.cli.calibration import (
    CalibratedFile,
    check_calibration_output,
    encode_calibration,
    show_calibration,
    write_calibration,
)
from simswarm.cli.exits import FAILED, INTERRUPTED, OK, UNDECIDED, InvalidUsage, refuse_options
from simswarm.cli.live_setup import (
    ALLOW_PRIVILEGES,
    ON,
    build_live_options,
    check_before_run,
    handle_live_errors,
)
from simswarm.cli.options import (
    FILE,
    JOBS,
    SET,
    build_overrides,
    build_rerun_arguments,
    format_options,
    read_seeds,
)
from simswarm.cli.progress import show_run_progress, show_spinner
from simswarm.cli.state import (
    print_detail,
    print_result,
    print_status,
    print_text,
    put,
    split_message,
    state,
)
from simswarm.cli.variables import ENV, ENV_FILE, redact_overrides
from simswarm.files.userfiles import OptionalOutput, check_outputs, check_writable, make_folder
from simswarm.quoting import format_command, quote

if TYPE_CHECKING:
    from simswarm.live.validate.procedure import Validator
    from simswarm.live.validate.validation import Validation
    from simswarm.scenario.model import Scenario

COLUMNS = ("simulated", "live", "docker")
ALL_COLUMNS = ",".join(COLUMNS)
EXIT_CODES = {True: OK, False: FAILED, None: UNDECIDED}
CALIBRATE = Annotated[
    Path | None,
    typer.Option(
        metavar="OUT.yaml",
        help="Also write a copy of the scenario with what the real runs have measured.",
    ),
]


RUNS = Annotated[
    int, typer.Option(min=1, max=100, metavar="N", help="The number of real runs per column.")
]

VALIDATE_COLUMNS = Annotated[
    str,
    typer.Option(
        metavar="LIST",
        help="The columns to compare, separated by commas: simulated, live (simswarm's nodes "
        "on real engines) and docker (Docker's swarm mode).",
    ),
]

SEEDS = Annotated[
    str | None,
    typer.Option(
        metavar="N|A..B",
        help="Simulate seeds 1 to N, or A to B; new real runs need at least 20. Default: 50, "
        "extended to 200 if a real run isn't predicted.",
    ),
]

BUNDLES = Annotated[
    list[str] | None,
    typer.Option(
        "--bundle",
        metavar="BUNDLE",
        help="Evaluate this saved real run instead of starting new runs. Repeatable.",
    ),
]

OUT = Annotated[
    Path | None, typer.Option(metavar="DIR", help="Save the run bundles in this directory.")
]


@handle_live_errors
def validate(
    file: FILE,
    on: ON = "",
    runs: RUNS = 1,
    columns: VALIDATE_COLUMNS = ALL_COLUMNS,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    seeds: SEEDS = None,
    bundles: BUNDLES = None,
    calibrate: CALIBRATE = None,
    out: OUT = None,
    allow_privileges: ALLOW_PRIVILEGES = False,
    workers: JOBS = None,
) -> None:
    """Check that the simulation predicts real runs of a scenario.

    Runs the scenario in simulation, with simswarm's nodes on real engines, and on Docker's own
    swarm mode, and compares the results.

    Exit codes: 0 all results that could be evaluated were predicted, 1 a result wasn't predicted, 3
    nothing could be evaluated or a run didn't go as written, 6 the real runs were refused.

    Example:
        simswarm validate scenario.yaml --runs 3
        simswarm validate scenario.yaml --calibrate measured.yaml
    """
    from simswarm.cli.show import print_file_warnings
    from simswarm.live.validate.procedure import UnsuitableRuns
    from simswarm.runner.results.bundle import DEFAULT_FOLDER
    from simswarm.runner.support import require_spread, require_supported_scenario
    from simswarm.scenario.loading.load import load_runnable_scenario
    from simswarm.scenario.shipped import find_scenario

    wanted = _read_columns(columns)
    chosen = _choose_seeds(seeds, wanted, has_bundles=bool(bundles))
    real_options = {"--on": bool(on), "--runs": runs > 1, "--allow-privileges": allow_privileges}
    _refuse_unused_options(real_options, wanted, bundles, calibrate)
    settings = build_overrides(set, env, env_file)
    source = find_scenario(file)
    scenario = load_runnable_scenario(source, settings, state.secret_key)
    require_spread(scenario, "validate")
    require_supported_scenario(scenario)
    print_file_warnings(scenario.origin.file_warnings)
    validator = _create_validator(scenario, out or DEFAULT_FOLDER)
    opened = [open_bundle(name) for name in dict.fromkeys(bundles or ())]
    warn_of_other_model_versions(*opened)
    warn_of_stored_passwords(*opened)
    check_outputs({"--calibrate": calibrate}, out)
    if calibrate is not None:
        check_calibration_output(calibrate)
    with OptionalOutput("the bundles") if out is None else nullcontext():
        make_folder(validator.folder)
    arguments = build_rerun_arguments(file, redact_overrides(scenario, set, env, env_file))
    report = _Report(validator, arguments, calibrate)
    try:
        if bundles:
            validator.read_saved_runs(opened, wanted, calibrates=calibrate is not None)
        else:
            options = build_live_options(
                "simswarm", "docker", on, allow_privileges=allow_privileges
            )
            check = partial(check_before_run, file, settings)
            if any(column != "simulated" for column in wanted):  # A real run can't be repeated.
                check_writable(validator.folder / f"{scenario.name}.swrun")
            validator.perform_real_runs(wanted, options, check, runs)
        if "simulated" in wanted:
            validation = validator.simulate_and_evaluate(chosen, workers)
        else:
            validation = validator.evaluate_runs()
        if calibrate is not None:
            written = write_calibration(calibrate, scenario, Path(source), settings, validator.runs)
            report = report._replace(calibration=written)
    except UnsuitableRuns as error:
        raise InvalidUsage(str(error)) from None
    except KeyboardInterrupt:
        if not validator.runs:
            raise
        _report_validation(report._replace(is_interrupted=True), validator.evaluate_runs())
        raise typer.Exit(INTERRUPTED) from None
    _report_validation(report, validation)
    raise typer.Exit(_choose_exit_code(validation, report.calibration))


def _choose_seeds(text: str | None, columns: Sequence[str], *, has_bundles: bool) -> range | None:
    """Parse `--seeds`, and refuse to start real runs that so few seeds couldn't evaluate."""
    from simswarm.live.compare.evaluation import MIN_SEEDS

    if text is None:
        return None
    seeds = read_seeds(text)
    compares_new_runs = set(columns) > {"simulated"} and not has_bundles
    if compares_new_runs and len(seeds) < MIN_SEEDS:
        raise InvalidUsage(
            f"--seeds {text}: a comparison with real runs needs at least {MIN_SEEDS} seeds, "
            f"found {len(seeds)}; use --seeds {MIN_SEEDS}"
        )
    return seeds


def _refuse_unused_options(
    real_options: dict[str, bool],
    columns: Sequence[str],
    bundles: Sequence[str] | None,
    calibrate: Path | None,
) -> None:
    """Refuse options for real runs if no real run will be started or used."""
    if bundles:
        refuse_options("no new real run is started with --bundle", real_options)
    if set(columns) == {"simulated"}:
        unused = {**real_options, "--bundle": bool(bundles), "--calibrate": calibrate}
        refuse_options("--columns simulated does not use real runs", unused)


def _choose_exit_code(validation: Validation, calibration: CalibratedFile | None) -> int:
    if validation.predicted and calibration is not None and not calibration.is_written:
        return UNDECIDED  # Success would tell a script that the calibrated file exists.
    return EXIT_CODES[validation.predicted]


def _read_columns(text: str) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    for name in names:
        if name not in COLUMNS:
            raise InvalidUsage(f"--columns: expected {', '.join(COLUMNS)}; found '{name}'")
    return names


def _create_validator(scenario: Scenario, folder: Path) -> Validator:
    """Return a validator that shows its progress in the terminal."""
    from simswarm.live.validate.procedure import Frontend, Validator

    frontend = Frontend(
        say=print_status,
        say_problem=lambda message, style: print_status(*split_message(message), style=style),
        show_wait=show_spinner,
        show_seeds=show_run_progress,
    )
    return Validator(scenario, folder, frontend)


# ── the report ───────────────────────────────────────────────────────────────────────────────


class _Report(NamedTuple):
    """The facts that the command prints besides the comparison."""

    validator: Validator
    base_arguments: Sequence[str]
    """The arguments that name the scenario and its settings in a further command."""
    calibrated_file: Path | None
    """The value of `--calibrate`."""
    calibration: CalibratedFile | None = None
    is_interrupted: bool = False


def _report_validation(report: _Report, validation: Validation) -> None:
    from simswarm.live.validate.formatting import format_validation_report, format_verdict
    from simswarm.runner.results.changes import format_changes

    validator = report.validator

    def show() -> None:
        put("", *format_validation_report(validation, everything=state.verbose), "")
        for column, why in validator.refused.items():
            print_text(*split_message(f"the column {column} was refused: {why}"))
        for column, why in validator.failures.items():
            print_text(*split_message(f"a run of the column {column} didn't start: {why}"))
        if validation.other_settings:
            print_text(
                "settings that differ", *format_changes(validation.other_settings).splitlines()
            )
        print_text(
            "UNDECIDED  interrupted" if report.is_interrupted else format_verdict(validation)
        )
        if report.calibration:
            show_calibration(report.calibration, len(validator.runs))

    result = validation.to_json() | {
        "refused": validator.refused,
        "not_started": validator.failures,
    }
    result["simulated_bundle"] = None if validator.example is None else str(validator.example)
    if report.calibration:
        result["calibration"] = encode_calibration(report.calibration)
    if report.is_interrupted:
        result |= {"predicted": None, "interrupted": True}
    print_result(result, show)
    _print_next_commands(report, validation)


def _print_next_commands(report: _Report, validation: Validation) -> None:
    """Print the commands to try next."""
    validator = report.validator
    if not validator.runs:
        return
    print_detail()
    paths = [run.path for run in validator.runs]
    saved = [word for path in paths for word in ("--bundle", path)]
    if report.is_interrupted:
        command = format_command("simswarm", "validate", *report.base_arguments, *saved)
        print_detail(f"  evaluate    {command}", wrap=False)
    if validator.example is not None:
        missed = [fact.column for fact in validation.differences if fact.kind == "invariant"]
        missed += [column for failure in validation.failures for column in failure.columns]
        for expectation in validation.expectations:
            missed += [
                column for column, cell in expectation.real.items() if cell.predicted is False
            ]
        shown = [run.path for run in validator.runs if run.column in missed] or paths
        print_detail(
            f"  view        simswarm view {quote(str(validator.example))} {quote(shown[-1])}",
            wrap=False,
        )
    output = str(report.calibrated_file or _choose_calibrated_file_name())
    is_overloaded = any(run.is_overloaded for run in validator.runs)
    if report.calibration is None and not (validation.other_settings or is_overloaded):
        command = format_command(
            "simswarm", "validate", *report.base_arguments, *saved, "--calibrate", output
        )
        print_detail(f"  measure     {command}", wrap=False)
    elif (file := report.calibration) and file.is_written and not file.unreproduced:
        options = format_options({"--set": list(file.options)})
        command = format_command("simswarm", "validate", output, *options)
        print_detail(f"  next        {command}", wrap=False)


def _choose_calibrated_file_name() -> str:
    """Return an unused file name for the calibrated scenario, such as `measured.yaml`."""
    name = "measured.yaml"
    number = 1
    while os.path.lexists(name):
        number += 1
        name = f"measured-{number}.yaml"
    return name
