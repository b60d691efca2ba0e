"""Limits random faults: how many managers may be faulty at once, and how many may lose their disk.

    Outage = managers, start, end             m2 ──────╴        m4 ───────────────────> (disk lost)
                                                    m3 ──────╴
    at every instant: faulty managers ≤ a minority

A manager is faulty while it is down, boots or is paused, while a link between it and another
manager drops messages, and while its disk fails or is damaged; and a little longer, until it has
caught up. Faults that only slow things down don't count.

Outages are derived from events. A manager that isn't known beforehand (`leader`, `random(2, m)`)
counts by number; a condition (`when`) may fire at any time; a fault without an end lasts forever.

With `keep_quorum`, every node that an event may promote counts as a manager, and the limit is a
minority of the smallest group that demotions may leave.

The turns of `each(…)` are left out: a manager's turn waits for the random faults that end
(`runner/turns/`). Only a fault that never ends must leave room for a turn.

Invariants:
    I1. With `keep_quorum`, at every instant a majority of the managers is healthy, as far as that
        is known beforehand.
    I2. With or without it, at most a minority of the managers loses its disk.
    I3. Outages are an upper bound on what the events will do.

The faults themselves are drawn in `expand.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from simswarm.runner.faults.role_changes import find_role_change, list_possible_managers
from simswarm.scenario.grammar.durations import LONGEST
from simswarm.scenario.grammar.moments import AfterEvent, At
from simswarm.scenario.grammar.quantities import WHOLE
from simswarm.scenario.grammar.targets import Each, Group, LabelSelector, Named, Random, Target
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.model.event import Every
from simswarm.swarm.base.time import SECOND, Duration, Instant

FOREVER: Instant = LONGEST
CATCH_UP_TIME: Duration = SECOND
"""A manager still counts as faulty for this time after the end of a fault."""


class Outage(NamedTuple):
    """A time interval during which certain managers are faulty."""

    start: Instant
    end: Instant
    nodes: tuple[str, ...] = ()
    unknown: int = 0
    """The number of additional faulty managers whose names aren't known before the run."""
    disk: bool = False
    """True if the managers' disks are lost or damaged."""


def count_tolerated_failures(count: int) -> int:
    """Return the number of managers that can fail while a quorum remains."""
    return (count - 1) // 2


def count_peak_faulty_managers(
    outages: Sequence[Outage], among: Sequence[Outage] | None = None
) -> int:
    """Return the maximum number of managers that are faulty at the same time.

    If `among` is given, consider only the time during those outages.
    """
    most = 0
    for outage in outages if among is None else among:
        last = outage.end + CATCH_UP_TIME
        # the maximum is reached when an outage starts
        starts = [other.start for other in outages if outage.start <= other.start < last]
        for at in (outage.start, *starts):
            now = [other for other in outages if other.start <= at < other.end + CATCH_UP_TIME]
            most = max(most, _count_faulty_managers(now))
    return most


def _count_faulty_managers(outages: Sequence[Outage]) -> int:
    names = {name for outage in outages for name in outage.nodes}
    return len(names) + sum(outage.unknown for outage in outages)


# ── outages of events ──────────────────────────────────────────────────────────────────────────

_ENDED_BY: dict[str, type] = {
    "crash": actions.Restart,
    "pause": actions.Resume,
    "freeze": actions.Resume,
    "partition": actions.Heal,
    "link": actions.Heal,
}


class ManagerSet(NamedTuple):
    """A set of managers: those known by name, plus a count of those chosen only at run time."""

    names: tuple[str, ...]
    unknown: int = 0


def find_outages(scenario: Scenario, events: Iterable[Event]) -> list[Outage]:
    """Return the time intervals in which the given events make managers unavailable."""
    finder = _OutageFinder(scenario)
    return [outage for event in events for outage in finder.outages(event)]


def find_passing_random_outages(scenario: Scenario) -> list[Outage]:
    """Return the outages of managers that random faults cause, except those that never end."""
    finder = _OutageFinder(scenario, follow_roles=True)
    generated = (event for event in scenario.events if event.is_generated)
    outages = (outage for event in generated for outage in finder.outages(event))
    return [outage for outage in outages if outage.end < FOREVER]


def keeps_quorum(scenario: Scenario) -> bool:
    """Return True if a majority of the managers is healthy at every instant."""
    found = find_outages(scenario, scenario.events)
    return count_peak_faulty_managers(found) <= count_tolerated_failures(scenario.cluster.managers)


