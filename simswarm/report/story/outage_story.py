"""Adds the outages of traffic flows to the story: one line for each cause, and one for recovery.

Outages are detected in `runner/traffic/outages.py`, which ends one after a few seconds without a
failure. If only some requests fail, such a gap can be chance; the story then reports a single
outage.

A single request is explained in `report/request.py`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from simswarm.report.facts.dropped_nodes import describe_dropped_nodes, reword_error
from simswarm.report.facts.failure_causes import describe_cause
from simswarm.report.facts.history import RunHistory
from simswarm.report.facts.outage_times import OutageDater
from simswarm.report.sentences import format_time
from simswarm.report.story.lines import FlowFailure, FlowRecovery, StoryWriter
from simswarm.scenario.grammar.targets import serialize_target
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import Flow, list_flow_names
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import FlowStateChanged, RequestFailed

MIN_QUIET_TIME: Duration = SECOND
"""The shortest time without failures that is worth reporting for an outage that hasn't ended."""
MIN_CHANCE = 0.01
"""A gap between failures is attributed to chance if it is at least this probable."""


@dataclass(frozen=True, slots=True)
class _Recovery:
    """The reported end of an outage, which is withdrawn if the outage turns out to continue."""

    at: Instant
    text: str
    began: Instant
    failed: int
    failures: Counter[str]
    reported_causes: list[str]

    def is_chance(self, until: Instant, interval: Duration) -> bool:
        """Return True if the outage's share of failures explains a gap that lasts to `until`."""
        if not interval or self.at - self.began <= self.failed * interval:
            return False
        share = self.failed * interval / (self.at - self.began)
        successes = (until - self.at) / interval
        # Each failure of the outage was an opportunity for such a gap to begin.
        chance: float = self.failed * (1 - share) ** successes
        return chance >= MIN_CHANCE


