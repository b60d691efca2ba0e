"""Decides whether a simulated run differs from recorded ones.

Each recorded run is compared with the simulation's results over many seeds:

    count, timer   the recorded value lies between the 0.5 % and the 99.5 % quantile. Without
                   randomness the range is a single number, and both values must be equal
    words, order   the simulation also gives the recorded text
    work           the time that containers and engines need is shown, not compared

A given run is checked, too: other seeds or the recording must show the same. With fewer than
`ENOUGH` seeds there is no distribution, so timers are undecided.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any, Literal

from simswarm.experiments.compare.facts import JOINED, Facts, Kind, Name, Value, facts, is_settled
from simswarm.experiments.compare.history import History
from simswarm.experiments.compare.network_facts import (
    as_observed,
    is_network_settled,
    network_facts,
    unobserved,
)
from simswarm.experiments.compare.phases import (
    Phase,
    SharedSteps,
    differing,
    shared_steps,
    split_into_phases,
)
from simswarm.experiments.compare.recorded import POLL

LOW, HIGH = 0.005, 0.995
ENOUGH = 20
Verdict = Literal["equal", "inside", "shown", "undecided", "different"]


@dataclass(frozen=True)
class Row:
    """One fact of one phase, on both sides."""

    phase: str
    name: Name
    recorded: tuple[Value | None, ...]
    """One value per recorded run."""
    simulated: str
    verdict: Verdict
    why: str = ""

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
            "recorded_runs": self.runs,
            "seeds": self.seeds,
            "steps_that_differ": list(self.steps),
            "differences": len(self.differences),
            "facts": [row.to_json() for row in self.rows],
        }


def compare(
    recorded: Sequence[History], simulated: Sequence[History], given: History | None = None
) -> Comparison:
    """Compare recorded runs with simulated ones.

    Args:
        recorded: the reference: one or more runs with the same steps.
        simulated: runs of one scenario, one per seed.
        given: a single run to check.
    """
    simulated = [as_observed(history, recorded[0]) for history in simulated]
    given = None if given is None else as_observed(given, recorded[0])
    sides = [*simulated, *([given] if given else [])]
    steps = shared_steps(recorded, sides)
    differences = _step_differences(recorded, sides)
    judge = _Judge(steps, recorded, simulated, given)
    rows = [row for number in range(len(steps.titles)) for row in judge.phase(number)]
    return Comparison(len(recorded), len(simulated), tuple(rows), differences)


def _step_differences(recorded: Sequence[History], sides: Sequence[History]) -> tuple[str, ...]:
    """Describe the steps that a side lacks, and in how many runs."""
    differences: Counter[str] = Counter()
    for side in sides:
        missing, more = differing(recorded, side)
        differences.update(
            f"'{verb}' of {whom} was recorded, not simulated" for verb, whom in missing
        )
        differences.update(f"'{verb}' of {whom} was simulated, not recorded" for verb, whom in more)
        differences.update(unobserved(side, recorded[0]))
    all_of_them = len(sides)
    return tuple(
        text if count >= all_of_them else f"{text} in {count} of {all_of_them} runs"
        for text, count in differences.items()
    )


class _Judge:
    """Compares all facts, phase by phase."""

    def __init__(
        self,
        steps: SharedSteps,
        recorded: Sequence[History],
        simulated: Sequence[History],
        given: History | None,
    ) -> None:
        self._recorded = [split_into_phases(steps, history) for history in recorded]
        self._simulated = [split_into_phases(steps, history) for history in simulated]
        self._given = split_into_phases(steps, given) if given else None

    def phase(self, number: int) -> list[Row]:
        """Return the rows for all facts of one phase."""
        reals, samples, owns = [], [], []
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
            if self._given:
                owns.append(_cut(self._given[0], self._given[1][number], length))
        title = self._recorded[0][1][number].title
        names = sorted({name for found in (*reals, *owns, *samples[0]) for name in found})
        precision = self._recorded[0][0].precision
        return [_row(title, name, reals, samples, owns, precision) for name in names]


def _cut(history: History, phase: Phase, length: float | None) -> Facts:
    """Return the facts of a phase, until `length` seconds after its last step at most."""
    end = phase.end if length is None else min(phase.end, phase.last + length)
    return facts(history, phase, end) | network_facts(history, phase, end)


def _row(
    phase: str,
    name: Name,
    reals: Sequence[Facts],
    samples: Sequence[Sequence[Facts]],
    owns: Sequence[Facts],
    precision: float,
) -> Row:
    """Compare one fact."""
    default: Value | None = 0 if name.kind == "count" else None
    recorded = tuple(found.get(name, default) for found in reals)
    drawn = [[found.get(name, default) for found in sample] for sample in samples]
    own = [found.get(name, default) for found in owns]
    everything = [value for sample in drawn for value in sample]
    shown = _span(everything or own)
    if name.kind == "work":
        return Row(phase, name, recorded, shown, "shown")
    if name.kind == "timer" and len(drawn[0]) < ENOUGH:
        return Row(phase, name, recorded, shown, "undecided", "too few seeds to judge")
    wrong = []
    if name.kind == "timer" and set(recorded) == {None} and _must_be_seen(everything):
        wrong.append("it never was")
    for number, value in enumerate(recorded):
        if not _is_inside(name.kind, precision, value, drawn[number] or own):
            wrong.append(f"run {number + 1}: {as_text(value)}")
        if own and not _is_inside(name.kind, precision, own[number], [*drawn[number], value]):
            wrong.append(f"the given run: {as_text(own[number])}")
    if wrong:
        return Row(phase, name, recorded, shown, "different", "; ".join(dict.fromkeys(wrong)))
    one = len(set(everything) | set(recorded)) == 1
    return Row(phase, name, recorded, shown, "equal" if one else "inside")


def _must_be_seen(sample: Sequence[Value | None]) -> bool:
    """Return True if a wait always occurs and is too long for polling to miss."""
    known = sorted(float(value) for value in sample if value is not None)
    return len(known) >= HIGH * len(sample) > 0 and _quantile(known, LOW) > POLL


def _is_inside(
    kind: Kind, precision: float, value: Value | None, sample: Sequence[Value | None]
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
    margin = precision if kind == "timer" else 0.0
    return bool(numbers) and (
        _quantile(numbers, LOW) - margin <= float(value) <= _quantile(numbers, HIGH) + margin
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
