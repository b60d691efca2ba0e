"""Measures the longest downtime in a window, from containers or from the requests of a flow."""

from __future__ import annotations

from dataclasses import dataclass, field

from simswarm.runner.state.requests import FAILED, UNDER_WAY, RequestLog, Span
from simswarm.swarm.base.time import SECOND, Duration, Instant

RESOLUTION_OF_ZERO: Duration = SECOND
"""Under a limit of 0 s, requests must be at most this far apart, and failures in a row are an
outage once they span this time. One bad task among good ones causes shorter series too."""
OUTAGE_REQUESTS = 20
"""Under a limit of 0 s, this many failures in a row are an outage however short it is."""
PAUSE_INTERVALS = 10
"""A flow that sends a service nothing for this many intervals has stopped using it."""


@dataclass(slots=True, eq=False)
class Downtime:
    """The spans in which a service is down."""

    since: Instant | None = None
    """The start of the present one."""
    longest: Duration = 0
    cause: str = ""
    """The reason with which the longest one began."""
    _present_cause: str = ""

    def observe(self, now: Instant, *, is_down: bool, cause: str = "") -> None:
        """Begin, continue or end a span."""
        if self.since is not None and now - self.since > self.longest:
            self.longest, self.cause = now - self.since, self._present_cause
        if not is_down:
            self.since = None
        elif self.since is None:
            self.since, self._present_cause = now, cause


@dataclass(slots=True, eq=False)
class FailureSeries:
    """The spans in which all requests of a flow fail, each from its first failure to its last."""

    _log: RequestLog
    _interval: Duration
    """The time between two requests of the flow."""
    _limit: Duration | None
    since: Instant | None = field(default=None, init=False)
    """The time at which the first request of the present series was sent."""
    longest: Duration = field(default=0, init=False)
    _length: int = field(default=0, init=False)
    _last: Instant = field(default=-1, init=False)
    """The time at which the last request that was read was sent."""

    def read(self, span: Span, *, is_final: bool = False) -> None:
        """Read a window's requests up to the first that is under way, or with `is_final` all."""
        start, end = span
        for sent, latency in self._log.outcomes((max(start or 0, self._last + 1), end)):
            if latency == UNDER_WAY and not is_final:
                return
            if latency == FAILED:
                self._on_failure(sent)
            else:
                self.since = None
            self._last = sent

    def is_ongoing(self, now: Instant, timeout: Duration) -> bool:
        """Return True if the flow still uses the service, and its latest requests are an outage."""
        has_stopped = now - self._last > timeout + PAUSE_INTERVALS * self._interval
        if self.since is None or has_stopped:
            return False
        return self._is_outage(self._last - self.since)

    def _is_outage(self, lasted: Duration) -> bool:
        return lasted >= RESOLUTION_OF_ZERO or self._length >= OUTAGE_REQUESTS

    def _on_failure(self, sent: Instant) -> None:
        has_paused = sent - self._last > PAUSE_INTERVALS * self._interval
        if self.since is None or has_paused or self._log.missed((self._last, sent)):
            self.since, self._length = sent, 0
        self._length += 1
        lasted = sent - self.since
        if self._limit or self._is_outage(lasted):
            self.longest = max(self.longest, lasted)
