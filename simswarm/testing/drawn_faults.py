"""Hypothesis strategies that generate random faults, built on `runner/faults/forms.py`.

A fault is drawn as (kept, time, duration, kind, form, the form's own choices). Leaving one fault
out doesn't change the others, so a failure shrinks to a short list of events.

Invariants:
    I1. Every fault is undone by `END`, except those of `faults.disk_loss`.
    I2. Faults may break the quorum temporarily, but never permanently: at most a minority of the
        managers loses its disk.
    I3. An example has at least its minimum of faults, even after shrinking. An operator's commands
        count only if no other kind is allowed.

Source: swarm testing (Groce et al., 2012): the kinds of faults are drawn first.
Complete scenarios are generated in `strategies.py`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain

from hypothesis import assume
from hypothesis import strategies as st

from simswarm.runner.faults.budget import Budget
from simswarm.runner.faults.forms import (
    FORMS,
    EventData,
    Form,
    Scope,
    TimeSlot,
    damaged_disk,
    isolate,
    lost_disk,
)
from simswarm.runner.faults.random_stream import RandomStream
from simswarm.scenario.loading.load import load_data
from simswarm.scenario.model import Event, Scenario
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant, parse_duration
from simswarm.swarm.base.words import plural

SLOT: Duration = 500 * MILLISECOND
"""The granularity of the start times of faults."""
SLOTS = 120
SPANS: tuple[Duration, ...] = (2 * SECOND, 5 * SECOND, 12 * SECOND, 30 * SECOND)
"""Durations of faults: shorter and longer than an election takes (10 to 20 seconds)."""
END: Instant = SLOTS * SLOT + max(SPANS)
MAX_REDRAWS = 10
"""The number of unusable draws (no target, or over budget) after which an example is rejected."""
TRIAL_DRAWS = 200
"""The number of unusable draws after which the kinds count as impossible in a cluster."""
_PERMANENT = (lost_disk, damaged_disk)


@dataclass(frozen=True)
class HypothesisRandomSource:
    """A source of random numbers that is backed by Hypothesis's `draw`."""

    draw: st.DrawFn

    def integer(self, low: int, high: int) -> int:
        """Return a number with low <= n <= high, which shrinks towards `low`."""
        return low if low == high else low + self.draw(st.integers(0, high - low))

    def fork(self, name: str) -> HypothesisRandomSource:
        """Return `self`, because Hypothesis draws an example from a single stream of choices."""
        return self


@dataclass(frozen=True)
class Kind:
    """A kind of fault, with the functions that generate its variants, simplest first."""

    name: str
    forms: tuple[Form, ...] = field(repr=False)


class Faults:
    """The fault kinds, such as `faults.crash`. Call it to get a strategy for lists of events."""

    crash = Kind("crash", FORMS["crash"])
    pause = Kind("pause", FORMS["pause"])
    freeze = Kind("freeze", FORMS["freeze"])
    isolate = Kind("isolate", (isolate,))
    partition = Kind("partition", FORMS["partition"])
    link = Kind("link", FORMS["link"])
    slow = Kind("slow", FORMS["slow"])
    disk = Kind("disk", tuple(form for form in FORMS["disk"] if form not in _PERMANENT))
    clock = Kind("clock", FORMS["clock"])
    operate = Kind("operate", FORMS["operate"])
    disk_loss = Kind("disk_loss", _PERMANENT)
    all = (crash, pause, isolate, partition, link, slow, disk, clock, operate, disk_loss, freeze)

    def __call__(
        self,
        nodes: Sequence[str],
        kinds: Sequence[Kind] = (),
        *,
        min_events: int = 1,
        max_events: int = 8,
    ) -> st.SearchStrategy[list[EventData]]:
        """Return a strategy for lists of events, in order of time.

        Args:
            nodes: The possible targets: `m1`, `w2`, … If a manager is among them, so is `leader`.
                Noise on links may also hit all nodes.
            kinds: The kinds of faults; default: all but `freeze`, `operate` and `disk_loss`.
            min_events: The minimum number of faults; 0 allows an empty list.
            max_events: The maximum number of faults; some consist of several events.

        Raises:
            InvalidSpec: A node name, a fault kind or an event count is invalid, or none of the
                kinds is possible on these nodes.
        """
        names = nodes if isinstance(nodes, Collection) else ()
        if not names or not all(re.fullmatch(r"[mw][1-9][0-9]*", str(name)) for name in names):
            raise InvalidSpec(f"expected node names such as ['m1', 'w2'], found {nodes!r}")
        cluster = {
            role: max((int(name[1:]) for name in nodes if name[0] == role[0]), default=1)
            for role in ("managers", "workers")
        }
        scenario = load_data({"simswarm": 1, "cluster": cluster})
        spared = [
            machine.name for machine in scenario.cluster.machines if machine.name not in nodes
        ]
        chosen = validate_kinds(kinds) or list_default_kinds(operate=False, disk_loss=False)
        check_event_counts(min_events, max_events, chosen)
        if min_events:
            check_faults_are_possible([scenario], chosen, spared)
        return draw_fault_events(scenario, chosen, max_events, spared, minimum=min_events)


