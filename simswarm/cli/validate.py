"""`simswarm validate`: checks whether the simulation of a scenario predicts its real runs.

    check each column ──> real runs, one at a time ──> simulate many seeds ──> compare

A column is one way to run the scenario: simulated, live, or on Docker's swarm mode. Nothing is
simulated during a real run, because that would slow the run down. Each real run has its own state
directory next to those of `live`, so `live down --all` can clean up after a killed command.

The comparison is implemented in `live/validate/`.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import open_bundle
from simswarm.cli.calibration import (
    check_calibration_output,
    encode_calibration,
    show_calibration,
    write_calibration,
)
from simswarm.cli.exits import FAILED, INTERRUPTED, OK, UNDECIDED, InvalidUsage, refuse_options
from simswarm.cli.live import ALLOW_PRIVILEGES, ON, build_live_options, check_before_run, live
from simswarm.cli.outputs import save_run
from simswarm.cli.progress import show_run_progress, show_simulation_progress, show_spinner
from simswarm.cli.run import FILE, SET, build_overrides, build_rerun_arguments
from simswarm.cli.state import (
    print_detail,
    print_result,
    print_status,
    print_text,
    put,
    split_message,
    state,
)
from simswarm.cli.sweep import JOBS, read_seeds
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.extras import needed_by
from simswarm.files.userfiles import OptionalOutput, check_outputs, make_folder
from simswarm.swarm.base.errors import ScenarioError, SimswarmError, Unavailable
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.live.options import LiveOptions
    from simswarm.live.validate.calibration import Calibration
    from simswarm.live.validate.runs import RealColumn, RealRun, Sample
    from simswarm.live.validate.validation import Validation
    from simswarm.runner.results.bundle import Bundle
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario

COLUMNS = ("simulated", "live", "docker")
ALL_COLUMNS = ",".join(COLUMNS)
EXIT_CODES = {True: OK, False: FAILED, None: UNDECIDED}
CALIBRATE = Annotated[
    Path | None,
    typer.Option(
        metavar="OUT.yaml",
        help="Also write a copy of the scenario that uses the times measured in the real runs.",
    ),
]


@dataclass
class _CollectedResults:
    """The runs and results that one invocation of `validate` has collected so far."""

    scenario: Scenario
    folder: Path
    """The directory in which the bundles are saved."""
    calibrated_file: Path | None
    """The value of `--calibrate`."""
    mark: str = field(default_factory=lambda: os.urandom(3).hex())
    """A random ID that makes the names of this invocation's bundles and swarms unique."""
    runs: list[RealRun] = field(default_factory=list)
    samples: list[Sample] = field(default_factory=list)
    refused: dict[RealColumn, str] = field(default_factory=dict)
    failures: dict[RealColumn, str] = field(default_factory=dict)
    """The backends (columns of the comparison table) on which a run could not be started."""
    example: Path | None = None
    """The bundle of one simulated run."""
    calibration: Calibration | None = None

    def get_bundle_path(self, suffix: str) -> Path:
        return self.folder / f"{self.scenario.name}-{self.mark}-{suffix}.swrun"

    def evaluate_runs(self) -> Validation:
        from simswarm.live.validate.validation import build_simulated_scenario, evaluate

        scenario = build_simulated_scenario(self.scenario, self.runs)
        return evaluate(scenario, self.samples, self.runs, self.failures)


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
        metavar="A..B",
        help="The seeds to simulate. Default: 1..50, extended to 1..200 if a real run isn't "
        "predicted.",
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


