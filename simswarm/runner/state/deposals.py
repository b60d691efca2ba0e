"""Tracks the periods without a leader that a manager causes after its return from an outage."""

from __future__ import annotations

from simswarm.report.facts.reconnections import Reconnections
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.consensus import RaftReconnected, RaftRoleChanged
from simswarm.swarm.base.trace.record import TraceRecord


class Deposals:
    """The step-downs of leaders that returning managers have caused."""

    def __init__(self) -> None:
        self._reconnections = Reconnections()
        self._periods: list[tuple[Instant, Instant | None]] = []
        """The time of each step-down, and of the next election if there has been one."""

    def on_record(self, record: TraceRecord, truth: GroundTruth) -> None:
        """Process a record, which `truth` must have processed already."""
        if isinstance(record, RaftReconnected):
            self._reconnections.on_reconnected(record)
        elif isinstance(record, RaftRoleChanged):
            self._reconnections.on_role_change(record)
            if record.role == "leader" and self.awaits_election:
                self._periods[-1] = self._periods[-1][0], record.t_ns
            elif self._reconnections.is_deposed_by_returning_manager(record) and not truth.leader:
                self._periods.append((record.t_ns, None))

    @property
    def awaits_election(self) -> bool:
        """True if a returning manager has deposed the leader, and no successor is elected yet."""
        return bool(self._periods) and self._periods[-1][1] is None

    def list_since(self, instant: Instant) -> list[Instant]:
        """Return the times of the step-downs that have left no leader after the given time."""
        return [at for at, until in self._periods if until is None or until > instant]
