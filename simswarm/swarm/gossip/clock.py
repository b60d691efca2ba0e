"""Lamport clocks, which order events without synchronized physical clocks.

Source: L. Lamport, Time, clocks, and the ordering of events in a distributed system (1978);
hashicorp/serf lamport.go.
"""

from __future__ import annotations

from typing import TypeAlias

LamportTime: TypeAlias = int


class LamportClock:
    """A logical clock that counts local events, and stays ahead of every time it has witnessed."""

    __slots__ = ("time",)

    def __init__(self) -> None:
        self.time: LamportTime = 0

    def tick(self) -> LamportTime:
        """Increment the clock for a local event, and return the event's Lamport time."""
        self.time += 1
        return self.time

    def witness(self, time: LamportTime) -> None:
        """Advance the clock beyond the time of an event of another node."""
        if time >= self.time:
            self.time = time + 1
