"""Suggest likely reasons why a simulation failed to predict real runs, and how to fix them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from statistics import median
from typing import NamedTuple

from simswarm.live.compare.tolerances import WORK, Tolerance
from simswarm.live.load import REDUCE_LOAD_HINT, describe_overload
from simswarm.live.validate.differences import Difference
from simswarm.live.validate.failures import UnpredictedFailure
from simswarm.live.validate.prediction import Cell, Prediction
from simswarm.live.validate.runs import REAL_COLUMNS, RealColumn, RealRun, Sample
from simswarm.live.validate.spans import Quantity, Span, prefer_timeline_spans

NOTABLE = Tolerance(0.3, 0.3, 0.25)
"""The tolerance within which real and simulated medians are considered equal."""
MACHINE_QUANTITIES: dict[Quantity, str] = {
    "create": "creating a container",
    "start": "starting a container",
    "boot": "a boot",
}
IMAGE_QUANTITIES: dict[Quantity, str] = {
    "listen": "listened after",
    "healthy": "was healthy after",
    "stop": "stopped after",
    "exit": "exited after",
}


class _Timing(NamedTuple):
    """A reason that is about a measured time."""

    text: str
    excess: float = 0.0
    """The seconds by which the user's own program was slower than a busy machine explains."""


def find_likely_reasons(
    predictions: Sequence[Prediction],
    facts: Sequence[Difference],
    failures: Sequence[UnpredictedFailure],
    samples: Sequence[Sample],
    runs: Sequence[RealRun],
) -> list[str]:
    """Return the likely causes of mispredictions, most likely first, and any machine faults."""
    missed = [prediction for prediction in predictions if prediction.predicted is False]
    violating_columns = {fact.column for fact in facts if fact.kind == "invariant"}
    reasons = list(_describe_disturbances(runs))
    causes = [failure.reason for failure in failures]
    if not missed and not violating_columns:
        return [*causes, *reasons]
    # Delays are offered only for the misses that a permanently lost replica doesn't explain.
    observed = [run for run in runs if not run.lost]
    timed = [
        (column, prediction)
        for prediction in missed
        for column, cell in prediction.real.items()
        if cell.predicted is False
        and not _is_due_to_lost_replica(prediction, column, samples, observed)
    ]
    timed_columns = {column for column, _ in timed}
    timed_runs = [run for run in observed if run.column in timed_columns]
    times = sorted(_explain_timing_differences(samples, timed_runs), key=lambda time: -time.excess)
    columns = violating_columns | {
        name
        for prediction in missed
        for name, cell in prediction.real.items()
        if cell.predicted is False
    }
    deviations = _describe_scenario_deviations([run for run in runs if run.column in columns])
    # Overload can't explain a run that was too fast.
    maybe_late = violating_columns | {
        column
        for column, prediction in timed
        if not _is_too_fast(prediction.real[column], prediction)
    }
    reasons = [
        *causes,
        *_describe_lost_replicas(samples, [run for run in observed if run.column in columns]),
        *(time.text for time in times if time.excess),
        *_describe_overload([run for run in runs if run.column in maybe_late]),
        *deviations,
        *(time.text for time in times if not time.excess),
        *reasons,
    ]
    if violating_columns:
        reasons.insert(
            0, "an invariant violation is a bug in simswarm or in Docker: please report it"
        )
    reasons += _describe_borderline_limits(missed)
    if not failures:
        reasons += _describe_docker_only_misses(
            missed, samples, observed, has_reasons=bool(reasons)
        )
    return reasons or [
        "no time of a container or boot explains the mismatch: rerun with --runs 3 to rule out "
        "random variation, and view the runs side by side"
    ]


def _describe_docker_only_misses(
    missed: Sequence[Prediction],
    samples: Sequence[Sample],
    runs: Sequence[RealRun],
    *,
    has_reasons: bool,
) -> Iterator[str]:
    """Advise on the expectations that were predicted for simswarm's nodes, but not for Docker."""
    docker_runs = [run for run in runs if run.column == "docker"]
    explained = []
    unexplained = []
    for prediction in missed:
        if "live" not in prediction.real or prediction.real["live"].predicted is not True:
            continue
        if _may_calibration_fix(prediction, samples, docker_runs):
            explained.append(prediction.name)
        else:
            unexplained.append(prediction.name)
    mismatch = "simswarm's nodes matched the simulation, but Docker's didn't"
    if explained:
        advice = _advise_calibration(docker_runs, "calibrate first (--calibrate FILE)")
        yield (
            f"{mismatch} ({', '.join(explained)}): the times measured in Docker differ enough to "
            f"explain that, so {advice}, and report the miss only if it remains"
        )
    if unexplained:
        unless = ", unless a reason above explains it" if has_reasons else ""
        yield (
            f"{mismatch} ({', '.join(unexplained)}): simswarm's model of Swarm differs from "
            f"Docker{unless}. Trust Docker's column, and please report it with the bundles"
        )