faults = Faults()


def list_default_kinds(*, operate: bool, disk_loss: bool) -> tuple[Kind, ...]:
    """Return all fault kinds but `freeze`, and `operate` and `disk_loss` only if requested."""
    is_wanted = {faults.freeze: False, faults.operate: operate, faults.disk_loss: disk_loss}
    return tuple(kind for kind in faults.all if is_wanted.get(kind, True))


def validate_kinds(kinds: Sequence[Kind]) -> tuple[Kind, ...]:
    """Validate a list of fault kinds, and return it as a tuple.

    Raises:
        InvalidSpec: The argument is not a sequence of fault kinds.
    """
    if not isinstance(kinds, Sequence) or not all(isinstance(kind, Kind) for kind in kinds):
        example = "[faults.crash, faults.link]"
        raise InvalidSpec(f"expected fault kinds such as {example}, found {kinds!r}")
    return tuple(kinds)


def check_event_counts(min_events: int, max_events: int, kinds: Sequence[Kind]) -> None:
    """Check that an example can have between `min_events` and `max_events` faults.

    Raises:
        InvalidSpec: a count is not a non-negative integer, or the minimum can't be reached.
    """
    for name, count in (("min_events", min_events), ("max_events", max_events)):
        if not isinstance(count, int) or isinstance(count, bool) or count < 0:
            raise InvalidSpec(f"{name}: expected a non-negative integer, found {count!r}")
    hint = "min_events=0 allows examples without faults"
    if min_events > max_events:
        raise InvalidSpec(
            f"min_events: expected at most max_events ({max_events}), found {min_events}; "
            + ("raise max_events" if max_events else hint)
        )
    if min_events and not kinds:
        raise InvalidSpec(f"faults: expected at least one kind, found none; {hint}")


def check_faults_are_possible(
    scenarios: Sequence[Scenario], kinds: Sequence[Kind], spared: Collection[str] = ()
) -> None:
    """Check that a fault of one of the kinds can be drawn for at least one of the scenarios.

    Raises:
        InvalidSpec: Hypothesis would have to reject every example.
    """
    rng = RandomStream(Entropy(0, "/trial"))
    counted = _list_counted_kinds(kinds)
    for scenario in scenarios:
        scope = _build_scope(scenario, spared)
        budget = Budget(scenario, keep_quorum=False)
        for _ in range(TRIAL_DRAWS):
            if _admit(_draw_required_fault(rng, scope, counted), scenario, budget):
                return
    largest = max((scenario.cluster for scenario in scenarios), key=lambda size: len(size.machines))
    workers = [name for name in largest.worker_names if name not in spared]
    raise InvalidSpec(
        f"faults: no {' or '.join(kind.name for kind in counted)} fault is possible with "
        f"{plural(largest.managers, 'manager')} and {plural(len(workers), 'worker')}; "
        "network faults need two nodes, and only workers or a minority of the managers may lose "
        "their disks; add nodes or other kinds of faults"
    )


