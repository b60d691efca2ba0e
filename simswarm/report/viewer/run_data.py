"""Builds the data from which the viewer's script draws one run, finished or still in progress."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from simswarm.report.facts.history import FaultSpan, ServiceSeries
from simswarm.report.facts.outage_times import OutageRecord
from simswarm.report.sentences import describe_fault_span
from simswarm.report.story.lines import Line
from simswarm.report.story.story import Story
from simswarm.report.task_path import TaskPaths
from simswarm.report.viewer.calls import build_call_graph
from simswarm.report.viewer.path_data import pack_task_paths
from simswarm.report.viewer.tracks import Track, Tracks, natural_sort_key, to_milliseconds
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.containers import ContainerRecord
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import RequestFailed

MAX_POINTS = 1_000
"""Failed requests are counted in at most this many intervals."""


class RunDataBuilder:
    """Converts a growing trace to the data of the script's `RunView`, reading each record once."""

    def __init__(
        self,
        scenario: Scenario,
        is_narrated: Callable[[TraceRecord], bool] = lambda _: True,
        run_length: Duration = 0,
    ) -> None:
        """Create an empty builder. The story reads only the records that `is_narrated` accepts."""
        self.record_count = 0
        """The number of records added so far, which is the position of the next one."""
        self._scenario = scenario
        self._is_narrated = is_narrated
        self._paths = TaskPaths()
        self._story = Story(scenario, run_length)
        self._tracks = Tracks(has_quorum=self._story.has_quorum)
        self._is_closed = False
        self._closing_lines: list[Line] = []
        self._traffic_records: list[TraceRecord] = []

    def add(self, records: Iterable[TraceRecord]) -> None:
        """Process the next records of the trace."""
        for record in records:
            self.record_count += 1
            self._paths.on_record(record)
            if self._is_narrated(record):
                self._story.on_record(record)
            self._tracks.on_record(record)  # This uses the story's count of the voters.
            if isinstance(record, (OutageRecord, ContainerRecord)):
                self._traffic_records.append(record)

    def close(self, lines: Iterable[Line] = ()) -> None:
        """Complete the story of a run that has ended, and add further `lines` to it."""
        self._story.close()
        self._is_closed = True
        self._closing_lines = list(lines)

    @property
    def story(self) -> list[Line]:
        """The lines of the story so far, in chronological order."""
        return sorted([*self._story.lines, *self._closing_lines], key=lambda line: line.t)

    def build(self, end: Instant, moments: Iterable[Instant] = ()) -> dict[str, object]:
        """Return the run up to the time `end`, ready for `json.dumps`.

        All records up to that time must have been added. At each of the `moments`, the call
        graph marks even a single failing request.
        """
        if not self._is_closed:
            self._story.advance(end)
        scenario = self._scenario
        tracks = self._tracks
        states: dict[Any, int] = {None: 0}

        def pack(track: Track[Any]) -> list[tuple[int, int]]:
            """Replace each state by its index in a shared table, to shrink the page."""
            return [(t, states.setdefault(state, len(states))) for t, state in track]

        def pack_services(*, has_lane: bool) -> list[list[object]]:
            return [
                [name, _pack_series(series)]
                for name, series in sorted(tracks.history.services.items())
                if self._has_lane(name, series) == has_lane
            ]

        nodes = sorted(tracks.nodes, key=natural_sort_key)
        names = sorted(
            tracks.task_names.items(), key=lambda item: (item[1].service, item[1].slot or 0)
        )
        return {
            "end": to_milliseconds(end),
            "nodes": [[name, pack(tracks.nodes[name])] for name in nodes],
            "zones": [[node.name, node.zone] for node in scenario.cluster.machines if node.zone],
            "services": [[name, pack(track)] for name, track in tracks.services.items()],
            "tasks": [[*name, pack(tracks.tasks[task])] for task, name in names],
            "paths": pack_task_paths(self._paths, (task for task, _ in names)),
            "states": [state and state._asdict() for state in states],
            "story": [
                [to_milliseconds(line.t), line.text, line.alarm, line.without_outcome]
                for line in _join_commands_with_errors(self.story)
            ],
            "faults": [_pack_fault(fault) for fault in tracks.history.faults],
            "healthy": pack_services(has_lane=True),
            "healthy_without_lane": pack_services(has_lane=False),
            "traffic": _summarize_traffic(scenario, self._traffic_records, end),
            "calls": build_call_graph(scenario, self._traffic_records, moments),
        }

    def _has_lane(self, service: str, series: ServiceSeries) -> bool:
        """Return False for a service whose containers are meant to end."""
        return series.is_long_running and service not in self._scenario.one_shot_services


def _pack_fault(fault: FaultSpan) -> tuple[int, int | None, str]:
    end = None if fault.end is None else to_milliseconds(fault.end)
    return to_milliseconds(fault.start), end, describe_fault_span(fault)


def _join_commands_with_errors(lines: Iterable[Line]) -> list[Line]:
    """Name each failed `docker` command in full, and only once if it has failed immediately.

    The story has the lines `docker ARGUMENTS` and `ARGUMENTS failed: ERROR` for such a command.
    """
    joined: list[Line] = []
    commands: dict[str, Line] = {}
    for line in lines:
        command = commands.get(line.command) if line.is_failure else None
        if command is None:
            if not line.is_failure:
                commands[line.command] = line
            joined.append(line)
            continue
        if line.t - command.t < SECOND and command in joined:
            joined.remove(command)
        joined.append(replace(line, text=f"docker {line.text}"))
    return joined


def _pack_series(series: ServiceSeries) -> list[tuple[int, int, int]]:
    """Return the time, and the numbers of healthy and desired containers, for each change.

    As in the result's `impact`, nothing counts as missing during a first deploy without faults.
    """
    start = series.impact_start or 0
    return [
        (to_milliseconds(t), healthy, desired if t >= start else healthy)
        for t, healthy, desired, _ in series.counts
    ]


def _summarize_traffic(
    scenario: Scenario, records: Iterable[TraceRecord], end: Instant
) -> dict[str, object] | None:
    """Return the request rate of each traffic flow, and the failed requests per time interval."""
    flows = scenario.traffic
    if not flows:
        return None
    # In less time than a flow takes to send a request, a single failure would seem a high rate.
    shortest = to_milliseconds(min(flow.rate.interval for flow in flows))
    interval = max(shortest, 100 * (to_milliseconds(end) // (100 * MAX_POINTS) + 1))
    counts: Counter[tuple[int, str, str, int]] = Counter()
    first_failures: dict[tuple[int, str, str, int], int] = {}

    def round_up(t: Instant) -> int:
        return min(-(-to_milliseconds(t) // interval) * interval, to_milliseconds(end))

    for record in records:
        if isinstance(record, RequestFailed):
            sent = round_up(record.t_ns - round(record.duration * SECOND))
            flow = record.flow or record.service
            group = sent, flow, record.error or "", round_up(record.t_ns)
            counts[group] += 1
            first_failures.setdefault(group, to_milliseconds(min(record.t_ns, end)))
    rates = [f"{SECOND / flow.rate.interval:.4g}/s" for flow in flows]
    return {
        "flows": list(zip(list_flow_names(flows), rates, strict=True)),
        "interval": interval,
        "failures": [
            [sent, error, count, flow, first_failures[sent, flow, error, failed]]
            for (sent, flow, error, failed), count in sorted(counts.items())
        ],
    }
