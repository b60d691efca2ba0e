"""`simswarm sensitivity`: finds the inputs that a scenario's verdicts depend on."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import handle_errors
from simswarm.cli.progress import show_run_progress
from simswarm.cli.run import FILE, SET, build_overrides, build_rerun_arguments
from simswarm.cli.state import print_result, print_status, print_text, state, warn
from simswarm.cli.sweep import EXECUTOR, JOBS, SCHEDULER, encode_failure, read_seeds, show_failures
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.analysis.sweep.inputs import Input
    from simswarm.analysis.sweep.sensitivity import (
        Effect,
        MetricChange,
        Sensitivity,
        VerdictChange,
        VerdictThreshold,
    )

MIN_TIME_CHANGE = 0.05
"""The smallest change of a measured time that is reported, in seconds."""


@handle_errors
def sensitivity(
    file: FILE,
    seeds: Annotated[
        str, typer.Option(metavar="A..B", help="Run each value with these seeds.")
    ] = "1..5",
    workers: JOBS = None,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    executor: EXECUTOR = "local",
    scheduler: SCHEDULER = None,
) -> None:
    """Find the assumptions and timings that a verdict depends on.

    Varies each input of the scenario, ranks the inputs by their effect, and reports the values at
    which a verdict flips.

    Example:
        simswarm sensitivity scenario.yaml --seeds 1..10
    """
    from simswarm.analysis.sweep.sensitivity import Sensitivity
    from simswarm.runner.executor import open_workers
    from simswarm.runner.runner import require_supported_scenario
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import find_scenario

    settings = build_overrides(set, env, env_file)
    scenario = load_scenario(find_scenario(file), settings, runnable=True)
    require_supported_scenario(scenario)
    chosen = read_seeds(seeds) or []
    with (
        open_workers(executor, scheduler, workers, fork=state.owns_process, notify=warn) as pool,
        show_run_progress() as on_run,
    ):
        analysis = Sensitivity(scenario, chosen, pool, on_run)
        effects = analysis.measure_effects(_log_tested_setting)
    rows = [_encode_effect(effect) for effect in effects]
    arguments = build_rerun_arguments(file, set, env, env_file)
    failures = [
        encode_failure(cell, "not passed", failed, arguments)
        for cell, failed in analysis.failures.items()
    ]
    skipped = [{"input": item.path, "reason": item.reason} for item in analysis.skipped]
    result = {"scenario": scenario.name, "seeds": chosen, "inputs": rows, "skipped": skipped}
    print_result(
        result | {"notes": _list_baseline_notes(analysis), "failures": failures},
        lambda: _print_effects(scenario.name, len(chosen), analysis, effects),
    )
    show_failures(failures)


def _log_tested_setting(setting: Input) -> None:
    if state.verbose:
        print_status(f"tried {setting.path}")


def _print_effects(name: str, seeds: int, analysis: Sensitivity, effects: list[Effect]) -> None:
    rates = ", ".join(f"'{check}' {share:.0%}" for check, share in analysis.base.pass_rates.items())
    print_text(f"{name}: baseline pass rates: {rates} ({plural(seeds, 'seed')} per value)")
    for note in _list_baseline_notes(analysis):
        print_text(f"in the baseline, {note}")
    width = max(len(effect.input.path) for effect in effects)
    for effect in effects:
        now = _format_current_value(effect.input)
        description = "; ".join([_describe_effect(effect, seeds), *effect.notes])
        print_text(f"  {effect.input.path:<{width}}  {now:<18}  {description}")
    if any(effect.flips for effect in effects):
        print_text("untested values may fail, even between values at which all seeds pass")
    skipped: dict[str, list[str]] = {}
    for skipped_input in analysis.skipped:
        skipped.setdefault(skipped_input.reason, []).append(skipped_input.path)
    for reason, paths in skipped.items():
        print_text(f"skipped, because {reason}: {', '.join(paths)}")


def _list_baseline_notes(analysis: Sensitivity) -> list[str]:
    counts = analysis.base.failed_updates
    return [f"{note} in {plural(count, 'run')}" for note, count in sorted(counts.items())]


def _format_current_value(setting: Input) -> str:
    from simswarm.analysis.sweep.inputs import ChoiceInput
    from simswarm.analysis.sweep.sensitivity import format_time

    if isinstance(setting, ChoiceInput):
        value = "no limit" if setting.now == "null" else setting.now
    else:
        value = format_time(setting.median)
    return value + (" (assumed)" if setting.assumed else "")


def _describe_effect(effect: Effect, seeds: int) -> str:
    if effect.flips:
        return "; ".join(_describe_verdict_change(flip, seeds) for flip in effect.flips)
    if effect.verdict_change:
        return f"changes the verdict of {effect.verdict_change:.0%} of seeds"
    if not effect.tried:
        return "all alternative values make the scenario invalid"
    if isinstance(effect.input.now, str):
        parts = [f"no verdict changes with {' or '.join(effect.tried)}"]
    else:
        values = plural(len(effect.tried), "value")
        parts = [f"no verdict changes at {values} from {effect.tried[0]} to {effect.tried[-1]}"]
    count, seconds = effect.count, effect.seconds
    if amount := round(abs(count.amount), 1):
        parts.append(_describe_metric_change(count, f"{amount:g} ({count.quantity})", seeds))
    if abs(seconds.amount) > MIN_TIME_CHANGE:
        parts.append(_describe_metric_change(seconds, _format_time_change(seconds), seeds))
    return "; ".join(parts)


def _format_time_change(change: MetricChange) -> str:
    from simswarm.report.sample import format_bound

    seconds = abs(change.amount)
    return format_bound(seconds) if change.is_lower_bound else f"{seconds:.1f} s"


def _describe_metric_change(change: MetricChange, amount: str, seeds: int) -> str:
    verb = "rises" if change.amount > 0 else "falls"
    return (
        f"with {change.value}, '{change.expectation}' {verb} for {change.agreeing_seeds} of "
        f"{plural(seeds, 'seed')} (median change: {amount})"
    )


def _describe_verdict_change(flip: VerdictThreshold | VerdictChange, seeds: int) -> str:
    from simswarm.analysis.sweep.sensitivity import VerdictChange, format_time

    passed = f"{round(flip.pass_rate * seeds)} of {plural(seeds, 'seed')}"
    if isinstance(flip, VerdictChange):
        return f"'{flip.expectation}' passes for {passed} with {flip.value}"
    otherwise = f"but for {passed}" if flip.pass_rate else "and fails"
    return (
        f"'{flip.expectation}' passes for all seeds at {format_time(flip.passes_at, digits=6)}, "
        f"{otherwise} at {format_time(flip.fails_at, digits=6)}"
    )


def _encode_flip(flip: VerdictThreshold | VerdictChange) -> dict[str, Any]:
    from simswarm.analysis.sweep.sensitivity import VerdictChange

    if isinstance(flip, VerdictChange):
        return asdict(flip)
    return asdict(flip) | {"passes_at": flip.passes_at / 1e9, "fails_at": flip.fails_at / 1e9}


def _encode_effect(effect: Effect) -> dict[str, Any]:
    """Return an input's effect as JSON: durations in seconds, other values in `--set` syntax."""
    from simswarm.analysis.sweep.inputs import DurationInput

    setting = effect.input
    return {
        "input": setting.path,
        "now": setting.median / 1e9 if isinstance(setting, DurationInput) else setting.now,
        "assumed": setting.assumed,
        "verdicts_moved": effect.verdict_change,
        "seconds_median_change": effect.seconds.amount,
        "seconds_with": effect.seconds.value,
        "seconds_censored": effect.seconds.is_lower_bound,
        "of": effect.seconds.expectation,
        "count_median_change": effect.count.amount,
        "count_with": effect.count.value,
        "count_of": effect.count.expectation,
        "flips": [_encode_flip(flip) for flip in effect.flips],
        "notes": list(effect.notes),
    }
