"""`simswarm view`: a run, two runs, or the steps of Raft as one HTML file."""

from __future__ import annotations

import os
import sys
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.bundles import open_bundle, reporting_damage
from simswarm.cli.exits import InvalidUsage, guarded
from simswarm.cli.outputs import save_run
from simswarm.cli.run import SET, duration_option, perform, repeat_arguments, settings
from simswarm.cli.state import put, put_result, say
from simswarm.files.userfiles import check_outputs, is_input

if TYPE_CHECKING:
    from simswarm.report.viewer import Recording
    from simswarm.runner.results.bundle import Bundle
    from simswarm.scenario.model import Scenario


@guarded
def view(
    source: Annotated[str, typer.Argument(help="A run bundle ('last': the newest) or a scenario.")],
    other: Annotated[str | None, typer.Argument(help="A second one, to show beside it.")] = None,
    save: Annotated[
        Path | None, typer.Option(help="Write the page here, and open no browser.")
    ] = None,
    at: Annotated[str | None, typer.Option(help="Open at this moment, such as 25s.")] = None,
    predict: Annotated[
        bool, typer.Option("--predict", help="Hide the verdict and what comes next.")
    ] = False,
    raft: Annotated[bool, typer.Option("--raft", help="Show the steps of Raft.")] = False,
    between: Annotated[
        str | None, typer.Option(help="With --raft: only these steps, such as 20s..32s.")
    ] = None,
    seed: Annotated[int | None, typer.Option(help="Instead of a scenario's own.", min=0)] = None,
    set: SET = None,
) -> None:
    """Show a run as one HTML file that works offline."""
    from simswarm.report.viewer import raft_page, swarm_page
    from simswarm.swarm.base.errors import InvalidSpec

    moment = None if at is None else duration_option(at, "--at")
    window = None if between is None else _window(between)
    names = [source] if other is None else [source, other]
    if (seed is not None or set) and all(map(_is_bundle, names)):
        raise InvalidUsage("--seed and --set change a scenario; a bundle's run is fixed")
    if save is not None and (save.is_dir() or save.suffix in (".swrun", ".yaml", ".yml")):
        raise InvalidUsage(f"--save {save}: name a file for the page, such as run.html")
    bundles = _open_runs(names, seed, set, save)
    raft = raft or any("hunt" in bundle.result for bundle in bundles)
    if raft and (other is not None or predict):
        raise InvalidUsage("the steps of Raft are shown for one run, and without --predict")
    if window is not None and not raft:
        raise InvalidUsage("--between selects steps of Raft: add --raft, or use --at")
    recordings = [_with_full_trace(bundle) if raft else _read(bundle) for bundle in bundles]
    try:
        with reporting_damage(*bundles):
            if raft:
                page = raft_page(recordings[0], between=window, at=moment)
            else:
                page = swarm_page(*recordings, at=moment, predict=predict)
    except InvalidSpec as error:
        raise InvalidUsage(error.message) from None
    stem = "-vs-".join(bundle.path.stem for bundle in bundles) + ("-raft" if raft else "")
    path = page.save(save or bundles[0].path.with_name(f"{stem}.html"))
    put_result({"page": str(path)}, lambda: put(str(path)))
    if save is None and _has_display():
        import webbrowser

        webbrowser.open(path.resolve().as_uri())


def _window(text: str) -> tuple[int, int]:
    first, dots, last = text.partition("..")
    if not dots:
        raise InvalidUsage(f"--between {text}: expected two times, such as 20s..32s")
    start, end = duration_option(first, "--between"), duration_option(last, "--between")
    if end < start:
        raise InvalidUsage(
            f"--between {text}: it ends before it starts; did you mean {last}..{first}?"
        )
    return start, end


def _is_bundle(name: str) -> bool:
    from zipfile import is_zipfile

    return name == "last" or name.endswith(".swrun") or (Path(name).is_file() and is_zipfile(name))


def _open_runs(
    names: list[str], seed: int | None, set: list[str] | None, save: Path | None
) -> list[Bundle]:
    """Read all inputs, check the output, and only then run those inputs that are scenarios."""
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    bundles = {name: open_bundle(name) for name in names if _is_bundle(name)}
    scenarios = {
        name: load_scenario(find_scenario(name), settings(set or []), runnable=True)
        for name in names
        if name not in bundles
    }
    check_outputs({"--save": save})
    for name, scenario in scenarios.items():
        bundles[name] = _run(name, scenario, seed, set)
    return [bundles[name] for name in names]


def _run(name: str, scenario: Scenario, seed: int | None, set: list[str] | None) -> Bundle:
    """Run a scenario, and return its bundle."""
    from simswarm.cli.show import run_command
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, Bundle, bundle_name

    done = perform(scenario, seed, None, with_header=False)
    if done.recorded_digest is not None and done.misses_recorded_digest:
        say(f"warning: {done.recorded_digest.message}", style="yellow")
    done.command = run_command(*repeat_arguments(name, set), "--seed", done.seed)
    path = DEFAULT_FOLDER / bundle_name(scenario.name, done.seed, done.digest)
    if is_input(path):  # the other run on the page has the same digest
        path = path.with_stem(f"{path.stem}-again")
    return Bundle(save_run(done, path))


def _read(bundle: Bundle) -> Recording:
    from simswarm.report.viewer import Recording
    from simswarm.scenario.loading.load import load_locked

    with reporting_damage(bundle):
        result = bundle.result
        if problem := bundle.integrity_problem:
            # The page is passed on without the warning that the terminal shows.
            message = f"{problem}, so the stored verdicts aren't shown"
            doubt = {"name": "bundle", "verdict": "undecided", "message": message, "at": None}
            result |= {"verdict": "undecided", "expectations": [doubt], "invariants": []}
        return Recording(load_locked(bundle.lock), result, bundle.trace(), bundle.command)


def _with_full_trace(bundle: Bundle) -> Recording:
    """Read a bundle; run its scenario again if the trace lacks the steps of Raft.

    Raises:
        InvalidUsage: that doesn't give the same run.
    """
    if bundle.meta.get("live"):
        raise InvalidUsage(
            f"{bundle.path} is a live run, which can't be repeated to record its steps"
        )
    recording = _read(bundle)
    if recording.has_raft_steps:
        return recording
    say("running it again to record every message")
    fully_traced = recording.scenario.model_copy(update={"x_trace": "full"})
    again = perform(fully_traced, None, None, with_header=False)
    if again.digest != bundle.result.get("digest"):
        version = bundle.meta.get("simswarm")
        raise InvalidUsage(
            f"{bundle.path} was made by simswarm {version} and runs differently now: "
            "view its scenario instead"
        )
    return replace(again.recording(), command=bundle.command)


def _has_display() -> bool:
    desktop = any(os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY"))
    return desktop or (sys.platform in ("darwin", "win32") and "SSH_CONNECTION" not in os.environ)
