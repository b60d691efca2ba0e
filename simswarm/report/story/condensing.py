"""Shortens a finished story for the terminal, so that it doesn't grow with the size of the stack.

    flows that begin to fail together    ──> one line, with their causes
    flows that succeed again together    ──> one line, with the number of failed requests
    services that recover together       ──> one line
    a late report of a lost container    ──> omitted; the crash of its node has a line

Invariants:
    I1. Lines are merged only if each follows the previous one closely, without an event between.
    I2. The failures and recoveries of each flow and service keep their order.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import replace

from simswarm.report.story.lines import (
    FlowFailure,
    FlowRecovery,
    LateReport,
    Line,
    ServiceRecovery,
    TaskExit,
    Topic,
)
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.base.words import join_names, plural

MAX_GAP: Duration = 5 * SECOND
"""The longest time between two lines that are merged. A slow flow may notice a fault this late."""
MAX_CAUSES = 4
"""The number of causes that a merged line lists."""

_Group = list[int]
"""The indexes of the lines that are merged into one."""


def condense_story(lines: Sequence[Line], records: Iterable[TraceRecord]) -> list[Line]:
    """Return the short form of a story, given the trace that the story tells."""
    events = [record.t_ns for record in records if isinstance(record, EventFired)]
    kept = [line for line in lines if not isinstance(line.topic, LateReport)]
    failures, recoveries = _group_lines(kept, events, FlowFailure, FlowRecovery)
    _, restarts = _group_lines(kept, events, TaskExit, ServiceRecovery)
    replacements: dict[int, Line | None] = {}
    for group in (*failures, *recoveries, *restarts):
        topics = [topic for index in group if (topic := kept[index].topic)]
        if len({topic.name for topic in topics}) == 1:
            continue
        # A failure is told when it begins, and a recovery when it is complete.
        place = group[0] if isinstance(topics[0], FlowFailure) else group[-1]
        remark = next((kept[index].remark for index in group if kept[index].remark), "")
        replacements |= dict.fromkeys(group)
        replacements[place] = replace(kept[place], text=_describe_group(topics), remark=remark)
    return [shown for index, line in enumerate(kept) if (shown := replacements.get(index, line))]


def select_headlines(lines: Sequence[Line], records: Iterable[TraceRecord]) -> list[Line]:
    """Return only the alarms of a story, and the first line after each event."""
    times = [line.t for line in lines]
    events = (record for record in records if isinstance(record, EventFired))
    first = {bisect_left(times, event.t_ns) for event in events if not event.undone}
    headlines: list[Line] = []
    for index, line in enumerate(lines):
        if line.alarm and not (headlines and headlines[-1].t == line.t):
            # Without its time, the alarm would seem to follow from the line above it.
            headlines.append(replace(line, is_timed=True))
        elif line.alarm or index in first:
            headlines.append(line)
    return headlines


def _group_lines(
    lines: Sequence[Line], events: Sequence[Instant], failure: type[Topic], recovery: type[Topic]
) -> tuple[list[_Group], list[_Group]]:
    """Return the groups of the lines with the topic `failure`, and of those with `recovery`."""
    failures: list[_Group] = [[]]
    recoveries: list[_Group] = [[]]
    recovered: dict[str, _Group] = {}
    for index, line in enumerate(lines):
        if line.topic is None or type(line.topic) not in (failure, recovery):
            continue
        groups = failures if isinstance(line.topic, failure) else recoveries
        if groups is failures and (earlier := recovered.pop(line.topic.name, None)):
            # Neither this failure nor the recovery before it may move past the other.
            if earlier is recoveries[-1]:
                recoveries.append([])
            if failures[-1] and failures[-1][0] < earlier[-1]:
                failures.append([])
        if groups[-1] and not _is_close(lines[groups[-1][-1]].t, line.t, events):
            groups.append([])
        groups[-1].append(index)
        if groups is recoveries:
            recovered[line.topic.name] = groups[-1]
    return list(filter(None, failures)), list(filter(None, recoveries))


def _is_close(earlier: Instant, later: Instant, events: Sequence[Instant]) -> bool:
    has_event_between = bisect_right(events, earlier) < bisect_right(events, later)
    return later - earlier <= MAX_GAP and not has_event_between


def _describe_group(topics: Sequence[Topic]) -> str:
    """Return the sentence for several topics of one type."""
    names = join_names(sorted({topic.name for topic in topics}))
    if failures := [topic for topic in topics if isinstance(topic, FlowFailure)]:
        causes = list(dict.fromkeys(failure.cause for failure in failures))
        if len(causes) > MAX_CAUSES:
            causes[MAX_CAUSES:] = [plural(len(causes) - MAX_CAUSES, "other cause")]
        return f"requests to {names} fail: {'; '.join(causes)}"
    if outages := [topic for topic in topics if isinstance(topic, FlowRecovery)]:
        failed = sum(outage.failed for outage in outages)
        length = max(outage.ended for outage in outages) - min(outage.began for outage in outages)
        return f"requests to {names} succeed again: {failed} failed within {length / SECOND:.1f} s"
    return f"all tasks of {names} are running"
