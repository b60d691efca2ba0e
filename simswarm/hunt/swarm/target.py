"""Hunts bugs in a whole swarm: adds random faults to a scenario's own events.

Invariant: a seed determines a run's latencies and faults; a counterexample's file has both.

Not here: what all targets have in common (`hunt/target.py`).
"""

from __future__ import annotations

import dataclasses
import math
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from hashlib import sha256
from typing import Any, ClassVar

from simswarm.files.problems import did_you_mean
from simswarm.hunt.raft.run import Outcome
from simswarm.hunt.swarm.failures import Failure, RunOutcome, run_scenario
from simswarm.hunt.swarm.moments import aimed_faults
from simswarm.hunt.swarm.operating import WINDOW, draw_scenario
from simswarm.hunt.swarm.simplifications import is_drawn, scenario_shrinker
from simswarm.hunt.swarm.states import ALL_STATES, FAULT_STATES
from simswarm.hunt.target import Counterexample, NotReproducible, OnText
from simswarm.runner.faults import expand
from simswarm.runner.faults.dice import Dice
from simswarm.runner.faults.expand import draw_faults, with_events
from simswarm.scenario.grammar.durations import Quantiles, TimeRange, Uniform
from simswarm.scenario.loading.load import load_data, load_locked
from simswarm.scenario.loading.write import in_words, written
from simswarm.scenario.model import Event, Nemesis, Scenario
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Duration, Instant

PROFILES: dict[str, tuple[str, ...]] = {
    "swarm": ("crash", "pause", "slow", "partition", "link", "disk", "clock"),
    "process": ("crash", "pause", "slow"),
    "network": ("partition", "link"),
    "disk": ("disk", "crash"),
    "clock": ("clock", "pause", "partition"),
    "churn": ("crash", "pause", "partition"),
    "calm": (),
}
"""Name → the kinds of fault that a hunt draws from."""
COUNTS = (4, 8, 16)
"""Average numbers of faults; each hunt draws one of them."""
QUIET_TIMEOUTS = 3
"""Number of longest election timeouts between the end of the last fault and the scenario's end."""
LEAST_TIMEOUTS = 6
"""The length of the window, in longest election time-outs, unless events make it longer."""


def longest_timeout(scenario: Scenario) -> Duration:
    """Return the longest election timeout of a scenario's managers."""
    return 2 * scenario.cluster.raft.election_tick * scenario.cluster.raft.tick


