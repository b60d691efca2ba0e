"""Adds the outages of traffic flows to the story: one line for each cause, and one for recovery.

Outages are detected in `runner/outages.py`. A single request is explained in `request.py`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable

from simswarm.report.dropped_nodes import describe_dropped_nodes
from simswarm.report.outage_times import OutageDater
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.worlds.sim.traffic.requests import ALL_DROPPED

MIN_QUIET_TIME: Duration = SECOND
"""The shortest time without failures that is worth reporting for an outage that hasn't ended."""


class OutageNarrator:
    """Converts `traffic.state` records to story lines."""

    def __init__(
        self, add_line: Callable[[Instant, str, str], None], scenario: Scenario | None
    ) -> None:
        """Store the callback `add_line`, which takes a time, a sentence and an event id."""
        self._add_line = add_line
        self._scenario = scenario
        self._dater = OutageDater(scenario)
        self._reported_causes: defaultdict[str, list[str]] = defaultdict(list)
        """Maps each flow to the causes already reported for its current outage, in order."""
        self._failures: defaultdict[str, Counter[str]] = defaultdict(Counter)
        """Maps each flow to the numbers of failed requests in its current outage, by cause."""
        self._began: dict[str, Instant] = {}
        """Maps each flow to the start time of its current outage."""
        self._last_failures: dict[str, TraceRecord] = {}
        """Maps each flow to the latest `request.failed` record of its current outage."""

    def on_record(self, record: TraceRecord) -> None:
        """Process a record of one of the `OUTAGE_KINDS`."""
        if record.kind == "request.failed":
            self._failures[record.get("flow")][record.get("cause") or record.get("error")] += 1
            self._last_failures[record.get("flow")] = record
        if (change := self._dater.on_record(record)) is not None:
            self._report_change(change.record, change.at)

    def close(self, end: Instant) -> None:
        """Report the outages whose failures stopped before `end`, without a recorded recovery.

        The trace doesn't show whether the later requests succeeded, hang, or were never sent.
        """
        for flow, failure in self._last_failures.items():
            # Even during an outage, the failures of a slow flow are one interval apart.
            quiet_time = max(MIN_QUIET_TIME, 2 * self._dater.get_request_interval(flow))
            if end - failure.t >= quiet_time:
                text = f"no {_describe_flow(failure)} have failed since {failure.t / SECOND:.1f}s"
                self._add_line(end, f"{text}, but a recovery isn't confirmed", "")
        self._last_failures.clear()

    def _report_change(self, record: TraceRecord, since: Instant) -> None:
        """Add a story line when an outage starts, gains a new cause, or ends."""
        flow = record.get("flow")
        subject, reported = _describe_flow(record), self._reported_causes[flow]
        began = self._began.setdefault(flow, since)
        if record.get("state") == "ok":
            summary = _describe_failed_requests(record, since - began)
            failures = self._failures.pop(flow, None)
            if failures and reported:
                main_cause, count = failures.most_common(1)[0]
                if count > failures[reported[0]]:
                    summary += f"; most frequent cause ({count}): {main_cause}"
            reported.clear()
            del self._began[flow]
            self._last_failures.pop(flow, None)
            self._add_line(since, f"{subject} succeed again: {summary}", "")
            return
        error = record.get("message")
        cause = record.get("cause") or error
        if cause not in reported:
            reported.append(cause)
            why = error if cause == error else f"{cause} ({error})"
            if cause == ALL_DROPPED:
                why = describe_dropped_nodes(self._scenario, flow, record.get("service"))
            self._add_line(since, f"{subject} fail: {why}", "")


def _describe_failed_requests(record: TraceRecord, length: Duration) -> str:
    """Describe how many requests failed in an outage that lasted for `length`."""
    failed, duration = record.get("failed"), record.get("duration")
    if not duration:
        return f"{failed} failed"
    if duration > length / SECOND + 1:  # long requests that were open when it began
        return f"{failed} failed, sent within {duration:.1f} s"
    return f"{failed} failed within {duration:.1f} s"


def _describe_flow(record: TraceRecord) -> str:
    """Return a readable name for a traffic flow, such as `requests to web via vip`."""
    flow, service = str(record.get("flow")), record.get("service")
    if " via " in flow:  # the default name
        return f"requests to {flow.removesuffix(' via ingress')}"
    if flow == service:
        return f"requests to {service}"
    return f"{flow} of {service}" if flow.endswith("s") else f"{flow} requests to {service}"
