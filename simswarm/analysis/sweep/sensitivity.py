"""Finds the inputs of a scenario that its verdicts depend on, and the values at which a verdict
changes.

    times ──> each at 0.1, 0.3, 3 and 10 times its value, over some seeds ──> verdicts
          ──> if one changes: find the value by bisection ──> "holds while start < 1.4 s"
    other guesses ──> each alternative ──> verdicts ──> "fails with dns"

The verdict is that of most seeds.

Not here: which inputs there are (`inputs.py`), how a worker runs a cell (`job.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor, Future
from dataclasses import dataclass
from functools import reduce
from operator import or_
from statistics import median
from typing import NamedTuple, TypeVar

from simswarm.analysis.sweep.axes import axis_of
from simswarm.analysis.sweep.inputs import Choice, Input, Skipped, Time, inputs
from simswarm.analysis.sweep.job import Cell, cell_scenario
from simswarm.runner.executor import result_of
from simswarm.runner.results.guesses import Usage
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner, measure_late_times
from simswarm.scenario.guesses import Guess
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.expect import KINDS
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration

BISECTION_STEPS = 6
"""This finds the value to within a few per cent."""

Result = TypeVar("Result")


@dataclass(frozen=True)
class Flip:
    """A value of an input at which an expectation's verdict changes."""

    expectation: str
    holds_now: bool
    below: bool
    """True if the expectation holds below the value; else it holds above."""
    value: Duration


@dataclass(frozen=True)
class Switch:
    """An alternative to a guess with which an expectation has another verdict."""

    expectation: str
    holds_now: bool
    value: str


class Move(NamedTuple):
    """The largest change of a measured value, beyond the difference between seeds."""

    amount: float = 0.0
    expectation: str = ""
    quantity: str = ""
    """The title of its axis: `failed requests`."""
    is_lower_bound: bool = False
    """True if a time was censored, so that the change may be larger."""


@dataclass(frozen=True)
class Effect:
    """The effect of an input on the verdicts."""

    input: Input
    verdict_change: float
    """The largest change in the share of seeds for which an expectation holds."""
    seconds: Move
    count: Move
    """Of a value that is no time, such as failed requests."""
    flips: tuple[Flip | Switch, ...]
    tried: tuple[str, ...]
    """The values with which the scenario could run. Times ascend, and include the present one."""


