"""Scores a prediction without any tolerance, to tell whether calibration has improved it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from statistics import fmean, median

from simswarm.live.validate.prediction import Prediction
from simswarm.live.validate.runs import RealRun, Sample


@dataclass(frozen=True)
class Score:
    """The quality of a prediction of some real times."""

    times: int
    inside: int
    """The number of times between the lowest and the highest simulated one."""
    mean_error: float | None
    """The mean distance in seconds from the simulated median; None without times."""


def scores(
    found: Sequence[Prediction], samples: Sequence[Sample], runs: Sequence[RealRun]
) -> dict[str, Score]:
    """Score the times of `expectations`, of `tasks` (create, start, …) and of `boots`, and `all`.

    Lost runs are left out. A task's time is compared with the same time of the same service.
    """
    simulated: dict[tuple[str, str], list[float]] = {}
    for span in (span for sample in samples for span in sample.spans):
        simulated.setdefault((span.quantity, span.service), []).append(span.seconds)
    groups = {"expectations": list(_of_expectations(found)), "tasks": [], "boots": []}
    for span in (span for run in runs if not run.lost for span in run.sample.spans):
        if values := simulated.get((span.quantity, span.service)):
            group = "boots" if span.quantity == "boot" else "tasks"
            groups[group].append(_against(span.seconds, values))
    groups["all"] = [pair for pairs in groups.values() for pair in pairs]
    return {name: _score(pairs) for name, pairs in groups.items()}


def _of_expectations(found: Sequence[Prediction]) -> Iterator[tuple[bool, float]]:
    for one in found:
        if one.measure.unit == "s" and (values := one.simulated.values):
            yield from (
                _against(real, values) for cell in one.real.values() for real in cell.values
            )


def _against(real: float, simulated: Sequence[float]) -> tuple[bool, float]:
    return min(simulated) <= real <= max(simulated), abs(real - median(simulated))


def _score(pairs: Sequence[tuple[bool, float]]) -> Score:
    error = fmean(error for _, error in pairs) if pairs else None
    return Score(len(pairs), sum(is_inside for is_inside, _ in pairs), error)
