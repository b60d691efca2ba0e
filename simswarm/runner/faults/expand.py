"""Draws the random faults of a scenario's nemesis for one seed, and adds them as ordinary events.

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
Not here: what `after: nemesis` means in a run (`runner/timeline.py`).
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import count

from simswarm.runner.faults.budget import Budget
from simswarm.runner.faults.dice import Dice
from simswarm.runner.faults.forms import FORMS, Scope, TimeSlot
from simswarm.scenario.grammar.durations import Distribution
from simswarm.scenario.model import Event, Nemesis, Scenario
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.worlds.sim.distributions import Draws, sampler

MIN_DURATION: Duration = 10 * MILLISECOND
"""The shortest fault."""
MAX_ATTEMPTS = 6
"""Number of attempts for one fault before it is skipped: the limit on faulty managers may forbid
some."""
WEIGHTS = (1, 2, 4, 8)
MAX_FAULTS = 10_000
"""The most faults of one nemesis, so that a mistyped interval can't exhaust the memory."""


def expand(scenario: Scenario, seed: int) -> Scenario:
    """Return the scenario with the faults that its nemesis causes with this seed as events.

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
    """Return the scenario with events appended; their ids are `name-1`, `name-2`, …

    The events get `may_fail`, because one random fault can take away the target of another.
    """
    taken = [event.id for event in scenario.events]
    ids = (id for number in count(1) if (id := f"{name}-{number}") not in taken)
    added = [event.model_copy(update={"id": next(ids), "may_fail": True}) for event in events]
    return scenario.model_copy(update={"events": (*scenario.events, *added)})


def draw_faults(
    scenario: Scenario, nemesis: Nemesis, entropy: Entropy, *, leader: bool = False
) -> list[Event]:
    """Draw the faults of a nemesis, in order of time.

    Args:
        scenario: Its nodes, services and own faults.
        nemesis: When, how often, and which kinds.
        entropy: Each decision is drawn from a stream of its own.
        leader: Aim at `leader` instead of a manager by name, half of the time.
    """
    dice = Dice(entropy)
    budget = Budget(scenario, keep_quorum=nemesis.keep_quorum)
    max_faulty = budget.minority if nemesis.keep_quorum else scenario.cluster.managers
    scope = Scope(scenario, max_faulty, leader=leader)
    kinds = dice.fork("kinds").subset(tuple(dict.fromkeys(nemesis.pick)))
    weights = [(kind, dice.fork(f"rate/{kind}").choice(WEIGHTS)) for kind in kinds]
    forms = {kind: dice.fork(f"forms/{kind}").subset(FORMS[kind]) for kind in kinds}

    def draw_fault(dice: Dice, slot: TimeSlot) -> list[Event]:
        """Draw one fault; return no events if the budget refuses every attempt."""
        for attempt in range(MAX_ATTEMPTS):
            fault_dice = dice.fork(f"try{attempt}")
            drawn = fault_dice.choice(forms[fault_dice.weighted(weights)])(fault_dice, scope, slot)
            events = [Event.model_validate(raw) for raw in drawn]
            if events and budget.spend(events):
                return events
        return []

    window = nemesis.between
    found: list[Event] = []
    at = window.start // MILLISECOND * MILLISECOND
    for number in range(MAX_FAULTS):
        stream = entropy.fork(f"{number}")
        at += _duration(nemesis.every, stream.fork("gap"))
        span = min(_duration(nemesis.undo_after, stream.fork("span")), window.end - at)
        span = span // MILLISECOND * MILLISECOND
        if span < MIN_DURATION:
            break
        found += draw_fault(Dice(stream), TimeSlot(at, span))
    return found


def _duration(distribution: Distribution, entropy: Entropy) -> Duration:
    """Draw a duration from a distribution of the file, in whole milliseconds, at least one."""
    drawn = Draws(entropy).duration(sampler(distribution))
    return max(1, drawn // MILLISECOND) * MILLISECOND
