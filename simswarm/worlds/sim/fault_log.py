"""Records in the trace when each fault begins and ends, for simulated and live worlds alike.

Only a world knows when a fault stops having an effect: a crash ends a pause, and a partition ends
when its last link is healed. The world therefore states it, and `report/facts/history.py` only
pairs the records `fault.begin` and `fault.end` by their id.

Invariant: `fault.begin` follows the record that describes the fault, such as `disk.fault`.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import NamedTuple

from simswarm.swarm.base.trace import faults
from simswarm.swarm.base.trace.record import TraceRecord


class _ActiveFault(NamedTuple):
    id: int
    settings: TraceRecord | None


class FaultLog:
    """The active faults of a world. There is at most one of each kind for each subject."""

    def __init__(self, record: Callable[[str, TraceRecord], None]) -> None:
        """Create an empty log. `record` adds a node's record to the trace."""
        self._record = record
        self._ids = count(1)
        self._active: dict[tuple[str, type[TraceRecord], str | int], _ActiveFault] = {}

    def begin(
        self,
        node: str,
        kind: type[TraceRecord],
        *,
        subject: str | int = "",
        settings: TraceRecord | None = None,
    ) -> None:
        """Record that a fault begins, after the record that describes it.

        Args:
            node: The affected node, or an empty string for a fault that isn't a node's.
            kind: The kind of the record that describes the fault.
            subject: Tells apart faults of one kind that have no node, such as a switch's name.
            settings: That record. An active fault with an equal one continues, and any other ends.
        """
        active = self._active.get((node, kind, subject))
        if active is not None and active.settings == settings:
            return
        self.end(node, kind, subject=subject)
        fault = self._active[node, kind, subject] = _ActiveFault(next(self._ids), settings)
        self._record(node, faults.FaultBegan(id=fault.id, cause=kind.get_kind()))

    def end(self, node: str, kind: type[TraceRecord], *, subject: str | int = "") -> None:
        """Record that a fault ends, if it is active. The arguments are those of `begin`."""
        if fault := self._active.pop((node, kind, subject), None):
            self._record(node, faults.FaultEnded(id=fault.id))

    def record_instant(self, node: str, kind: type[TraceRecord]) -> None:
        """Record a fault without a duration, after the record that describes it."""
        self.begin(node, kind, subject="instant")
        self.end(node, kind, subject="instant")

    def record_crash(
        self, node: str, lose: faults.Lose, reason: str = "", containers: faults.Fate = "die"
    ) -> None:
        """Record `process.crash` and the beginning of its fault, which ends the node's pause."""
        crash = faults.ProcessCrashed(
            targets=(node,), lose=lose, reason=reason, containers=containers
        )
        self._record(node, crash)
        self.end(node, faults.ProcessPaused)
        self.begin(node, faults.ProcessCrashed)
