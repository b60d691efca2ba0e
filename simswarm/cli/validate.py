"""`simswarm validate`: does the simulation of a scenario predict its real runs?

    check each column ──> real runs, one at a time ──> seeds, as it really ran ──> the table

Nothing is simulated during a real run, which would slow it down. Each real run has a state folder
of its own beside those of `live`, so `live down --all` finds what a killed command has left.

Not here: judging (`live/validate/`).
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
from simswarm.cli.live import ALLOW_PRIVILEGES, ON, check_before_run, live, live_options
from simswarm.cli.outputs import save_run
from simswarm.cli.progress import activity, counted_runs, simulated_time
from simswarm.cli.run import FILE, SET, overrides, repeat_arguments
from simswarm.cli.state import put, put_detail, put_result, put_text, say, split_message, state
from simswarm.cli.sweep import JOBS, read_seeds
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.extras import needed_by
from simswarm.files.userfiles import ByProduct, check_outputs, make_folder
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
EXITS = {True: OK, False: FAILED, None: UNDECIDED}
CALIBRATE = Annotated[
    Path | None,
    typer.Option(
        metavar="OUT.yaml", help="Also write a copy of the scenario with the real runs' times."
    ),
]


@dataclass
class _Findings:
    """Everything that one call has found so far."""

    scenario: Scenario
    folder: Path
    """For the bundles."""
    calibrated_file: Path | None
    """The value of `--calibrate`."""
    mark: str = field(default_factory=lambda: os.urandom(3).hex())
    """Tells this call's bundles and swarms from those of others."""
    runs: list[RealRun] = field(default_factory=list)
    samples: list[Sample] = field(default_factory=list)
    refused: dict[RealColumn, str] = field(default_factory=dict)
    failures: dict[RealColumn, str] = field(default_factory=dict)
    """The columns in which a run couldn't be started."""
    example: Path | None = None
    """The bundle of one simulated run."""
    calibration: Calibration | None = None

    def bundle(self, suffix: str) -> Path:
        return self.folder / f"{self.scenario.name}-{self.mark}-{suffix}.swrun"

    def judged(self) -> Validation:
        from simswarm.live.validate.validation import judge, simulated_scenario

        scenario = simulated_scenario(self.scenario, self.runs)
        return judge(scenario, self.samples, self.runs, self.failures)


@live
def validate(
    file: FILE,
    on: ON = "",
    runs: Annotated[int, typer.Option(min=1, max=100, help="Real runs in each column.")] = 1,
    columns: Annotated[str, typer.Option(help="The columns, with commas.")] = ",".join(COLUMNS),
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    seeds: Annotated[
        str | None, typer.Option(help="A..B; default: 1..50, and 1..200 after a miss.")
    ] = None,
    bundles: Annotated[
        list[str] | None,
        typer.Option("--bundle", help="Judge this saved real run, and start none; repeatable."),
    ] = None,
    calibrate: CALIBRATE = None,
    out: Annotated[Path | None, typer.Option(help="Folder of the bundles.")] = None,
    allow_privileges: ALLOW_PRIVILEGES = False,
    workers: JOBS = None,
) -> None:
    """Run a scenario simulated, live and on Docker's own swarm: was it predicted?

    Exit code 0: all that could be judged was predicted; 1: not predicted; 3: nothing could be
    judged; 6: refused.
    """
    from simswarm.cli.show import warn_of_files
    from simswarm.runner.results.bundle import DEFAULT_FOLDER
    from simswarm.runner.runner import require_swarm
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    wanted, chosen = _read_columns(columns), read_seeds(seeds)
    real_options = {"--on": bool(on), "--runs": runs > 1, "--allow-privileges": allow_privileges}
    if bundles:
        refuse_options("--bundle starts no real run", real_options)
    if {*wanted} == {"simulated"}:
        unused = {**real_options, "--bundle": bool(bundles), "--calibrate": calibrate}
        refuse_options("--columns simulated uses no real run", unused)
    settings = overrides(set, env, env_file)
    scenario = load_scenario(find_scenario(file), settings, runnable=True)
    require_swarm(scenario)
    warn_of_files(scenario.origin.file_warnings)
    found = _Findings(scenario, out or DEFAULT_FOLDER, calibrate)
    opened = [open_bundle(name) for name in dict.fromkeys(bundles or ())]
    check_outputs({"--calibrate": calibrate}, out)
    if calibrate is not None:
        check_calibration_output(calibrate)
    with ByProduct("the bundles") if out is None else nullcontext():
        make_folder(found.folder)
    asked = repeat_arguments(file, set, env, env_file)
    try:
        if bundles:
            found.runs = _saved_runs(opened, wanted, scenario, calibrates=calibrate is not None)
        else:
            options = live_options("simswarm", "docker", on, allow_privileges=allow_privileges)
            _play_all(found, _check_columns(found, file, settings, wanted, options), runs)
        validation = _simulate(found, chosen, workers) if "simulated" in wanted else found.judged()
        if calibrate is not None:
            found.calibration = write_calibration(calibrate, scenario, found.runs)
    except KeyboardInterrupt:
        if not found.runs:
            raise
        _report(found, found.judged(), asked, is_interrupted=True)
        raise typer.Exit(INTERRUPTED) from None
    _report(found, validation, asked, is_interrupted=False)
    raise typer.Exit(_choose_exit_code(validation, found.calibration))


