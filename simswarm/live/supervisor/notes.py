"""Count notes that repeat, so that each is shown once."""

from __future__ import annotations

import re
from typing import NamedTuple

from simswarm.swarm.base.time import SECOND, Duration, Instant

_SECONDS = re.compile(r"\b[0-9]+\.[0-9] s\b")
"""Notes that differ only in a measured time are the same note."""


class _Note(NamedTuple):
    text: str
    first: Instant
    last: Instant
    times: int


class RepeatedNotes:
    """Notes in the order of their first occurrence."""

    def __init__(self) -> None:
        self._notes: dict[str, _Note] = {}

    def add(self, text: str, at: Instant) -> bool:
        """Count a note; True if it is new."""
        key = _SECONDS.sub("", text)
        note = self._notes.get(key, _Note(text, at, at, 0))
        self._notes[key] = note._replace(last=at, times=note.times + 1)
        return note.times == 0

    def move_origin(self, delay: Duration) -> None:
        """Count the times so far from a later t = 0."""
        for key, note in self._notes.items():
            self._notes[key] = note._replace(first=note.first - delay, last=note.last - delay)

    def lines(self) -> list[str]:
        """Return each note as it was first written, with its times."""
        return [f"{note.text} ({_when(note)})" for note in self._notes.values()]


def _when(note: _Note) -> str:
    first, last = f"{note.first / SECOND:.1f} s", f"{note.last / SECOND:.1f} s"
    return f"at {first}" if note.times == 1 else f"{note.times:,} times from {first} to {last}"
