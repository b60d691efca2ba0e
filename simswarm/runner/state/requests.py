"""Keeps the requests of `traffic`, for expectations about a window of time."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right, insort
from collections import Counter, defaultdict
from typing import TypeAlias

from simswarm.swarm.base.time import SECOND, Duration, Instant

Span: TypeAlias = tuple[Instant | None, Instant | None]
"""First instant, and the first one after the end; None: not known, so everything counts."""
WHOLE_RUN: Span = (None, None)
SHORTEST_OUTAGE: Duration = SECOND
"""Failures in a row that end sooner are no outage: one bad task among good ones causes them too."""


class Requests:
    """The requests of all flows.

    `flow` is a name from `flow_names`. `services` are those that a request counts for: the one that
    `to` selected when it was sent, and the proxy of `through`.
    """

    def __init__(self) -> None:
        self.by_service: defaultdict[str, RequestLog] = defaultdict(RequestLog)

    def begin(self, flow: str, services: tuple[str, ...], sent: Instant) -> None:
        """Note that a request was sent; `add` follows when it has ended."""
        for service in services:
            self.by_service[service].begin(sent)

    def add(
        self, flow: str, services: tuple[str, ...], sent: Instant, latency: Duration | None
    ) -> None:
        """Add a request that has ended, perhaps after later ones; without latency if it failed."""
        for service in services:
            self.by_service[service].add(sent, latency)

    def add_break(self, flow: str, services: tuple[str, ...], now: Instant) -> None:
        """Add a kept connection that was found broken now."""
        for service in services:
            self.by_service[service].add_break(now)

    def skip(self, flow: str, services: tuple[str, ...], now: Instant, reason: str) -> None:
        """Note a request that was due and wasn't sent or simulated.

        `reason` completes "… were not sent: ", such as "its client api didn't run".
        """


class RequestLog:
    """The requests to one service, by the time at which they were sent."""

    def __init__(self) -> None:
        self._failed = array("q")
        self._succeeded = array("q")
        self._latencies = array("q")
        self._breaks = array("q")
        self._outages: dict[Instant, Instant] = {}
        """The times of the first and the last failure of each outage."""
        self._under_way: Counter[Instant] = Counter()

    def begin(self, sent: Instant) -> None:
        """Note that a request was sent; `add` follows when it has ended."""
        self._under_way[sent] += 1

    def add(self, sent: Instant, latency: Duration | None) -> None:
        """Add a request that has ended, perhaps after later ones; without latency if it failed."""
        self._under_way[sent] -= 1
        if self._under_way[sent] <= 0:
            del self._under_way[sent]
        index = bisect_right(self._succeeded, sent)
        if latency is not None:
            self._succeeded.insert(index, sent)
            self._latencies.insert(index, latency)
            return
        insort(self._failed, sent)
        last_success = self._succeeded[index - 1] if index else 0
        first = self._failed[bisect_left(self._failed, last_success)]
        if sent - first >= SHORTEST_OUTAGE:
            self._outages[first] = max(sent, self._outages.get(first, 0))

    def add_break(self, now: Instant) -> None:
        """Add a kept connection that was found broken now."""
        self._breaks.append(now)

    def broken(self, span: Span) -> int:
        """Count the connections that broke."""
        start, end = _slice(self._breaks, span)
        return end - start

    def longest_outage(self, span: Span) -> Duration:
        """Return the longest time in which all requests failed."""
        start, end = span
        longest = 0
        for first, last in self._outages.items():
            until = last if end is None else min(last, end)
            longest = max(longest, until - max(first, start or 0))
        return longest

    def failed(self, span: Span) -> int:
        """Count the requests that failed."""
        start, end = _slice(self._failed, span)
        return end - start

    def under_way(self, start: Instant, end: Instant) -> int:
        """Count the requests that haven't ended yet."""
        return sum(count for sent, count in self._under_way.items() if start <= sent < end)

    def sent(self, span: Span) -> int:
        """Count all requests that have ended."""
        start, end = _slice(self._succeeded, span)
        return end - start + self.failed(span)

    def latency(self, span: Span, percent: int) -> Duration | None:
        """Return the latency that this share of the successful requests didn't exceed."""
        start, end = _slice(self._succeeded, span)
        latencies = sorted(self._latencies[start:end])
        return latencies[-(-len(latencies) * percent // 100) - 1] if latencies else None


def _slice(times: array[int], span: Span) -> tuple[int, int]:
    start, end = span
    return (
        0 if start is None else bisect_left(times, start),
        len(times) if end is None else bisect_left(times, end),
    )