def _choose_exit_code(validation: Validation, calibration: Calibration | None) -> int:
    if validation.predicted and calibration is not None and not calibration.changes:
        return UNDECIDED  # Success would tell a script that the calibrated file exists.
    return EXITS[validation.predicted]


def _read_columns(text: str) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    for name in names:
        if name not in COLUMNS:
            raise InvalidUsage(f"--columns: there is no '{name}'; there are {', '.join(COLUMNS)}")
    return names


def _saved_runs(
    bundles: Sequence[Bundle], wanted: Sequence[str], scenario: Scenario, *, calibrates: bool
) -> list[RealRun]:
    """Read the bundles of the wanted columns, and compare their scenarios with the given one."""
    from simswarm.live.compare.scenarios import compare_scenarios
    from simswarm.live.validate.runs import read_real_run
    from simswarm.runner.results.changes import list_changes

    found = []
    for bundle in {bundle.path.resolve(): bundle for bundle in bundles}.values():
        run, changes = read_real_run(bundle), compare_scenarios(bundle, scenario)
        sources = bundle.path.name, "the scenario"
        settings = tuple(change.describe(*sources) for change in changes.settings)
        for key, noun in (("events", "events"), ("expect", "expectations")):
            if any(change.path[0] == key for change in changes.settings):
                raise InvalidUsage(
                    f"{bundle.path} is a run of a scenario with other {noun}; leave out --bundle "
                    f"to run this scenario\n{list_changes(settings)}"
                )
        if calibrates and any(
            change.path[0] not in ("nemesis", "until") for change in changes.settings
        ):
            raise InvalidUsage(
                f"{bundle.path} is a run of another stack or cluster, so --calibrate can't use its "
                f"times; name the scenario that it ran\n{list_changes(settings)}"
            )
        if estimates := [change.describe(*sources) for change in changes.estimates]:
            say(
                "the simulation uses the scenario's estimates of times:",
                *list_changes(estimates).splitlines(),
            )
        found.append(replace(run, other_settings=settings))
    if not (selected := [run for run in found if run.column in wanted]):
        raise InvalidUsage(f"--columns excludes every --bundle; add the column {found[0].column}")
    return selected


# ── real runs ────────────────────────────────────────────────────────────────────────────────


