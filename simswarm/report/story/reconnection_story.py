"""Explains the late reconnections between managers, and the elections that they cause."""

from __future__ import annotations

from simswarm.report.facts.history import FaultSpan, RunHistory
from simswarm.report.facts.reconnections import Reconnections
from simswarm.report.sentences import describe_step_down, format_span
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.consensus import RaftReconnected, RaftRoleChanged
from simswarm.swarm.base.trace.faults import LinkChanged, NetworkPartitioned

NOTABLE_DELAY: Duration = 10 * SECOND
"""Docker's shortest election timeout. A connection that is back sooner seldom has an effect."""
RETURN_TIME: Duration = 20 * SECOND
"""Docker's longest election timeout, within which a manager that hears no leader campaigns."""


class ReconnectionNarrator:
    """Describes the delays of the managers' connections, and the step-downs of leaders."""

    def __init__(self, history: RunHistory) -> None:
        self._history = history
        self._reconnections = Reconnections()
        self._described_at: Instant = 0

    def on_role_change(self, record: RaftRoleChanged) -> None:
        """Track since when a manager has been campaigning."""
        self._reconnections.on_role_change(record)

    def on_reconnected(self, record: RaftReconnected, *, is_relevant: bool) -> str | None:
        """Store the delay of a connection, and describe the first notable one after each outage."""
        target = record.subject
        begin, end = self._reconnections.on_reconnected(record)
        delay = end - begin
        if not is_relevant or delay < NOTABLE_DELAY or begin < self._described_at:
            return None
        self._described_at = record.t_ns
        return (
            f"{record.node} reaches {target} again, {format_span(delay)} after the outage ended: "
            "its connection was in backoff"
        )

    def explain_deposition(self, record: RaftRoleChanged, rival: str) -> str:
        """Say why a leader that has seen the higher term of `rival` leaves no successor."""
        roles = (role for role in self._history.roles if role.node == rival)
        since = next((role.start for role in roles if role.term == record.term), None)
        was_away = since is not None and any(
            _has_kept_away(fault, rival, since) for fault in self._history.faults
        )
        if was_away or self._reconnections.is_deposed_by_returning_manager(record):
            return f"{rival} is back with a higher term, which deposes {record.node}"
        return f"the higher term of {rival} deposes {record.node}"

    def describe_step_down(self, record: RaftRoleChanged) -> str:
        """Describe that a leader steps down, and name the quirk if its own backoff is the cause."""
        text = describe_step_down(record)
        if not self._reconnections.is_deposed_by_returning_manager(record):
            return text
        return (
            f"{text}, which was back, but got no heartbeats and campaigned "
            "(known Docker behavior: returning manager deposes leader)"
        )


def _has_kept_away(fault: FaultSpan, manager: str, term_start: Instant) -> bool:
    """Return True if a fault that is over has cut off or stopped a manager before its new term."""
    is_affected = fault.record.node == manager or isinstance(
        fault.record, NetworkPartitioned | LinkChanged
    )
    return (
        is_affected
        and fault.end is not None
        and fault.start <= term_start <= fault.end + RETURN_TIME
    )
