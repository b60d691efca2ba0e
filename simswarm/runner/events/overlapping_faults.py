"""Detects a crash or pause that the end of an earlier one cuts short.

A node that is down already doesn't crash again. It restarts when the first crash ends, even if the
`for` of the second crash hasn't expired. The second event has then not done what it says.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.runner.state.event_log import Firing
from simswarm.scenario.model import Event
from simswarm.swarm.base.time import Instant


class _Overlap(NamedTuple):
    """A fault that began during another of its kind, and its planned end."""

    firing: Firing
    end: Instant


class OverlappingFaults:
    """The crashes and pauses with `for` that last only as long as an earlier one does."""

    def __init__(self, random_faults: Sequence[Event]) -> None:
        """Create the tracker. It ignores the nemesis's `random_faults`, which may be cut short."""
        self._random_faults = random_faults
        self._overlaps: dict[tuple[str, str], list[_Overlap]] = {}
        """Verb and node → the faults that found the node in that state already."""

    def watch(self, firing: Firing, nodes: Sequence[str], now: Instant) -> None:
        """Track a fault that has just found `nodes` down or paused already."""
        event = firing.event
        if not nodes or event.undo_after is None or event in self._random_faults:
            return
        overlap = _Overlap(firing, now + event.undo_after)
        for name in nodes:
            self._overlaps.setdefault((_get_kind(event), name), []).append(overlap)

    def forget_ended(self, event: Event, nodes: Sequence[str]) -> None:
        """Stop tracking the faults that a `restart` or `resume` of `nodes` has ended on purpose."""
        for name in nodes:
            if event.restart is not None:
                self._overlaps.pop(("crash", name), None)
            elif event.resume is not None:
                self._overlaps.pop(("pause", name), None)

    def check_after_undo(self, event: Event, nodes: Sequence[str], now: Instant) -> None:
        """Mark the faults that have ended too early, because `event` was just undone on `nodes`."""
        verb = event.verb
        for name in nodes:
            for firing, end in self._overlaps.pop((_get_kind(event), name), ()):
                if now < end:
                    firing.missed = f"the end of an earlier {verb} of {name} cut it short"


def _get_kind(event: Event) -> str:
    """Return an event's verb, but `pause` for a freeze, whose end also ends a pause."""
    return "pause" if event.freeze is not None else event.verb
