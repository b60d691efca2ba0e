"""Explains the late reconnections between managers, and the elections that they cause."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.report.sentences import describe_step_down, format_span
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord

NOTABLE_DELAY: Duration = 10 * SECOND
"""Docker's shortest election timeout. A connection that is back sooner seldom has an effect."""


class _Delay(NamedTuple):
    """The period in which a connection awaited its next retry, although its outage had ended."""

    begin: Instant
    end: Instant


class ReconnectionNarrator:
    """Relates the managers' campaigns to the delays of their connections."""

    def __init__(self) -> None:
        self._delays: dict[tuple[str, str], _Delay] = {}
        """Source and target → the latest delay of that connection."""
        self._campaigns: dict[str, Instant] = {}
        """Candidate → the time at which it ceased to be a follower."""
        self._described_at: Instant = 0

    def on_role_change(self, record: TraceRecord) -> None:
        """Track since when a manager has been campaigning."""
        if record.get("role") == "candidate":
            self._campaigns.setdefault(record.node, record.t_ns)
        else:
            self._campaigns.pop(record.node, None)

    def on_reconnected(self, record: TraceRecord, *, is_relevant: bool) -> str | None:
        """Store the delay of a connection, and describe the first notable one after each outage."""
        target = str(record.get("subject"))
        delay = round(record.get("delay") * SECOND)
        begin = record.t_ns - delay
        self._delays[record.node, target] = _Delay(begin, record.t_ns)
        if not is_relevant or delay < NOTABLE_DELAY or begin < self._described_at:
            return None
        self._described_at = record.t_ns
        return (
            f"{record.node} reaches {target} again, {format_span(delay)} after the outage ended: "
            "its connection was in backoff"
        )

    def describe_step_down(self, record: TraceRecord) -> str:
        """Describe that a leader steps down, and name the quirk if its own backoff is the cause."""
        text = describe_step_down(record)
        candidate = str(record.get("subject"))
        delay = self._delays.get((record.node, candidate))
        since = self._campaigns.get(candidate)
        if delay is None or since is None or not delay.begin <= since <= delay.end:
            return text
        return (
            f"{text}, which was back, but got no heartbeats and campaigned "
            "(known Docker behavior: returning manager deposes leader)"
        )
