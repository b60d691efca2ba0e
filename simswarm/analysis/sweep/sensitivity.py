"""Sensitivity analysis: finds the inputs that a scenario's verdicts depend on.

It also locates the values at which the verdicts change.

    times ──> each at 0.1, 0.3, 3 and 10 times its value, over some seeds ──> verdicts
          ──> if one changes: bisection ──> "all seeds pass at 1.4 s, but not at 1.5 s"
    other assumptions ──> each alternative ──> verdicts ──> "fails with dns"

Only tested values are reported, and an expectation holds at a value only if all seeds pass. Each
run is compared with the baseline run that has the same seed.

The inputs are listed in `inputs.py`, and cells are defined in `job.py`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future
from dataclasses import dataclass
from functools import reduce
from math import inf
from operator import or_
from statistics import median
from typing import NamedTuple, TypeVar

from simswarm.analysis.sweep.axes import build_axis
from simswarm.analysis.sweep.inputs import (
    ChoiceInput,
    DurationInput,
    Input,
    SkippedInput,
    list_inputs,
)
from simswarm.analysis.sweep.job import Cell, load_cell_scenario
from simswarm.analysis.sweep.notes import describe_failed_updates
from simswarm.runner.executor import get_job_result
from simswarm.runner.results.assumptions import Usage
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner, measure_durations_past_end
from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.expect import KINDS
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration

BISECTION_STEPS = 6
"""The number of bisection steps, enough to locate a threshold to within a few percent."""

Result = TypeVar("Result")


@dataclass(frozen=True)
class VerdictThreshold:
    """Two close, tested values of an input: all seeds pass at one, but not at the other."""

    expectation: str
    holds_now: bool
    passes_at: Duration
    fails_at: Duration
    pass_rate: float
    """The fraction of seeds that pass at `fails_at`."""


@dataclass(frozen=True)
class VerdictChange:
    """An alternative value of an assumption that changes whether all seeds pass an expectation."""

    expectation: str
    holds_now: bool
    value: str
    pass_rate: float
    """The fraction of seeds that pass with `value`."""


class MetricChange(NamedTuple):
    """The median, over the seeds, of the change in a measured value relative to the baseline."""

    amount: float = 0.0
    """The median change, which is negative for a decrease."""
    expectation: str = ""
    quantity: str = ""
    """The name of the measured quantity, such as `failed requests`."""
    is_lower_bound: bool = False
    """True if a run ended before a duration was fully measured, so that the true change may be
    larger.
    """
    value: str = ""
    """The tested value of the input."""
    agreeing_seeds: int = 0
    """The number of seeds whose measured value changed in the same direction as the median."""


@dataclass(frozen=True)
class Effect:
    """The effect of an input on the verdicts."""

    input: Input
    verdict_change: float
    """The largest fraction of seeds for which an expectation's verdict changed."""
    seconds: MetricChange
    count: MetricChange
    """The largest median change in a metric that is not a duration, such as failed requests."""
    flips: tuple[VerdictThreshold | VerdictChange, ...]
    tried: tuple[str, ...]
    """The values that were tested. Durations are sorted and include the current value."""
    notes: tuple[str, ...]
    """The updates that were paused or rolled back, with the values at which that happened."""


@dataclass(frozen=True)
class Outcome:
    """The results of the expectations over all seeds."""

    pass_rates: dict[str, float]
    """The fraction of seeds that passed, by expectation."""
    runs: dict[int, Verdicts]
    """The results of each run, by seed."""
    failed: tuple[int, ...]
    """The seeds for which at least one expectation did not pass."""
    failed_updates: Counter[str]
    """The number of seeds for each note on a paused or rolled-back update."""

    def holds(self, expectation: str) -> bool:
        """Return True if an expectation passed for all seeds."""
        return self.pass_rates[expectation] == 1


