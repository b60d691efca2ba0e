"""`simswarm run`: one run, its story, its verdict, its bundle."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import NOT_DETERMINISTIC, VERDICTS, InvalidUsage, RunCrashed, guarded
from simswarm.cli.latest import remember_run
from simswarm.cli.progress import activity, simulated_time
from simswarm.cli.state import put_detail, say, state
from simswarm.cli.variables import (
    ENV,
    ENV_FILE,
    variable_settings,
    without_secrets,
)
from simswarm.files.userfiles import ByProduct, check_outputs, check_writable, make_folder

if TYPE_CHECKING:
    from simswarm.hunt.determinism import Difference
    from simswarm.runner.results.run import Run
    from simswarm.runner.runner import Progress, ScenarioRunner
    from simswarm.scenario.model import Scenario

FILE = Annotated[str, typer.Argument(help="A scenario file, or the name of a shipped scenario.")]
NO_OPTIONS: Mapping[str, object] = {}
SET = Annotated[
    list[str] | None, typer.Option("--set", help="PATH=VALUE, such as cluster.managers=5.")
]
PREDICT = Annotated[
    bool, typer.Option("--predict", help="Stop before each turning point and wait for a key.")
]


@guarded
def run(
    file: FILE,
    seed: Annotated[int | None, typer.Option(help="Instead of the scenario's own.", min=0)] = None,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    until: Annotated[str | None, typer.Option(help="Where to end, such as 90s.")] = None,
    out: Annotated[Path | None, typer.Option(help="Folder of the bundle.")] = None,
    trace: Annotated[Path | None, typer.Option(help="Write the trace here, as NDJSON.")] = None,
    verify: Annotated[
        bool, typer.Option("--verify", help="Run again in a second process and compare.")
    ] = False,
    fork_at: Annotated[
        str | None, typer.Option("--fork-at", help="The moment of a what-if, such as 29s.")
    ] = None,
    with_: Annotated[
        list[str] | None,
        typer.Option("--with", help="What happens then: 'crash: m1', 'scale: {web: 3}'."),
    ] = None,
    predict: PREDICT = False,
) -> None:
    """Run a scenario once: story, verdict, run bundle."""
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    given = overrides(set, env, env_file)
    scenario = load_scenario(find_scenario(file), given, runnable=True)
    meta: dict[str, Any] = {"settings": without_secrets(set, None)[0]}
    if fork_at is not None:
        from simswarm.runner.fork import forked

        scenario = forked(scenario, duration_option(fork_at, "--fork-at"), with_ or [], seed)
        meta["fork"] = {"at": fork_at, "with": with_ or []}
    elif with_:
        raise InvalidUsage("--with needs --fork-at, the time at which it happens")
    end = None if until is None else duration_option(until, "--until")
    _prepare_output(out, trace)
    options = {"--until": until, "--fork-at": fork_at, "--with": with_}
    asked = repeat_arguments(file, set, env, env_file, options)
    try:
        done = perform(scenario, seed, end, predict=predict, verify=verify)
        again = _compare_again(done) if verify else None
    except Stopped as stopped:
        report(stopped.run, asked, out, meta, trace=trace)
        raise
    report(done, asked, out, meta, trace=trace, predict=predict)
    if again is not None:
        put_detail(f"NOT DETERMINISTIC: step {again.step}")
        put_detail(f"  here       {again.mine}", wrap=False)
        put_detail(f"  elsewhere  {again.other}", wrap=False)
        raise typer.Exit(NOT_DETERMINISTIC)
    raise typer.Exit(exit_code(done))


def exit_code(done: Run) -> int:
    """Return the exit code of a finished run."""
    return NOT_DETERMINISTIC if done.misses_recorded_digest else VERDICTS[done.verdict]


def _compare_again(done: Run) -> Difference | None:
    """Run again in a second process, and return the first step that differs."""
    from simswarm.hunt.determinism import check_again

    try:
        with activity("running it again in a second process"):
            again = check_again(done, done.lock())
    except KeyboardInterrupt:
        raise Stopped(done) from None
    if again is None:
        put_detail(f"  identical in a second process: {done.digest}")
    return again


def repeat_arguments(
    file: str,
    set: Sequence[str] | None,
    env: Sequence[str] | None = None,
    env_files: Sequence[Path] | None = None,
    others: Mapping[str, object] = NO_OPTIONS,
) -> list[str]:
    """Return the arguments that repeat a run, without the values of secrets."""
    words = [file]
    settings, variables = without_secrets(set, env)
    options = {"--set": settings, "--env-file": env_files, "--env": variables, **others}
    for flag, value in options.items():
        values = value if isinstance(value, list) else [] if value is None else [value]
        words += [word for one in values for word in (flag, str(one))]
    return words


def check_run_outputs(out: Path | None, trace: Path | None) -> None:
    """Refuse values of `--out` and `--trace` that collide with an input or with the bundle."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, SUFFIX

    if trace is not None and trace.is_dir():
        raise InvalidUsage(f"--trace {trace} is a folder")
    check_outputs({"--trace": trace}, out or DEFAULT_FOLDER)
    # The bundle's name contains the digest, which is known only after the run.
    if trace is not None and trace.suffix == SUFFIX:
        raise InvalidUsage(f"--trace {trace}: {SUFFIX} is for bundles; use a name like run.ndjson")