def _advise_calibration(runs: Sequence[RealRun], advice: str) -> str:
    """Return the advice to calibrate, unless the runs' times are those of an overloaded machine."""
    return (
        "measure again without the overload" if any(run.is_overloaded for run in runs) else advice
    )


def _may_calibration_fix(
    prediction: Prediction, samples: Sequence[Sample], docker_runs: Sequence[RealRun]
) -> bool:
    """Return True if the times that calibration would change add up to Docker's miss."""
    cell = prediction.real["docker"]
    simulated = prediction.simulated.values
    real = [*cell.values, *cell.lower_bounds]
    if prediction.measure.unit != "s" or not simulated or not real:
        return False
    lowest, highest = prediction.measure.tolerance.widen(min(simulated), max(simulated))
    for run in docker_runs:
        differences = list(_list_calibration_differences(samples, run))
        lost = sum(seconds for seconds in differences if seconds > 0)
        gained = -sum(seconds for seconds in differences if seconds < 0)
        if lost and max(simulated) < max(real) <= highest + lost:
            return True
        if gained and _is_too_fast(cell, prediction) and min(real) >= lowest - gained:
            return True
    return False


def _list_calibration_differences(samples: Sequence[Sample], run: RealRun) -> Iterator[float]:
    """Yield real minus simulated seconds for each notably different span that can be calibrated."""
    simulated = [span for sample in samples for span in sample.spans]
    for span in run.sample.spans:
        is_emulated = span.quantity in IMAGE_QUANTITIES and span.image in run.stub_images
        if span.is_setup or is_emulated or span.quantity == "exit":
            continue
        expected = _compute_median(simulated, span.quantity, span.image)
        if expected is not None and not NOTABLE.allows(span.seconds, expected, expected):
            yield span.seconds - expected


def _find_lost_replicas(samples: Sequence[Sample], run: RealRun) -> frozenset[str]:
    """Return the services that permanently lost a replica in a real run, but not when simulated."""
    return run.sample.abandoned.difference(*(sample.abandoned for sample in samples))


def _is_due_to_lost_replica(
    prediction: Prediction, column: RealColumn, samples: Sequence[Sample], runs: Sequence[RealRun]
) -> bool:
    """Return True if a column's failures all have a lost replica, and none was merely late."""
    failed = [
        (run, outcome)
        for run in runs
        if run.column == column
        and (outcome := run.sample.outcomes.get(prediction.name))
        and outcome.verdict == "fail"
    ]
    is_duration = prediction.measure.unit == "s"
    if not failed or (is_duration and any(outcome.value is not None for _, outcome in failed)):
        return False
    return all(_find_lost_replicas(samples, run) for run, _ in failed)


def _describe_lost_replicas(samples: Sequence[Sample], runs: Sequence[RealRun]) -> Iterator[str]:
    for column in REAL_COLUMNS:
        own = [run for run in runs if run.column == column]
        if services := {name for run in own for name in _find_lost_replicas(samples, run)}:
            yield (
                f"{column}: Swarm didn't replace a task of {', '.join(sorted(services))} that had "
                "ended, unlike in every simulated run: compare how the task ended with the "
                "`restart_policy`"
            )


def _explain_timing_differences(
    samples: Sequence[Sample], runs: Sequence[RealRun]
) -> Iterator[_Timing]:
    """Describe the measured machine and container timings that differ from the scenario's."""
    simulated = [span for sample in samples for span in sample.spans]
    advice = _advise_calibration(runs, "--calibrate FILE saves the scenario with such times")
    for quantity, words in MACHINE_QUANTITIES.items():
        for text, _, _ in _compare_medians(simulated, runs, quantity, None):
            yield _Timing(f"{words} took {text}: {advice}")
    for image in sorted({span.image for span in simulated if span.image}):
        is_stubbed = any(image in run.stub_images for run in runs)
        start_delay = 0.0
        for quantity, words in IMAGE_QUANTITIES.items():
            for text, real, expected in _compare_medians(simulated, runs, quantity, image):
                # A health check can't pass before its program listens.
                explained = start_delay if quantity == "healthy" else 0.0
                excess = max(0.0, real - explained - WORK.widen(expected, expected)[1])
                if quantity == "listen" and excess:
                    start_delay = real - expected
                if is_stubbed:
                    cause = _explain_stub_time(quantity, is_slower=real > expected)
                    yield _Timing(f"the stub for {image} {words} {text}: {cause}")
                elif quantity == "exit":
                    hint = "set its `exit.after` under `images`"
                    yield _Timing(f"{image} {words} {text}: {hint}", excess)
                else:
                    is_slow_start = excess and quantity == "listen"
                    verb = f"started slowly, and {words}" if is_slow_start else words
                    yield _Timing(f"{image} {verb} {text}: {advice}", excess)


