"""Decides whether a simulated run differs from recorded ones.

Each recorded run is compared with the simulation's results over many seeds:

    count, timer   the recorded value lies between the 0.5 % and the 99.5 % quantile. Without
                   randomness the range is a single number, and both values must be equal
    words, order   the simulation also gives the recorded text
    work           the time that containers and engines need is shown, not compared

Live runs and runs of Docker's swarm get the tolerances of `tolerances.py`. With fewer than `ENOUGH`
seeds there is no distribution, so timers are undecided.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any, Literal

from simswarm.live.compare.facts import JOINED, Facts, Kind, Name, Value, facts, is_settled
from simswarm.live.compare.history import History, Source
from simswarm.live.compare.network_facts import (
    FAILED_REQUESTS,
    as_observed,
    is_network_settled,
    network_facts,
    unobserved,
)
from simswarm.live.compare.phases import (
    Phase,
    SharedSteps,
    differing,
    shared_steps,
    split_into_phases,
)
from simswarm.live.compare.tolerances import EXACT, POLL, TIMER, Tolerance, request_tolerance

LOW, HIGH = 0.005, 0.995
ENOUGH = 20
Verdict = Literal["equal", "inside", "shown", "undecided", "different"]
PARTICIPLES: dict[Source, str] = {
    "simulated": "simulated",
    "recorded": "recorded",
    "live": "seen live",
    "docker": "seen in Docker",
}


@dataclass(frozen=True)
class Row:
    """One fact of one phase, on both sides."""

    phase: str
    name: Name
    recorded: tuple[Value | None, ...]
    """One value per recorded run."""
    simulated: str
    """The range of the seeds, as text."""
    verdict: Verdict
    why: str = ""
    drawn: tuple[Value | None, ...] = ()
    """The values of all seeds."""

    def to_json(self) -> dict[str, Any]:
        """Return the row as JSON."""
        return {
            "act": self.phase,
            **asdict(self.name),
            "recorded": list(self.recorded),
            "simulated": self.simulated,
            "verdict": self.verdict,
            "why": self.why,
        }


@dataclass(frozen=True)
class Comparison:
    """The result of a comparison."""

    runs: int
    seeds: int
    rows: tuple[Row, ...]
    steps: tuple[str, ...]
    """Steps that one side lacks."""
    sources: tuple[Source, Source] = ("recorded", "simulated")
    """The origins of the reference and of the other side."""

    @property
    def differences(self) -> list[Row]:
        """The rows that differ."""
        return [row for row in self.rows if row.verdict == "different"]

    @property
    def same(self) -> bool:
        """True if nothing differs."""
        return not self.differences and not self.steps

    def to_json(self) -> dict[str, Any]:
        """Return the comparison as JSON."""
        return {
            "same": self.same,
            "sides": list(self.sources),
            "not_judged": sum(row.verdict == "undecided" for row in self.rows),
            "recorded_runs": self.runs,
            "seeds": self.seeds,
            "steps_that_differ": list(self.steps),
            "differences": len(self.differences),
            "facts": [row.to_json() for row in self.rows],
        }


def compare(recorded: Sequence[History], simulated: Sequence[History]) -> Comparison:
    """Compare recorded runs with simulated ones.

    Args:
        recorded: the reference: one or more runs with the same steps.
        simulated: runs of one scenario, one per seed.
    """
    simulated = [as_observed(history, recorded[0]) for history in simulated]
    steps = shared_steps(recorded, simulated)
    differences = _step_differences(recorded, simulated)
    judge = _Judge(steps, recorded, simulated)
    rows = [row for number in range(len(steps.titles)) for row in judge.phase(number)]
    sources = recorded[0].source, simulated[-1].source
    return Comparison(len(recorded), len(simulated), tuple(rows), differences, sources)


def _step_differences(recorded: Sequence[History], sides: Sequence[History]) -> tuple[str, ...]:
    """Describe the steps that a side lacks, and in how many runs."""
    differences: Counter[str] = Counter()
    for side in sides:
        missing, more = differing(recorded, side)
        one, other = PARTICIPLES[recorded[0].source], PARTICIPLES[side.source]
        differences.update(f"'{verb}' of {whom} was {one}, not {other}" for verb, whom in missing)
        differences.update(f"'{verb}' of {whom} was {other}, not {one}" for verb, whom in more)
        differences.update(unobserved(side, recorded[0]))
    all_of_them = len(sides)
    return tuple(
        text if count >= all_of_them else f"{text} in {count} of {all_of_them} runs"
        for text, count in differences.items()
    )


class _Judge:
    """Compares all facts, phase by phase."""

    def __init__(
        self, steps: SharedSteps, recorded: Sequence[History], simulated: Sequence[History]
    ) -> None:
        self._recorded = [split_into_phases(steps, history) for history in recorded]
        self._simulated = [split_into_phases(steps, history) for history in simulated]

    def phase(self, number: int) -> list[Row]:
        """Return the rows for all facts of one phase."""
        reals, samples = [], []
        whole = [_cut(history, own[number], None) for history, own in self._simulated]
        for history, own in self._recorded:
            phase = own[number]
            reals.append(_cut(history, phase, None))
            settled = is_settled(history, phase.end) and is_network_settled(history, phase.end)
            length = None if settled else phase.end - phase.last
            samples.append(
                whole if length is None
                else [_cut(side, parts[number], length) for side, parts in self._simulated]
            )  # fmt: skip
        title = self._recorded[0][1][number].title
        names = sorted({name for found in (*reals, *samples[0]) for name in found})
        return [_row(title, name, reals, samples, self._tolerance(name)) for name in names]

    def _tolerance(self, name: Name) -> Tolerance:
        reference = self._recorded[0][0]
        if not reference.is_played:
            precision = reference.precision
            return Tolerance(precision, precision) if name.kind == "timer" else EXACT
        if name.what == FAILED_REQUESTS and name.subject in reference.networks.requests:
            return request_tolerance(reference.networks.requests[name.subject].rate)
        return TIMER if name.kind == "timer" else EXACT


def _cut(history: History, phase: Phase, length: float | None) -> Facts:
    """Return the facts of a phase, until `length` seconds after its last step at most."""
    end = phase.end if length is None else min(phase.end, phase.last + length)
    return facts(history, phase, end) | network_facts(history, phase, end)


def _row(
    phase: str,
    name: Name,
    reals: Sequence[Facts],
    samples: Sequence[Sequence[Facts]],
    tolerance: Tolerance,
) -> Row:
    """Compare one fact."""
    default: Value | None = 0 if name.kind == "count" else None
    recorded = tuple(found.get(name, default) for found in reals)
    drawn = [[found.get(name, default) for found in sample] for sample in samples]
    everything = [value for sample in drawn for value in sample]
    shown = _span(everything)
    if name.kind == "work":
        return Row(phase, name, recorded, shown, "shown")
    if name.kind == "timer" and len(drawn[0]) < ENOUGH:
        return Row(phase, name, recorded, shown, "undecided", "too few seeds to judge")
    wrong = []
    if name.kind == "timer" and set(recorded) == {None} and _must_be_seen(everything):
        wrong.append("it never was")
    for number, value in enumerate(recorded):
        if not _is_inside(name.kind, tolerance, value, drawn[number]):
            wrong.append(f"run {number + 1}: {as_text(value)}")
    if wrong:
        why = "; ".join(dict.fromkeys(wrong))
        return Row(phase, name, recorded, shown, "different", why, tuple(everything))
    one = len(set(everything) | set(recorded)) == 1
    return Row(phase, name, recorded, shown, "equal" if one else "inside")


def _must_be_seen(sample: Sequence[Value | None]) -> bool:
    """Return True if a wait always occurs and is too long for polling to miss."""
    known = sorted(float(value) for value in sample if value is not None)
    return len(known) >= HIGH * len(sample) > 0 and _quantile(known, LOW) > POLL


def _is_inside(
    kind: Kind, tolerance: Tolerance, value: Value | None, sample: Sequence[Value | None]
) -> bool:
    """Return True if the simulation also gives this value."""
    known = [one for one in sample if one is not None]
    if kind == "words":
        return value in sample
    if value is None:
        return True  # polling may miss it: see `_must_be_seen`
    if kind == "order":  # every order that was clearly recorded must occur
        return set(str(value).split(JOINED)) <= {
            one for text in known for one in str(text).split(JOINED)
        }
    numbers = sorted(map(float, known))
    return bool(numbers) and tolerance.allows(
        float(value), _quantile(numbers, LOW), _quantile(numbers, HIGH)
    )


def _quantile(values: Sequence[float], share: float) -> float:
    """Return the value at this share of sorted values; for few values, one of the outermost."""
    return values[min(len(values) - 1, int(share * len(values)))]


def _span(values: Sequence[Value | None]) -> str:
    known = [value for value in values if value is not None]
    if not known:
        return "never"
    if isinstance(known[0], str):
        return " | ".join(sorted({str(value) for value in known}))
    numbers = sorted(float(value) for value in known)
    low, high = as_text(_quantile(numbers, LOW)), as_text(_quantile(numbers, HIGH))
    return low if low == high else f"{low} … {high}"


def as_text(value: Value | None) -> str:
    """Return a value for display."""
    if value is None:
        return "never"
    return f"{value:.2f}".rstrip("0").rstrip(".") if isinstance(value, float) else str(value)
