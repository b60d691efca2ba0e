"""Explains the late reconnections between managers, and the elections that they cause."""

from __future__ import annotations

from simswarm.report.facts.reconnections import Reconnections
from simswarm.report.sentences import describe_step_down, format_span
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.consensus import RaftReconnected, RaftRoleChanged

NOTABLE_DELAY: Duration = 10 * SECOND
"""Docker's shortest election timeout. A connection that is back sooner seldom has an effect."""


class ReconnectionNarrator:
    """Describes the delays of the managers' connections, and the step-downs of leaders."""

    def __init__(self) -> None:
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

    def describe_step_down(self, record: RaftRoleChanged) -> str:
        """Describe that a leader steps down, and name the quirk if its own backoff is the cause."""
        text = describe_step_down(record)
        if not self._reconnections.is_deposed_by_returning_manager(record):
            return text
        return (
            f"{text}, which was back, but got no heartbeats and campaigned "
            "(known Docker behavior: returning manager deposes leader)"
        )