def _explain_stub_time(quantity: Quantity, *, is_slower: bool) -> str:
    """Say why a stub, which emulates the scenario's times, took another time than simulated."""
    if is_slower:
        return (
            "it only emulates the scenario, so the machine was too busy for it; run your own "
            "image, or fewer hosts"
        )
    if quantity == "healthy":
        # Docker counts the start period from before the process is launched (moby/moby#47003).
        return (
            "its health check ran earlier than simulated; this happens if a slow start uses up "
            "`start_period`, so that the first check follows `interval`, not `start_interval`"
        )
    return "it was faster than simulated, which can't explain a late result"


def _compare_medians(
    simulated: Sequence[Span], runs: Sequence[RealRun], quantity: Quantity, image: str | None
) -> Iterator[tuple[str, float, float]]:
    """Format the real medians that differ notably from the simulated one, by direction.

    Yields:
        The text, the largest of the real medians in it, and the simulated median.
    """
    expected = _compute_median(simulated, quantity, image)
    if expected is None:
        return
    by_direction: dict[bool, dict[str, float]] = {}
    for column in REAL_COLUMNS:
        spans = (span for run in runs if run.column == column for span in run.sample.spans)
        real = _compute_median(spans, quantity, image)
        if real is not None and not NOTABLE.allows(real, expected, expected):
            place = "live" if column == "live" else "in Docker"
            by_direction.setdefault(real > expected, {})[f"{real:.1f} s {place}"] = real
    for parts in by_direction.values():
        yield f"{' and '.join(parts)}, simulated {expected:.1f} s", max(parts.values()), expected


def _compute_median(spans: Iterable[Span], quantity: Quantity, image: str | None) -> float | None:
    """Return the median of a quantity for one image, or for all images if `image` is None."""
    own = [span for span in spans if span.quantity == quantity and image in (None, span.image)]
    return median(span.seconds for span in prefer_timeline_spans(own)) if own else None


def _describe_scenario_deviations(runs: Sequence[RealRun]) -> Iterator[str]:
    for column in REAL_COLUMNS:
        texts = dict.fromkeys(
            text for run in runs if run.column == column for text in run.deviations
        )
        if texts:
            yield f"{column} didn't run the scenario as it is written: {'; '.join(texts)}"


def _is_too_fast(real: Cell, prediction: Prediction) -> bool:
    """Return True if a real run was faster than all simulated runs, and none was slower."""
    simulated = [*prediction.simulated.values, *prediction.simulated.lower_bounds]
    if prediction.measure.unit != "s" or not simulated or not real.values or real.lower_bounds:
        return False
    return min(real.values) < min(simulated) and max(real.values) <= max(simulated)


def _describe_overload(runs: Sequence[RealRun]) -> Iterator[str]:
    if note := describe_overload(max((run.load for run in runs), default=None), "was"):
        yield note


def _describe_disturbances(runs: Sequence[RealRun]) -> Iterator[str]:
    if disturbed := [run for run in runs if run.faults]:
        # A run is lost to an outage, not to load.
        hint = "" if all(run.lost for run in disturbed) else f": {REDUCE_LOAD_HINT}"
        yield (
            f"machine faults affected {len(disturbed)} of {len(runs)} real runs "
            f"({disturbed[0].faults[0][1]}){hint}"
        )


def _describe_borderline_limits(missed: Sequence[Prediction]) -> Iterator[str]:
    """Describe the expectations for which the value was predicted but the verdict was not."""
    for prediction in missed:
        simulated = prediction.simulated.values
        real = [outcome.value for cell in prediction.real.values() for outcome in cell.outcomes]
        is_within_tolerance = bool(simulated) and all(
            value is not None
            and prediction.measure.tolerance.allows(value, min(simulated), max(simulated))
            for value in real
        )
        if is_within_tolerance and _is_split_by_limit(prediction):
            noun = "times" if prediction.measure.unit == "s" else "values"
            yield (
                f"the real {noun} of '{prediction.name}' are within the tolerance of the simulated "
                f"{noun}, but on the other side of its limit: move the limit away from these {noun}"
            )


def _is_split_by_limit(prediction: Prediction) -> bool:
    """Return True if one limit on the measured value can explain all passes and failures."""
    passed = []
    failed = []
    for cell in (prediction.simulated, *prediction.real.values()):
        for outcome in cell.outcomes:
            if outcome.value is not None and outcome.verdict == "pass":
                passed.append(outcome.value)
            elif outcome.value is not None and outcome.verdict == "fail":
                failed.append(outcome.value)
    if not passed or not failed:
        return False
    return max(passed) < min(failed) or max(failed) < min(passed)