def _prepare_output(out: Path | None, trace: Path | None) -> None:
    """Fail before the run if a requested output can't be written."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER

    check_run_outputs(out, trace)
    with ByProduct("the run's bundle") if out is None else nullcontext():
        make_folder(out or DEFAULT_FOLDER)
    if trace is not None:
        check_writable(trace)


class Stopped(KeyboardInterrupt):
    """Ctrl-C has ended a run early; `run` is the part that was simulated."""

    def __init__(self, run: Run) -> None:
        super().__init__("interrupted")
        self.run = run


class Interrupted(Exception):
    """Ctrl-C was pressed."""


@contextmanager
def interruptible(progress: Progress) -> Iterator[Progress]:
    """Let Ctrl-C stop a run between two slices, so that nothing is lost; a second one ends at once.

    Yields the same progress, which raises `Interrupted` after Ctrl-C. So does the end of the block.
    """
    was_pressed = False

    def on_signal(number: int, frame: FrameType | None) -> None:
        nonlocal was_pressed
        if was_pressed:
            raise KeyboardInterrupt
        was_pressed = True

    def check_and_report(now: int, end: int) -> None:
        if was_pressed:
            raise Interrupted
        progress(now, end)

    if threading.current_thread() is not threading.main_thread():
        yield check_and_report
        return
    before = signal.signal(signal.SIGINT, on_signal)
    try:
        yield check_and_report
    finally:
        signal.signal(signal.SIGINT, before)
    if was_pressed:
        raise Interrupted


def perform(
    scenario: Scenario,
    seed: int | None,
    until: int | None,
    *,
    predict: bool = False,
    was_interrupted: bool = False,
    verify: bool = False,
    with_header: bool = True,
) -> Run:
    """Run a scenario, with a header and a progress bar.

    `was_interrupted`: it repeats a run that Ctrl-C has ended, so that its end decides nothing.
    `verify`: it will be compared with another run, so its nodes share no objects.
    `with_header`: False if the command prints no report of this run.

    Raises:
        Stopped: interrupted by Ctrl-C; it contains the run so far.
        RunCrashed: a bug in simswarm ended the run; it contains the run so far.
    """
    from simswarm import api
    from simswarm.cli import show
    from simswarm.hunt.planting import bug_of
    from simswarm.runner.bootstrap import FormationFailed
    from simswarm.runner.runner import ScenarioRunner
    from simswarm.swarm.base.errors import ScenarioError, Unsupported

    if with_header:
        show.header(scenario, scenario.seed if seed is None else seed, predict=predict)
    else:
        show.warn_of_files(scenario.origin.file_warnings)
    if scenario.hunt is not None:  # It takes milliseconds, and has no progress to show.
        return api.run(scenario, seed, until=None if until is None else f"{until}ns")
    with activity("creating the machines"):
        runner = ScenarioRunner(
            scenario,
            seed=seed,
            until=until,
            views=True,
            planted=scenario.x_mutant,
            shares_objects=not verify,
        )
    is_formed, done = False, None
    try:
        with bug_of(scenario), simulated_time() as shown, interruptible(shown) as progress:
            runner.form(progress)
            is_formed = True
            (runner.play_to_end if was_interrupted else runner.play)(progress)
            done = _end_early(runner) if was_interrupted else runner.finish()
            done.check_recorded_digest()
    except Interrupted:
        if not is_formed:
            say("the swarm was still forming: the run hasn't begun, so there is nothing to keep")
            raise KeyboardInterrupt from None
        if done is None:
            say(f"stopping at {runner.end / 1e9:.1f} s: saving what was simulated")
        raise Stopped(done or _end_early(runner)) from None
    except (ScenarioError, Unsupported, FormationFailed):
        raise
    except Exception as error:
        raise RunCrashed(error, _save_crashed_run(scenario, runner, error)) from error
    return done


def _save_crashed_run(scenario: Scenario, runner: ScenarioRunner, error: Exception) -> str | None:
    """Save the run up to a bug in simswarm. Return the bundle's path; None if it isn't saved."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER
    from simswarm.runner.results.run import Run

    name, text = f"{scenario.name}-{runner.seed}-bug.swrun", f"{type(error).__name__}: {error}"
    result = {"scenario": scenario.name, "seed": runner.seed, "digest": "", "verdict": None}
    records = runner.world.trace
    partial_run = Run(scenario, runner.seed, scenario.until, result | {"error": text}, records)
    with ByProduct("the run's bundle"):
        return str(partial_run.save(DEFAULT_FOLDER / name, error=text))
    return None