class _OutageFinder:
    def __init__(self, scenario: Scenario, *, follow_roles: bool = False) -> None:
        self._events = scenario.events
        initial = scenario.cluster.manager_names
        self._managers = list_possible_managers(scenario) if follow_roles else initial
        self._promoted = self._managers[len(initial) :]
        self._demotions = [
            (event, demoted)
            for event in scenario.events
            if follow_roles and (demoted := find_role_change(scenario, event.action).demoted)
        ]
        self._boot = max(map(scenario.cluster.boot_time, initial))
        if self._promoted:
            self._boot = scenario.cluster.max_boot_time
        self._network = scenario.cluster.physical_network
        self._labels = {machine.name: dict(machine.labels) for machine in scenario.cluster.machines}

    def outages(self, event: Event) -> Iterable[Outage]:
        """Yield the outage that an event causes."""
        managers = self._find_affected_managers(event.action)
        if event.each is not None or (not managers.names and not managers.unknown):
            return
        start = self._find_firing_time(event) or 0
        action = event.action
        loses_disk = isinstance(action, actions.Crash) and action.lose == "disk"
        loses_disk = loses_disk or (isinstance(action, actions.DiskFault) and bool(action.corrupt))
        end = FOREVER if loses_disk else self._find_end_time(event, start)
        if isinstance(action, actions.Crash) and action.stops_machine:
            end = min(FOREVER, end + self._boot)
        yield Outage(
            start, end, managers.names, min(managers.unknown, len(self._managers)), loses_disk
        )

    def find_turns(self) -> list[Outage]:
        """Return an outage for each event whose turns may have a manager down at any time."""
        return [
            Outage(0, FOREVER, unknown=1)
            for event in self._events
            if event.each is not None and self._resolve_target(event.each).unknown
        ]

    def count_fewest_managers(self, until: Instant) -> int:
        """Return a lower bound on the number of managers at any time before `until`."""
        demoted: list[Target] = []
        for event, targets in self._demotions:
            if (self._find_firing_time(event) or 0) >= until:
                continue
            if isinstance(event.trigger, Every) and self._resolve_managers(targets).unknown:
                return 1  # Every firing may demote another manager.
            demoted += targets
        names, unknown = self._resolve_managers(demoted)
        remaining = set(self._managers) - set(self._promoted) - set(names)
        return max(1, len(remaining) - unknown)

    # ── times ────────────────────────────────────────────────────────────────────────────────

    def _find_firing_time(self, event: Event, seen: Sequence[str] = ()) -> Instant | None:
        """Return the time at which an event fires, if it is known."""
        match event.trigger:
            case At(at):
                return at
            case Every(start=start):
                return start or 0
            case AfterEvent(id, delay) if id not in seen:
                for other in self._events:
                    if other.id == id and other.patch is None:  # A patch has no fixed end time.
                        before = self._find_firing_time(other, (*seen, id))
                        return None if before is None else before + delay
        return None

    def _find_end_time(self, event: Event, start: Instant) -> Instant:
        trigger = event.trigger
        undo = event.undo_after
        if isinstance(trigger, Every):
            until = trigger.until
            return FOREVER if until is None or undo is None else until + undo
        fires = self._find_firing_time(event)
        if fires is None:
            return FOREVER
        ends = [] if undo is None else [fires + undo]
        ends += [at for at in self._find_undo_times(event) if at >= start]
        return min(ends, default=FOREVER)

    def _find_undo_times(self, event: Event) -> Iterable[Duration]:
        """Yield the times at which other events undo an event for all of its nodes."""
        kind = _ENDED_BY.get(event.verb)
        affected = self._find_affected_managers(event.action)
        for other in self._events:
            if kind is None or not isinstance(other.action, kind) or affected.unknown:
                continue
            at = self._find_firing_time(other)
            targets = getattr(other.action, "target", None)
            if at is None or targets is None or not isinstance(other.trigger, At | AfterEvent):
                continue
            if set(affected.names) <= set(self._resolve_managers(targets).names):
                yield at

    # ── managers ─────────────────────────────────────────────────────────────────────────────

    def _find_affected_managers(self, action: actions.Action) -> ManagerSet:
        match action:
            case actions.Crash(target=targets) | actions.Pause(target=targets):
                return self._resolve_managers(targets)
            case actions.Patch(target=targets):
                # A patch takes down one node at a time.
                includes_manager = self._resolve_managers(targets) != ManagerSet(())
                return ManagerSet((), 1 if includes_manager else 0)
            case actions.DiskFault(target=targets):
                mild = not (action.full or action.error or action.corrupt)
                return ManagerSet(()) if mild else self._resolve_managers(targets)
            case actions.Partition(groups=groups):
                return self._find_partitioned_managers(groups)
            case actions.LinkFault():
                return self._find_disconnected_managers(action)
            case _:
                return ManagerSet(())

    def _find_partitioned_managers(self, groups: Sequence[Sequence[Target]]) -> ManagerSet:
        """Return the managers that are outside the largest group of a network partition."""
        sides = [self._resolve_managers(group) for group in groups]
        if any(side.unknown for side in sides):
            # whichever of the sides is the largest: the others can't be more than this
            named = sum(len(side.names) + side.unknown for side in sides)
            return ManagerSet((), min(named, len(self._managers) * len(sides) // (len(sides) + 1)))
        placed = dict.fromkeys(name for side in sides for name in side.names)
        rest = tuple(name for name in self._managers if name not in placed)
        largest = max([*(side.names for side in sides), rest], key=len)
        return ManagerSet(tuple(name for name in self._managers if name not in largest))

    def _find_disconnected_managers(self, action: actions.LinkFault) -> ManagerSet:
        """Return the managers on the smaller side of a faulty network link."""
        if not blocks_messages(action):
            return ManagerSet(())
        ends = [self._resolve_managers(action.source), self._resolve_managers(action.target)]
        if any(not end.names and not end.unknown for end in ends):
            return ManagerSet(())
        return min(ends, key=lambda end: len(end.names) + end.unknown)

    def _resolve_managers(self, targets: Iterable[Target]) -> ManagerSet:
        names: dict[str, None] = {}
        unknown = 0
        for target in targets:
            managers = self._resolve_target(target)
            names.update(dict.fromkeys(managers.names))
            unknown += managers.unknown
        return ManagerSet(tuple(names), unknown)

    def _resolve_target(self, target: Target) -> ManagerSet:
        managers = self._managers
        count = len(self._managers)
        match target:
            case Named(name) if self._network.can_forward(name) and self._network.links:
                return ManagerSet((), count)  # Routes between any managers may depend on it.
            case Named(name):
                named = (name, *self._network.racks.get(name, ()))
                return ManagerSet(tuple(manager for manager in managers if manager in named))
            case Group.MANAGERS | Group.ALL:
                return ManagerSet(managers)
            case Group.WORKERS:
                return ManagerSet(self._promoted)
            case Group.LEADER:
                return ManagerSet((), 1)
            case Group.FOLLOWERS:
                return ManagerSet((), count - 1)
            case Group.MINORITY:
                return ManagerSet((), (count - 1) // 2)
            case Group.MAJORITY:
                return ManagerSet((), count // 2 + 1)
            case LabelSelector(key, value, equal):
                labels = self._labels
                found = (
                    manager
                    for manager in managers
                    if (labels.get(manager, {}).get(key) == value) == equal
                )
                return ManagerSet(tuple(found))
            case Random(drawn, of):
                among = self._resolve_target(of)
                return ManagerSet((), min(drawn, len(among.names) + among.unknown))
            case Each(of):
                return ManagerSet((), int(self._resolve_target(of) != ManagerSet(())))
            case _:  # nodes that run a service, which may be any managers
                return ManagerSet((), count)


def blocks_messages(action: actions.LinkFault) -> bool:
    """Return True if a link fault blocks messages, as opposed to only delaying them."""
    lossy = action.loss is not None and 2 * action.loss >= WHOLE
    return lossy or action.hold or action.mtu is not None or bool(action.drop)


class Budget:
    """Tracks the manager outages of a scenario, and rejects faults that would exceed the limits."""

    def __init__(self, scenario: Scenario, *, keep_quorum: bool) -> None:
        self._finder = _OutageFinder(scenario, follow_roles=keep_quorum)
        self._keep_quorum = keep_quorum
        self._outages = [
            outage for event in scenario.events for outage in self._finder.outages(event)
        ]
        self._turns = self._finder.find_turns()
        self.minority = count_tolerated_failures(scenario.cluster.managers)

    def spend(self, events: Iterable[Event]) -> bool:
        """Charge the outages of the given events to the budget.

        If they would exceed the limits, charge nothing and return False.
        """
        new = [outage for event in events for outage in self._finder.outages(event)]
        total = [*self._outages, *new]
        end = max((outage.end for outage in new), default=0) + CATCH_UP_TIME
        tolerated = count_tolerated_failures(self._finder.count_fewest_managers(end))
        if self._keep_quorum and count_peak_faulty_managers(total, new) > tolerated:
            return False
        if self._keep_quorum and self._turns and any(outage.end >= FOREVER for outage in new):
            lasting = [outage for outage in total if outage.end >= FOREVER]
            if count_peak_faulty_managers([*lasting, *self._turns]) > tolerated:
                return False
        loses_disks = any(outage.disk for outage in new)
        disk_losses = [outage for outage in total if outage.disk]
        if loses_disks and _count_faulty_managers(disk_losses) > self.minority:
            return False
        self._outages = total
        return True
