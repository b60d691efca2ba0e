"""Keeps the requests of `traffic` by flow, for expectations about a window of time.

Invariants:
    I1. A request counts at the time at which it was sent, whenever it ends.
    I2. A missed request, which a live run couldn't measure, counts neither as sent nor as failed.

Not here: judging them (`runner/expectations/availability.py`).
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, insort
from collections import Counter, defaultdict
from collections.abc import Iterator
from heapq import merge
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.time import SECOND, Duration, Instant

Span: TypeAlias = tuple[Instant | None, Instant | None]
"""First instant, and the first one after the end; None: not known, so everything counts."""
WHOLE_RUN: Span = (None, None)
FAILED: Duration = 2**63 - 1
"""The latency of a request that has failed: above any limit."""
UNDER_WAY: Duration = -1
"""The latency of a request that hasn't ended."""


class Skipped(NamedTuple):
    """A time in which requests were due and weren't sent."""

    first: Instant
    last: Instant
    reason: str


class Requests:
    """The requests of all flows.

    `flow` is a name from `flow_names`. `services` are those that a request counts for: the one that
    `to` selected when it was sent, and the proxy of `through`.
    """

    def __init__(self) -> None:
        self._logs: defaultdict[str, defaultdict[str | None, RequestLog]] = defaultdict(
            lambda: defaultdict(RequestLog)
        )

    def begin(self, flow: str, services: tuple[str, ...], sent: Instant) -> None:
        """Note that a request is sent now; `add` follows when it has ended."""
        for log in self._logs_of(flow, services):
            log.begin(sent)

    def add(
        self, flow: str, services: tuple[str, ...], sent: Instant, latency: Duration | None
    ) -> None:
        """End a request, perhaps after later ones; without latency if it failed."""
        for log in self._logs_of(flow, services):
            log.add(sent, latency)

    def add_break(self, flow: str, services: tuple[str, ...], now: Instant) -> None:
        """Add a kept connection that was found broken now."""
        for log in self._logs_of(flow, services):
            log.add_break(now)

    def skip(self, flow: str, services: tuple[str, ...], now: Instant, reason: str) -> None:
        """Note a request that was due and wasn't sent or simulated.

        `reason` completes "… were not sent: ", such as "its client api didn't run".
        """
        for log in self._logs_of(flow, services):
            log.skip(now, reason)

    def cancel(self, flow: str, services: tuple[str, ...], sent: Instant) -> None:
        """Forget a request that is under way."""
        for log in self._logs_of(flow, services):
            log.cancel(sent)

    def miss(self, flow: str, services: tuple[str, ...], due: Instant, reason: str) -> None:
        """Note a request that a real client would have sent, and whose outcome isn't known."""
        for log in self._logs_of(flow, services):
            log.miss(due, reason)

    def log(self, flow: str, service: str | None = None) -> RequestLog:
        """Return a flow's requests: all of them, or those that count for a service."""
        return self._logs[flow][service]

    def to_service(self, service: str) -> list[RequestLog]:
        """Return the requests that count for a service, by flow."""
        return [logs[service] for logs in self._logs.values() if service in logs]

    def services(self, flow: str, span: Span) -> list[str]:
        """Return the services that a flow's requests have counted for."""
        return [name for name, log in self._logs[flow].items() if name and log.sent(span)]

    def _logs_of(self, flow: str, services: tuple[str, ...]) -> list[RequestLog]:
        logs = self._logs[flow]
        return [logs[service] for service in dict.fromkeys((None, *services))]


