"""Lists the inputs of a scenario that a sensitivity analysis varies or skips.

The inputs are all assumptions of a run, and the durations that the user has estimated or measured:
image and application timings, network latency, the heartbeat and the Raft tick. A distribution is
scaled proportionally and identified by its median. Inputs that no baseline run uses are skipped.

The analysis itself is implemented in `sensitivity.py`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TypeAlias

from simswarm.analysis.sweep.job import Cell
from simswarm.runner.results.assumptions import (
    NETWORK,
    UNKNOWN_CALLS,
    Usage,
    depends_on_stored_data,
    find_image_entries,
    find_unused_settings,
    format_image_key,
)
from simswarm.scenario.assumptions import (
    HEALTH_CHECK,
    Assumption,
)
from simswarm.scenario.containers import build_simulated_image
from simswarm.scenario.grammar.durations import (
    Distribution,
    Fixed,
    Quantiles,
    Uniform,
    parse_distribution,
    serialize_distribution,
)
from simswarm.scenario.grammar.quantities import parse_cpus, parse_memory, serialize_cpus
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import MemoryLeak
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration
from simswarm.worlds.sim.machine.images import LISTEN

FACTORS = (0.1, 0.3, 3.0, 10.0)
VALUES_FOR_ZERO: tuple[Duration, ...] = (100 * MILLISECOND, SECOND, 10 * SECOND)
"""The values that are tried for an input that is 0."""
VALUES_FOR_LISTEN: tuple[Duration, ...] = (0, 500 * MILLISECOND, 5 * SECOND, 10 * SECOND)
VALUES_FOR_STOP: tuple[Duration, ...] = (10 * MILLISECOND, SECOND, 10 * SECOND)
"""The values that are tried for the default `stop`. They reach the default grace period."""
LAN_LATENCY: Duration = 250 * MICROSECOND
ALTERNATIVES = {
    "sigterm": ("finish", "drop", "ignore"),
    "balancer": ("dns", "perfect"),
    "calls": ("[]",),
    "capacity": ("10", "1"),
    "retries": ("1",),
    "resolve": ("always", "once", "15s"),
    "state": ("none", "volume"),
}
"""The alternative values to test for an assumed setting, keyed by the last component of the
setting's path.
"""
NOT_REACHED = "no request reached the service"


@dataclass(frozen=True)
class DurationInput:
    """A duration setting that the sensitivity analysis varies."""

    path: str
    """The path of the setting, in the syntax of `--set`."""
    now: Distribution
    assumed: bool
    """True if the value is an assumed default, not set by the scenario."""
    plausible: tuple[Duration, ...] = ()
    """The values to test instead of multiples of the current value, if any."""

    @property
    def median(self) -> Duration:
        """The median of the current distribution."""
        match self.now:
            case Fixed(span):
                return span
            case Uniform(low, high):
                return (low + high) // 2
        return self.now.p50

    @property
    def alternatives(self) -> Sequence[Duration]:
        """The alternative medians to test, in ascending order."""
        multiples = [round(self.median * factor) for factor in FACTORS]
        return self.plausible or (multiples if self.median else VALUES_FOR_ZERO)

    def scale_to_median(self, median: Duration) -> Distribution:
        """Return the current distribution, scaled to a different median."""
        old = self.median
        if old == 0 or isinstance(self.now, Fixed):
            return Fixed(median)
        if isinstance(self.now, Uniform):
            return Uniform(self.now.low * median // old, self.now.high * median // old)
        return Quantiles(median, self.now.p99 * median // old)

    def build_cell(self, median: Duration) -> Cell:
        """Return the sweep cell that sets this input to a different median."""
        return Cell(
            ((self.path, json.dumps(serialize_distribution(self.scale_to_median(median)))),)
        )


@dataclass(frozen=True)
class ChoiceInput:
    """An assumed setting, other than a duration, that the sensitivity analysis varies.

    Its alternative values are in `--set` syntax.
    """

    path: str
    now: str
    alternatives: tuple[str, ...]
    assumed: bool = True

    def build_cell(self, value: str) -> Cell:
        """Return the sweep cell that sets this input to an alternative value."""
        return Cell(((self.path, value),))


@dataclass(frozen=True)
class SkippedInput:
    """A scenario setting that the sensitivity analysis does not vary, with the reason."""

    path: str
    reason: str


Input: TypeAlias = DurationInput | ChoiceInput


def list_inputs(
    scenario: Scenario, usage: Usage, assumptions: Sequence[Assumption]
) -> list[Input | SkippedInput]:
    """Return the scenario settings that a sensitivity analysis varies or skips, without duplicates.

    They are derived from the features that the baseline runs used and the assumptions that those
    runs made.
    """
    cluster = scenario.cluster
    latency = cluster.network.latency
    candidates = [
        *_list_image_inputs(scenario, usage),
        *_list_application_inputs(scenario, usage),
        *(
            _convert_assumption_to_input(assumption, scenario, usage)
            for assumption in assumptions
            if _needs_separate_input(assumption)
        ),
        DurationInput("cluster.network.latency", latency or Fixed(LAN_LATENCY), latency is None),
        DurationInput("cluster.dispatcher_heartbeat", Fixed(cluster.dispatcher_heartbeat), False),
        DurationInput("cluster.raft.tick", Fixed(cluster.raft.tick), False),
    ]
    return list({candidate.path: candidate for candidate in candidates}.values())


def _needs_separate_input(assumption: Assumption) -> bool:
    """Return True if an assumption needs its own entry in the list of inputs.

    Image settings and the network latency do not, because they are listed separately.
    """
    return assumption.key != NETWORK and not assumption.key.startswith("images")


def _list_image_inputs(scenario: Scenario, usage: Usage) -> Iterator[Input | SkippedInput]:
    named = [spec.task.container.image for stack in scenario.all_stacks for spec in stack.services]
    entries = find_image_entries(named, scenario)
    for name in dict.fromkeys([*scenario.images, *entries, *sorted(usage.pulled)]):
        unused = find_unused_settings(name, scenario, usage)
        for field, image_input in _list_inputs_of_image(name, scenario):
            yield SkippedInput(image_input.path, unused[field]) if field in unused else image_input


def _list_inputs_of_image(name: str, scenario: Scenario) -> Iterator[tuple[str, Input]]:
    image = scenario.image(name)
    times = {
        "pull": image.pull,
        "start": image.start,
        "listen": image.listen,
        "healthy": image.healthy,
        "stop": build_simulated_image(image).stop,
        "job": image.job,
        "exit.after": image.exit and image.exit.after,
    }
    assumed = [assumption.key for assumption in scenario.assumed]
    for field, value in times.items():
        if isinstance(value, Fixed | Uniform | Quantiles):
            key = format_image_key(name, field)
            if field == "stop" and image.stop == Fixed(0):  # 0 selects the default.
                yield field, DurationInput(key, value, True, VALUES_FOR_STOP)
            else:
                is_assumed = field in image.defaulted_timings or key in assumed
                yield field, DurationInput(key, value, is_assumed)
    if image.listen is None:
        yield (
            "listen",
            DurationInput(format_image_key(name, "listen"), LISTEN, True, VALUES_FOR_LISTEN),
        )
    if isinstance(image.memory, MemoryLeak):
        key = format_image_key(name, "memory.over")
        yield "memory", DurationInput(key, Fixed(image.memory.over), False)
    elif image.memory:
        now, *others = (f"{image.memory * halves // 2**21}m" for halves in (2, 1, 4))
        yield "memory", ChoiceInput(format_image_key(name, "memory"), now, tuple(others), False)
    if image.sigterm is None:
        yield "sigterm", _build_choice_input(Assumption(format_image_key(name, "sigterm"), "drop"))


def _list_application_inputs(scenario: Scenario, usage: Usage) -> Iterator[Input | SkippedInput]:
    """Yield the declared application timings. Services that received no requests are skipped."""
    for name in dict.fromkeys([*(spec.name for spec in scenario.services), *scenario.applications]):
        application, path = scenario.applications.get(name), f"applications.{name}.takes"
        if name not in usage.reached:
            if scenario.traffic:
                yield SkippedInput(path, NOT_REACHED)
        elif application is not None and application.takes is not None:
            yield DurationInput(path, application.takes, False)
        if application is not None and application.needs_timeout is not None:
            key = f"applications.{name}.needs_timeout"
            yield DurationInput(key, Fixed(application.needs_timeout), False)


def _convert_assumption_to_input(
    assumption: Assumption, scenario: Scenario, usage: Usage
) -> Input | SkippedInput:
    key, value = assumption.key, assumption.value
    if key == HEALTH_CHECK:
        return SkippedInput(key, assumption.reason)
    if key.startswith("cluster.") and not key.startswith("cluster.node."):
        return SkippedInput(key, "the stack can't run without this setting")
    match assumption.field:
        case "takes" | "boot" | "needs_timeout":
            return DurationInput(key, parse_distribution(value), True)
        case "cpus":
            sizes = parse_cpus(value) // 2, parse_cpus(value) * 2
            return ChoiceInput(key, value, tuple(str(serialize_cpus(size)) for size in sizes))
        case "memory":
            megabytes = parse_memory(value) // 2**20
            return ChoiceInput(key, value, (f"{megabytes // 2}m", f"{megabytes * 2}m"))
        case "calls" if assumption.reason == UNKNOWN_CALLS:
            return SkippedInput(key, "dependencies are unknown, so they can't be varied")
        case "calls" | "resolve" if key.split(".")[1] not in usage.reached:
            return SkippedInput(key, NOT_REACHED)
        case "state" if not depends_on_stored_data(scenario):
            return SkippedInput(key, "no expectation depends on stored data")
        case field if field in ALTERNATIVES:
            return _build_choice_input(assumption)
    return SkippedInput(key, "this setting has no alternative value to test")


def _build_choice_input(assumption: Assumption) -> ChoiceInput:
    alternatives = tuple(
        value for value in ALTERNATIVES[assumption.field] if value != assumption.value
    )
    return ChoiceInput(assumption.key, assumption.value, alternatives)
