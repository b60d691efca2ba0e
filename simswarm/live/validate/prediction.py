"""Decide for each expectation whether the simulation predicted the real runs.

A real run is predicted if some simulated run has the same verdict, and its value lies within the
range of the simulated values, plus a tolerance. Otherwise it is a miss.

Invariants:
    I1. An undecided outcome or a lost run is neither predicted nor missed.
    I2. A miss is inconclusive with fewer than `MIN_SEEDS` seeds, in a run with an unmet premise,
        or after a fault of the machine, unless the run was faster than all seeds. If no other run
        is predicted, the result is doubtful.
    I3. One conclusive miss makes an expectation not predicted. It is predicted only if every column
        that ran has a predicted run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from math import comb
from typing import Literal, NamedTuple

from simswarm.live.compare.evaluation import MIN_SEEDS
from simswarm.live.compare.tolerances import (
    EXACT,
    LATENCY,
    TIMER,
    WORK,
    Tolerance,
    build_request_tolerance,
)
from simswarm.live.validate.runs import (
    REAL_COLUMNS,
    ExpectationOutcome,
    RealColumn,
    RealRun,
    Sample,
)
from simswarm.runner.expectations.counts import must_stay_in_bounds
from simswarm.scenario.grammar.quantities import Portion
from simswarm.scenario.model import Scenario
from simswarm.scenario.model import expect as model
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.words import plural

UNLIKELY = 0.01
"""The significance level below which real verdict frequencies count as mispredicted."""
Unit = Literal["s", "%", "requests", ""]
LOST = "the run was lost"
MAX_EXTRA_DIGITS = 6
"""Enough digits for the smallest difference that a tolerance doesn't put down to rounding."""


class Measure(NamedTuple):
    """The unit of an expectation's value, and the tolerance for it."""

    unit: Unit
    tolerance: Tolerance

    def text(self, *values: float, extra_digits: int = 0) -> str:
        """Format one value, or two values as a range, followed by the unit."""
        numbers = [self._format_number(value, extra_digits) for value in values]
        unit = {"s": " s", "%": "%"}.get(self.unit, "")
        return "..".join(dict.fromkeys(numbers)) + unit

    def describe_outlier(self, value: float, low: float, high: float) -> str:
        """Say that a value is outside a range, with enough digits to tell it from both ends."""
        for extra in range(MAX_EXTRA_DIGITS + 1):
            shown = self.text(value, extra_digits=extra)
            if shown not in [self.text(end, extra_digits=extra) for end in (low, high)]:
                break
        return f"{shown} is outside {self.text(low, high, extra_digits=extra)}"

    def _format_number(self, value: float, extra_digits: int) -> str:
        if self.unit == "%" or self.tolerance == LATENCY:
            return f"{value:.{3 + extra_digits}g}"
        decimal = f"{value:.{1 + extra_digits}f}"
        return decimal if self.unit == "s" else decimal.rstrip("0").rstrip(".")


@dataclass(frozen=True)
class Cell:
    """The outcomes of one expectation for one kind of run: simulated, live or docker."""

    outcomes: tuple[ExpectationOutcome, ...] = ()
    """One outcome per seed or real run."""
    predicted: bool | None = None
    """True if the simulation predicted these real outcomes, or None if that is inconclusive."""
    reason: str = ""
    is_doubtful: bool = False
    """True if all decided runs differed from the simulation, but only inconclusively."""

    @property
    def values(self) -> list[float]:
        """The measured numbers."""
        return [outcome.value for outcome in self.outcomes if outcome.value is not None]

    @property
    def lower_bounds(self) -> list[float]:
        """Lower bounds, in seconds, for the durations still in progress when their runs ended."""
        return [run.waited for run in self.outcomes if run.waited and run.verdict != "pass"]

    @property
    def verdicts(self) -> Counter[str]:
        """The number of runs with each verdict."""
        return Counter(outcome.verdict for outcome in self.outcomes)

    @property
    def verdict(self) -> str | None:
        """The common verdict of the decided runs, or `mixed` if they disagree.

        The value is `undecided` if no run was decided, and None if there are no runs.
        """
        decided = [verdict for verdict in self.verdicts if verdict != "undecided"]
        if not decided:
            return "undecided" if self.outcomes else None
        return decided[0] if len(decided) == 1 else "mixed"


@dataclass(frozen=True)
class Prediction:
    """The simulated and real outcomes of one expectation."""

    name: str
    measure: Measure
    simulated: Cell
    real: Mapping[RealColumn, Cell]
    """The outcomes for each kind of real run (live or docker) that was executed."""
    meaning: str = ""
    """The name of the value that an `availability` expectation reports; otherwise empty."""

    @property
    def predicted(self) -> bool | None:
        """True if all real outcomes were predicted, False if any was not, None if inconclusive."""
        found = [cell.predicted for cell in self.real.values()]
        if False in found:
            return False
        return True if found and None not in found else None

    @property
    def reason(self) -> str:
        """The explanations of the result, each labeled with the kinds of run it applies to."""
        columns: dict[str, list[str]] = {}
        for column, cell in self.real.items():
            if cell.reason:
                columns.setdefault(cell.reason, []).append(column)
        listed = "; ".join(f"{' and '.join(names)}: {text}" for text, names in columns.items())
        return listed if self.real else "there is no real run"


