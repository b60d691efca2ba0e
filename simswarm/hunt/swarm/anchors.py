"""Removes events from a scenario, and replaces the references to them with fixed times.

An event may matter only because `after: ID` or `during: ID` takes its time from it. Without these
replacements, removing such an event would make the scenario invalid.

Other references, such as `heal: {event: ID}`, are left as they are, so the loader rejects them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from simswarm.scenario.grammar.moments import (
    AfterEvent,
    At,
    AtEnd,
    Between,
    Moment,
    Throughout,
    Window,
)
from simswarm.scenario.model import Event, Expectation, Scenario
from simswarm.scenario.model.expect import derive_expectation_names
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value


class _Anchor(Value, frozen=True):
    """The times at which a removed event fired and was undone."""

    start: Instant
    end: At | AtEnd


def replace_events(
    scenario: Scenario,
    events: Sequence[Event],
    fired: Mapping[str, Instant],
    *,
    moves_expectations: bool = True,
) -> Scenario:
    """Return a scenario with only the given events, which fire at the same times as before.

    Args:
        scenario: The scenario with all events.
        events: The events to keep.
        fired: The time at which each event first fired in a run of `scenario`, by id.
        moves_expectations: If False, expectations keep their references, except those to notes.
    """
    kept = {event.id for event in events}
    anchors: dict[str, _Anchor] = {}
    expectation_anchors: dict[str, _Anchor] = {}
    for event in scenario.events:
        # `after` counts from the completion of a patch, which isn't among the firing times.
        if event.id is None or event.id in kept or event.patch is not None:
            continue
        start = fired.get(event.id, event.at)
        if start is None:
            continue
        end = AtEnd() if event.undo_after is None else At(start + event.undo_after)
        anchors[event.id] = _Anchor(start, end)
        if moves_expectations or event.note is not None:
            expectation_anchors[event.id] = anchors[event.id]
    return scenario.model_copy(
        update={
            "events": tuple(_move_event(event, anchors) for event in events),
            "expect": tuple(
                _move_expectation(expectation, expectation_anchors)
                for expectation in scenario.expect
            ),
        }
    )


def _move_event(event: Event, anchors: Mapping[str, _Anchor]) -> Event:
    if event.after is None or event.after.id not in anchors:
        return event
    at = anchors[event.after.id].start + event.after.delay
    return event.model_copy(update={"after": None, "at": at})


def _move_expectation(expectation: Expectation, anchors: Mapping[str, _Anchor]) -> Expectation:
    # A condition has its times next to it, and the other kinds have them inside.
    changes: dict[str, object] = {**_move_times(expectation, anchors)}
    check = getattr(expectation, expectation.kind)
    if inner := _move_times(check, anchors):
        changes[expectation.kind] = check.model_copy(update=inner)
    moved = expectation.model_copy(update=changes)
    # A failure is recognized by its name, and a default name may contain the event's id.
    (name,) = derive_expectation_names([expectation])
    if derive_expectation_names([moved]) != (name,):
        return moved.model_copy(update={"name": name})
    return moved


def _move_times(holder: object, anchors: Mapping[str, _Anchor]) -> dict[str, Moment | Window]:
    """Return new values for those of the keys `after` and `during` that refer to an anchor."""
    changes: dict[str, Moment | Window] = {}
    after = getattr(holder, "after", None)
    during = getattr(holder, "during", None)
    if after is not None:
        changes["after"] = _move_moment(after, anchors)
    match during:
        case Throughout(id) if id in anchors:
            changes["during"] = Between(At(anchors[id].start), anchors[id].end)
        case Between(start, end):
            changes["during"] = Between(_move_moment(start, anchors), _move_moment(end, anchors))
    return changes


def _move_moment(moment: Moment, anchors: Mapping[str, _Anchor]) -> Moment:
    if isinstance(moment, AfterEvent) and moment.id in anchors:
        return At(anchors[moment.id].start + moment.delay)
    return moment
