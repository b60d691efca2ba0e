"""Evaluate whether the simulated runs of a scenario differ from recorded runs.

Each recorded run is compared with the simulation's results over many seeds:

    count, timer   the recorded value lies between the 0.5 % and the 99.5 % quantile. Without
                   randomness the range is a single number, and both values must be equal
    words, order   the simulation also gives the recorded text
    work           the time that containers and engines need is shown, not compared

Live runs and runs of Docker's swarm get the tolerances of `tolerances.py`. With fewer than
`MIN_SEEDS` seeds there is no distribution, so timers are undecided.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from simswarm.live.compare.facts import (
    ORDERING_SEPARATOR,
    Facts,
    Kind,
    Name,
    Value,
    extract_facts,
    is_settled,
)
from simswarm.live.compare.history import History, Source
from simswarm.live.compare.network_facts import (
    FAILED_REQUESTS,
    describe_missing_observations,
    extract_network_facts,
    is_network_settled,
    restrict_to_observed,
)
from simswarm.live.compare.phases import (
    Phase,
    SharedSteps,
    find_shared_steps,
    find_unmatched_steps,
    split_into_phases,
)
from simswarm.live.compare.tolerances import EXACT, POLL, TIMER, Tolerance, build_request_tolerance

LOW, HIGH = 0.005, 0.995
MIN_SEEDS = 20
NOT_SEEN = "not seen"
"""The text for a missing value: the event may have been missed, or may have been yet to come."""
Verdict = Literal["equal", "inside", "shown", "undecided", "different"]
SOURCE_LABELS: dict[Source, str] = {
    "simulated": "simulated",
    "recorded": "recorded",
    "live": "seen live",
    "docker": "seen in Docker",
}


@dataclass(frozen=True)
class Row:
    """One row of a comparison: a metric's recorded and simulated values, and the verdict."""

    phase: str
    name: Name
    recorded: tuple[Value | None, ...]
    """One value per recorded run."""
    simulated: str
    """The range of the values over all seeds, formatted for display."""
    verdict: Verdict
    why: str = ""


@dataclass(frozen=True)
class Comparison:
    """The result of comparing recorded runs with simulated runs."""

    runs: int
    seeds: int
    rows: tuple[Row, ...]
    steps: tuple[str, ...]
    """Descriptions of the steps that are missing from one side."""
    sources: tuple[Source, Source] = ("recorded", "simulated")
    """The kinds of run being compared: first the reference, then the runs compared with it."""

    @property
    def differences(self) -> list[Row]:
        """The rows that differ."""
        return [row for row in self.rows if row.verdict == "different"]

    @property
    def same(self) -> bool:
        """True if the recorded and the simulated runs have no differences."""
        return not self.differences and not self.steps


def compare(recorded: Sequence[History], simulated: Sequence[History]) -> Comparison:
    """Compare recorded runs with simulated ones.

    Args:
        recorded: the reference: one or more runs with the same steps.
        simulated: runs of one scenario, one per seed.
    """
    simulated = [restrict_to_observed(history, recorded[0]) for history in simulated]
    steps = find_shared_steps(recorded, simulated)
    differences = _describe_missing_steps(recorded, simulated)
    evaluator = _Evaluator(steps, recorded, simulated)
    rows = [row for number in range(len(steps.titles)) for row in evaluator.phase(number)]
    sources = recorded[0].source, simulated[-1].source
    return Comparison(len(recorded), len(simulated), tuple(rows), differences, sources)


def _describe_missing_steps(
    recorded: Sequence[History], sides: Sequence[History]
) -> tuple[str, ...]:
    """Describe the commands and faults that occur in only the recorded or the simulated runs.

    Each description includes the number of runs affected, where relevant.
    """
    differences: Counter[str] = Counter()
    for side in sides:
        missing, extra = find_unmatched_steps(recorded, side)
        reference_label = SOURCE_LABELS[recorded[0].source]
        side_label = SOURCE_LABELS[side.source]
        differences.update(
            f"'{verb}' of {subject} was {reference_label}, not {side_label}"
            for verb, subject in missing
        )
        differences.update(
            f"'{verb}' of {subject} was {side_label}, not {reference_label}"
            for verb, subject in extra
        )
        differences.update(describe_missing_observations(side, recorded[0]))
    total = len(sides)
    return tuple(
        text if count >= total else f"{text} in {count} of {total} runs"
        for text, count in differences.items()
    )