def evaluate_predictions(
    scenario: Scenario,
    samples: Sequence[Sample],
    runs: Sequence[RealRun],
    failures: Mapping[RealColumn, str],
) -> list[Prediction]:
    """Evaluate the predictions for a scenario's explicit and implicit expectations.

    Args:
        scenario: the scenario that was simulated.
        samples: its runs, one per seed.
        runs: the real runs.
        failures: the columns whose swarm didn't start, with the reason.
    """
    seconds = max((run.sample.history.end for run in runs), default=0.0)
    names = model.derive_expectation_names(scenario.expect)
    checks = {
        name: expectation.check for name, expectation in zip(names, scenario.expect, strict=True)
    }
    # These are in a result only if they have failed.
    everything = [*samples, *(run.sample for run in runs)]
    implied = [
        name
        for name in ("begin", "deployed", "patch")
        if name not in checks and any(name in sample.outcomes for sample in everything)
    ]
    found = []
    for name in (*checks, *implied):
        check = checks.get(name)
        measure = Measure("", EXACT) if check is None else build_measure(check, scenario, seconds)
        absent = (
            ExpectationOutcome("pass")
            if name in implied
            else ExpectationOutcome("undecided", None, "not checked")
        )
        deadline = (check.within or 0) / SECOND if isinstance(check, model.Converged) else 0.0
        outcomes = [sample.outcomes.get(name, absent) for sample in samples]
        simulated = Cell(tuple(_raise_lower_bound(outcome, deadline) for outcome in outcomes))
        real: dict[RealColumn, Cell] = {}
        for column in REAL_COLUMNS:
            own = [
                (run, _raise_lower_bound(_get_outcome(run, name, absent), deadline))
                for run in runs
                if run.column == column
            ]
            if own:
                real[column] = _compare_real_runs_to_simulation(own, simulated, measure)
            elif column in failures:
                real[column] = Cell(reason="no run")
        found.append(
            Prediction(name, measure, simulated, real, _describe_availability_value(check))
        )
    return found


def build_measure(check: model.Check, scenario: Scenario, seconds: float) -> Measure:
    """Return the unit and tolerance of an expectation's value, for a run of `seconds` seconds."""
    match check:
        case model.LeaderElected():
            return Measure("s", TIMER)
        case model.Converged() | model.UpdateReaches() | model.Eventually():
            return Measure("s", WORK)
        case model.Running() | model.Spread() | model.Placement() if not must_stay_in_bounds(check):
            return Measure("s", WORK)
        case model.Availability():
            return _build_availability_measure(check, scenario, seconds)
    return Measure("", EXACT)


def _build_availability_measure(
    check: model.Availability, scenario: Scenario, seconds: float
) -> Measure:
    """Return the unit and tolerance of the value that an availability check reports.

    If the check sets several limits, the reported value belongs to the last one.
    """
    flows = zip(list_flow_names(scenario.traffic), scenario.traffic, strict=True)
    rates = [SECOND / flow.rate.interval for name, flow in flows if check.flow in (None, name)]
    if check.latency is not None:
        return Measure("s", LATENCY)
    if isinstance(check.failed_requests, Portion):
        return Measure("%", build_request_tolerance(100 / seconds if seconds else 0.0))
    if check.failed_requests is not None:
        return Measure("requests", build_request_tolerance(min(rates, default=0.0)))
    if check.broken_connections is not None or isinstance(check.min, int):
        return Measure("", EXACT)
    return Measure("s", WORK) if check.min is None else Measure("%", EXACT)


def _describe_availability_value(check: model.Check | None) -> str:
    """Name the value that an availability check reports, which belongs to its last limit."""
    if not isinstance(check, model.Availability):
        return ""
    if check.latency is not None:
        return "a percentile of the latency"
    if check.failed_requests is not None:
        return "the failed requests"
    if check.broken_connections is not None:
        return "the broken connections"
    return "the longest downtime" if check.min is None else "the fewest healthy tasks"


def _get_outcome(run: RealRun, name: str, absent: ExpectationOutcome) -> ExpectationOutcome:
    if run.lost:
        return ExpectationOutcome("undecided", None, f"{LOST} ({run.lost})")
    return run.sample.outcomes.get(name, absent)


def _raise_lower_bound(outcome: ExpectationOutcome, deadline: float) -> ExpectationOutcome:
    """Return the outcome of `converged` with a lower bound of at least the deadline that it missed.

    A run's own bound leaves out the last `stable` period, so it can be less than the deadline.
    """
    if outcome.verdict != "fail" or outcome.waited is None:
        return outcome
    return replace(outcome, waited=max(outcome.waited, deadline))


