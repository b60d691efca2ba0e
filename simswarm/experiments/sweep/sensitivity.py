"""Finds the inputs of a scenario that its verdicts depend on, and the values at which a verdict
changes.

    inputs ──> each at 0.1, 0.3, 3 and 10 times its value, over some seeds ──> verdicts
           ──> if one changes: find the value by bisection ──> "holds while start < 1.4 s"

Inputs are times that were estimated or measured: the behaviour of images, the delay of the network,
the tick of managers. A distribution is scaled as a whole and described by its middle. The verdict
is that of most seeds.

Not here: how a worker runs a cell (`job.py`).
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass
from itertools import chain
from statistics import median

from simswarm.experiments.executor import result_of
from simswarm.experiments.plan.stack_plan import deployed_later
from simswarm.experiments.sweep.job import Cell, cell_scenario
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.grammar.durations import (
    Distribution,
    Fixed,
    Quantiles,
    Uniform,
    write_distribution,
)
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import ImageBehaviour
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration

FACTORS = (0.1, 0.3, 3.0, 10.0)
VALUES_FOR_ZERO: tuple[Duration, ...] = (100 * MILLISECOND, SECOND, 10 * SECOND)
"""The values that are tried for an input that is 0."""
BISECTION_STEPS = 6
"""This finds the value to within a few per cent."""
LAN_LATENCY: Duration = 250 * MICROSECOND


@dataclass(frozen=True)
class Input:
    """A time that the verdicts may depend on."""

    path: str
    """The path as in `--set`."""
    now: Distribution
    guessed: bool
    """True if it is a default of the model that the scenario doesn't set."""

    @property
    def middle(self) -> Duration:
        """The present middle of its distribution."""
        match self.now:
            case Fixed(span):
                return span
            case Uniform(low, high):
                return (low + high) // 2
        return self.now.p50

    def at(self, middle: Duration) -> Distribution:
        """Return the same distribution around another middle."""
        old = self.middle
        if old == 0 or isinstance(self.now, Fixed):
            return Fixed(middle)
        if isinstance(self.now, Uniform):
            return Uniform(self.now.low * middle // old, self.now.high * middle // old)
        return Quantiles(middle, self.now.p99 * middle // old)

    def cell(self, middle: Duration) -> Cell:
        """Return the settings for another middle."""
        return Cell(((self.path, json.dumps(write_distribution(self.at(middle)))),))


@dataclass(frozen=True)
class Flip:
    """A value of an input at which an expectation's verdict changes."""

    expectation: str
    holds_now: bool
    below: bool
    """True if the expectation holds below the value; else it holds above."""
    value: Duration


@dataclass(frozen=True)
class Effect:
    """The effect of an input on the verdicts."""

    input: Input
    verdict_change: float
    """The largest change in the share of seeds for which an expectation holds."""
    time_change: float
    """The largest change of a measured time in seconds, beyond the difference between seeds."""
    measure: str
    """The expectation whose time changed most."""
    flips: tuple[Flip, ...]
    tried: tuple[Duration, Duration]
    """The lowest and the highest value with which the scenario could run."""


@dataclass(frozen=True)
class Outcome:
    """The results of the expectations over all seeds."""

    pass_rates: dict[str, float]
    """Expectation → share of seeds for which it held."""
    measured: dict[str, float]
    """Expectation → median in seconds, if it measures a time."""
    spread: dict[str, float]
    """Expectation → difference between seeds in that time."""
    failed: tuple[int, ...] = ()
    """The seeds for which an expectation didn't hold."""


def inputs(scenario: Scenario) -> Iterator[Input]:
    """Return every time in a scenario that can be varied; ticks last."""
    used = dict.fromkeys(
        service.task.container.image for service in (*scenario.services, *deployed_later(scenario))
    )
    for image in dict.fromkeys([*scenario.images, *used]):
        known = scenario.images.get(image)
        behaviour = known or ImageBehaviour()
        path = f'images["{image}"]'
        for field in ("pull", "start", "healthy", "stop"):
            value = getattr(behaviour, field)
            if isinstance(value, Fixed | Uniform | Quantiles):
                guessed = known is None or field not in known.model_fields_set
                yield Input(f"{path}.{field}", value, guessed)
        if behaviour.exit is not None and not isinstance(behaviour.exit.after, str):
            yield Input(f"{path}.exit.after", behaviour.exit.after, False)
    cluster = scenario.cluster
    latency = cluster.network.latency
    yield Input("cluster.network.latency", latency or Fixed(LAN_LATENCY), latency is None)
    yield Input("cluster.dispatcher_heartbeat", Fixed(cluster.dispatcher_heartbeat), False)
    yield Input("cluster.raft.tick", Fixed(cluster.raft.tick), False)


class Sensitivity:
    """Runs a scenario with varied inputs and compares the verdicts."""

    def __init__(
        self,
        scenario: Scenario,
        seeds: Sequence[int],
        pool: Executor,
        on_run: Callable[[int, int], None] | None = None,
    ) -> None:
        """`on_run` gets the numbers of finished and of planned runs. Each verdict that flips adds
        to the latter."""
        self._text = lock(scenario)
        self._inputs = list(inputs(scenario))
        self._seeds = tuple(seeds)
        self._pool, self._on_run = pool, on_run
        cells = 1 + sum(len(FACTORS if given.middle else VALUES_FOR_ZERO) for given in self._inputs)
        self._finished, self._planned = 0, cells * len(seeds)
        self.base = self._run_cells([Cell(())])[0] or Outcome({}, {}, {})
        """The results without changes."""
        self.failures = {Cell(()): self.base.failed} if self.base.failed else {}
        """Seeds that fail without changes, and further ones with the nearest value of an input."""

    def effects(self, on_done: Callable[[Input], None] | None = None) -> list[Effect]:
        """Return every input with its effect, the strongest first.

        `on_done` is called after each input.

        Raises:
            ScenarioError: the scenario has no expectations.
        """
        if not self.base.pass_rates:
            raise ScenarioError("the scenario has no expectations, so no verdict to compare")
        found = []
        for given in self._inputs:
            found.append(self._effect(given))
            if on_done is not None:
                on_done(given)
        return sorted(
            found, key=lambda one: (-one.verdict_change, -one.time_change, one.input.path)
        )

    def _effect(self, given: Input) -> Effect:
        now = given.middle
        tried = [round(now * factor) for factor in FACTORS] if now else list(VALUES_FOR_ZERO)
        outcomes = self._run_cells([given.cell(middle) for middle in tried])
        known = [(middle, one) for middle, one in zip(tried, outcomes, strict=True) if one]
        verdict_change = max((self._verdict_change(one) for _, one in known), default=0.0)
        time_changes = [change for _, one in known for change in self._time_changes(one)]
        time_change, measure = max(time_changes, default=(0.0, ""))
        flips = [
            flip
            for name in self.base.pass_rates
            for side in (
                [(middle, one) for middle, one in reversed(known) if middle < now],
                [(middle, one) for middle, one in known if middle > now],
            )
            if (flip := self._flip(given, name, side)) is not None
        ]
        self._note_failures(given, known)
        values = [now, *(middle for middle, _ in known)]
        extent = min(values), max(values)
        return Effect(given, verdict_change, time_change, measure, tuple(flips), extent)

    def _note_failures(self, given: Input, known: Sequence[tuple[Duration, Outcome]]) -> None:
        for middle, outcome in sorted(known, key=lambda one: abs(one[0] - given.middle)):
            if seeds := tuple(seed for seed in outcome.failed if seed not in self.base.failed):
                self.failures[given.cell(middle)] = seeds
                return

    def _verdict_change(self, outcome: Outcome) -> float:
        return max(
            abs(outcome.pass_rates[name] - share) for name, share in self.base.pass_rates.items()
        )

    def _time_changes(self, outcome: Outcome) -> Iterator[tuple[float, str]]:
        for name, seconds in self.base.measured.items():
            if name in outcome.measured:
                change = abs(outcome.measured[name] - seconds)
                # ignore differences that seeds have anyway
                yield max(0.0, change - self.base.spread[name]), name

    def _flip(
        self, given: Input, name: str, side: Sequence[tuple[Duration, Outcome]]
    ) -> Flip | None:
        """Find the value between the present one and the first one with another verdict at which
        the verdict changes."""
        holds = self.base.pass_rates[name] > 0.5
        same, other = given.middle, None
        for middle, outcome in side:
            if (outcome.pass_rates[name] > 0.5) != holds:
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
            if (result.pass_rates[name] > 0.5) == holds:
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
        for future in chain(*futures):
            result_of(future)
            self._finished += 1
            if self._on_run is not None:
                self._on_run(self._finished, self._planned)
        return [_outcome(self._seeds, [result_of(future) for future in row]) for row in futures]


Verdicts = dict[str, tuple[bool, float | None]]


def judge_run(text: str, cell: Cell, seed: int) -> Verdicts | None:
    """Run a cell once in a worker and return the result of each expectation; None if it can't
    run."""
    try:
        scenario = cell_scenario(text, cell)
    except ScenarioError:
        return None
    found: Verdicts = {}
    run = ScenarioRunner(scenario, seed=seed, hashes_trace=False).run()
    # without `deployed`, which only some runs have
    for one in run.result["expectations"][: len(scenario.expect)]:
        value = one["measured"]
        timed = isinstance(value, float) and not one.get("partial")
        found[one["name"]] = one["verdict"] == "pass", value if timed else None
    return found


def _outcome(seeds: Sequence[int], runs: Sequence[Verdicts | None]) -> Outcome | None:
    known = [run for run in runs if run is not None]
    if not known:
        return None
    held = {name: sum(run[name][0] for run in known) / len(known) for name in known[0]}
    times = {name: [one for run in known if (one := run[name][1]) is not None] for name in held}
    measured = {name: median(seconds) for name, seconds in times.items() if seconds}
    spread = {name: max(times[name]) - min(times[name]) for name in measured}
    failed = tuple(
        seed
        for seed, run in zip(seeds, runs, strict=True)
        if run is not None and not all(holds for holds, _ in run.values())
    )
    return Outcome(held, measured, spread, failed)


def format_time(middle: Duration) -> str:
    """Format a time with two significant digits: `6.8 s`."""
    for unit, name in ((SECOND, "s"), (MILLISECOND, "ms"), (MICROSECOND, "us")):
        if middle >= unit:
            return f"{float(f'{middle / unit:.2g}'):g} {name}"
    return f"{middle} ns" if middle else "0 s"
