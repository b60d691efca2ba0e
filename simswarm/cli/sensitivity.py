"""`simswarm sensitivity`: the inputs that a scenario's verdicts depend on, and where they flip."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import guarded
from simswarm.cli.progress import counted_runs
from simswarm.cli.run import FILE, SET, overrides, repeat_arguments
from simswarm.cli.state import put, put_result, say, state
from simswarm.cli.sweep import EXECUTOR, JOBS, SCHEDULER, failure_json, read_seeds, show_failures
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.experiments.sweep.sensitivity import Effect, Input, Sensitivity

MIN_TIME_CHANGE = 0.05
"""Seconds. Measured times that move less are not reported."""


@guarded
def sensitivity(
    file: FILE,
    seeds: Annotated[str, typer.Option(help="A..B: each value is tried with these.")] = "1..5",
    workers: JOBS = None,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    executor: EXECUTOR = "local",
    scheduler: SCHEDULER = None,
) -> None:
    """Rank a scenario's times by their effect on its verdicts, and say where these flip."""
    from simswarm.experiments.executor import open_workers
    from simswarm.experiments.sweep.sensitivity import Sensitivity
    from simswarm.runner.runner import require_swarm
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    given = overrides(set, env, env_file)
    scenario = load_scenario(find_scenario(file), given, runnable=True)
    require_swarm(scenario)
    chosen = read_seeds(seeds) or []
    with (
        open_workers(executor, scheduler, workers, fork=state.owns_process) as pool,
        counted_runs() as on_run,
    ):
        analysis = Sensitivity(scenario, chosen, pool, on_run)
        effects = analysis.effects(_log_input)
    rows = [_json(effect) for effect in effects]
    asked = repeat_arguments(file, set, env, env_file)
    failures = [
        failure_json(cell, "not passed", failed, asked)
        for cell, failed in analysis.failures.items()
    ]
    put_result(
        {"scenario": scenario.name, "seeds": chosen, "inputs": rows, "failures": failures},
        lambda: _show(scenario.name, len(chosen), analysis, effects),
    )
    show_failures(failures)


def _log_input(given: Input) -> None:
    if state.verbose:
        say(f"tried {given.path}")


def _show(name: str, seeds: int, analysis: Sensitivity, effects: list[Effect]) -> None:
    rates = ", ".join(f"'{one}' {share:.0%}" for one, share in analysis.base.pass_rates.items())
    put(f"{name}: unchanged, these hold: {rates} ({plural(seeds, 'seed')} per value)")
    width = max(len(effect.input.path) for effect in effects)
    for effect in effects:
        now = _current_value(effect.input)
        put(f"  {effect.input.path:<{width}}  {now:<16}  {_describe(effect)}")


def _current_value(given: Input) -> str:
    from simswarm.experiments.sweep.sensitivity import format_time

    return format_time(given.middle) + (" (a guess)" if given.guessed else "")


def _describe(effect: Effect) -> str:
    from simswarm.experiments.sweep.sensitivity import format_time

    flips = [
        f"'{flip.expectation}' {'holds' if flip.holds_now else 'would hold'} while it is "
        f"{'<' if flip.below else '>'} {format_time(flip.value)}"
        for flip in effect.flips
    ]
    if flips:
        return "; ".join(flips)
    if effect.verdict_change:
        return f"changes the verdict of {effect.verdict_change:.0%} of seeds"
    lowest, highest = (format_time(value) for value in effect.tried)
    unchanged = f"no verdict changes between {lowest} and {highest}"
    if effect.time_change > MIN_TIME_CHANGE:
        return f"{unchanged}; '{effect.measure}' moves by up to {effect.time_change:.1f} s"
    return unchanged


def _json(effect: Effect) -> dict[str, Any]:
    return {
        "input": effect.input.path,
        "now": effect.input.middle / 1e9,
        "guessed": effect.input.guessed,
        "verdicts_moved": effect.verdict_change,
        "seconds_moved": effect.time_change,
        "of": effect.measure,
        "flips": [asdict(flip) | {"value": flip.value / 1e9} for flip in effect.flips],
    }
