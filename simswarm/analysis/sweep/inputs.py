"""Lists the inputs of a scenario that `sensitivity` varies, and those that it skips.

Inputs are every guess of a run, and the times that the user has estimated or measured: those of
images and applications, the delay of the network, the tick of managers. A distribution is scaled as
a whole and described by its middle. An input that no unchanged run has used is skipped.

Not here: running them (`sensitivity.py`).
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TypeAlias

from simswarm.analysis.sweep.job import Cell
from simswarm.runner.results.guesses import (
    NETWORK,
    UNKNOWN_CALLS,
    Usage,
    asks_about_data,
    idle_settings,
    image_entries,
    image_key,
)
from simswarm.scenario.grammar.durations import (
    Distribution,
    Fixed,
    Quantiles,
    Uniform,
    distribution,
    write_distribution,
)
from simswarm.scenario.grammar.quantities import cpus, memory, write_cpus
from simswarm.scenario.guesses import Guess
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND, Duration
from simswarm.worlds.sim.machine.images import LISTEN

FACTORS = (0.1, 0.3, 3.0, 10.0)
VALUES_FOR_ZERO: tuple[Duration, ...] = (100 * MILLISECOND, SECOND, 10 * SECOND)
"""The values that are tried for an input that is 0."""
VALUES_FOR_LISTEN: tuple[Duration, ...] = (0, 500 * MILLISECOND, 5 * SECOND, 10 * SECOND)
LAN_LATENCY: Duration = 250 * MICROSECOND
ALTERNATIVES = {
    "sigterm": ("finish", "drop", "ignore"),
    "balancer": ("dns", "perfect"),
    "calls": ("[]",),
    "capacity": ("10", "1"),
    "resolve": ("always", "once", "15s"),
    "state": ("none", "volume"),
}
"""The values that are tried for a guess, by the last step of its key."""
NOT_REACHED = "no request reached the service"


@dataclass(frozen=True)
class Time:
    """A time that the verdicts may depend on."""

    path: str
    """The path as in `--set`."""
    now: Distribution
    guessed: bool
    """True if it is a default of the model that the scenario doesn't set."""
    plausible: tuple[Duration, ...] = ()
    """The values to try, if multiples of the present one won't do."""

    @property
    def middle(self) -> Duration:
        """The present middle of its distribution."""
        match self.now:
            case Fixed(span):
                return span
            case Uniform(low, high):
                return (low + high) // 2
        return self.now.p50

    @property
    def others(self) -> Sequence[Duration]:
        """The middles to try, in ascending order."""
        multiples = [round(self.middle * factor) for factor in FACTORS]
        return self.plausible or (multiples if self.middle else VALUES_FOR_ZERO)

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
class Choice:
    """A guess that is no time, with the values to try instead, as `--set` takes them."""

    path: str
    now: str
    others: tuple[str, ...]
    guessed: bool = True

    def cell(self, value: str) -> Cell:
        """Return the settings for another value."""
        return Cell(((self.path, value),))


@dataclass(frozen=True)
class Skipped:
    """An input that isn't varied."""

    path: str
    reason: str


Input: TypeAlias = Time | Choice


def inputs(scenario: Scenario, usage: Usage, guesses: Sequence[Guess]) -> list[Input | Skipped]:
    """Return every input once, given what the unchanged runs have used and guessed."""
    cluster = scenario.cluster
    latency = cluster.network.latency
    found = [
        *_of_images(scenario, usage),
        *_of_applications(scenario, usage),
        *(_of_guess(one, scenario, usage) for one in guesses if _has_own_key(one)),
        Time("cluster.network.latency", latency or Fixed(LAN_LATENCY), latency is None),
        Time("cluster.dispatcher_heartbeat", Fixed(cluster.dispatcher_heartbeat), False),
        Time("cluster.raft.tick", Fixed(cluster.raft.tick), False),
    ]
    return list({one.path: one for one in found}.values())


def _has_own_key(guess: Guess) -> bool:
    """Return False for the guesses that are listed with their image, or as the latency."""
    return guess.key != NETWORK and not guess.key.startswith("images")


def _of_images(scenario: Scenario, usage: Usage) -> Iterator[Input | Skipped]:
    named = [spec.task.container.image for one in scenario.all_stacks for spec in one.services]
    entries = image_entries(named, scenario)
    for name in dict.fromkeys([*scenario.images, *entries, *sorted(usage.pulled)]):
        unused = idle_settings(name, scenario, usage)
        for field, given in _image_inputs(name, scenario):
            yield Skipped(given.path, unused[field]) if field in unused else given


def _image_inputs(name: str, scenario: Scenario) -> Iterator[tuple[str, Input]]:
    image = scenario.image(name)
    times = {
        "pull": image.pull,
        "start": image.start,
        "listen": image.listen,
        "healthy": image.healthy,
        "stop": image.stop,
        "job": image.job,
        "exit.after": image.exit and image.exit.after,
    }
    guessed = [*image.guessed_times, *(["stop"] if image.stop == Fixed(0) else [])]
    assumed = [one.key for one in scenario.assumed]
    for field, value in times.items():
        if isinstance(value, Fixed | Uniform | Quantiles):
            key = image_key(name, field)
            yield field, Time(key, value, field in guessed or key in assumed)
    if image.listen is None:
        yield "listen", Time(image_key(name, "listen"), LISTEN, True, VALUES_FOR_LISTEN)
    if image.sigterm is None:
        yield "sigterm", _choice(Guess(image_key(name, "sigterm"), "drop"))


def _of_applications(scenario: Scenario, usage: Usage) -> Iterator[Input | Skipped]:
    """Yield the written times, and skip the services without requests."""
    for name in dict.fromkeys([*(spec.name for spec in scenario.services), *scenario.applications]):
        application, path = scenario.applications.get(name), f"applications.{name}.takes"
        if name not in usage.reached:
            if scenario.traffic:
                yield Skipped(path, NOT_REACHED)
        elif application is not None and application.takes is not None:
            yield Time(path, application.takes, False)
        if application is not None and application.needs_timeout is not None:
            key = f"applications.{name}.needs_timeout"
            yield Time(key, Fixed(application.needs_timeout), False)


def _of_guess(guess: Guess, scenario: Scenario, usage: Usage) -> Input | Skipped:
    key, value = guess.key, guess.value
    if key.startswith("cluster.") and not key.startswith("cluster.node."):
        return Skipped(key, "the stack can't run without it")
    match guess.field:
        case "takes" | "boot" | "needs_timeout":
            return Time(key, distribution(value), True)
        case "cpus":
            sizes = cpus(value) // 2, cpus(value) * 2
            return Choice(key, value, tuple(str(write_cpus(size)) for size in sizes))
        case "memory":
            megabytes = memory(value) // 2**20
            return Choice(key, value, (f"{megabytes // 2}m", f"{megabytes * 2}m"))
        case "calls" if guess.reason == UNKNOWN_CALLS:
            return Skipped(key, "dependencies are unknown, so there is nothing to try")
        case "calls" | "resolve" if key.split(".")[1] not in usage.reached:
            return Skipped(key, NOT_REACHED)
        case "state" if not asks_about_data(scenario):
            return Skipped(key, "no expectation is about data")
        case field if field in ALTERNATIVES:
            return _choice(guess)
    return Skipped(key, "there is no other value to try")


def _choice(guess: Guess) -> Choice:
    others = tuple(value for value in ALTERNATIVES[guess.field] if value != guess.value)
    return Choice(guess.key, guess.value, others)