class Sensitivity:
    """Runs a scenario with varied inputs and compares the verdicts."""

    def __init__(
        self,
        scenario: Scenario,
        seeds: Sequence[int],
        pool: Executor,
        on_run: Callable[[int, int], None] | None = None,
    ) -> None:
        """Run the unmodified scenario as the baseline, and determine the inputs to vary.

        `on_run` gets the numbers of finished and of planned runs. The latter grows once the inputs
        are known, and with each verdict that flips.

        Raises:
            ScenarioError: the scenario has no expectations.
        """
        if not scenario.expect:
            raise ScenarioError(
                "the scenario has no expectations, so there is no verdict to compare"
            )
        self._text = format_locked_scenario(scenario)
        self._seeds = tuple(seeds)
        self._pool, self._on_run = pool, on_run
        self._finished, self._planned = 0, len(seeds)
        runs = self._wait_for_results(
            [pool.submit(run_baseline, self._text, seed) for seed in seeds]
        )
        self.base = _aggregate_runs(
            seeds, [CellRun(run.verdicts, run.failed_updates) for run in runs]
        )
        """The results of the unmodified scenario."""
        self.failures = {Cell(()): self.base.failed} if self.base.failed else {}
        """The failing seeds by cell: of the baseline, and of each input's nearest failing value."""
        self._axes = {name: build_axis(scenario, name) for name in self.base.pass_rates}
        usage = reduce(or_, (run.usage for run in runs))
        candidates = list_inputs(
            scenario, usage, [assumption for run in runs for assumption in run.assumptions]
        )
        self.skipped = [item for item in candidates if isinstance(item, SkippedInput)]
        """The inputs that aren't varied."""
        self._inputs = [item for item in candidates if not isinstance(item, SkippedInput)]
        self._planned += sum(len(parameter.alternatives) for parameter in self._inputs) * len(seeds)

    def measure_effects(self, on_done: Callable[[Input], None] | None = None) -> list[Effect]:
        """Vary each input, and return its effect on the verdicts, largest effect first.

        `on_done` is called after each input.
        """
        effects = []
        for parameter in self._inputs:
            effects.append(
                self._vary_duration_input(parameter)
                if isinstance(parameter, DurationInput)
                else self._vary_choice_input(parameter)
            )
            if on_done is not None:
                on_done(parameter)
        return sorted(
            effects,
            key=lambda effect: (
                -effect.verdict_change,
                -abs(effect.count.amount),
                -abs(effect.seconds.amount),
                effect.input.path,
            ),
        )

    def _vary_duration_input(self, parameter: DurationInput) -> Effect:
        now = parameter.median
        outcomes = self._run_scenario_variations(
            [parameter.build_cell(setting) for setting in parameter.alternatives]
        )
        known = [
            (setting, outcome)
            for setting, outcome in zip(parameter.alternatives, outcomes, strict=True)
            if outcome
        ]
        tested = {now: self.base, **dict(known)}
        flips = [
            flip
            for name in self.base.pass_rates
            for side in (
                [(setting, outcome) for setting, outcome in reversed(known) if setting < now],
                [(setting, outcome) for setting, outcome in known if setting > now],
            )
            if (flip := self._find_verdict_threshold(parameter, name, side, tested)) is not None
        ]
        nearest_first = sorted(known, key=lambda pair: abs(pair[0] - now))
        self._record_failures(
            [(parameter.build_cell(setting), outcome) for setting, outcome in nearest_first]
        )
        tried = map(format_time, sorted([now, *(setting for setting, _ in known)]) if known else ())
        by_value = {format_time(setting): outcome for setting, outcome in known}
        notes = _summarize_failed_updates(
            {format_time(setting, digits=6): tested[setting] for setting in sorted(tested)}
        )
        return self._build_input_effect(parameter, by_value, tuple(flips), tuple(tried), notes)

    def _vary_choice_input(self, parameter: ChoiceInput) -> Effect:
        outcomes = self._run_scenario_variations(
            [parameter.build_cell(value) for value in parameter.alternatives]
        )
        known = {
            value: outcome
            for value, outcome in zip(parameter.alternatives, outcomes, strict=True)
            if outcome
        }
        switches = [
            VerdictChange(name, self.base.holds(name), value, outcome.pass_rates[name])
            for name in self.base.pass_rates
            for value, outcome in known.items()
            if outcome.holds(name) != self.base.holds(name)
        ]
        self._record_failures(
            [(parameter.build_cell(value), outcome) for value, outcome in known.items()]
        )
        notes = _summarize_failed_updates({parameter.now: self.base, **known})
        return self._build_input_effect(parameter, known, tuple(switches), tuple(known), notes)

    def _build_input_effect(
        self,
        parameter: Input,
        outcomes: Mapping[str, Outcome],
        flips: tuple[VerdictThreshold | VerdictChange, ...],
        tried: tuple[str, ...],
        notes: tuple[str, ...],
    ) -> Effect:
        verdict_change = max(map(self._compute_verdict_change, outcomes.values()), default=0.0)
        moves = [
            move
            for value, outcome in outcomes.items()
            for move in self._find_metric_changes(value, outcome)
        ]
        moves.sort(key=lambda move: -abs(move.amount))
        counts = [move for move in moves if not self._axes[move.expectation].is_time]
        times = [move for move in moves if self._axes[move.expectation].is_time]
        seconds, count = next(iter(times), MetricChange()), next(iter(counts), MetricChange())
        return Effect(parameter, verdict_change, seconds, count, flips, tried, notes)

    def _record_failures(self, cell_outcomes: Sequence[tuple[Cell, Outcome]]) -> None:
        """Record the first variation of an input that fails for seeds that pass in the baseline."""
        for cell, outcome in cell_outcomes:
            if seeds := tuple(seed for seed in outcome.failed if seed not in self.base.failed):
                self.failures[cell] = seeds
                return

    def _pair_readings(self, name: str, outcome: Outcome) -> list[ReadingPair]:
        return [(self.base.runs[seed][name], run[name]) for seed, run in outcome.runs.items()]

    def _compute_verdict_change(self, outcome: Outcome) -> float:
        changed = max(
            sum(old.holds != new.holds for old, new in self._pair_readings(name, outcome))
            for name in self.base.pass_rates
        )
        return changed / len(outcome.runs)

    def _find_metric_changes(self, value: str, outcome: Outcome) -> Iterator[MetricChange]:
        for name, axis in self._axes.items():
            if (change := compute_median_change(self._pair_readings(name, outcome))) is not None:
                yield change._replace(expectation=name, quantity=axis.title, value=value)

    def _find_verdict_threshold(
        self,
        parameter: DurationInput,
        name: str,
        side: Sequence[tuple[Duration, Outcome]],
        outcomes: dict[Duration, Outcome],
    ) -> VerdictThreshold | None:
        """Bisect between a value at which all seeds pass and a value at which some seed doesn't.

        `side` contains the tested values on one side of the current value, nearest first. Return
        None if there is no such pair of values. `outcomes` contains all values tested so far, and
        the bisection adds its own.
        """
        holds = self.base.holds(name)
        same, other = parameter.median, None
        for setting, outcome in side:
            if outcome.holds(name) != holds:
                other = setting
                break
            same = setting
        if other is None:
            return None
        self._planned += BISECTION_STEPS * len(self._seeds)
        for steps_left in reversed(range(BISECTION_STEPS)):
            between = round((same * other) ** 0.5) if same and other else (same + other) // 2
            between = round(float(f"{between:.2g}"))  # so that the printed value is the tested one
            if not min(same, other) < between < max(same, other):
                self._planned -= (steps_left + 1) * len(self._seeds)
                break
            result = self._run_scenario_variations([parameter.build_cell(between)])[0]
            if result is None:
                self._planned -= steps_left * len(self._seeds)
                break
            outcomes[between] = result
            if result.holds(name) == holds:
                same = between
            else:
                other = between
        passes_at, fails_at = (same, other) if holds else (other, same)
        pass_rate = outcomes[fails_at].pass_rates[name]
        return VerdictThreshold(name, holds, passes_at, fails_at, pass_rate)

    def _run_scenario_variations(self, cells: Sequence[Cell]) -> list[Outcome | None]:
        """Run each variation of the scenario with all seeds, and return one outcome for each.

        The outcome is None for a variation whose settings are invalid.
        """
        futures = [
            [self._pool.submit(evaluate_cell, self._text, cell, seed) for seed in self._seeds]
            for cell in cells
        ]
        rows = [self._wait_for_results(row) for row in futures]
        return [_aggregate_runs(self._seeds, row) if any(row) else None for row in rows]

    def _wait_for_results(self, futures: Sequence[Future[Result]]) -> list[Result]:
        """Wait for runs, and report the progress."""
        for future in futures:
            get_job_result(future)
            self._finished += 1
            if self._on_run is not None:
                self._on_run(self._finished, self._planned)
        return [get_job_result(future) for future in futures]


