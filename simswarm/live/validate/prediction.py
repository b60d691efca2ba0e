"""Decides for each expectation whether the simulation has predicted the real runs.

A real run is predicted if seeds give its verdict, and its value lies between the lowest and the
highest value of the seeds, plus a tolerance.

Invariants:
    I1. An undecided outcome or a lost run is neither predicted nor missed.
    I2. A miss is no evidence with fewer than `ENOUGH` seeds, or after a fault of the machine,
        unless the run was faster than all seeds. If no other run is predicted, it leaves a doubt.
    I3. One miss that is evidence makes an expectation not predicted. It is predicted only if every
        column that ran has a predicted run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from math import comb
from typing import Literal, NamedTuple

from simswarm.live.compare.judging import ENOUGH, as_text
from simswarm.live.compare.tolerances import (
    EXACT,
    LATENCY,
    TIMER,
    WORK,
    Tolerance,
    request_tolerance,
)
from simswarm.live.validate.runs import REAL_COLUMNS, Outcome, RealColumn, RealRun, Sample
from simswarm.runner.expectations.checks import is_held
from simswarm.scenario.grammar.quantities import Portion
from simswarm.scenario.model import Scenario
from simswarm.scenario.model import expect as model
from simswarm.scenario.model.traffic import flow_names
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.words import plural

UNLIKELY = 0.01
"""Real verdicts are not predicted if the seeds give as many of them with a smaller probability."""
Unit = Literal["s", "%", "requests", ""]
LOST = "the run was lost"


class Measure(NamedTuple):
    """The unit of an expectation's value, and the tolerance for it."""

    unit: Unit
    tolerance: Tolerance

    def text(self, *values: float) -> str:
        """Return a value, or a range of two, with the unit."""
        is_time = self.unit == "s" and self.tolerance != LATENCY
        digits = [f"{value:.1f}" if is_time else f"{value:.3g}" for value in values]
        if self.unit in ("", "requests"):
            digits = [as_text(round(value, 1)) for value in values]
        unit = {"s": " s", "%": "%"}.get(self.unit, "")
        return "..".join(dict.fromkeys(digits)) + unit


@dataclass(frozen=True)
class Cell:
    """One expectation in one column."""

    outcomes: tuple[Outcome, ...] = ()
    """One for each seed or real run."""
    predicted: bool | None = None
    """Of a real column; None: it can't be judged."""
    reason: str = ""
    is_doubtful: bool = False
    """True if it can't be judged because its only decided runs were misses without evidence."""

    @property
    def values(self) -> list[float]:
        """The measured numbers."""
        return [one.value for one in self.outcomes if one.value is not None]

    @property
    def lower_bounds(self) -> list[float]:
        """The lower bounds, in seconds, of the times that were unknown when their runs ended."""
        return [run.waited for run in self.outcomes if run.waited and run.verdict != "pass"]

    @property
    def verdicts(self) -> Counter[str]:
        """The number of runs with each verdict."""
        return Counter(one.verdict for one in self.outcomes)

    @property
    def verdict(self) -> str | None:
        """The verdict of all decided runs, else `mixed` or `undecided`; None without runs."""
        decided = [verdict for verdict in self.verdicts if verdict != "undecided"]
        if not decided:
            return "undecided" if self.outcomes else None
        return decided[0] if len(decided) == 1 else "mixed"


@dataclass(frozen=True)
class Prediction:
    """One expectation in all columns."""

    name: str
    measure: Measure
    simulated: Cell
    real: Mapping[RealColumn, Cell]
    """The columns that ran."""

    @property
    def predicted(self) -> bool | None:
        """False if a column was missed, True if all were predicted, else None."""
        found = [cell.predicted for cell in self.real.values()]
        if False in found:
            return False
        return True if found and None not in found else None

    @property
    def reason(self) -> str:
        """The reasons of all columns, each with the columns that give it."""
        columns: dict[str, list[str]] = {}
        for column, cell in self.real.items():
            if cell.reason:
                columns.setdefault(cell.reason, []).append(column)
        listed = "; ".join(f"{' and '.join(names)}: {text}" for text, names in columns.items())
        return listed if self.real else "there is no real run"


