"""Names the likely reasons why a simulation has missed real runs, and what to change."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from statistics import median

from simswarm.live.compare.tolerances import Tolerance
from simswarm.live.validate.differences import Difference
from simswarm.live.validate.prediction import Prediction
from simswarm.live.validate.runs import REAL_COLUMNS, RealRun, Sample
from simswarm.live.validate.spans import Quantity, Span

NOTABLE = Tolerance(0.3, 0.3, 0.25)
"""Medians that are closer than this explain nothing."""
LESS_LOAD = "stop other work on it, or spread the hosts with --on"
OF_THE_MACHINE: dict[Quantity, str] = {
    "create": "creating a container",
    "start": "starting a container",
    "boot": "a boot",
}
OF_THE_IMAGE: dict[Quantity, str] = {
    "listen": "listened after",
    "healthy": "was healthy after",
    "stop": "stopped after",
}


def likely_reasons(
    found: Sequence[Prediction],
    facts: Sequence[Difference],
    samples: Sequence[Sample],
    runs: Sequence[RealRun],
) -> list[str]:
    """Return sentences on the misses, the likeliest reason first; nothing without a miss."""
    missed = [one for one in found if one.predicted is False]
    deciding = [fact for fact in facts if fact.decides]
    reasons = list(_disturbances(runs))
    if not missed and not deciding:
        return reasons
    times = list(_other_times(samples, [run for run in runs if not run.lost]))
    columns = {fact.column for fact in deciding}
    columns |= {
        name for one in missed for name, cell in one.real.items() if cell.predicted is False
    }
    deviations = _deviations([run for run in runs if run.column in columns])
    reasons = [*_of_swarm(deciding), *_overload(runs), *deviations, *times, *reasons]
    reasons += _close_limits(missed)
    only_docker = [
        one.name for one in missed if "live" in one.real and one.real["live"].predicted is True
    ]
    if only_docker:
        unless = ", unless a reason above explains it" if reasons else ""
        reasons.append(
            f"simswarm's nodes did as simulated and Docker's didn't ({', '.join(only_docker)}): "
            f"simswarm's model of Swarm differs from Docker{unless}. Believe Docker's column, and "
            "please report it with the bundles"
        )
    return reasons or [
        "no measured time explains it: repeat it with --runs 3 to rule out chance, and view the "
        "runs side by side"
    ]


def _of_swarm(deciding: Sequence[Difference]) -> Iterator[str]:
    if any(fact.kind == "invariant" for fact in deciding):
        yield "a broken invariant is a bug in simswarm or in Docker: please report it"
    for timer in dict.fromkeys(fact.timer for fact in deciding if fact.timer):
        yield (
            f"{timer} differs between the simulation and the real runs, which calibration can't "
            "mend: if both had the same setting and the machine was idle, simswarm's model is wrong"
        )


def _other_times(samples: Sequence[Sample], runs: Sequence[RealRun]) -> Iterator[str]:
    """Describe the times of machines and images that differ from the scenario's."""
    simulated = [span for sample in samples for span in sample.spans]
    for quantity, words in OF_THE_MACHINE.items():
        if text := _contrast(simulated, runs, quantity, None):
            yield f"{words} took {text}: --calibrate FILE saves the scenario with such times"
    for image in sorted({span.image for span in simulated if span.image}):
        is_acted = any(image in run.stand_ins for run in runs)
        for quantity, words in OF_THE_IMAGE.items():
            text = _contrast(simulated, runs, quantity, image)
            if text and is_acted:
                yield (
                    f"the stand-in for {image} {words} {text}: it only acts out the scenario, so "
                    "the machine was too busy for it; run your own image, or fewer hosts"
                )
            elif text:
                yield f"{image} {words} {text}: --calibrate FILE saves the scenario with that time"


def _contrast(
    simulated: Sequence[Span], runs: Sequence[RealRun], quantity: Quantity, image: str | None
) -> str:
    """Return the medians of the columns and of the simulation if they differ, else nothing."""

    def typical(spans: Iterable[Span]) -> float | None:
        own = [one for one in spans if one.quantity == quantity and image in (None, one.image)]
        return median(one.seconds for one in own) if own else None

    expected = typical(simulated)
    if expected is None:
        return ""
    parts = []
    for column in REAL_COLUMNS:
        real = typical(span for run in runs if run.column == column for span in run.sample.spans)
        if real is not None and not NOTABLE.allows(real, expected, expected):
            parts.append(f"{real:.1f} s {'live' if column == 'live' else 'in Docker'}")
    return f"{' and '.join(parts)}, simulated {expected:.1f} s" if parts else ""


def _deviations(runs: Sequence[RealRun]) -> Iterator[str]:
    for column in REAL_COLUMNS:
        texts = dict.fromkeys(
            text for run in runs if run.column == column for text in run.deviations
        )
        if texts:
            yield f"{column} didn't run the scenario as it is written: {'; '.join(texts)}"


def _overload(runs: Sequence[RealRun]) -> Iterator[str]:
    if loads := [run.load for run in runs if run.is_overloaded]:
        yield (
            f"the machine was overloaded (a load of {max(loads):.1f} per CPU), which makes "
            f"everything late: {LESS_LOAD}"
        )


def _disturbances(runs: Sequence[RealRun]) -> Iterator[str]:
    if disturbed := [run for run in runs if run.faults]:
        yield (
            f"the machine disturbed {len(disturbed)} of {len(runs)} real runs "
            f"({disturbed[0].faults[0][1]}): {LESS_LOAD}"
        )


def _close_limits(missed: Sequence[Prediction]) -> Iterator[str]:
    """Describe the expectations whose values were predicted, but not their verdicts."""
    for one in missed:
        simulated = one.simulated.values
        real = [outcome.value for cell in one.real.values() for outcome in cell.outcomes]
        if simulated and all(
            value is not None
            and one.measure.tolerance.allows(value, min(simulated), max(simulated))
            for value in real
        ):
            yield f"'{one.name}' was measured as simulated, but its limit is too close to rely on"