def window_of(scenario: Scenario) -> tuple[Instant, Instant]:
    """Return the period for faults: from 0 to some time after the last event."""
    timeout = longest_timeout(scenario)
    last = max([event.at for event in scenario.events if event.at is not None], default=0)
    end = max(last + 2 * timeout, LEAST_TIMEOUTS * timeout)
    if scenario.until is not None:
        quiet = scenario.cluster.longest_boot + QUIET_TIMEOUTS * timeout
        end = min(end, max(scenario.until - quiet, scenario.until // 2))
    return 0, end


def faults(
    scenario: Scenario,
    seed: int,
    profile: str,
    *,
    window: tuple[Instant, Instant] | None = None,
    keep_quorum: bool = True,
) -> list[Event]:
    """Draw the faults of a seed, in order of time.

    Raises:
        InvalidSpec: there is no such profile.
    """
    if profile not in PROFILES:
        hint = did_you_mean(profile, PROFILES) or f"there are {', '.join(PROFILES)}"
        raise InvalidSpec(f"no profile '{profile}': {hint}")
    if not PROFILES[profile]:
        return []
    entropy = Entropy(seed, f"/hunt/file/{profile}")
    timeout = longest_timeout(scenario)
    start, end = window or window_of(scenario)
    nemesis = Nemesis.model_validate(
        {
            "between": TimeRange(start, end),
            "every": Uniform(0, 2 * (end - start) // entropy.fork("count").choice(COUNTS)),
            "for": Quantiles(timeout // 3, 3 * timeout),
            "pick": PROFILES[profile],
            "keep_quorum": keep_quorum,
        }
    )
    return draw_faults(scenario, nemesis, entropy, leader=True)


HAND_WRITTEN_PERIOD = 16
"""If services are generated, seeds 1, 16, 32, … still use the file's own services and events. The
hand-written scenario comes first because it finds more bugs than any single generated scenario."""
MOST_FAULTS = 4
"""The maximum number of faults at random times in a scenario with generated services."""


@dataclass(frozen=True)
class Swarm:
    """A scenario of a whole swarm, to which random faults are added."""

    text: str
    """The scenario, locked: it needs no other file."""
    profile: str = "swarm"
    keep_quorum: bool = True
    window: tuple[int, int] | None = None
    """The period in which faults are drawn, in nanoseconds."""
    shrink_seconds: float = math.inf
    """The longest time for shrinking one failure."""
    chunk: ClassVar[int] = 3
    """Takes about a second."""

    @property
    def label(self) -> str:
        """The scenario's name."""
        return _scenario(self.text).name

    @property
    def about(self) -> dict[str, Any]:
        """All fields, the text as its digest."""
        return {
            "scenario": sha256(self.text.encode()).hexdigest(),
            "profile": self.profile,
            "keep_quorum": self.keep_quorum,
            "window": list(self.window) if self.window else None,
        }

    @property
    def states(self) -> tuple[str, ...]:
        """All states if the scenarios are generated, else those that faults can cause."""
        return ALL_STATES if _scenario(self.text).x_services else FAULT_STATES

    def outcomes(self, seeds: Iterable[int]) -> Iterator[tuple[int, Outcome]]:
        """Run the scenario with each seed's faults."""
        for seed in seeds:
            yield seed, run_scenario(self.scenario(seed), digest=False).to_hunt_outcome()

    def scenario(self, seed: int) -> Scenario:
        """Return the scenario of a seed, with its random commands and faults."""
        scenario = _scenario(self.text)
        if scenario.x_services and seed != 1 and seed % HAND_WRITTEN_PERIOD:
            return self._with_drawn_services(seed, scenario.x_mutant)
        changes = {"seed": seed, "sweep": None, "x_outcome": "checked"}
        named = expand(scenario.model_copy(update=changes), seed)
        return with_events(named, self._faults(named, self.window), "fault")

    def _faults(self, scenario: Scenario, window: tuple[int, int] | None) -> list[Event]:
        keep = self.keep_quorum
        return faults(scenario, scenario.seed, self.profile, window=window, keep_quorum=keep)

    def _with_drawn_services(self, seed: int, mutant: str | None) -> Scenario:
        """Generated services, with few faults, because a swarm that works tests more code."""
        data = draw_scenario(seed) | ({"x-mutant": mutant} if mutant else {})
        scenario = load_data(data)
        dice = Dice(Entropy(seed, "/hunt/services/faults"))
        few = dice.sample(self._faults(scenario, WINDOW), dice.number(0, MOST_FAULTS))
        aimed = aimed_faults(dice.fork("aimed"), scenario, PROFILES[self.profile], WINDOW)
        return with_events(scenario, (*few, *aimed), "fault")

    def counterexample(self, seed: int) -> Counterexample:
        """Return the failing scenario of a seed, without shrinking it."""
        scenario, outcome = self._failed(seed)
        return caught(seed, scenario, outcome, len(scenario.events))

    def shrink(self, seed: int, on_text: OnText | None = None) -> Counterexample:
        """Leave out and simplify until nothing more can go, or the time is over."""
        return smallest(*self._failed(seed), on_text, self.shrink_seconds)

    def _failed(self, seed: int) -> tuple[Scenario, RunOutcome]:
        scenario = self.scenario(seed)
        outcome = run_scenario(scenario)
        if outcome.failure is None:
            raise NotReproducible(seed)
        return scenario, outcome


@lru_cache(maxsize=4)
def _scenario(text: str) -> Scenario:
    """Read a locked scenario. Cached, because that takes longer than a run's first second."""
    return load_locked(text)


def smallest(
    scenario: Scenario,
    outcome: RunOutcome,
    on_text: OnText | None = None,
    seconds: float = math.inf,
) -> Counterexample:
    """Return the smallest scenario that fails in the same way as this one; after `seconds`, the
    smallest so far."""

    def on_best(best: Scenario, result: RunOutcome, runs: int) -> None:
        if on_text is not None:
            on_text(written(_mark_failed_events(best, result)), runs)

    assert outcome.failure is not None, "only a failing run can be shrunk"
    shrinker = scenario_shrinker(scenario, outcome, on_best=on_best)
    shrinker.deadline = time.monotonic() + seconds
    small = shrinker.shrink()
    is_unfinished = shrinker.is_late
    necessary = () if is_unfinished else shrinker.necessary()
    failure = shrinker.result.like(outcome.failure)
    made = caught(small.seed, small, shrinker.result, len(scenario.events), failure)
    return dataclasses.replace(
        made, necessary=necessary, runs=shrinker.runs, is_unfinished=is_unfinished
    )


def _mark_failed_events(scenario: Scenario, outcome: RunOutcome) -> Scenario:
    """Set `may_fail` on the events that failed in a run, and remove it from other random faults."""
    if outcome.run is None:
        return scenario
    events = list(scenario.events)
    for number, event in enumerate(events):
        if number in outcome.run.failed_events:
            events[number] = event.model_copy(update={"may_fail": True})
        elif is_drawn(event):
            events[number] = event.model_copy(update={"may_fail": None})
    return scenario.model_copy(update={"events": tuple(events)})


def caught(
    seed: int, scenario: Scenario, outcome: RunOutcome, drawn: int, failure: Failure | None = None
) -> Counterexample:
    """Convert a failed run of a whole swarm to a counterexample file."""
    failure = failure or outcome.failure
    assert failure is not None, "only what fails is caught"
    scenario = _mark_failed_events(scenario, outcome)
    events = tuple(in_words(event) for event in scenario.events)
    return Counterexample(
        seed,
        written(scenario),
        failure.name,
        failure.message,
        outcome.at if failure.at is None else failure.at,
        outcome.digest,
        drawn,
        events,
    )