class RequestLog:
    """Requests of one flow, in the order in which they were sent."""

    def __init__(self) -> None:
        self._sent = array("q")
        self._latencies = array("q")
        self._failed = array("q")
        self._breaks = array("q")
        self._under_way: Counter[Instant] = Counter()
        self._skipped: dict[str, list[Skipped]] = {}
        """By reason."""
        self._missed = array("q")
        self._why_missed: dict[Instant, str] = {}
        self._slowest: Duration = 0
        """The highest latency of a successful request."""
        self.has_last_failed = False
        """True if the request that ended last has failed."""

    def begin(self, sent: Instant) -> None:
        """Note that a request is sent now; `add` follows when it has ended."""
        self._sent.append(sent)
        self._latencies.append(UNDER_WAY)
        self._under_way[sent] += 1

    def add(self, sent: Instant, latency: Duration | None) -> None:
        """End a request, perhaps after later ones; without latency if it failed."""
        self._latencies[self._end(sent)] = FAILED if latency is None else latency
        self.has_last_failed = latency is None
        if latency is None:
            insort(self._failed, sent)
        else:
            self._slowest = max(self._slowest, latency)

    def cancel(self, sent: Instant) -> None:
        """Forget a request that is under way."""
        index = self._end(sent)
        del self._sent[index], self._latencies[index]

    def _end(self, sent: Instant) -> int:
        """Stop counting a request as under way, and return its index."""
        self._under_way[sent] -= 1
        if not self._under_way[sent]:
            del self._under_way[sent]
        return self._latencies.index(UNDER_WAY, bisect_left(self._sent, sent))

    def miss(self, due: Instant, reason: str) -> None:
        """Note a request whose outcome isn't known, perhaps after later ones."""
        insort(self._missed, due)
        self._why_missed[due] = reason

    def missed(self, span: Span) -> int:
        """Count the requests whose outcome isn't known."""
        return len(_indices(self._missed, span))

    def why_missed(self, span: Span) -> str:
        """Return the reason for the first of them, which must exist."""
        return self._why_missed[self._missed[_indices(self._missed, span)[0]]]

    @property
    def reasons_of_missed(self) -> Counter[str]:
        """The number of missed requests by reason."""
        return Counter(self._why_missed.values())

    def at_worst(self) -> RequestLog:
        """Return the requests that have ended, with each missed one as a failure."""
        worst = RequestLog()
        missed = ((due, FAILED) for due in self._missed)
        for sent, latency in merge(self.outcomes(WHOLE_RUN), missed):
            if latency != UNDER_WAY:
                worst.begin(sent)
                worst.add(sent, None if latency == FAILED else latency)
        return worst

    def add_break(self, now: Instant) -> None:
        """Add a kept connection that was found broken now."""
        self._breaks.append(now)

    def skip(self, now: Instant, reason: str) -> None:
        """Note a request that wasn't sent. It extends the last such time, unless that is more than
        a second ago and requests have been sent since."""
        times = self._skipped.setdefault(reason, [])
        if times and (now - times[-1].last <= SECOND or not self.sent((times[-1].last, None))):
            times[-1] = times[-1]._replace(last=now)
        else:
            times.append(Skipped(now, now, reason))

    def sent(self, span: Span) -> int:
        """Count the requests, ended or not."""
        return len(_indices(self._sent, span))

    def failed(self, span: Span) -> int:
        """Count the requests that have failed."""
        return len(_indices(self._failed, span))

    def broken(self, span: Span) -> int:
        """Count the connections that broke."""
        return len(_indices(self._breaks, span))

    def under_way(self, start: Instant, end: Instant) -> int:
        """Count the requests that haven't ended yet."""
        return sum(count for sent, count in self._under_way.items() if start <= sent < end)

    def hangs(self) -> bool:
        """True if a request has been under way for longer than any successful one took, by the time
        of the newest request."""
        return bool(self._under_way) and self._sent[-1] - min(self._under_way) > self._slowest

    def skipped(self, start: Instant, end: Instant) -> list[Skipped]:
        """Return the times in which requests weren't sent, cut to a window."""
        return sorted(
            Skipped(max(start, one.first), min(end, one.last), one.reason)
            for times in self._skipped.values()
            for one in times
            if one.first < end and one.last >= start
        )

    def outcomes(self, span: Span) -> Iterator[tuple[Instant, Duration]]:
        """Yield for each request when it was sent, and its latency, `FAILED` or `UNDER_WAY`."""
        return ((self._sent[index], self._latencies[index]) for index in _indices(self._sent, span))

    def latencies(self, span: Span) -> list[Duration]:
        """Return the latencies of the requests that have ended, in ascending order."""
        return sorted(latency for _, latency in self.outcomes(span) if latency != UNDER_WAY)


def _indices(times: array[int], span: Span) -> range:
    start, end = span
    return range(
        0 if start is None else bisect_left(times, start),
        len(times) if end is None else bisect_left(times, end),
    )