@dataclass(frozen=True)
class Outcome:
    """The results of the expectations over all seeds."""

    pass_rates: dict[str, float]
    """Expectation → share of seeds for which it held."""
    measured: dict[str, float]
    """Expectation → median, if it measures a number."""
    spread: dict[str, float]
    """Expectation → difference between seeds in that value."""
    failed: tuple[int, ...]
    """The seeds for which an expectation didn't hold."""
    censored: frozenset[str] = frozenset()
    """The expectations whose median is only a lower bound."""

    def holds(self, expectation: str) -> bool:
        """Return True if an expectation held for most seeds."""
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
        """Run the scenario unchanged.

        `on_run` gets the numbers of finished and of planned runs. The latter grows once the inputs
        are known, and with each verdict that flips.

        Raises:
            ScenarioError: the scenario has no expectations.
        """
        if not scenario.expect:
            raise ScenarioError("the scenario has no expectations, so no verdict to compare")
        self._text = lock(scenario)
        self._seeds = tuple(seeds)
        self._pool, self._on_run = pool, on_run
        self._finished, self._planned = 0, len(seeds)
        runs = self._results([pool.submit(survey_run, self._text, seed) for seed in seeds])
        self.base = _outcome(seeds, [run.verdicts for run in runs])
        """The results without changes."""
        self.failures = {Cell(()): self.base.failed} if self.base.failed else {}
        """Seeds that fail without changes, and further ones with the nearest value of an input."""
        self._axes = {name: axis_of(scenario, name) for name in self.base.measured}
        usage = reduce(or_, (run.usage for run in runs))
        found = inputs(scenario, usage, [guess for run in runs for guess in run.guesses])
        self.skipped = [one for one in found if isinstance(one, Skipped)]
        """The inputs that aren't varied."""
        self._inputs = [one for one in found if not isinstance(one, Skipped)]
        self._planned += sum(len(given.others) for given in self._inputs) * len(seeds)

    def effects(self, on_done: Callable[[Input], None] | None = None) -> list[Effect]:
        """Return every input with its effect, the strongest first.

        `on_done` is called after each input.
        """
        found = []
        for given in self._inputs:
            found.append(
                self._of_time(given) if isinstance(given, Time) else self._of_choice(given)
            )
            if on_done is not None:
                on_done(given)
        return sorted(
            found,
            key=lambda one: (
                -one.verdict_change,
                -one.count.amount,
                -one.seconds.amount,
                one.input.path,
            ),
        )

    def _of_time(self, given: Time) -> Effect:
        now = given.middle
        outcomes = self._run_cells([given.cell(middle) for middle in given.others])
        known = [(middle, one) for middle, one in zip(given.others, outcomes, strict=True) if one]
        flips = [
            flip
            for name in self.base.pass_rates
            for side in (
                [(middle, one) for middle, one in reversed(known) if middle < now],
                [(middle, one) for middle, one in known if middle > now],
            )
            if (flip := self._flip(given, name, side)) is not None
        ]
        nearest_first = sorted(known, key=lambda one: abs(one[0] - now))
        self._note_failures([(given.cell(middle), one) for middle, one in nearest_first])
        tried = map(format_time, sorted([now, *(middle for middle, _ in known)]) if known else ())
        return self._effect(given, [one for _, one in known], tuple(flips), tuple(tried))

    def _of_choice(self, given: Choice) -> Effect:
        outcomes = self._run_cells([given.cell(value) for value in given.others])
        known = {value: one for value, one in zip(given.others, outcomes, strict=True) if one}
        switches = [
            Switch(name, self.base.holds(name), value)
            for name in self.base.pass_rates
            for value, outcome in known.items()
            if outcome.holds(name) != self.base.holds(name)
        ]
        self._note_failures([(given.cell(value), one) for value, one in known.items()])
        return self._effect(given, list(known.values()), tuple(switches), tuple(known))

    def _effect(
        self,
        given: Input,
        outcomes: Sequence[Outcome],
        flips: tuple[Flip | Switch, ...],
        tried: tuple[str, ...],
    ) -> Effect:
        verdict_change = max(map(self._verdict_change, outcomes), default=0.0)
        moves = [move for outcome in outcomes for move in self._moves(outcome)]
        counts = [move for move in moves if not self._axes[move.expectation].is_time]
        times = [move for move in moves if self._axes[move.expectation].is_time]
        seconds, count = max(times, default=Move()), max(counts, default=Move())
        return Effect(given, verdict_change, seconds, count, flips, tried)

    def _note_failures(self, known: Sequence[tuple[Cell, Outcome]]) -> None:
        """Keep the first cell in which further seeds fail."""
        for cell, outcome in known:
            if seeds := tuple(seed for seed in outcome.failed if seed not in self.base.failed):
                self.failures[cell] = seeds
                return

    def _verdict_change(self, outcome: Outcome) -> float:
        return max(
            abs(outcome.pass_rates[name] - share) for name, share in self.base.pass_rates.items()
        )

    def _moves(self, outcome: Outcome) -> Iterator[Move]:
        for name, value in self.base.measured.items():
            if name in outcome.measured:
                lower, higher = sorted((self.base, outcome), key=lambda side: side.measured[name])
                if name in lower.censored:
                    continue  # the two times may be equal
                # ignore differences that seeds have anyway
                change = max(0.0, abs(outcome.measured[name] - value) - self.base.spread[name])
                yield Move(change, name, self._axes[name].title, name in higher.censored)

    def _flip(
        self, given: Time, name: str, side: Sequence[tuple[Duration, Outcome]]
    ) -> Flip | None:
        """Find the value between the present one and the first one with another verdict at which
        the verdict changes."""
        holds = self.base.holds(name)
        same, other = given.middle, None
        for middle, outcome in side:
            if outcome.holds(name) != holds:
                other = middle
                break
            same = middle
        if other is None:
            return None
        self._planned += BISECTION_STEPS * len(self._seeds)
        for steps_left in reversed(range(BISECTION_STEPS)):
            between = round((same * other) ** 0.5) if same and other else (same + other) // 2
            result = self._run_cells([given.cell(between)])[0]
            if between in (same, other) or result is None:
                self._planned -= steps_left * len(self._seeds)
                break
            if result.holds(name) == holds:
                same = between
            else:
                other = between
        return Flip(name, holds, (other > same) == holds, (same + other) // 2)

    def _run_cells(self, cells: Sequence[Cell]) -> list[Outcome | None]:
        """Run cells over all seeds; None for settings that can't run."""
        futures = [
            [self._pool.submit(judge_run, self._text, cell, seed) for seed in self._seeds]
            for cell in cells
        ]
        rows = [self._results(row) for row in futures]
        return [_outcome(self._seeds, row) if any(row) else None for row in rows]

    def _results(self, futures: Sequence[Future[Result]]) -> list[Result]:
        """Wait for runs, and report the progress."""
        for future in futures:
            result_of(future)
            self._finished += 1
            if self._on_run is not None:
                self._on_run(self._finished, self._planned)
        return [result_of(future) for future in futures]


class Reading(NamedTuple):
    """The result of one expectation in one run."""

    holds: bool
    value: float | None
    is_lower_bound: bool


Verdicts = dict[str, Reading]
"""By the name of the expectation."""


class Survey(NamedTuple):
    """The result of an unchanged run."""

    verdicts: Verdicts
    usage: Usage
    guesses: list[Guess]


def survey_run(text: str, seed: int) -> Survey:
    """Run a locked scenario unchanged in a worker."""
    scenario = cell_scenario(text, Cell(()))
    runner = ScenarioRunner(scenario, seed=seed, hashes_trace=False)
    return Survey(_verdicts(scenario, runner.run()), runner.usage(), runner.guesses())


def judge_run(text: str, cell: Cell, seed: int) -> Verdicts | None:
    """Run a cell once in a worker and return the result of each expectation; None if it can't
    run."""
    try:
        scenario = cell_scenario(text, cell)
    except ScenarioError:
        return None
    return _verdicts(scenario, ScenarioRunner(scenario, seed=seed, hashes_trace=False).run())


def _verdicts(scenario: Scenario, run: Run) -> Verdicts:
    found: Verdicts = {}
    for result in measure_late_times(scenario, run):
        if result.kind in KINDS:  # not `begin` and `deployed`, which only some runs have
            holds = result.verdict == "pass" and not run.unmet_premises
            if isinstance(result.measured, float) and not result.partial:
                found[result.name] = Reading(
                    holds, result.measured, is_lower_bound=result.waited is not None
                )
            else:
                bound = None if result.verdict == "pass" else result.waited
                found[result.name] = Reading(holds, bound, is_lower_bound=bound is not None)
    return found


def _outcome(seeds: Sequence[int], runs: Sequence[Verdicts | None]) -> Outcome:
    """Sum up the runs of a cell, of which at least one could run."""
    known = [run for run in runs if run is not None]
    held = {name: sum(run[name].holds for run in known) / len(known) for name in known[0]}
    values = {name: [one for run in known if (one := run[name].value) is not None] for name in held}
    measured = {name: median(found) for name, found in values.items() if found}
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
    return Outcome(held, measured, spread, failed, censored)


def format_time(middle: Duration) -> str:
    """Format a time with two significant digits: `6.8 s`."""
    for unit, name in ((SECOND, "s"), (MILLISECOND, "ms"), (MICROSECOND, "us")):
        if middle >= unit:
            return f"{float(f'{middle / unit:.2g}'):g} {name}"
    return f"{middle} ns" if middle else "0 s"
