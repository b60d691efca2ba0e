"""Sensitivity analysis: finds the inputs that a scenario's verdicts depend on.

It also locates the values at which the verdicts change.

    times ──> each at 0.1, 0.3, 3 and 10 times its value, over some seeds ──> verdicts
          ──> if one changes: find the value by bisection ──> "holds while start < 1.4 s"
    other assumptions ──> each alternative ──> verdicts ──> "fails with dns"

An expectation's verdict is decided by the majority of seeds.

The inputs are listed in `inputs.py`, and cells are defined in `job.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor, Future
from dataclasses import dataclass
from functools import reduce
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
    """A value of an input at which an expectation's verdict changes."""

    expectation: str
    holds_now: bool
    below: bool
    """True if the expectation passes below the threshold `value`; False if it passes above."""
    value: Duration


@dataclass(frozen=True)
class VerdictChange:
    """An alternative value of an assumption that changes an expectation's verdict."""

    expectation: str
    holds_now: bool
    value: str


class MetricChange(NamedTuple):
    """The change in a measured value, in excess of the variation between seeds."""

    amount: float = 0.0
    expectation: str = ""
    quantity: str = ""
    """The name of the measured quantity, such as `failed requests`."""
    is_lower_bound: bool = False
    """True if a run ended before a duration was fully measured, so that the true change may be
    larger.
    """


@dataclass(frozen=True)
class Effect:
    """The effect of an input on the verdicts."""

    input: Input
    verdict_change: float
    """The largest change in the pass rate of any expectation."""
    seconds: MetricChange
    count: MetricChange
    """The largest change in a metric that is not a duration, such as failed requests."""
    flips: tuple[VerdictThreshold | VerdictChange, ...]
    tried: tuple[str, ...]
    """The values that were tested. Durations are sorted and include the current value."""


