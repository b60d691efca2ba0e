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

from simswarm.worlds.sim.recorder import Fields


class _ActiveFault(NamedTuple):
    id: int
    settings: Fields


class FaultLog:
    """The active faults of a world. There is at most one of each kind for each subject."""

    def __init__(self, record: Callable[[str, str, Fields], None]) -> None:
        """Create an empty log. `record` adds a node's record of some kind to the trace."""
        self._record = record
        self._ids = count(1)
        self._active: dict[tuple[str, str, str | int], _ActiveFault] = {}

    def begin(
        self, node: str, kind: str, *, subject: str | int = "", settings: Fields = ()
    ) -> None:
        """Record that a fault begins, after the record that describes it.

        Args:
            node: The affected node, or an empty string for a fault that isn't a node's.
            kind: The kind of the record that describes the fault.
            subject: Tells apart faults of one kind that have no node, such as a switch's name.
            settings: The fault's values. An active fault with the same values continues, and one
                with other values ends.
        """
        active = self._active.get((node, kind, subject))
        if active is not None and active.settings == settings:
            return
        self.end(node, kind, subject=subject)
        fault = self._active[node, kind, subject] = _ActiveFault(next(self._ids), settings)
        self._record(node, "fault.begin", (("id", fault.id), ("cause", kind)))

    def end(self, node: str, kind: str, *, subject: str | int = "") -> None:
        """Record that a fault ends, if it is active. The arguments are those of `begin`."""
        if fault := self._active.pop((node, kind, subject), None):
            self._record(node, "fault.end", (("id", fault.id),))

    def record_instant(self, node: str, kind: str) -> None:
        """Record a fault without a duration, after the record that describes it."""
        self.begin(node, kind, subject="instant")
        self.end(node, kind, subject="instant")

    def record_crash(self, node: str, lose: str, reason: str = "", containers: str = "die") -> None:
        """Record `process.crash` and the beginning of its fault, which ends the node's pause."""
        fields: Fields = ("targets", (node,)), ("lose", lose), ("reason", reason)
        if containers != "die":
            fields = (*fields, ("containers", containers))
        self._record(node, "process.crash", fields)
        self.end(node, "process.pause")
        self.begin(node, "process.crash")
