"""Generates a scenario's random faults from a seed, and adds them to the scenario as events.

    which kinds exist in this run, and which forms of them     (swarm testing)
      └─> how often each comes                                 weights of 1, 2, 4, 8
            └─> at each interval: kind, form, node, duration; skipped if the budget forbids it

Each run leaves some kinds out, because one fault often hides the effect of another.
Every decision has its own random stream.

Invariants:
    I1. The result depends only on the seed and the scenario; faults are drawn only once.
    I2. The scenario's own events stay as they are, before the drawn ones.
    I3. At the end of the window all drawn faults are undone, except damage to disks.

Source: Groce et al., Swarm Testing (ISSTA 2012); FoundationDB, which also draws the rates of
faults.
`after: nemesis` is implemented in `runner/events/timeline.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import count

from simswarm.runner.faults.budget import Budget
from simswarm.runner.faults.forms import FORMS, Scope, TimeSlot
from simswarm.runner.faults.random_stream import RandomStream
from simswarm.scenario.grammar.durations import Distribution
from simswarm.scenario.model import Event, Nemesis, Scenario
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.worlds.sim.distributions import Draws, sampler

MIN_DURATION: Duration = 10 * MILLISECOND
"""The minimum duration of a fault."""
MAX_ATTEMPTS = 6
"""The maximum number of draws for one fault. A draw is rejected if it would make too many managers
faulty.
"""
WEIGHTS = (1, 2, 4, 8)
MAX_FAULTS = 10_000
"""The maximum number of faults per nemesis, so that a mistyped interval can't exhaust memory."""


def expand(scenario: Scenario, seed: int) -> Scenario:
    """Return the scenario with its random faults generated from `seed` and added as events.

    A scenario without a nemesis, or with faults already drawn, is returned unchanged.
    """
    nemesis = scenario.nemesis
    if nemesis is None or nemesis.drawn:
        return scenario
    added = draw_faults(scenario, nemesis, Entropy(seed).fork("nemesis"))
    return with_events(scenario, added, "nemesis").model_copy(
        update={"nemesis": nemesis.model_copy(update={"drawn": True})}
    )


def with_events(scenario: Scenario, events: Iterable[Event], name: str) -> Scenario:
    """Return a copy of the scenario with `events` appended and numbered `NAME-1`, `NAME-2`, ….

    The events get `may_fail`, because one random fault can take away the target of another.
    """
    taken = [event.id for event in scenario.events]
    ids = (id for number in count(1) if (id := f"{name}-{number}") not in taken)
    added = [event.model_copy(update={"id": next(ids), "may_fail": True}) for event in events]
    return scenario.model_copy(update={"events": (*scenario.events, *added)})


def draw_faults(
    scenario: Scenario, nemesis: Nemesis, entropy: Entropy, *, leader: bool = False
) -> list[Event]:
    """Generate the random faults that a `nemesis` section specifies, in chronological order.

    Args:
        scenario: Provides the nodes, the services and the explicitly scheduled faults.
        nemesis: The time window, frequency and kinds of faults.
        entropy: The random source. Each decision uses its own fork.
        leader: Target `leader` instead of a named manager half of the time.
    """
    rng = RandomStream(entropy)
    budget = Budget(scenario, keep_quorum=nemesis.keep_quorum)
    max_faulty = budget.minority if nemesis.keep_quorum else scenario.cluster.managers
    scope = Scope(scenario, max_faulty, leader=leader)
    kinds = rng.fork("kinds").subset(tuple(dict.fromkeys(nemesis.pick)))
    weights = [(kind, rng.fork(f"rate/{kind}").choice(WEIGHTS)) for kind in kinds]
    forms = {kind: rng.fork(f"forms/{kind}").subset(FORMS[kind]) for kind in kinds}

    def draw_fault(rng: RandomStream, slot: TimeSlot) -> list[Event]:
        """Generate the events of one fault; empty if every attempt exceeds the fault budget."""
        for attempt in range(MAX_ATTEMPTS):
            attempt_rng = rng.fork(f"try{attempt}")
            drawn = attempt_rng.choice(forms[attempt_rng.weighted(weights)])(
                attempt_rng, scope, slot
            )
            events = [Event.model_validate(raw) for raw in drawn]
            if events and budget.spend(events):
                return events
        return []

    window = nemesis.between
    faults: list[Event] = []
    at = window.start // MILLISECOND * MILLISECOND
    for number in range(MAX_FAULTS):
        stream = entropy.fork(f"{number}")
        at += _draw_duration(nemesis.every, stream.fork("gap"))
        span = min(_draw_duration(nemesis.undo_after, stream.fork("span")), window.end - at)
        span = span // MILLISECOND * MILLISECOND
        if span < MIN_DURATION:
            break
        faults += draw_fault(RandomStream(stream), TimeSlot(at, span))
    return faults


def _draw_duration(distribution: Distribution, entropy: Entropy) -> Duration:
    """Draw a duration from a distribution, rounded down to milliseconds, and at least 1 ms."""
    drawn = Draws(entropy).duration(sampler(distribution))
    return max(1, drawn // MILLISECOND) * MILLISECOND