def _check_columns(
    found: _Findings,
    file: str,
    settings: dict[str, Any],
    wanted: Sequence[str],
    options: LiveOptions,
) -> dict[RealColumn, tuple[Scenario, LiveOptions]]:
    """Return the real columns that can run the scenario, each with what it runs.

    Raises:
        Unavailable: there is no engine, or all real columns are refused.
    """
    from simswarm.live.validate.runs import REAL_COLUMNS

    if any(column in wanted for column in REAL_COLUMNS):
        # Report a missing extra once, and before anything is simulated.
        with needed_by("simswarm validate"):
            import_module("simswarm.live.hosts.start")
    accepted: dict[RealColumn, tuple[Scenario, LiveOptions]] = {}
    texts: dict[str, None] = {}
    for column in (one for one in REAL_COLUMNS if one in wanted):
        own = options._replace(kind="docker" if column == "docker" else "simswarm")
        scenario, problems = check_before_run(file, settings, own)
        texts |= dict.fromkeys(problem.text() for problem in problems)
        if errors := [problem.message for problem in problems if problem.is_error]:
            found.refused[column] = "; ".join(dict.fromkeys(errors))
        else:
            accepted[column] = scenario, own
    for text in texts:
        say(*text.splitlines())
    if found.refused and not accepted:
        raise Unavailable(_listed(found.refused))
    for column, why in found.refused.items():
        say(*split_message(f"the column {column} is left out: {why}"), style="yellow")
    return accepted


def _listed(reasons: dict[RealColumn, str]) -> str:
    if len(set(reasons.values())) == 1:
        return next(iter(reasons.values()))
    return "; ".join(f"{column}: {why}" for column, why in reasons.items())


def _play_all(
    found: _Findings, columns: dict[RealColumn, tuple[Scenario, LiveOptions]], count: int
) -> None:
    """Play the real runs. The columns take turns, so that other load on the machine hits both.

    Raises:
        Unavailable: not a single run could be started.
    """
    from simswarm.report.story import span
    from simswarm.runner.runner import play

    if not columns:
        return
    with activity("simulating it once"):
        lasts = round(play(found.scenario, digest=False).result["simulated_seconds"] * 1e9)
    total = count * len(columns)
    say(
        f"{found.scenario.name}: {plural(total, 'real run')} of about {span(lasts)}, in all "
        f"{span(total * lasts)} plus the time to start and remove the hosts of each",
        style="bold",
    )
    for number in range(1, count + 1):
        for column, (scenario, options) in columns.items():
            say(f"{column}, run {number} of {count}")
            try:
                _play(found, scenario, options, f"{column}-{number}")
            except ScenarioError:
                raise
            except SimswarmError as error:
                found.failures[column] = error.message
                say(*split_message(f"  it didn't start: {error.message}"), style="bold red")
    if not found.runs:
        raise Unavailable(_listed(found.failures))


def _play(found: _Findings, scenario: Scenario, options: LiveOptions, name: str) -> None:
    from simswarm.live.runner import InterruptedRun
    from simswarm.live.session import play_live
    from simswarm.live.supervisor.state import StateFolder

    folder = StateFolder(f"validate-{found.mark}-{name}")
    try:
        with simulated_time("ran") as progress:
            done = play_live(scenario, folder, options, _say_indented, progress=progress)
    except InterruptedRun as interrupted:
        _keep(found, interrupted.run, options, name)
        raise
    _keep(found, done, options, name)


def _keep(found: _Findings, done: Run, options: LiveOptions, name: str) -> None:
    from simswarm.live.validate.runs import read_real_run
    from simswarm.runner.results.bundle import Bundle

    load = None if options.on else round(os.getloadavg()[0] / (os.cpu_count() or 1), 1)
    path = save_run(done, found.bundle(name), live=True, load=load)
    found.runs.append(read_real_run(Bundle(path)))
    say(f"  {done.verdict}{f' ({done.why_undecided})' if done.why_undecided else ''}: {path}")


def _say_indented(text: str) -> None:
    say(f"  {text}")


# ── the simulated column ─────────────────────────────────────────────────────────────────────