@dataclass(frozen=True)
class Outcome:
    """The results of the expectations over all seeds."""

    pass_rates: dict[str, float]
    """The fraction of seeds that passed, by expectation."""
    measured: dict[str, float]
    """The median measured value, for each expectation that measures a number."""
    spread: dict[str, float]
    """The range of the measured value across seeds, by expectation."""
    failed: tuple[int, ...]
    """The seeds for which at least one expectation did not pass."""
    censored: frozenset[str] = frozenset()
    """The expectations whose median is only a lower bound."""

    def holds(self, expectation: str) -> bool:
        """Return True if an expectation passed for the majority of seeds."""
        return self.pass_rates[expectation] > 0.5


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
        self.base = _aggregate_runs(seeds, [run.verdicts for run in runs])
        """The results of the unmodified scenario."""
        self.failures = {Cell(()): self.base.failed} if self.base.failed else {}
        """The failing seeds by cell: of the baseline, and of each input's nearest failing value."""
        self._axes = {name: build_axis(scenario, name) for name in self.base.measured}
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
                -effect.count.amount,
                -effect.seconds.amount,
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
        flips = [
            flip
            for name in self.base.pass_rates
            for side in (
                [(setting, outcome) for setting, outcome in reversed(known) if setting < now],
                [(setting, outcome) for setting, outcome in known if setting > now],
            )
            if (flip := self._find_verdict_threshold(parameter, name, side)) is not None
        ]
        nearest_first = sorted(known, key=lambda pair: abs(pair[0] - now))
        self._record_failures(
            [(parameter.build_cell(setting), outcome) for setting, outcome in nearest_first]
        )
        tried = map(format_time, sorted([now, *(setting for setting, _ in known)]) if known else ())
        return self._build_input_effect(
            parameter, [outcome for _, outcome in known], tuple(flips), tuple(tried)
        )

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
            VerdictChange(name, self.base.holds(name), value)
            for name in self.base.pass_rates
            for value, outcome in known.items()
            if outcome.holds(name) != self.base.holds(name)
        ]
        self._record_failures(
            [(parameter.build_cell(value), outcome) for value, outcome in known.items()]
        )
        return self._build_input_effect(
            parameter, list(known.values()), tuple(switches), tuple(known)
        )

    def _build_input_effect(
        self,
        parameter: Input,
        outcomes: Sequence[Outcome],
        flips: tuple[VerdictThreshold | VerdictChange, ...],
        tried: tuple[str, ...],
    ) -> Effect:
        verdict_change = max(map(self._compute_pass_rate_change, outcomes), default=0.0)
        moves = [move for outcome in outcomes for move in self._find_metric_changes(outcome)]
        counts = [move for move in moves if not self._axes[move.expectation].is_time]
        times = [move for move in moves if self._axes[move.expectation].is_time]
        seconds, count = max(times, default=MetricChange()), max(counts, default=MetricChange())
        return Effect(parameter, verdict_change, seconds, count, flips, tried)

    def _record_failures(self, cell_outcomes: Sequence[tuple[Cell, Outcome]]) -> None:
        """Record the first variation of an input that fails for seeds that pass in the baseline."""
        for cell, outcome in cell_outcomes:
            if seeds := tuple(seed for seed in outcome.failed if seed not in self.base.failed):
                self.failures[cell] = seeds
                return

    def _compute_pass_rate_change(self, outcome: Outcome) -> float:
        return max(
            abs(outcome.pass_rates[name] - share) for name, share in self.base.pass_rates.items()
        )

    def _find_metric_changes(self, outcome: Outcome) -> Iterator[MetricChange]:
        for name, value in self.base.measured.items():
            if name in outcome.measured:
                lower, higher = sorted((self.base, outcome), key=lambda side: side.measured[name])
                if name in lower.censored:
                    continue  # the two times may be equal
                # ignore differences that seeds have anyway
                change = max(0.0, abs(outcome.measured[name] - value) - self.base.spread[name])
                yield MetricChange(change, name, self._axes[name].title, name in higher.censored)

    def _find_verdict_threshold(
        self, parameter: DurationInput, name: str, side: Sequence[tuple[Duration, Outcome]]
    ) -> VerdictThreshold | None:
        """Find by bisection the value at which an expectation's verdict changes.

        `side` contains the tested values on one side of the current value, nearest first. Return
        None if the verdict is the same for all of them.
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
            result = self._run_scenario_variations([parameter.build_cell(between)])[0]
            if between in (same, other) or result is None:
                self._planned -= steps_left * len(self._seeds)
                break
            if result.holds(name) == holds:
                same = between
            else:
                other = between
        return VerdictThreshold(name, holds, (other > same) == holds, (same + other) // 2)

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


class BaselineRun(NamedTuple):
    """The verdicts, feature usage and assumptions of a baseline run."""

    verdicts: Verdicts
    usage: Usage
    assumptions: list[Assumption]


def run_baseline(text: str, seed: int) -> BaselineRun:
    """Run the unmodified scenario, and return its verdicts, feature usage and assumptions.

    This function runs in a worker process.
    """
    scenario = load_cell_scenario(text, Cell(()))
    runner = ScenarioRunner(scenario, seed=seed, hashes_trace=False)
    return BaselineRun(
        _collect_verdicts(scenario, runner.run()), runner.get_usage(), runner.assumptions()
    )


def evaluate_cell(text: str, cell: Cell, seed: int) -> Verdicts | None:
    """Run the scenario once with the settings of `cell`, and return each expectation's result.

    Return None if the settings are invalid.
    """
    try:
        scenario = load_cell_scenario(text, cell)
    except ScenarioError:
        return None
    return _collect_verdicts(
        scenario, ScenarioRunner(scenario, seed=seed, hashes_trace=False).run()
    )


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


def _aggregate_runs(seeds: Sequence[int], runs: Sequence[Verdicts | None]) -> Outcome:
    """Aggregate the runs of a cell. At least one run must have a result."""
    known = [run for run in runs if run is not None]
    pass_rates = {name: sum(run[name].holds for run in known) / len(known) for name in known[0]}
    values = {
        name: [value for run in known if (value := run[name].value) is not None]
        for name in pass_rates
    }
    measured = {name: median(samples) for name, samples in values.items() if samples}
    spread = {name: max(values[name]) - min(values[name]) for name in measured}
    failed = tuple(
        seed
        for seed, run in zip(seeds, runs, strict=True)
        if run is not None and not all(reading.holds for reading in run.values())
    )
    censored = frozenset(
        name
        for name in measured
        if 2 * sum(run[name].is_lower_bound for run in known) >= len(values[name])
    )
    return Outcome(pass_rates, measured, spread, failed, censored)


def format_time(setting: Duration) -> str:
    """Format a time with two significant digits: `6.8 s`."""
    for unit, name in ((SECOND, "s"), (MILLISECOND, "ms"), (MICROSECOND, "us")):
        if setting >= unit:
            return f"{float(f'{setting / unit:.2g}'):g} {name}"
    return f"{setting} ns" if setting else "0 s"
