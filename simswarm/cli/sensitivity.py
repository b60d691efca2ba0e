"""`simswarm sensitivity`: the inputs that a scenario's verdicts depend on, and where they flip."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import guarded
from simswarm.cli.progress import counted_runs
from simswarm.cli.run import FILE, SET, overrides, repeat_arguments
from simswarm.cli.state import put_result, put_text, say, state, warn
from simswarm.cli.sweep import EXECUTOR, JOBS, SCHEDULER, failure_json, read_seeds, show_failures
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.analysis.sweep.inputs import Input
    from simswarm.analysis.sweep.sensitivity import Effect, Flip, Sensitivity, Switch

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
    """Rank a scenario's guesses and times by their effect on its verdicts; say where these flip."""
    from simswarm.analysis.sweep.sensitivity import Sensitivity
    from simswarm.runner.executor import open_workers
    from simswarm.runner.runner import require_swarm
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    given = overrides(set, env, env_file)
    scenario = load_scenario(find_scenario(file), given, runnable=True)
    require_swarm(scenario)
    chosen = read_seeds(seeds) or []
    with (
        open_workers(executor, scheduler, workers, fork=state.owns_process, notify=warn) as pool,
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
    skipped = [{"input": one.path, "reason": one.reason} for one in analysis.skipped]
    result = {"scenario": scenario.name, "seeds": chosen, "inputs": rows, "skipped": skipped}
    put_result(
        result | {"failures": failures},
        lambda: _show(scenario.name, len(chosen), analysis, effects),
    )
    show_failures(failures)


def _log_input(given: Input) -> None:
    if state.verbose:
        say(f"tried {given.path}")


def _show(name: str, seeds: int, analysis: Sensitivity, effects: list[Effect]) -> None:
    rates = ", ".join(f"'{one}' {share:.0%}" for one, share in analysis.base.pass_rates.items())
    put_text(f"{name}: unchanged, these hold: {rates} ({plural(seeds, 'seed')} per value)")
    width = max(len(effect.input.path) for effect in effects)
    for effect in effects:
        now = _current_value(effect.input)
        put_text(f"  {effect.input.path:<{width}}  {now:<18}  {_describe(effect)}")
    skipped: dict[str, list[str]] = {}
    for one in analysis.skipped:
        skipped.setdefault(one.reason, []).append(one.path)
    for reason, paths in skipped.items():
        put_text(f"skipped, because {reason}: {', '.join(paths)}")


def _current_value(given: Input) -> str:
    from simswarm.analysis.sweep.inputs import Choice
    from simswarm.analysis.sweep.sensitivity import format_time

    if isinstance(given, Choice):
        return f"{'no limit' if given.now == 'null' else given.now} (a guess)"
    return format_time(given.middle) + (" (a guess)" if given.guessed else "")


def _describe(effect: Effect) -> str:
    from simswarm.report.sample import format_bound

    if effect.flips:
        return "; ".join(map(_describe_flip, effect.flips))
    if effect.verdict_change:
        return f"changes the verdict of {effect.verdict_change:.0%} of seeds"
    if not effect.tried:
        return "the scenario is invalid with each other value"
    if isinstance(effect.input.now, str):
        parts = [f"no verdict changes with {' or '.join(effect.tried)}"]
    else:
        parts = [f"no verdict changes between {effect.tried[0]} and {effect.tried[-1]}"]
    count, seconds = effect.count, effect.seconds
    if amount := round(count.amount, 1):
        parts.append(f"'{count.expectation}' moves by up to {amount:g} ({count.quantity})")
    if seconds.amount > MIN_TIME_CHANGE and seconds.is_lower_bound:
        bound = format_bound(seconds.amount)
        parts.append(f"'{seconds.expectation}' moves by {bound} (a later `until` measures longer)")
    elif seconds.amount > MIN_TIME_CHANGE:
        parts.append(f"'{seconds.expectation}' moves by up to {seconds.amount:.1f} s")
    return "; ".join(parts)


def _describe_flip(flip: Flip | Switch) -> str:
    from simswarm.analysis.sweep.sensitivity import Switch, format_time

    if isinstance(flip, Switch):
        verb = "would not hold" if flip.holds_now else "would hold"
        return f"'{flip.expectation}' {verb} with {flip.value}"
    return (
        f"'{flip.expectation}' {'holds' if flip.holds_now else 'would hold'} while it is "
        f"{'<' if flip.below else '>'} {format_time(flip.value)}"
    )


def _json(effect: Effect) -> dict[str, Any]:
    """Return an effect as JSON: times in seconds, other values as `--set` takes them."""
    from simswarm.analysis.sweep.inputs import Time

    given = effect.input
    return {
        "input": given.path,
        "now": given.middle / 1e9 if isinstance(given, Time) else given.now,
        "guessed": given.guessed,
        "verdicts_moved": effect.verdict_change,
        "seconds_moved": effect.seconds.amount,
        "seconds_censored": effect.seconds.is_lower_bound,
        "of": effect.seconds.expectation,
        "count_moved": effect.count.amount,
        "count_of": effect.count.expectation,
        "flips": [
            asdict(flip) | ({} if isinstance(flip.value, str) else {"value": flip.value / 1e9})
            for flip in effect.flips
        ],
    }