def _compare_real_runs_to_simulation(
    runs: Sequence[tuple[RealRun, ExpectationOutcome]], simulated: Cell, measure: Measure
) -> Cell:
    outcomes = tuple(outcome for _, outcome in runs)
    decided = [outcome for outcome in simulated.outcomes if outcome.verdict != "undecided"]
    if not decided:
        why = (
            f"undecided when simulated: {simulated.outcomes[0].message}"
            if simulated.outcomes
            else ""
        )
        return Cell(outcomes, None, why or "nothing was simulated")
    hits: list[ExpectationOutcome] = []
    misses = []
    doubts = []
    is_doubtful = False
    for run, outcome in runs:
        fault = run.find_fault_before(outcome.at if outcome.verdict == "pass" else None)
        if outcome.verdict == "undecided":
            doubts.append(outcome.message or "undecided")
        elif not (miss := _describe_miss(outcome, decided, measure)):
            hits.append(outcome)
        elif unmet := run.sample.unmet_premise:
            is_doubtful = True
            doubts.append(f"{miss}, but the run didn't go as written ({unmet})")
        elif fault and not _is_below_simulated_range(outcome, decided, measure):
            is_doubtful = True
            doubts.append(f"{miss}, but a machine fault affected the run ({fault})")
        else:
            misses.append(miss)
    misses = misses or _describe_unlikely_verdicts(hits, decided)
    if misses and len(simulated.outcomes) < MIN_SEEDS:
        return Cell(
            outcomes, None, f"{misses[0]}, but a miss needs {MIN_SEEDS} seeds", is_doubtful=True
        )
    if misses:
        return Cell(outcomes, False, _join_unique(misses))
    if hits and doubts:
        return Cell(
            outcomes, True, f"{plural(len(doubts), 'run')} left out: {_join_unique(doubts)}"
        )
    return Cell(outcomes, True if hits else None, _join_unique(doubts), is_doubtful)


def _is_below_simulated_range(
    real: ExpectationOutcome, simulated: Sequence[ExpectationOutcome], measure: Measure
) -> bool:
    """Return True if a real duration is shorter than all simulated ones, beyond the tolerance.

    A stall of the machine can't explain such a difference.
    """
    values = [outcome.value for outcome in simulated if outcome.value is not None]
    if measure.unit != "s" or real.value is None or real.verdict != "pass" or not values:
        return False
    return real.value < measure.tolerance.widen(min(values), max(values))[0]


def _join_unique(texts: Iterable[str]) -> str:
    return "; ".join(dict.fromkeys(texts))


def _describe_miss(
    real: ExpectationOutcome, simulated: Sequence[ExpectationOutcome], measure: Measure
) -> str:
    """Describe how a decided real outcome differs from all simulated ones; empty if it doesn't."""
    alike = [outcome for outcome in simulated if outcome.verdict == real.verdict]
    if not alike:
        verb = "passed" if real.verdict == "pass" else "failed"
        return f"the real run {verb}, unlike every simulated run" + (
            f" ({real.message})" if real.message else ""
        )
    if real.is_partial or all(outcome.is_partial for outcome in alike):
        return ""
    values = [outcome.value for outcome in simulated if outcome.value is not None]
    endless = [outcome for outcome in alike if outcome.value is None and not outcome.is_partial]
    if real.value is None:
        if endless:
            return ""
        # The real run may have ended before the time that is simulated.
        highest = measure.tolerance.widen(min(values), max(values))[1]
        if real.waited is not None and real.waited <= highest:
            return ""
        return f"{real.message}, simulated {measure.text(min(values), max(values))}"
    waits = [
        outcome.waited
        for outcome in endless
        if outcome.verdict == "fail" and outcome.waited is not None
    ]
    if waits and real.value >= measure.tolerance.widen(min(waits), max(waits))[0]:
        return ""  # A simulated run has ended before that time.
    if not values:
        return f"{measure.text(real.value)}, simulated: {alike[0].message}"
    if measure.tolerance.allows(real.value, min(values), max(values)):
        return ""
    lowest, highest = measure.tolerance.widen(min(values), max(values))
    return measure.describe_outlier(real.value, max(lowest, 0.0), highest)


def _describe_unlikely_verdicts(
    real: Sequence[ExpectationOutcome], simulated: Sequence[ExpectationOutcome]
) -> list[str]:
    """Describe the verdicts that are much more frequent in real runs than in simulation."""
    found = []
    runs = len(real)
    for verdict, count in Counter(outcome.verdict for outcome in real).items():
        seeds = sum(outcome.verdict == verdict for outcome in simulated)
        share = seeds / len(simulated)
        probability = sum(
            comb(runs, k) * share**k * (1 - share) ** (runs - k) for k in range(count, runs + 1)
        )
        if probability < UNLIKELY:
            found.append(
                f"{verdict} in {count} of {plural(runs, 'run')}, "
                f"but with only {seeds} of {len(simulated)} seeds"
            )
    return found