class ExpectationReading(NamedTuple):
    """The result of one expectation in one run."""

    holds: bool
    value: float | None
    is_lower_bound: bool


Verdicts = dict[str, ExpectationReading]
"""The result of each expectation in one run, by name."""
ReadingPair = tuple[ExpectationReading, ExpectationReading]
"""The results of the baseline and of a variation, for the same seed."""


def compute_median_change(pairs: Sequence[ReadingPair]) -> MetricChange | None:
    """Return the median of the differences within the pairs, or None if it may be zero.

    Pairs without two values are left out. A censored value gives only a range for its difference,
    so the median is computed for both ends of the ranges.
    """
    lows, highs = [], []
    for old, new in pairs:
        if old.value is not None and new.value is not None:
            lows.append(-inf if old.is_lower_bound else new.value - old.value)
            highs.append(inf if new.is_lower_bound else new.value - old.value)
    if not lows:
        return None
    low, high = median(lows), median(highs)
    if low > 0:
        amount, agreeing = low, sum(change > 0 for change in lows)
    elif high < 0:
        amount, agreeing = high, sum(change < 0 for change in highs)
    else:
        return None
    return MetricChange(amount, is_lower_bound=low != high, agreeing_seeds=agreeing)


class CellRun(NamedTuple):
    """The verdicts of one run, and its notes on paused or rolled-back updates."""

    verdicts: Verdicts
    failed_updates: list[str]


