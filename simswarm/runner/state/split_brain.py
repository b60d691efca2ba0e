"""Detects when the managers that `--force-new-cluster` abandoned have a leader of their own.

The committed state follows only the forced Raft group (`check/swarm/committed.py`). While that
group has no leader and the abandoned one has, the swarm is run by managers whose changes the
committed state lacks. It is then out of date until the forced group has a leader again.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.consensus import NewClusterForced, RaftRoleChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import Value, replace

MIN_DURATION: Duration = SECOND
"""Shorter periods are ignored: a forced group needs a moment to elect its only member, and an
abandoned manager that reaches the forced group stops just after its election.
"""


class RivalPeriod(Value, frozen=True):
    """A period that began when the abandoned group had the given leader."""

    forced_by: str
    leader: str
    start: Instant
    end: Instant | None = None

    def overlaps(self, start: Instant, end: Instant) -> bool:
        """Return True if the period contains a time from `start` up to and including `end`."""
        return self.start <= end and (self.end is None or start < self.end)


@dataclass(slots=True, eq=False)
class SplitBrain:
    """The periods in which an abandoned Raft group had a leader."""

    rival_elections: list[Instant] = field(default_factory=list)
    """The times at which the abandoned group elected a leader while the forced group had one."""
    _forced_by: str = ""
    _rival_periods: list[RivalPeriod] = field(default_factory=list)
    _stale_periods: list[RivalPeriod] = field(default_factory=list)
    """The periods in which the committed state was out of date."""

    def on_record(
        self, record: TraceRecord, truth: GroundTruth, is_followed: Callable[[str], bool]
    ) -> None:
        """Update the periods, after `truth` and `is_followed` have taken a record into account."""
        if isinstance(record, NewClusterForced):
            self._forced_by = record.node
        if not self._forced_by:
            return
        leaders = [
            name
            for name, (role, _) in truth.roles.items()
            if role == "leader" and truth.is_up(name)
        ]
        rivals = [name for name in leaders if not is_followed(name)]
        if rivals:
            self._begin(self._rival_periods, rivals[0], record.t_ns)
        else:
            _end(self._rival_periods, record.t_ns)
        if any(map(is_followed, leaders)):
            _end(self._stale_periods, record.t_ns)
            if isinstance(record, RaftRoleChanged) and record.node in rivals:
                self.rival_elections.append(record.t_ns)
        elif rivals:
            self._begin(self._stale_periods, rivals[0], record.t_ns)

    def explain_stale_state(self, start: Instant, end: Instant) -> str:
        """Explain why the committed state was out of date between two times, or return ""."""
        for period in self._stale_periods:
            if period.overlaps(start, end):
                return _describe_stale_period(period)
        return ""

    def list_notes(self) -> list[str]:
        """Return the notes that a report of the committed state needs; usually none."""
        if self._stale_periods:
            return [_describe_stale_period(period) for period in self._stale_periods]
        return [
            f"split brain {_format_period(period)}: {period.leader} leads the abandoned managers; "
            f"the managers' view and the expectations follow the group that {period.forced_by} "
            "formed"
            for period in self._rival_periods[:1]
        ]

    def _begin(self, periods: list[RivalPeriod], leader: str, now: Instant) -> None:
        if not periods or periods[-1].end is not None:
            periods.append(RivalPeriod(self._forced_by, leader, now))


def _end(periods: list[RivalPeriod], now: Instant) -> None:
    if periods and periods[-1].end is None:
        period = periods.pop()
        if now - period.start >= MIN_DURATION:
            periods.append(replace(period, end=now))


def _format_period(period: RivalPeriod) -> str:
    end = "on" if period.end is None else f"to {period.end / SECOND:.1f} s"
    return f"from {period.start / SECOND:.1f} s {end}"


def _describe_stale_period(period: RivalPeriod) -> str:
    return (
        f"split brain: the managers' view is out of date {_format_period(period)}, because it "
        f"follows the group that {period.forced_by} formed, which had no leader while "
        f"{period.leader} led the abandoned managers"
    )