def predictions(
    scenario: Scenario,
    samples: Sequence[Sample],
    runs: Sequence[RealRun],
    failures: Mapping[RealColumn, str],
) -> list[Prediction]:
    """Judge all expectations of a scenario, and those that every scenario has without naming them.

    Args:
        scenario: as it was simulated.
        samples: its runs, one per seed.
        runs: the real runs.
        failures: the columns whose swarm didn't start, with the reason.
    """
    seconds = max((run.sample.history.end for run in runs), default=0.0)
    names = model.expectation_names(scenario.expect)
    measures = {
        name: measure_of(one.check, scenario, seconds)
        for name, one in zip(names, scenario.expect, strict=True)
    }
    # These are in a result only if they have failed.
    everything = [*samples, *(run.sample for run in runs)]
    implied = [
        name
        for name in ("begin", "deployed", "patch")
        if name not in measures and any(name in sample.outcomes for sample in everything)
    ]
    found = []
    for name, measure in (measures | dict.fromkeys(implied, Measure("", EXACT))).items():
        absent = Outcome("pass") if name in implied else Outcome("undecided", None, "not checked")
        simulated = Cell(tuple(sample.outcomes.get(name, absent) for sample in samples))
        real: dict[RealColumn, Cell] = {}
        for column in REAL_COLUMNS:
            own = [(run, _outcome(run, name, absent)) for run in runs if run.column == column]
            if own:
                real[column] = _judge_column(own, simulated, measure)
            elif column in failures:
                real[column] = Cell(reason="no run")
        found.append(Prediction(name, measure, simulated, real))
    return found


def measure_of(check: model.Check, scenario: Scenario, seconds: float) -> Measure:
    """Return the unit and tolerance of what an expectation measures in a run of this length."""
    match check:
        case model.LeaderElected():
            return Measure("s", TIMER)
        case model.Converged() | model.UpdateReaches() | model.Eventually():
            return Measure("s", WORK)
        case model.Running() | model.Spread() | model.Placement() if not is_held(check):
            return Measure("s", WORK)
        case model.Availability():
            return _availability(check, scenario, seconds)
    return Measure("", EXACT)


def _availability(check: model.Availability, scenario: Scenario, seconds: float) -> Measure:
    """Return the measure of the limit whose value is reported: the last one that is given."""
    flows = zip(flow_names(scenario.traffic), scenario.traffic, strict=True)
    rates = [SECOND / flow.rate.interval for name, flow in flows if check.flow in (None, name)]
    if check.latency is not None:
        return Measure("s", LATENCY)
    if isinstance(check.failed_requests, Portion):
        return Measure("%", request_tolerance(100 / seconds if seconds else 0.0))
    if check.failed_requests is not None:
        return Measure("requests", request_tolerance(min(rates, default=0.0)))
    if check.broken_connections is not None or isinstance(check.min, int):
        return Measure("", EXACT)
    return Measure("s", WORK) if check.min is None else Measure("%", EXACT)


def _outcome(run: RealRun, name: str, absent: Outcome) -> Outcome:
    if run.lost:
        return Outcome("undecided", None, f"{LOST} ({run.lost})")
    return run.sample.outcomes.get(name, absent)