def _end_early(runner: ScenarioRunner) -> Run:
    """End a run after Ctrl-C, and return the part that was simulated."""
    with activity("stopping"):
        runner.interrupt()
        so_far = runner.finish()
    so_far.result["interrupted"] = True
    return so_far


def _save(done: Run, out: Path | None, trace: Path | None, meta: dict[str, Any]) -> bool:
    """Write the bundle and the trace; a first Ctrl-C takes effect only afterwards.

    Returns:
        False if a file that `--out` or `--trace` asks for is missing.
    """
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, write_trace

    done.result["bundle"] = None
    try:
        with activity("saving the run"), interruptible(lambda *_: None):
            with ByProduct("the run's bundle") as bundle:
                path = done.save(folder=out or DEFAULT_FOLDER, **meta)
                if out is not None:
                    remember_run(path)
            with ByProduct("the trace") as trace_file:
                if trace is not None:
                    write_trace(trace, done.records)
    except Interrupted:
        if done.result["bundle"]:
            say(f"saved {done.result['bundle']}")
        raise KeyboardInterrupt from None
    return trace_file.is_saved and (bundle.is_saved or out is None)


def report(
    done: Run,
    asked: Sequence[str],
    out: Path | None,
    meta: dict[str, Any],
    *,
    trace: Path | None = None,
    predict: bool = False,
) -> None:
    """Print a run and save its bundle. `asked`: the arguments that repeat it."""
    from simswarm.cli import show
    from simswarm.report.story import turning_points

    done.command = show.run_command(*asked, "--seed", done.seed)
    is_complete = _save(done, out, trace, meta)
    lines = done.story_lines()
    show.story(lines, turning_points(lines, done.records) if predict and not state.quiet else ())
    show.verdicts(done)
    show.footer(done, asked, done.result["bundle"])
    show.json_result(done)
    if not is_complete:
        raise InvalidUsage("the run has ended, but a requested file wasn't saved")


def overrides(
    set: list[str] | None, env: Sequence[str] | None, env_files: Sequence[Path] | None
) -> dict[str, Any]:
    """Return the values that `--set`, `--env` and `--env-file` put in a scenario, by path."""
    return settings(set or []) | variable_settings(env, env_files)


def settings(words: list[str]) -> dict[str, Any]:
    """Parse the values of `--set` (`PATH=VALUE`) to a dict from path to value."""
    from simswarm.scenario.text.settings import BadPath, parse_setting

    found: dict[str, Any] = {}
    for word in words:
        try:
            path, value = parse_setting(word)
        except BadPath as error:
            raise InvalidUsage(f"--set: {error.message} ({error.hint})") from None
        found[path] = value
    return found


def duration_option(text: str, flag: str) -> int:
    """Read a duration from the command line."""
    from simswarm.swarm.base.time import parse_duration

    try:
        return parse_duration(text)
    except ValueError as error:
        raise InvalidUsage(f"{flag} {text}: {error}") from None