@st.composite
def draw_fault_events(
    draw: st.DrawFn,
    scenario: Scenario,
    kinds: Sequence[Kind],
    maximum: int,
    spared: Collection[str] = (),
    *,
    minimum: int = 0,
) -> list[EventData]:
    """Draw `minimum` to `maximum` faults for a scenario's nodes and services, in order of time."""
    # each example leaves some kinds out, because one fault often hides another
    enabled_kinds = [kind for kind in kinds if draw(st.booleans())]
    scope = _build_scope(scenario, spared)
    counted = _list_counted_kinds(kinds)
    admit = partial(_admit, scenario=scenario, budget=Budget(scenario, keep_quorum=False))
    drawn_faults: list[list[EventData]] = []
    missing = minimum
    optional = st.lists(_draw_optional_fault(scope, kinds, enabled_kinds), max_size=maximum)
    for kind, events in draw(optional) if enabled_kinds else ():
        if (kind in counted or len(drawn_faults) + missing < maximum) and admit(events):
            drawn_faults.append(events)
            if missing and kind in counted:
                missing -= 1
    # Required faults are added only now, so that shrinking can remove any fault but the cause.
    rng = RandomStream(HypothesisRandomSource(draw))
    redraws = 0
    while missing:
        assume(redraws < MAX_REDRAWS)
        events = _draw_required_fault(rng, scope, counted)
        if admit(events):
            drawn_faults.append(events)
            missing -= 1
        else:
            redraws += 1
    return sorted(chain.from_iterable(drawn_faults), key=lambda event: parse_duration(event["at"]))


def _build_scope(scenario: Scenario, spared: Collection[str]) -> Scope:
    managers = [name for name in scenario.cluster.manager_names if name not in spared]
    return Scope(scenario, len(managers), leader=True, spared=spared)


def _list_counted_kinds(kinds: Sequence[Kind]) -> Sequence[Kind]:
    """Return the kinds that count towards the minimum number of faults."""
    return [kind for kind in kinds if kind != faults.operate] or kinds


def _admit(events: Sequence[EventData], scenario: Scenario, budget: Budget) -> bool:
    """Charge a fault's events to the budget; return False if they are useless or exceed it."""
    has_effect = any(_can_take_effect(event, scenario) for event in events)
    return has_effect and budget.spend(map(Event.model_validate, events))


def _can_take_effect(event: EventData, scenario: Scenario) -> bool:
    """Return True unless the event is a network fault that separates no nodes from each other."""
    nodes = len(scenario.cluster.machines)
    if "partition" in event:
        return len(event["partition"][0]) < nodes
    return "link" not in event or nodes > 1


@st.composite
def _draw_optional_fault(
    draw: st.DrawFn, scope: Scope, kinds: Sequence[Kind], enabled_kinds: Sequence[Kind]
) -> tuple[Kind, list[EventData]]:
    rng = RandomStream(HypothesisRandomSource(draw))
    is_kept = rng.number(0, 7) > 0  # lowering one number is the easiest step of shrinking
    slot = _draw_time_slot(rng)
    # the next kind that is present: so the fault stays the same when shrinking drops other kinds
    first = rng.number(0, len(kinds) - 1)
    kind = next(kind for kind in (*kinds[first:], *kinds) if kind in enabled_kinds)
    events = rng.choice(kind.forms)(rng, scope, slot)
    return kind, events if is_kept else []


def _draw_required_fault(rng: RandomStream, scope: Scope, kinds: Sequence[Kind]) -> list[EventData]:
    """Draw a fault; if the chosen variant has no target, try other variants of that kind."""
    slot = _draw_time_slot(rng)
    forms = rng.choice(kinds).forms
    for form in (rng.choice(forms), *forms):
        if events := form(rng, scope, slot):
            return events
    return []


def _draw_time_slot(rng: RandomStream) -> TimeSlot:
    return TimeSlot(rng.number(0, SLOTS) * SLOT, rng.choice(SPANS))
