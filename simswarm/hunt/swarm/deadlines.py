"""Makes a deadline without `after` count from the end of a hunt's last fault.

    converged: {within: 30s}   ──>   converged: {after: 1m12s, within: 30s}

As written, such a deadline is met before the first fault, and tests nothing. The new time is part
of the scenario, so a saved counterexample keeps it.

A deadline keeps its time if it asks for a passing state, such as the replicas before a `scale`.
Such a deadline can't be met later even without faults.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from simswarm.hunt.swarm.failures import run_scenario
from simswarm.scenario.grammar.moments import AfterEvent, At
from simswarm.scenario.model import Event, Expectation, Scenario
from simswarm.scenario.model.expect import DeadlineCheck, derive_expectation_names
from simswarm.swarm.base.time import Duration, Instant


class Deadlines(NamedTuple):
    """The deadlines of a scenario that a hunt moves behind its faults."""

    positions: tuple[int, ...]
    """Their indexes among the scenario's expectations."""
    earliest: Instant
    """The end of the scenario's own last event, before which they never start."""

    def start_after_faults(self, scenario: Scenario) -> Scenario:
        """Return a scenario with these deadlines moved, or unchanged if it has no random fault."""
        faults = [event for event in scenario.events if event.is_generated]
        if not faults:
            return scenario
        start = max(self.earliest, *_list_ends(faults, {}))
        return _move_deadlines(scenario, dict.fromkeys(self.positions, start))


def find_deadlines_of_recovery(
    scenario: Scenario, firing_times: Mapping[str, Instant], latest: Instant
) -> Deadlines | None:
    """Return the deadlines without `after` that ask for a lasting state, or None if there are none.

    Args:
        scenario: The scenario without random faults.
        firing_times: The time at which each event with an id fired in its run.
        latest: The time by which all random faults end.
    """
    positions = [
        position
        for position, entry in enumerate(scenario.expect)
        if isinstance(check := entry.check, DeadlineCheck)
        if check.after is None and getattr(check, "during", None) is None
    ]
    earliest = max(_list_ends(scenario.events, firing_times), default=0)
    for start in sorted({earliest, max(earliest, latest)} - {0}):
        if positions:
            run = run_scenario(_move_deadlines(scenario, dict.fromkeys(positions, start))).run
            passed = (
                {item.name for item in run.expectations if item.verdict == "pass"} if run else ()
            )
            names = derive_expectation_names(scenario.expect)
            positions = [position for position in positions if names[position] in passed]
    return Deadlines(tuple(positions), earliest) if positions else None


def postpone_deadlines(scenario: Scenario, since: Instant, *, by: Duration) -> Scenario:
    """Return a scenario in which each deadline with a fixed start from `since` on starts later."""
    starts = {
        position: after.at + by
        for position, entry in enumerate(scenario.expect)
        if isinstance(after := getattr(entry.check, "after", None), At) and after.at >= since
    }
    return _move_deadlines(scenario, starts)


def _list_ends(events: Iterable[Event], firing_times: Mapping[str, Instant]) -> Iterator[Instant]:
    """Yield the time at which each event is over, as far as that is known."""
    for event in events:
        match event.trigger:
            case At(at):
                start = at
            case AfterEvent(id, delay) if id in firing_times:
                start = firing_times[id] + delay
            case _:
                start = firing_times.get(event.id or "", 0)
        yield start + (event.undo_after or 0)


def _move_deadlines(scenario: Scenario, starts: Mapping[int, Instant]) -> Scenario:
    """Return a scenario in which the expectations with these indexes have a fixed `after`."""
    expect = [
        _with_start(entry, starts[position]) if position in starts else entry
        for position, entry in enumerate(scenario.expect)
    ]
    # A failure is recognized by its name, and a default name may contain the time.
    old_names = derive_expectation_names(scenario.expect)
    if derive_expectation_names(expect) != old_names:
        pairs = zip(expect, old_names, strict=True)
        expect = [entry.model_copy(update={"name": name}) for entry, name in pairs]
    return scenario.model_copy(update={"expect": tuple(expect)})


def _with_start(expectation: Expectation, start: Instant) -> Expectation:
    # A condition has its times next to it, and the other kinds have them inside.
    change = {"after": At(start)}
    if expectation.eventually is not None:
        return expectation.model_copy(update=change)
    check = getattr(expectation, expectation.kind)
    return expectation.model_copy(update={expectation.kind: check.model_copy(update=change)})