def _judge_column(
    runs: Sequence[tuple[RealRun, Outcome]], simulated: Cell, measure: Measure
) -> Cell:
    outcomes = tuple(outcome for _, outcome in runs)
    decided = [one for one in simulated.outcomes if one.verdict != "undecided"]
    if not decided:
        why = (
            f"undecided when simulated: {simulated.outcomes[0].message}"
            if simulated.outcomes
            else ""
        )
        return Cell(outcomes, None, why or "nothing was simulated")
    hits: list[Outcome] = []
    misses, doubts, is_doubtful = [], [], False
    for run, outcome in runs:
        fault = run.fault_before(outcome.at if outcome.verdict == "pass" else None)
        if outcome.verdict == "undecided":
            doubts.append(outcome.message or "undecided")
        elif not (miss := _miss(outcome, decided, measure)):
            hits.append(outcome)
        elif fault and not _is_early(outcome, decided, measure):
            is_doubtful = True
            doubts.append(f"{miss}, but the machine disturbed the run ({fault})")
        else:
            misses.append(miss)
    misses = misses or _unlikely_verdicts(hits, decided)
    if misses and len(simulated.outcomes) < ENOUGH:
        return Cell(
            outcomes, None, f"{misses[0]}, but a miss needs {ENOUGH} seeds", is_doubtful=True
        )
    if misses:
        return Cell(outcomes, False, _joined(misses))
    if hits and doubts:
        return Cell(outcomes, True, f"{plural(len(doubts), 'run')} left out: {_joined(doubts)}")
    return Cell(outcomes, True if hits else None, _joined(doubts), is_doubtful)


def _is_early(real: Outcome, simulated: Sequence[Outcome], measure: Measure) -> bool:
    """Return True if a time is too short. A machine that stalls makes nothing faster."""
    values = [one.value for one in simulated if one.value is not None]
    if measure.unit != "s" or real.value is None or real.verdict != "pass" or not values:
        return False
    return real.value < measure.tolerance.widen(min(values), max(values))[0]


def _joined(texts: Iterable[str]) -> str:
    return "; ".join(dict.fromkeys(texts))


def _miss(real: Outcome, simulated: Sequence[Outcome], measure: Measure) -> str:
    """Describe how a decided real outcome differs from all simulated ones; empty if it doesn't."""
    alike = [one for one in simulated if one.verdict == real.verdict]
    if not alike:
        verb = "passed" if real.verdict == "pass" else "failed"
        return f"it {verb}, which it does with no seed" + (
            f" ({real.message})" if real.message else ""
        )
    if real.is_partial or all(one.is_partial for one in alike):
        return ""
    values = [one.value for one in simulated if one.value is not None]
    endless = [one for one in alike if one.value is None and not one.is_partial]
    if real.value is None:
        if endless:
            return ""
        # The real run may have ended before the time that is simulated.
        highest = measure.tolerance.widen(min(values), max(values))[1]
        if real.waited is not None and real.waited <= highest:
            return ""
        return f"{real.message}, simulated {measure.text(min(values), max(values))}"
    waits = [one.waited for one in endless if one.verdict == "fail" and one.waited is not None]
    if waits and real.value >= measure.tolerance.widen(min(waits), max(waits))[0]:
        return ""  # A simulated run has ended before that time.
    if not values:
        return f"{measure.text(real.value)}, simulated: {alike[0].message}"
    if measure.tolerance.allows(real.value, min(values), max(values)):
        return ""
    lowest, highest = measure.tolerance.widen(min(values), max(values))
    return f"{measure.text(real.value)} is outside {measure.text(max(lowest, 0.0), highest)}"


def _unlikely_verdicts(real: Sequence[Outcome], simulated: Sequence[Outcome]) -> list[str]:
    """Describe a verdict that seeds do give, but too rarely for the real runs that have it."""
    found, runs = [], len(real)
    for verdict, count in Counter(one.verdict for one in real).items():
        seeds = sum(one.verdict == verdict for one in simulated)
        share = seeds / len(simulated)
        chance = sum(
            comb(runs, k) * share**k * (1 - share) ** (runs - k) for k in range(count, runs + 1)
        )
        if chance < UNLIKELY:
            found.append(
                f"{verdict} in {count} of {plural(runs, 'run')}, "
                f"but with only {seeds} of {len(simulated)} seeds"
            )
    return found
