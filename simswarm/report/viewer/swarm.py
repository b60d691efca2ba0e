"""Builds the viewer's swarm page, which shows the leader, stored state and containers over time."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate, zip_longest
from typing import Any

from simswarm.report.story import Line, Story
from simswarm.report.viewer.calls import build_call_graph
from simswarm.report.viewer.page import Page, make_page
from simswarm.report.viewer.recording import Recording
from simswarm.report.viewer.tracks import Status, Track, Tracks, natural_sort_key, to_milliseconds
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace_schema import FULL_ONLY

MAX_POINTS = 1_000
"""Failed requests are counted in at most this many intervals."""


def build_swarm_page(
    run: Recording,
    other: Recording | None = None,
    *,
    at: Instant | None = None,
    predict: bool = False,
) -> Page:
    """Build the interactive HTML page for a run, or for two runs compared side by side.

    Args:
        run: The run.
        other: A run to compare it with.
        at: The moment at which the page opens. By default that is where two runs diverge, the
            first failure of one run, or the start.
        predict: Hide the verdict and everything after the selected moment.

    Raises:
        InvalidSpec: `at` is after the end.
    """
    runs = [run] if other is None else [run, other]
    end = max(recording.end for recording in runs)
    if at is not None and at > end:
        raise InvalidSpec(f"{at / 1e9:g} s is out of range: the run ends at {end / 1e9:g} s")
    headings = [recording.heading() for recording in runs]
    divergence = None if other is None else _find_first_trace_difference(run, other)
    if other is not None:
        headings = [
            replace(heading, name=f"{letter}: {heading.name}", question="", look_for="")
            for letter, heading in zip("AB", headings, strict=True)
        ]
        if headings[0].not_modelled and headings[0].not_modelled == headings[1].not_modelled:
            headings[1] = replace(headings[1], not_modelled=["the same as in run A"])
    if at is None and not predict:
        at = _find_first_failure_time(run) if other is None else divergence
    stories = [_build_story(recording) for recording in runs]
    data = {
        "page": "swarm",
        "opening": to_milliseconds(at or 0),
        "predict": predict,
        "parting": None if divergence is None else to_milliseconds(divergence),
        "runs": list(map(_build_run_data, runs, stories)),
    }
    plain = [f"{line.t / 1e9:.1f} s {line.text}" for story in stories for line in story]
    return make_page(headings, data, () if predict else plain)


def _find_first_trace_difference(*runs: Recording) -> Instant | None:
    """Return the time at which the runs' traces first differ, or None if they are equal.

    Records that appear only in full traces are ignored.
    """
    traces = [(record for record in run.records if record.kind not in FULL_ONLY) for run in runs]
    for left, right in zip_longest(*traces):
        if left != right:
            return int(min(record.t for record in (left, right) if record is not None))
    return None


def _build_story(run: Recording) -> list[Line]:
    return sorted(
        [
            *Story(raft_alone=run.scenario.hunt is not None).tell(run.records),
            *_build_failure_lines(run),
        ],
        key=lambda line: line.t,
    )


def _build_failure_lines(run: Recording) -> list[Line]:
    """Return a story line for each failed expectation.

    The line has the time of the failure, which may be earlier than that of its trace record.
    """
    times = {
        outcome["name"]: round(outcome["at"] * 1e9)
        for outcome in run.result.get("expectations", ())
        if outcome["at"] is not None
    }
    messages = {
        outcome["name"]: outcome["message"] for outcome in run.result.get("expectations", ())
    }
    lines = []
    for record in run.records:
        if record.kind == "expect" and record.get("verdict") == "fail":
            name = record.get("name")
            text = f"expectation '{name}' fails: {record.get('message') or messages.get(name, '')}"
            lines.append(Line(min(record.t, times.get(name, record.t)), text, alarm=True))
    return lines


def _find_first_failure_time(run: Recording) -> Instant | None:
    times = [run.first_failure, *(line.t for line in _build_failure_lines(run))]
    return min((t for t in times if t is not None), default=None)


def _build_run_data(run: Recording, story: Sequence[Line]) -> dict[str, object]:
    tracks = Tracks(run.records)
    states: dict[Any, int] = {None: 0}

    def pack(track: Track[Any]) -> list[tuple[int, int]]:
        """Replace each state in a history by its index in a shared table, to shrink the page."""
        return [(t, states.setdefault(state, len(states))) for t, state in track]

    names = sorted(tracks.task_names.items(), key=lambda item: (item[1].service, item[1].slot or 0))
    return {
        "end": to_milliseconds(run.end),
        "nodes": [
            [name, pack(tracks.nodes[name])] for name in sorted(tracks.nodes, key=natural_sort_key)
        ],
        "zones": [[node.name, node.zone] for node in run.scenario.cluster.machines if node.zone],
        "services": [[name, pack(track)] for name, track in tracks.services.items()],
        "tasks": [[*name, pack(tracks.tasks[task])] for task, name in names],
        "states": [state and state._asdict() for state in states],
        "story": [
            [to_milliseconds(line.t), line.text, line.alarm, line.without_outcome] for line in story
        ],
        "running": _count_tasks(tracks, ("running",)),
        "believed": _count_tasks(tracks, ("running", "gone")),
        "traffic": _summarize_traffic(run),
        "calls": build_call_graph(run.scenario, run.records),
    }


def _count_tasks(tracks: Tracks, statuses: tuple[Status, ...]) -> list[tuple[int, int]]:
    """Return the number of tasks with one of these statuses over time."""
    changes: Counter[int] = Counter()
    for track in tracks.tasks.values():
        counted = False
        for t, task in track:
            counts = task is not None and task.status in statuses
            changes[t] += counts - counted
            counted = counts
    times = sorted(t for t, change in changes.items() if change)
    return list(zip(times, accumulate(changes[t] for t in times), strict=True))


def _summarize_traffic(run: Recording) -> dict[str, object] | None:
    """Return the request rate of each traffic flow, and the failed requests per time interval."""
    flows = run.scenario.traffic
    if not flows:
        return None
    interval = 100 * (to_milliseconds(run.end) // (100 * MAX_POINTS) + 1)
    counts: Counter[tuple[int, str, str]] = Counter()
    for record in run.records:
        if record.kind == "request.failed":
            sent = to_milliseconds(record.t - round(record.get("duration") * SECOND))
            until = min(-(-sent // interval) * interval, to_milliseconds(run.end))
            counts[until, record.get("flow") or record.get("service"), record.get("error")] += 1
    rates = [f"{SECOND / flow.rate.interval:.4g}/s" for flow in flows]
    return {
        "flows": list(zip(list_flow_names(flows), rates, strict=True)),
        "interval": interval,
        "failures": [[t, error, count, flow] for (t, flow, error), count in sorted(counts.items())],
    }
