"""Limits random faults: how many managers may be faulty at once, and how many may lose their disk.

    Injury = managers, start, end             m2 ──────╴        m4 ───────────────────> (disk lost)
                                                    m3 ──────╴
    at every instant: faulty managers ≤ a minority

A manager is faulty while it is down or paused, while a link between it and another manager drops
messages, and while its disk fails or is damaged; and a little longer, until it has caught up.
Faults that only slow things down don't count.

Injuries are read off events. A manager that isn't known beforehand (`leader`, `random(2, m)`)
counts by number; a condition (`when`) may fire at any time; a fault without an end lasts forever.

Invariants:
    I1. With `keep_quorum`, at every instant a majority of the managers is healthy, as far as that
        is known beforehand.
    I2. With or without it, at most a minority of the managers loses its disk.
    I3. Injuries are never fewer than what the events will do.

Not here: which faults are drawn (`expand.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from simswarm.base.time import SECOND, Duration, Instant
from simswarm.scenario.grammar.durations import LONGEST
from simswarm.scenario.grammar.moments import AfterEvent, At
from simswarm.scenario.grammar.quantities import WHOLE
from simswarm.scenario.grammar.targets import Group, Labelled, Named, Random, Target
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.model.event import Every

FOREVER: Instant = LONGEST
CATCHING_UP: Duration = SECOND
"""A manager still counts as faulty for this time after the end of a fault."""


class Injury(NamedTuple):
    """Managers that are faulty for a while."""

    start: Instant
    end: Instant
    nodes: tuple[str, ...] = ()
    unknown: int = 0
    """The number of further managers, whose names aren't known beforehand."""
    disk: bool = False
    """Their disks are lost or damaged."""


def minority_of(count: int) -> int:
    """Return the number of managers that can fail while a quorum remains."""
    return (count - 1) // 2


def most_hurt(injuries: Sequence[Injury], among: Sequence[Injury] | None = None) -> int:
    """Return the maximum number of managers that are faulty at the same time; `among`: during these
    faults."""
    most = 0
    for one in injuries if among is None else among:
        last = one.end + CATCHING_UP
        # most can be hurt where an injury starts
        starts = [other.start for other in injuries if one.start <= other.start < last]
        for at in (one.start, *starts):
            now = [other for other in injuries if other.start <= at < other.end + CATCHING_UP]
            most = max(most, _count(now))
    return most


def _count(injuries: Iterable[Injury]) -> int:
    names, unknown = dict[str, None](), 0
    for injury in injuries:
        names.update(dict.fromkeys(injury.nodes))
        unknown += injury.unknown
    return len(names) + unknown


# ── injuries of events ─────────────────────────────────────────────────────────────────────────

_ENDED_BY: dict[str, type] = {
    "crash": actions.Restart,
    "pause": actions.Resume,
    "partition": actions.Heal,
    "link": actions.Heal,
}


class Meant(NamedTuple):
    """Managers that targets refer to: by name, and the number of those that can't be named."""

    names: tuple[str, ...]
    unknown: int = 0


def injuries(scenario: Scenario, events: Iterable[Event]) -> list[Injury]:
    """Injuries that events, the scenario's own or others, cause to its managers."""
    reader = _Reader(scenario)
    return [injury for event in events for injury in reader.injuries(event)]


def keeps_quorum(scenario: Scenario) -> bool:
    """True if a majority of the managers is healthy at every instant."""
    found = injuries(scenario, scenario.events)
    return most_hurt(found) <= minority_of(scenario.cluster.managers)