@live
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
    nothing could be evaluated, 6 the real runs were refused.

    Example:
        simswarm validate scenario.yaml --runs 3
        simswarm validate scenario.yaml --calibrate measured.yaml
    """
    from simswarm.cli.show import print_file_warnings
    from simswarm.runner.results.bundle import DEFAULT_FOLDER
    from simswarm.runner.runner import require_supported_scenario
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    wanted, chosen = _read_columns(columns), read_seeds(seeds)
    real_options = {"--on": bool(on), "--runs": runs > 1, "--allow-privileges": allow_privileges}
    _refuse_unused_options(real_options, wanted, bundles, calibrate)
    settings = build_overrides(set, env, env_file)
    scenario = load_scenario(find_scenario(file), settings, runnable=True)
    require_supported_scenario(scenario)
    print_file_warnings(scenario.origin.file_warnings)
    collected = _CollectedResults(scenario, out or DEFAULT_FOLDER, calibrate)
    opened = [open_bundle(name) for name in dict.fromkeys(bundles or ())]
    check_outputs({"--calibrate": calibrate}, out)
    if calibrate is not None:
        check_calibration_output(calibrate)
    with OptionalOutput("the bundles") if out is None else nullcontext():
        make_folder(collected.folder)
    base_arguments = build_rerun_arguments(file, set, env, env_file)
    try:
        if bundles:
            collected.runs = _read_saved_runs(
                opened, wanted, scenario, calibrates=calibrate is not None
            )
        else:
            options = build_live_options(
                "simswarm", "docker", on, allow_privileges=allow_privileges
            )
            accepted = _check_columns(collected, file, settings, wanted, options)
            _perform_real_runs(collected, accepted, runs)
        if "simulated" in wanted:
            validation = _simulate_and_evaluate(collected, chosen, workers)
        else:
            validation = collected.evaluate_runs()
        if calibrate is not None:
            collected.calibration = write_calibration(calibrate, scenario, collected.runs)
    except KeyboardInterrupt:
        if not collected.runs:
            raise
        _report_validation(
            collected, collected.evaluate_runs(), base_arguments, is_interrupted=True
        )
        raise typer.Exit(INTERRUPTED) from None
    _report_validation(collected, validation, base_arguments, is_interrupted=False)
    raise typer.Exit(_choose_exit_code(validation, collected.calibration))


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


def _choose_exit_code(validation: Validation, calibration: Calibration | None) -> int:
    if validation.predicted and calibration is not None and not calibration.changes:
        return UNDECIDED  # Success would tell a script that the calibrated file exists.
    return EXIT_CODES[validation.predicted]


def _read_columns(text: str) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    for name in names:
        if name not in COLUMNS:
            raise InvalidUsage(f"--columns: expected {', '.join(COLUMNS)}; found '{name}'")
    return names


def _read_saved_runs(
    bundles: Sequence[Bundle],
    selected_columns: Sequence[str],
    scenario: Scenario,
    *,
    calibrates: bool,
) -> list[RealRun]:
    """Read the saved real runs of the selected backends.

    The scenario of each run is compared with `scenario`.
    """
    from simswarm.live.compare.scenarios import compare_scenarios
    from simswarm.live.validate.runs import read_real_run
    from simswarm.runner.results.changes import format_changes

    collected = []
    for bundle in {bundle.path.resolve(): bundle for bundle in bundles}.values():
        run, changes = read_real_run(bundle), compare_scenarios(bundle, scenario)
        sources = bundle.path.name, "the scenario"
        settings = tuple(change.describe(*sources) for change in changes.settings)
        for key, noun in (("events", "events"), ("expect", "expectations")):
            if any(change.path[0] == key for change in changes.settings):
                raise InvalidUsage(
                    f"{bundle.path} is a run of a scenario with other {noun}; leave out --bundle "
                    f"to run this scenario\n{format_changes(settings)}"
                )
        if calibrates and any(
            change.path[0] not in ("nemesis", "until") for change in changes.settings
        ):
            raise InvalidUsage(
                f"{bundle.path} is a run of another stack or cluster, so --calibrate can't use its "
                f"times; name the scenario that it ran\n{format_changes(settings)}"
            )
        if estimates := [change.describe(*sources) for change in changes.estimates]:
            print_status(
                "the simulation uses the scenario's time estimates:",
                *format_changes(estimates).splitlines(),
            )
        collected.append(replace(run, other_settings=settings))
    if not (selected := [run for run in collected if run.column in selected_columns]):
        raise InvalidUsage(
            f"--columns excludes every --bundle; add the column {collected[0].column}"
        )
    return selected


# ── real runs ────────────────────────────────────────────────────────────────────────────────


def _check_columns(
    collected: _CollectedResults,
    file: str,
    settings: dict[str, Any],
    selected_columns: Sequence[str],
    options: LiveOptions,
) -> dict[RealColumn, tuple[Scenario, LiveOptions]]:
    """Return the selected real backends that can run the scenario.

    Each backend (`live` or `docker`) comes with its scenario and options.

    Raises:
        Unavailable: there is no engine, or all real columns are refused.
    """
    from simswarm.live.validate.runs import REAL_COLUMNS

    if any(column in selected_columns for column in REAL_COLUMNS):
        # Report a missing extra once, and before anything is simulated.
        with needed_by("simswarm validate"):
            import_module("simswarm.live.hosts.start")
    accepted: dict[RealColumn, tuple[Scenario, LiveOptions]] = {}
    texts: dict[str, None] = {}
    for column in (name for name in REAL_COLUMNS if name in selected_columns):
        own = options._replace(kind="docker" if column == "docker" else "simswarm")
        scenario, problems = check_before_run(file, settings, own)
        texts |= dict.fromkeys(problem.text() for problem in problems)
        if errors := [problem.message for problem in problems if problem.is_error]:
            collected.refused[column] = "; ".join(dict.fromkeys(errors))
        else:
            accepted[column] = scenario, own
    for text in texts:
        print_status(*text.splitlines())
    if collected.refused and not accepted:
        raise Unavailable(_format_reasons(collected.refused))
    for column, why in collected.refused.items():
        print_status(*split_message(f"the column {column} is skipped: {why}"), style="yellow")
    return accepted


def _format_reasons(reasons: dict[RealColumn, str]) -> str:
    if len(set(reasons.values())) == 1:
        return next(iter(reasons.values()))
    return "\n".join(f"{column}: {why}" for column, why in reasons.items())


def _perform_real_runs(
    collected: _CollectedResults,
    columns: dict[RealColumn, tuple[Scenario, LiveOptions]],
    count: int,
) -> None:
    """Run the scenario on the real backends.

    The runs alternate between the backends, so that background load affects both equally.

    Raises:
        Unavailable: not a single run could be started.
    """
    if not columns:
        return  # Before the imports, because simulating doesn't need the `live` extra.

    from simswarm.live.hosts.image import ImageBuildFailed
    from simswarm.report.story import format_span
    from simswarm.runner.runner import play

    with show_spinner("simulating it once"):
        lasts = round(play(collected.scenario, digest=False).result["simulated_seconds"] * 1e9)
    total = count * len(columns)
    print_status(
        f"{collected.scenario.name}: {plural(total, 'real run')} of about {format_span(lasts)}, "
        "in total "
        f"{format_span(total * lasts)} plus the time to start and remove each run's hosts",
        style="bold",
    )
    for number in range(1, count + 1):
        for column, (scenario, options) in columns.items():
            print_status(f"{column}, run {number} of {count}")
            try:
                _perform_real_run(collected, scenario, options, f"{column}-{number}")
            except ScenarioError:
                raise
            except SimswarmError as error:
                if isinstance(error, ImageBuildFailed) and not collected.runs:
                    raise  # All runs use the same image, so each would repeat the slow build.
                collected.failures[column] = error.message
                print_status(
                    *split_message(f"  failed to start: {error.message}"), style="bold red"
                )
    if not collected.runs:
        raise Unavailable(_format_reasons(collected.failures))


def _perform_real_run(
    collected: _CollectedResults, scenario: Scenario, options: LiveOptions, name: str
) -> None:
    from simswarm.live.runner import InterruptedRun
    from simswarm.live.session import run_live
    from simswarm.live.supervisor.state import StateFolder

    folder = StateFolder(f"validate-{collected.mark}-{name}")
    try:
        with show_simulation_progress("ran") as progress:
            done = run_live(scenario, folder, options, _print_indented, progress=progress)
    except InterruptedRun as interrupted:
        _save_real_run(collected, interrupted.run, options, name)
        raise
    _save_real_run(collected, done, options, name)


def _save_real_run(
    collected: _CollectedResults, done: Run, options: LiveOptions, name: str
) -> None:
    from simswarm.live.validate.runs import read_real_run
    from simswarm.runner.results.bundle import Bundle

    load = None if options.on else round(os.getloadavg()[0] / (os.cpu_count() or 1), 1)
    path = save_run(done, collected.get_bundle_path(name), live=True, load=load)
    collected.runs.append(read_real_run(Bundle(path)))
    print_status(
        f"  {done.verdict}{f' ({done.why_undecided})' if done.why_undecided else ''}: {path}"
    )


def _print_indented(text: str) -> None:
    print_status(f"  {text}")


# ── the simulated column ─────────────────────────────────────────────────────────────────────


def _simulate_and_evaluate(
    collected: _CollectedResults, seeds: Sequence[int] | None, workers: int | None
) -> Validation:
    """Simulate the scenario of the real runs, and compare those runs with the simulated results."""
    from simswarm.live.validate.runs import simulate
    from simswarm.live.validate.validation import FIRST_SEEDS, MORE_SEEDS, build_simulated_scenario
    from simswarm.runner.executor import create_process_pool
    from simswarm.runner.runner import play
    from simswarm.scenario.loading.write import format_locked_scenario

    scenario = build_simulated_scenario(collected.scenario, collected.runs)
    if collected.runs:
        with OptionalOutput("the bundle of a simulated run"):
            collected.example = play(scenario, views=True).save(
                collected.get_bundle_path("simulated")
            )
    with create_process_pool(workers) as pool:
        for batch in (FIRST_SEEDS, MORE_SEEDS) if seeds is None else (seeds,):
            more = " more, to rule out a statistical outlier" if collected.samples else ""
            print_status(f"simulating {plural(len(batch), 'seed')}{more}")
            with show_run_progress() as show:
                for done, sample in enumerate(
                    simulate(format_locked_scenario(scenario), batch, pool), 1
                ):
                    collected.samples.append(sample)
                    show(done, len(batch))
            with show_spinner("comparing"):
                validation = collected.evaluate_runs()
            if validation.predicted is not False:
                break
    return validation


# ── the report ───────────────────────────────────────────────────────────────────────────────


def _report_validation(
    collected: _CollectedResults,
    validation: Validation,
    base_arguments: Sequence[str],
    *,
    is_interrupted: bool,
) -> None:
    from simswarm.live.validate.formatting import format_validation_report, format_verdict
    from simswarm.runner.results.changes import format_changes

    def show() -> None:
        put("")
        for line in format_validation_report(validation, everything=state.verbose):
            put(line)
        put("")
        for column, why in collected.refused.items():
            print_text(*split_message(f"the column {column} was refused: {why}"))
        for column, why in collected.failures.items():
            print_text(*split_message(f"a run of the column {column} didn't start: {why}"))
        if validation.other_settings:
            print_text(
                "settings that differ", *format_changes(validation.other_settings).splitlines()
            )
        print_text("UNDECIDED  interrupted" if is_interrupted else format_verdict(validation))
        if collected.calibration and collected.calibrated_file:
            show_calibration(collected.calibration, collected.calibrated_file, len(collected.runs))

    result = validation.to_json() | {
        "refused": collected.refused,
        "not_started": collected.failures,
    }
    result["simulated_bundle"] = None if collected.example is None else str(collected.example)
    if collected.calibration and collected.calibrated_file:
        result["calibration"] = encode_calibration(collected.calibration, collected.calibrated_file)
    if is_interrupted:
        result |= {"predicted": None, "interrupted": True}
    print_result(result, show)
    _print_next_commands(collected, validation, base_arguments, is_interrupted=is_interrupted)


def _print_next_commands(
    collected: _CollectedResults,
    validation: Validation,
    base_arguments: Sequence[str],
    *,
    is_interrupted: bool,
) -> None:
    """Print the commands to try next."""
    if not collected.runs:
        return
    print_detail()
    paths = [run.path for run in collected.runs]
    saved = [word for path in paths for word in ("--bundle", path)]
    if is_interrupted:
        print_detail(
            f"  evaluate    simswarm validate {shlex.join([*base_arguments, *saved])}", wrap=False
        )
    if collected.example is not None:
        missed = [fact.column for fact in validation.differences if fact.decides]
        for expectation in validation.expectations:
            missed += [
                column for column, cell in expectation.real.items() if cell.predicted is False
            ]
        shown = [run.path for run in collected.runs if run.column in missed] or paths
        print_detail(
            f"  view        simswarm view {shlex.join([str(collected.example), shown[-1]])}",
            wrap=False,
        )
    output = str(collected.calibrated_file or _choose_calibrated_file_name())
    if collected.calibration is None and not validation.other_settings:
        arguments = shlex.join([*base_arguments, *saved, "--calibrate", output])
        print_detail(f"  measure     simswarm validate {arguments}", wrap=False)
    elif collected.calibration and collected.calibration.changes:
        print_detail(f"  next        simswarm validate {shlex.quote(output)}", wrap=False)


def _choose_calibrated_file_name() -> str:
    """Return an unused file name for the calibrated scenario, such as `measured.yaml`."""
    name, number = "measured.yaml", 1
    while os.path.lexists(name):
        number += 1
        name = f"measured-{number}.yaml"
    return name
