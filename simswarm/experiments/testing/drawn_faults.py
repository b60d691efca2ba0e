"""Draws the faults of `runner/faults/forms.py` with numbers from hypothesis.

A fault is drawn as (kept, time, duration, kind, form, the form's own choices). Leaving one fault
out doesn't change the others, so a failure shrinks to a short list of events.

Invariants:
    I1. Every fault is undone by `END`, except those of `faults.disk_loss`.
    I2. Faults may take the quorum away for a while, but never for ever: at most a minority of the
        managers loses its disk.

Source: swarm testing (Groce et al., 2012): the kinds of faults are drawn first.
Not here: whole scenarios (`strategies.py`).
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from hypothesis import strategies as st

from simswarm.runner.faults.budget import Budget
from simswarm.runner.faults.dice import Dice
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
from simswarm.scenario.loading.load import load_data
from simswarm.scenario.model import Event, Scenario
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant, parse_duration

SLOT: Duration = 500 * MILLISECOND
"""Faults begin at multiples of it."""
SLOTS = 120
SPANS: tuple[Duration, ...] = (2 * SECOND, 5 * SECOND, 12 * SECOND, 30 * SECOND)
"""Durations of faults: shorter and longer than an election takes (10 to 20 seconds)."""
END: Instant = SLOTS * SLOT + max(SPANS)
_PERMANENT = (lost_disk, damaged_disk)


@dataclass(frozen=True)
class DrawnNumbers:
    """The numbers that hypothesis chooses for one example."""

    draw: st.DrawFn

    def integer(self, low: int, high: int) -> int:
        """Return a number with low <= n <= high, which shrinks towards `low`."""
        return low if low == high else low + self.draw(st.integers(0, high - low))

    def fork(self, name: str) -> DrawnNumbers:
        """Return the same source: an example is one sequence of choices."""
        return self


@dataclass(frozen=True)
class Kind:
    """A kind of fault, with its forms; the first is the simplest."""

    name: str
    forms: tuple[Form, ...] = field(repr=False)


class Faults:
    """The kinds of faults. Calling the object returns a strategy for lists of events."""

    crash = Kind("crash", FORMS["crash"])
    pause = Kind("pause", FORMS["pause"])
    isolate = Kind("isolate", (isolate,))
    partition = Kind("partition", FORMS["partition"])
    link = Kind("link", FORMS["link"])
    slow = Kind("slow", FORMS["slow"])
    disk = Kind("disk", tuple(form for form in FORMS["disk"] if form not in _PERMANENT))
    clock = Kind("clock", FORMS["clock"])
    operate = Kind("operate", FORMS["operate"])
    disk_loss = Kind("disk_loss", _PERMANENT)
    all = (crash, pause, isolate, partition, link, slow, disk, clock, operate, disk_loss)

    def __call__(
        self, nodes: Sequence[str], kinds: Sequence[Kind] = (), *, max_events: int = 8
    ) -> st.SearchStrategy[list[EventData]]:
        """Return a strategy for lists of events, in order of time.

        Args:
            nodes: The possible targets: `m1`, `w2`, … If a manager is among them, so is `leader`.
                Noise on links may also hit all nodes.
            kinds: The kinds of faults; default: all but `operate` and `disk_loss`.
            max_events: The maximum number of faults; some consist of several events.

        Raises:
            InvalidSpec: a node's name or a kind is wrong.
        """
        if not nodes or not all(re.fullmatch(r"[mw][1-9][0-9]*", name) for name in nodes):
            raise InvalidSpec(f"expected names of nodes such as ['m1', 'w2'], found {nodes!r}")
        cluster = {
            role: max((int(name[1:]) for name in nodes if name[0] == role[0]), default=1)
            for role in ("managers", "workers")
        }
        scenario = load_data({"simswarm": 1, "cluster": cluster})
        spared = [one.name for one in scenario.cluster.machines if one.name not in nodes]
        chosen = checked(kinds) or default_kinds(operate=False, disk_loss=False)
        return timed_events(scenario, chosen, max_events, spared)


faults = Faults()


def default_kinds(*, operate: bool, disk_loss: bool) -> tuple[Kind, ...]:
    """Return all kinds, with or without these two."""
    is_wanted = {faults.operate: operate, faults.disk_loss: disk_loss}
    return tuple(kind for kind in faults.all if is_wanted.get(kind, True))


def checked(kinds: Sequence[Kind]) -> tuple[Kind, ...]:
    """Return the kinds that a test has named.

    Raises:
        InvalidSpec: it isn't a list of kinds.
    """
    if not isinstance(kinds, Sequence) or not all(isinstance(kind, Kind) for kind in kinds):
        example = "[faults.crash, faults.link]"
        raise InvalidSpec(f"expected kinds of faults such as {example}, found {kinds!r}")
    return tuple(kinds)


@st.composite
def timed_events(
    draw: st.DrawFn,
    scenario: Scenario,
    kinds: Sequence[Kind],
    maximum: int,
    spared: Collection[str] = (),
) -> list[EventData]:
    """Draw up to `maximum` faults for a scenario's nodes and services, in order of time."""
    # each example leaves some kinds out, because one fault often hides another
    present = [kind for kind in kinds if draw(st.booleans())]
    if not present:
        return []
    managers = [name for name in scenario.cluster.manager_names if name not in spared]
    scope = Scope(scenario, len(managers), leader=True, spared=spared)
    budget = Budget(scenario, keep_quorum=False)
    found: list[EventData] = []
    for events in draw(st.lists(_fault(scope, kinds, present), max_size=maximum)):
        if budget.spend(map(Event.model_validate, events)):
            found += events
    return sorted(found, key=lambda event: parse_duration(event["at"]))


@st.composite
def _fault(
    draw: st.DrawFn, scope: Scope, kinds: Sequence[Kind], present: Sequence[Kind]
) -> list[EventData]:
    dice = Dice(DrawnNumbers(draw))
    is_kept = dice.number(0, 7) > 0  # lowering one number is the easiest step of shrinking
    slot = TimeSlot(dice.number(0, SLOTS) * SLOT, dice.choice(SPANS))
    # the next kind that is present: so the fault stays the same when shrinking drops other kinds
    first = dice.number(0, len(kinds) - 1)
    kind = next(kind for kind in (*kinds[first:], *kinds) if kind in present)
    events = dice.choice(kind.forms)(dice, scope, slot)
    return events if is_kept else []