class _Reader:
    def __init__(self, scenario: Scenario) -> None:
        self._events = scenario.events
        self._managers = scenario.cluster.manager_names
        self._network = scenario.cluster.physical_network
        self._labels = {machine.name: dict(machine.labels) for machine in scenario.cluster.machines}

    def injuries(self, event: Event) -> Iterable[Injury]:
        """Yield the injury that an event causes."""
        meant = self._hurt(event.action)
        if not meant.names and not meant.unknown:
            return
        start = self._fires(event) or 0
        action = event.action
        loses = isinstance(action, actions.Crash) and action.lose == "disk"
        loses = loses or (isinstance(action, actions.DiskFault) and action.corrupt is not None)
        end = FOREVER if loses else self._end(event, start)
        yield Injury(start, end, meant.names, min(meant.unknown, len(self._managers)), loses)

    # ── when ─────────────────────────────────────────────────────────────────────────────────

    def _fires(self, event: Event, seen: Sequence[str] = ()) -> Instant | None:
        """Return the time at which an event fires, if it is known."""
        match event.trigger:
            case At(at):
                return at
            case Every(start=start):
                return start
            case AfterEvent(id, delay) if id not in seen:
                for other in self._events:
                    if other.id == id:
                        before = self._fires(other, (*seen, id))
                        return None if before is None else before + delay
        return None

    def _end(self, event: Event, start: Instant) -> Instant:
        trigger, undo = event.trigger, event.undo_after
        if isinstance(trigger, Every):
            until = trigger.until
            return FOREVER if until is None or undo is None else until + undo
        fires = self._fires(event)
        if fires is None:
            return FOREVER
        ends = [] if undo is None else [fires + undo]
        ends += [at for at in self._ended_by_others(event) if at >= start]
        return min(ends, default=FOREVER)

    def _ended_by_others(self, event: Event) -> Iterable[Duration]:
        """Yield the times at which other events undo an event for all of its nodes."""
        kind = _ENDED_BY.get(event.verb)
        hurt = self._hurt(event.action)
        for other in self._events:
            if kind is None or not isinstance(other.action, kind) or hurt.unknown:
                continue
            at = self._fires(other)
            targets = getattr(other.action, "target", None)
            if at is None or targets is None or not isinstance(other.trigger, At | AfterEvent):
                continue
            if set(hurt.names) <= set(self._meant(targets).names):
                yield at

    # ── whom ─────────────────────────────────────────────────────────────────────────────────

    def _hurt(self, action: actions.Action) -> Meant:
        match action:
            case actions.Crash(target=targets) | actions.Pause(target=targets):
                return self._meant(targets)
            case actions.DiskFault(target=targets):
                mild = not (action.full or action.error or action.corrupt is not None)
                return Meant(()) if mild else self._meant(targets)
            case actions.Partition(groups=groups):
                return self._cut_off(groups)
            case actions.LinkFault():
                return self._badly_linked(action)
            case _:
                return Meant(())

    def _cut_off(self, groups: Sequence[Sequence[Target]]) -> Meant:
        """Return all managers but those of the largest group."""
        sides = [self._meant(group) for group in groups]
        if any(side.unknown for side in sides):
            # whichever of the sides is the largest: the others can't be more than this
            named = sum(len(side.names) + side.unknown for side in sides)
            return Meant((), min(named, len(self._managers) * len(sides) // (len(sides) + 1)))
        placed = dict.fromkeys(name for side in sides for name in side.names)
        rest = tuple(name for name in self._managers if name not in placed)
        largest = max([*(side.names for side in sides), rest], key=len)
        return Meant(tuple(name for name in self._managers if name not in largest))

    def _badly_linked(self, action: actions.LinkFault) -> Meant:
        """Return the smaller one of the two groups that an impaired link connects."""
        if not stops_messages(action):
            return Meant(())
        ends = [self._meant(action.source), self._meant(action.target)]
        if any(not end.names and not end.unknown for end in ends):
            return Meant(())
        return min(ends, key=lambda end: len(end.names) + end.unknown)

    def _meant(self, targets: Iterable[Target]) -> Meant:
        names: dict[str, None] = {}
        unknown = 0
        for target in targets:
            meant = self._one(target)
            names.update(dict.fromkeys(meant.names))
            unknown += meant.unknown
        return Meant(tuple(names), unknown)

    def _one(self, target: Target) -> Meant:
        managers, count = self._managers, len(self._managers)
        match target:
            case Named(name) if self._network.forwards(name) and self._network.links:
                return Meant((), count)  # Routes between any managers may depend on it.
            case Named(name):
                named = (name, *self._network.racks.get(name, ()))
                return Meant(tuple(manager for manager in managers if manager in named))
            case Group.MANAGERS | Group.ALL:
                return Meant(managers)
            case Group.WORKERS:
                return Meant(())
            case Group.LEADER:
                return Meant((), 1)
            case Group.FOLLOWERS:
                return Meant((), count - 1)
            case Group.MINORITY:
                return Meant((), (count - 1) // 2)
            case Group.MAJORITY:
                return Meant((), count // 2 + 1)
            case Labelled(key, value, equal):
                labels = self._labels
                found = (
                    manager for manager in managers if (labels[manager].get(key) == value) == equal
                )
                return Meant(tuple(found))
            case Random(drawn, of):
                among = self._one(of)
                return Meant((), min(drawn, len(among.names) + among.unknown))
            case _:  # nodes that run a service: managers may
                return Meant((), count)


def stops_messages(action: actions.LinkFault) -> bool:
    """True if a link fault keeps messages from getting through, and does not only delay them."""
    lossy = action.loss is not None and 2 * action.loss >= WHOLE
    return lossy or action.hold or action.mtu is not None or bool(action.drop)


class Budget:
    """The injuries of a scenario so far, and whether more are allowed."""

    def __init__(self, scenario: Scenario, *, keep_quorum: bool) -> None:
        self._reader = _Reader(scenario)
        self._keep_quorum = keep_quorum
        self._injuries = injuries(scenario, scenario.events)
        self.minority = minority_of(scenario.cluster.managers)

    def spend(self, events: Iterable[Event]) -> bool:
        """Add the injuries of some events; False, and nothing is added, if that is too much."""
        new = [injury for event in events for injury in self._reader.injuries(event)]
        total = [*self._injuries, *new]
        if self._keep_quorum and most_hurt(total, new) > self.minority:
            return False
        loses_disks = any(one.disk for one in new)
        if loses_disks and _count(one for one in total if one.disk) > self.minority:
            return False
        self._injuries = total
        return True
