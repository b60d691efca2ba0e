"""Lamport clocks: an order of events that needs no synchronised time.

Source: L. Lamport, Time, clocks, and the ordering of events in a distributed system (1978);
hashicorp/serf lamport.go.
"""

from __future__ import annotations

from typing import TypeAlias

LamportTime: TypeAlias = int


class LamportClock:
    """A clock that counts events, and never falls behind a time that it has seen."""

    __slots__ = ("time",)

    def __init__(self) -> None:
        self.time: LamportTime = 0

    def tick(self) -> LamportTime:
        """Count an event of this node, and return its time."""
        self.time += 1
        return self.time

    def witness(self, time: LamportTime) -> None:
        """Advance the clock beyond the time of an event of another node."""
        if time >= self.time:
            self.time = time + 1
