"""Deduplicate repeated warnings, counting their occurrences."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.base.time import SECOND, Duration, Instant


class _RepeatedWarning(NamedTuple):
    text: str
    first: Instant
    last: Instant
    times: int


class DeduplicatedWarnings:
    """A deduplicated list of warnings, in order of first occurrence."""

    def __init__(self) -> None:
        self._notes: dict[str, _RepeatedWarning] = {}

    def add(self, key: str, text: str, at: Instant) -> bool:
        """Record an occurrence of the warning `key`; return True if it is the first occurrence."""
        note = self._notes.get(key, _RepeatedWarning(text, at, at, 0))
        self._notes[key] = note._replace(last=at, times=note.times + 1)
        return note.times == 0

    def move_origin(self, delay: Duration) -> None:
        """Shift the recorded times after t = 0 has moved later by `delay`."""
        for key, note in self._notes.items():
            self._notes[key] = note._replace(first=note.first - delay, last=note.last - delay)

    def lines(self) -> list[str]:
        """Format each warning with its original text and the times at which it occurred."""
        return [f"{note.text} ({_format_occurrence_times(note)})" for note in self._notes.values()]


def _format_occurrence_times(note: _RepeatedWarning) -> str:
    first, last = f"{note.first / SECOND:.1f} s", f"{note.last / SECOND:.1f} s"
    return f"at {first}" if note.times == 1 else f"{note.times:,} times from {first} to {last}"