class _Evaluator:
    """Compares the metrics of recorded and simulated runs, phase by phase."""

    def __init__(
        self, steps: SharedSteps, recorded: Sequence[History], simulated: Sequence[History]
    ) -> None:
        self._recorded = [split_into_phases(steps, history) for history in recorded]
        self._simulated = [split_into_phases(steps, history) for history in simulated]

    def phase(self, number: int) -> list[Row]:
        """Compare the metrics of the phase with this number, and return the result rows."""
        reals = []
        samples = []
        complete_facts = [
            _extract_facts(history, own[number], None) for history, own in self._simulated
        ]
        for history, own in self._recorded:
            phase = own[number]
            reals.append(_extract_facts(history, phase, None))
            settled = is_settled(history, phase.end) and is_network_settled(history, phase.end)
            if settled:
                samples.append(complete_facts)
            else:
                # The recorded phase ended early, so cut the simulated phases to the same length.
                length = phase.end - phase.last
                samples.append(
                    [_extract_facts(side, parts[number], length) for side, parts in self._simulated]
                )
        title = self._recorded[0][1][number].title
        names = sorted({name for found in (*reals, *samples[0]) for name in found})
        return [
            _compare_fact(title, name, reals, samples, self._get_tolerance(name)) for name in names
        ]

    def _get_tolerance(self, name: Name) -> Tolerance:
        reference = self._recorded[0][0]
        if not reference.is_real_time:
            precision = reference.precision
            return Tolerance(precision, precision) if name.kind == "timer" else EXACT
        if name.what == FAILED_REQUESTS and name.subject in reference.networks.requests:
            return build_request_tolerance(reference.networks.requests[name.subject].rate)
        return TIMER if name.kind == "timer" else EXACT


def _extract_facts(history: History, phase: Phase, length: float | None) -> Facts:
    """Return the metrics of a phase, measured up to `length` seconds after its last step."""
    end = phase.end if length is None else min(phase.end, phase.last + length)
    return extract_facts(history, phase, end) | extract_network_facts(history, phase, end)


def _compare_fact(
    phase: str,
    name: Name,
    reals: Sequence[Facts],
    samples: Sequence[Sequence[Facts]],
    tolerance: Tolerance,
) -> Row:
    """Compare the recorded values of one metric with its simulated values."""
    default: Value | None = 0 if name.kind == "count" else None
    recorded = tuple(found.get(name, default) for found in reals)
    drawn = [[found.get(name, default) for found in sample] for sample in samples]
    everything = [value for sample in drawn for value in sample]
    shown = _format_range(everything)
    if name.kind == "work":
        return Row(phase, name, recorded, shown, "shown")
    if name.kind == "timer" and len(drawn[0]) < MIN_SEEDS:
        return Row(phase, name, recorded, shown, "undecided", "too few seeds to evaluate")
    mismatches = []
    if name.kind == "timer" and set(recorded) == {None} and _is_delay_always_observable(everything):
        mismatches.append("never observed in the reference runs")
    for number, value in enumerate(recorded):
        if not _is_consistent_with_sample(name.kind, tolerance, value, drawn[number]):
            mismatches.append(f"run {number + 1}: {format_value(value)}")
    if mismatches:
        why = "; ".join(dict.fromkeys(mismatches))
        return Row(phase, name, recorded, shown, "different", why)
    is_identical = len(set(everything) | set(recorded)) == 1
    return Row(phase, name, recorded, shown, "equal" if is_identical else "inside")


def _is_delay_always_observable(sample: Sequence[Value | None]) -> bool:
    """Return True if a delay occurs in every simulated run and is too long for polling to miss."""
    known = sorted(float(value) for value in sample if value is not None)
    return len(known) >= HIGH * len(sample) > 0 and _compute_quantile(known, LOW) > POLL


def _is_consistent_with_sample(
    kind: Kind, tolerance: Tolerance, value: Value | None, sample: Sequence[Value | None]
) -> bool:
    """Return True if a recorded value is consistent with the simulated sample."""
    known = [simulated for simulated in sample if simulated is not None]
    if kind == "words":
        return value in sample
    if value is None:
        return True  # polling may miss it: see `_is_delay_always_observable`
    if kind == "order":  # every order that was clearly recorded must occur
        return set(str(value).split(ORDERING_SEPARATOR)) <= {
            ordering for text in known for ordering in str(text).split(ORDERING_SEPARATOR)
        }
    numbers = sorted(map(float, known))
    return bool(numbers) and tolerance.allows(
        float(value), _compute_quantile(numbers, LOW), _compute_quantile(numbers, HIGH)
    )


def _compute_quantile(values: Sequence[float], share: float) -> float:
    """Return the `share` quantile of sorted values, without interpolation."""
    return values[min(len(values) - 1, int(share * len(values)))]


def _format_range(values: Sequence[Value | None]) -> str:
    known = [value for value in values if value is not None]
    if not known:
        return NOT_SEEN
    if isinstance(known[0], str):
        return " | ".join(sorted({str(value) for value in known}))
    numbers = sorted(float(value) for value in known)
    low = format_value(_compute_quantile(numbers, LOW))
    high = format_value(_compute_quantile(numbers, HIGH))
    return low if low == high else f"{low} … {high}"


def format_value(value: Value | None) -> str:
    """Format a measured value for display."""
    if value is None:
        return NOT_SEEN
    return f"{value:.2f}".rstrip("0").rstrip(".") if isinstance(value, float) else str(value)
