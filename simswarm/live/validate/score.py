"""Score a prediction without tolerances, to show whether calibration has improved it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import inf
from statistics import fmean, median

from simswarm.live.validate.prediction import Cell, Prediction
from simswarm.live.validate.runs import RealRun, Sample


@dataclass(frozen=True)
class Score:
    """The accuracy with which the simulation predicted a set of measured durations."""

    times: int
    inside: int
    """The number of measured durations that lie within the simulated range."""
    mean_error: float | None
    """The mean absolute error from the simulated median, in seconds; None without measurements."""


def compute_scores(
    predictions: Sequence[Prediction], samples: Sequence[Sample], runs: Sequence[RealRun]
) -> dict[str, Score]:
    """Score the predicted durations by category: `expectations`, `tasks`, `boots` and `all`.

    Lost runs are left out, and so is an expectation whose simulated median depends on a censored
    time. A task's time is compared with the same time of the same service.
    """
    simulated: dict[tuple[str, str], list[float]] = {}
    for span in (span for sample in samples for span in sample.spans):
        simulated.setdefault((span.quantity, span.service), []).append(span.seconds)
    groups = {"expectations": list(_score_expectations(predictions)), "tasks": [], "boots": []}
    for span in (span for run in runs if not run.lost for span in run.sample.spans):
        # The time until an exit is an input of the scenario, which calibration doesn't predict.
        if span.quantity != "exit" and (values := simulated.get((span.quantity, span.service))):
            group = "boots" if span.quantity == "boot" else "tasks"
            groups[group].append(_compare_real_and_simulated_time(span.seconds, values))
    groups["all"] = [pair for pairs in groups.values() for pair in pairs]
    return {name: _compute_score(pairs) for name, pairs in groups.items()}


def _score_expectations(predictions: Sequence[Prediction]) -> Iterator[tuple[bool, float]]:
    for prediction in predictions:
        values = prediction.simulated.values
        middle = _compute_known_median(prediction.simulated)
        if prediction.measure.unit == "s" and middle is not None:
            yield from (
                (min(values) <= real <= max(values), abs(real - middle))
                for cell in prediction.real.values()
                for real in cell.values
            )


def _compute_known_median(cell: Cell) -> float | None:
    """Return the median, or None if it depends on the true value of a censored time."""
    exact = [run.value for run in cell.outcomes if run.value is not None and run.waited is None]
    bounds = [run.waited for run in cell.outcomes if run.waited is not None]
    if not exact:
        return None
    lowest, highest = median(exact + bounds), median(exact + [inf] * len(bounds))
    return lowest if lowest == highest else None


def _compare_real_and_simulated_time(real: float, simulated: Sequence[float]) -> tuple[bool, float]:
    return min(simulated) <= real <= max(simulated), abs(real - median(simulated))


def _compute_score(pairs: Sequence[tuple[bool, float]]) -> Score:
    error = fmean(error for _, error in pairs) if pairs else None
    return Score(len(pairs), sum(is_inside for is_inside, _ in pairs), error)