class BaselineRun(NamedTuple):
    """The verdicts, failed updates, feature usage and assumptions of a baseline run."""

    verdicts: Verdicts
    failed_updates: list[str]
    usage: Usage
    assumptions: list[Assumption]


def run_baseline(text: str, seed: int) -> BaselineRun:
    """Run the unmodified scenario, and return its verdicts, feature usage and assumptions.

    This function runs in a worker process.
    """
    scenario = load_cell_scenario(text, Cell(()))
    runner = ScenarioRunner(scenario, seed=seed, hashes_trace=False)
    run = runner.run()
    return BaselineRun(
        _collect_verdicts(scenario, run),
        describe_failed_updates(run.result),
        runner.get_usage(),
        runner.assumptions(),
    )


def evaluate_cell(text: str, cell: Cell, seed: int) -> CellRun | None:
    """Run the scenario once with the settings of `cell`, and return its results.

    Return None if the settings are invalid.
    """
    try:
        scenario = load_cell_scenario(text, cell)
    except ScenarioError:
        return None
    run = ScenarioRunner(scenario, seed=seed, hashes_trace=False).run()
    return CellRun(_collect_verdicts(scenario, run), describe_failed_updates(run.result))


def _collect_verdicts(scenario: Scenario, run: Run) -> Verdicts:
    verdicts: Verdicts = {}
    for result in measure_durations_past_end(scenario, run):
        if result.kind in KINDS:  # not `begin` and `deployed`, which only some runs have
            holds = result.verdict == "pass" and not run.unmet_premises
            if isinstance(result.measured, float) and not result.partial:
                verdicts[result.name] = ExpectationReading(
                    holds, result.measured, is_lower_bound=result.waited is not None
                )
            else:
                bound = None if result.verdict == "pass" else result.waited
                verdicts[result.name] = ExpectationReading(
                    holds, bound, is_lower_bound=bound is not None
                )
    return verdicts


def _aggregate_runs(seeds: Sequence[int], runs: Sequence[CellRun | None]) -> Outcome:
    """Aggregate the runs of a cell. At least one run must have a result."""
    known = {seed: run.verdicts for seed, run in zip(seeds, runs, strict=True) if run is not None}
    pass_rates = {
        name: sum(run[name].holds for run in known.values()) / len(known)
        for name in next(iter(known.values()))
    }
    failed = tuple(
        seed for seed, run in known.items() if not all(reading.holds for reading in run.values())
    )
    failed_updates = Counter(note for run in runs if run is not None for note in run.failed_updates)
    return Outcome(pass_rates, known, failed, failed_updates)


def _summarize_failed_updates(outcomes: Mapping[str, Outcome]) -> tuple[str, ...]:
    """Return notes such as `the update of api was rolled back with 24 s, 80 s`.

    `outcomes` includes the baseline. A note that is equally frequent for all values is omitted,
    because it doesn't depend on this input.
    """
    notes = []
    for note in sorted({note for outcome in outcomes.values() for note in outcome.failed_updates}):
        if len({outcome.failed_updates[note] for outcome in outcomes.values()}) == 1:
            continue
        values = []
        for value, outcome in outcomes.items():
            count, seeds = outcome.failed_updates[note], len(outcome.runs)
            if count:
                values.append(value if count == seeds else f"{value} ({count} of {seeds} seeds)")
        notes.append(f"{note} with {', '.join(values)}")
    return tuple(notes)


def format_time(setting: Duration, digits: int = 2) -> str:
    """Format a time with at most `digits` significant digits: `6.8 s`."""
    for unit, name in ((SECOND, "s"), (MILLISECOND, "ms"), (MICROSECOND, "us")):
        if setting >= unit:
            return f"{float(f'{setting / unit:.{digits}g}'):g} {name}"
    return f"{setting} ns" if setting else "0 s"