class OutageNarrator:
    """Converts `traffic.state` records to story lines."""

    def __init__(self, writer: StoryWriter, scenario: Scenario | None, history: RunHistory) -> None:
        self._writer = writer
        self._history = history
        self._scenario = scenario
        self._dater = OutageDater(scenario)
        self._unnamed_flows = dict(_describe_unnamed_flows(scenario.traffic if scenario else ()))
        self._reported_causes: defaultdict[str, list[str]] = defaultdict(list)
        """Maps each flow to the causes already reported for its current outage, in order."""
        self._failures: defaultdict[str, Counter[str]] = defaultdict(Counter)
        """Maps each flow to the numbers of failed requests in its current outage, by cause."""
        self._began: dict[str, Instant] = {}
        """Maps each flow to the start time of its current outage."""
        self._last_failures: dict[str, RequestFailed] = {}
        """Maps each flow to the latest `request.failed` record of its current outage."""
        self._recoveries: dict[str, _Recovery] = {}
        """Maps each flow without a current outage to the end of its last one."""
        self._before_gap: dict[str, tuple[int, Instant]] = {}
        """Maps each flow whose outage has resumed to its earlier failures and the gap's end."""
        self._changed_at: Instant = 0

    def note_change(self, t: Instant) -> None:
        """Record that something happened in the swarm, which may explain a gap between failures."""
        self._changed_at = t

    def on_record(self, record: TraceRecord) -> None:
        """Process one record of any kind."""
        if isinstance(record, RequestFailed):
            cause = describe_cause(record, self._history) or record.error or ""
            self._failures[record.flow][cause] += 1
            self._last_failures[record.flow] = record
        if (change := self._dater.on_record(record)) is not None:
            self._report_change(change.record, change.at)

    def close(self, end: Instant) -> None:
        """Report the outages whose failures stopped before `end`, without a recorded recovery.

        The trace doesn't show whether the later requests succeeded, hang, or were never sent.
        """
        for flow, failure in self._last_failures.items():
            # Even during an outage, the failures of a slow flow are one interval apart.
            quiet_time = max(MIN_QUIET_TIME, 2 * self._dater.get_request_interval(flow))
            if end - failure.t_ns >= quiet_time:
                requests = self._describe_flow(failure)
                since = format_time(failure.t_ns, self._writer.run_length)
                text = f"no {requests} have failed since {since}"
                self._writer.add_line(end, f"{text}, but a recovery isn't confirmed", "")
        self._last_failures.clear()

    def _report_change(self, record: FlowStateChanged, since: Instant) -> None:
        """Add a story line when an outage starts, gains a new cause, or ends."""
        flow = record.flow
        self._began.setdefault(flow, since)
        if record.state == "ok":
            self._report_recovery(record, since)
            return
        error = record.message or ""
        cause = describe_cause(record, self._history) or error
        self._resume_after_chance_gap(flow, cause, since)
        reported = self._reported_causes[flow]
        if cause not in reported:
            reported.append(cause)
            why = error if cause == error else f"{cause} ({reword_error(error)})"
            if record.culprit == "balancer":
                why = describe_dropped_nodes(self._scenario, flow, record.service)
            text = f"{self._describe_flow(record)} fail: {why}"
            self._writer.add_line(since, text, "", topic=FlowFailure(flow, reword_error(cause)))

    def _report_recovery(self, record: FlowStateChanged, at: Instant) -> None:
        flow = record.flow
        began = self._began.pop(flow)
        reported = self._reported_causes.pop(flow, [])
        failed_earlier, resumed = self._before_gap.pop(flow, (0, began))
        failed = failed_earlier + (record.failed or 0)
        duration = (resumed - began) / SECOND + (record.duration or 0)
        summary = _describe_failed_requests(failed, duration, at - began)
        failures = self._failures.pop(flow, Counter())
        if failures and reported:
            main_cause, count = failures.most_common(1)[0]
            if count > failures[reported[0]]:
                summary += f"; most frequent cause ({count}): {main_cause}"
        self._last_failures.pop(flow, None)
        text = f"{self._describe_flow(record)} succeed again: {summary}"
        self._recoveries[flow] = _Recovery(at, text, began, failed, failures, reported)
        self._writer.add_line(at, text, "", topic=FlowRecovery(flow, failed, began, at))

    def _resume_after_chance_gap(self, flow: str, cause: str, at: Instant) -> None:
        """Continue the flow's last outage if nothing but chance separates it from a new failure."""
        last = self._recoveries.pop(flow, None)
        interval = self._dater.get_request_interval(flow)
        if last is None or cause not in last.failures or self._changed_at > last.at - interval:
            return
        if last.is_chance(at, interval):
            self._writer.remove_line(last.at, last.text)
            self._began[flow] = last.began
            self._before_gap[flow] = (last.failed, at)
            self._failures[flow].update(last.failures)
            self._reported_causes[flow] = [*last.reported_causes, cause]

    def _describe_flow(self, record: FlowStateChanged | RequestFailed) -> str:
        """Return a readable name for a traffic flow, such as `requests to web via vip`."""
        flow = record.flow
        service = record.service
        if flow in self._unnamed_flows:
            return self._unnamed_flows[flow]
        if flow == service:
            return f"requests to {service}"
        return f"{flow} of {service}" if flow.endswith("s") else f"{flow} requests to {service}"


def _describe_failed_requests(failed: int, duration: float, length: Duration) -> str:
    """Describe the failed requests, sent within `duration` seconds, of an outage of `length`."""
    if not duration:
        return f"{failed} failed"
    if duration > length / SECOND + 1:  # long requests that were open when it began
        return f"{failed} failed, sent within {duration:.1f} s"
    return f"{failed} failed within {duration:.1f} s"


def _describe_unnamed_flows(flows: Sequence[Flow]) -> Iterator[tuple[str, str]]:
    """Yield the generated name of each flow that has none, and a phrase for its requests."""
    for name, flow in zip(list_flow_names(flows), flows, strict=True):
        if not flow.name:
            is_usual = flow.via == "ingress" and [name] == list_flow_names([flow])  # not numbered
            yield name, f"requests to {serialize_target(flow.to) if is_usual else name}"
