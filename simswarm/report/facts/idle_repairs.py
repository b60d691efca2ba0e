"""Recognizes the records that repair something which had no fault.

The recovery phase of a hunt repairs the network and every machine, whatever has happened to them.
"""

from __future__ import annotations

from simswarm.swarm.base.trace import faults
from simswarm.swarm.base.trace.record import TraceRecord


class RepairTracker:
    """Follows the faults of the network and the machines through a trace."""

    def __init__(self) -> None:
        self._network_faults: set[int] = set()
        self._machine_faults: set[tuple[str, type[TraceRecord]]] = set()

    def is_idle_repair(self, record: TraceRecord) -> bool:
        """Take the next record of the trace, and return True if it repairs nothing."""
        match record:
            case faults.NetworkPartitioned() | faults.LinkChanged():
                self._network_faults.add(record.fault)
            case faults.NetworkHealed():
                return not self._heal_network(record)
            case faults.ProcessSlowed():
                return self._set_machine_fault(record, is_faulty=bool(record.service_time))
            case faults.TimersDelayed():
                return self._set_machine_fault(record, is_faulty=bool(record.lateness))
            case faults.DiskChanged(corrupt=None):
                settings = record.slow, record.full, record.error, record.failing, record.slower
                return self._set_machine_fault(record, is_faulty=any(settings))
            case faults.ClockChanged() if record.drift is not None:
                is_idle = self._set_machine_fault(record, is_faulty=bool(record.drift))
                return is_idle and not (record.skew or record.jump)
        return False

    def _heal_network(self, record: faults.NetworkHealed) -> bool:
        """Forget the faults that have certainly ended, and return True if any may have."""
        active = self._network_faults
        if record.fault is not None:
            self._network_faults = active - {record.fault}
            return record.fault in active
        if not (record.targets or record.groups):
            self._network_faults = set()
        return bool(active)

    def _set_machine_fault(self, record: TraceRecord, *, is_faulty: bool) -> bool:
        """Record whether a part of a machine has a fault; return True if it was and is healthy."""
        part = record.node, type(record)
        was_faulty = part in self._machine_faults
        if is_faulty:
            self._machine_faults.add(part)
        else:
            self._machine_faults.discard(part)
        return not (was_faulty or is_faulty)