def _simulate(found: _Findings, seeds: Sequence[int] | None, workers: int | None) -> Validation:
    """Simulate the scenario as it really ran, and judge the real runs."""
    from simswarm.live.validate.runs import simulate
    from simswarm.live.validate.validation import FIRST_SEEDS, MORE_SEEDS, simulated_scenario
    from simswarm.runner.executor import process_pool
    from simswarm.runner.runner import play
    from simswarm.scenario.loading.write import lock

    scenario = simulated_scenario(found.scenario, found.runs)
    if found.runs:
        with ByProduct("the bundle of a simulated run"):
            found.example = play(scenario, views=True).save(found.bundle("simulated"))
    with process_pool(workers) as pool:
        for batch in (FIRST_SEEDS, MORE_SEEDS) if seeds is None else (seeds,):
            more = " more, to tell a miss from chance" if found.samples else ""
            say(f"simulating {plural(len(batch), 'seed')}{more}")
            with counted_runs() as show:
                for done, sample in enumerate(simulate(lock(scenario), batch, pool), 1):
                    found.samples.append(sample)
                    show(done, len(batch))
            with activity("comparing"):
                validation = found.judged()
            if validation.predicted is not False:
                break
    return validation


# ── the report ───────────────────────────────────────────────────────────────────────────────


def _report(
    found: _Findings, validation: Validation, asked: Sequence[str], *, is_interrupted: bool
) -> None:
    from simswarm.live.validate.showing import lines, verdict
    from simswarm.runner.results.changes import list_changes

    def show() -> None:
        put("")
        for line in lines(validation, everything=state.verbose):
            put(line)
        put("")
        for column, why in found.refused.items():
            put_text(*split_message(f"the column {column} was refused: {why}"))
        for column, why in found.failures.items():
            put_text(*split_message(f"a run of the column {column} didn't start: {why}"))
        if validation.other_settings:
            put_text("settings that differ", *list_changes(validation.other_settings).splitlines())
        put_text("UNDECIDED  interrupted" if is_interrupted else verdict(validation))
        if found.calibration and found.calibrated_file:
            show_calibration(found.calibration, found.calibrated_file, len(found.runs))

    answer = validation.to_json() | {"refused": found.refused, "not_started": found.failures}
    answer["simulated_bundle"] = None if found.example is None else str(found.example)
    if found.calibration and found.calibrated_file:
        answer["calibration"] = encode_calibration(found.calibration, found.calibrated_file)
    if is_interrupted:
        answer |= {"predicted": None, "interrupted": True}
    put_result(answer, show)
    _suggest(found, validation, asked, is_interrupted=is_interrupted)


def _suggest(
    found: _Findings, validation: Validation, asked: Sequence[str], *, is_interrupted: bool
) -> None:
    """Print the commands to try next."""
    if not found.runs:
        return
    put_detail()
    paths = [run.path for run in found.runs]
    saved = [word for path in paths for word in ("--bundle", path)]
    if is_interrupted:
        put_detail(f"  judge them  simswarm validate {shlex.join([*asked, *saved])}", wrap=False)
    if found.example is not None:
        missed = [fact.column for fact in validation.differences if fact.decides]
        for one in validation.expectations:
            missed += [column for column, cell in one.real.items() if cell.predicted is False]
        shown = [run.path for run in found.runs if run.column in missed] or paths
        put_detail(
            f"  see it      simswarm view {shlex.join([str(found.example), shown[-1]])}", wrap=False
        )
    output = str(found.calibrated_file or _name_calibrated_file())
    if found.calibration is None and not validation.other_settings:
        arguments = shlex.join([*asked, *saved, "--calibrate", output])
        put_detail(f"  measure     simswarm validate {arguments}", wrap=False)
    elif found.calibration and found.calibration.changes:
        put_detail(f"  next        simswarm validate {shlex.quote(output)}", wrap=False)


def _name_calibrated_file() -> str:
    """Return an unused name: the validated scenario may itself be `measured.yaml`."""
    name, number = "measured.yaml", 1
    while os.path.lexists(name):
        number += 1
        name = f"measured-{number}.yaml"
    return name
