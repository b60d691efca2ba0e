"""Lays out the call graph of the services, and finds the edges at which requests fail over time.

Clients are in the first column, and a service is to the right of all its callers. An edge that
passes through a column gets its own row there, so that it crosses no box.

Calls are inferred in `scenario/programs/inference.py` and drawn in `assets/call_graph.js`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from statistics import mean
from typing import Literal, NamedTuple, TypeAlias

from simswarm.report.facts.failure_causes import describe_cause
from simswarm.report.facts.history import RunHistory
from simswarm.report.facts.outage_times import OutageDater
from simswarm.report.viewer.tracks import Track, to_milliseconds
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.scenario.programs.inference import (
    find_flow_targets,
    find_shortest_path,
    infer_applications,
    runs_applications,
)
from simswarm.scenario.programs.services import Services
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace.containers import ContainerRecord
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import FlowStateChanged, RequestFailed

MIN_CAUSE_MILLISECONDS = 100
"""The time for which an edge keeps a cause, so that alternating causes don't inflate the page."""


class Box(NamedTuple):
    """A vertex of the call graph: a service, or the clients of a traffic flow."""

    name: str
    is_flow: bool = False


class Edge(NamedTuple):
    """An edge of the call graph: requests from a caller to a service."""

    caller: Box
    callee: Box
    kind: Literal["call", "optional", "needs"] = "call"
    inferred: bool = False


class FailingEdge(NamedTuple):
    """An edge of the call graph on which the requests of a traffic flow fail, with the cause."""

    caller: Box
    callee: Box
    flow: str
    cause: str


class _FailedRequest(NamedTuple):
    """The times in milliseconds at which a request was sent and has failed, and the place."""

    sent: int
    failed: int
    edge: FailingEdge


Slot: TypeAlias = Box | tuple[int, int]
"""A position in a column of the graph layout, taken by a box or by an edge that crosses the column.
"""


def build_call_graph(
    scenario: Scenario, records: Iterable[TraceRecord], moments: Iterable[Instant] = ()
) -> dict[str, object] | None:
    """Return the data from which the page draws the call graph, or None if there are no calls.

    A place is a column and a row; rows are centred on 0. Edges refer to boxes by index, and list
    the places that they pass through. `breaks` has a track for each broken edge of each outage.
    """
    tracks = _find_failing_edges(scenario, records, moments)
    known: dict[tuple[Box, Box], Edge] = {}
    failures = [failure for track in tracks for _, failure in track if failure]
    observed = [Edge(failure.caller, failure.callee) for failure in failures]
    for edge in (*_infer_call_edges(scenario), *observed):
        known.setdefault((edge.caller, edge.callee), edge)
    if not known:
        return None
    edges = list(known.values())
    numbers = {pair: number for number, pair in enumerate(known)}
    columns = _assign_columns(edges)
    paths: list[list[Slot]] = [
        [
            edge.caller,
            *((number, passed) for passed in range(columns[edge.caller] + 1, columns[edge.callee])),
            edge.callee,
        ]
        for number, edge in enumerate(edges)
    ]
    places = _assign_grid_positions(paths, columns)
    boxes = list(columns)

    def serialize(failure: FailingEdge | None) -> list[object] | None:
        if failure is None:
            return None
        return [numbers[failure.caller, failure.callee], failure.flow, failure.cause]

    return {
        "boxes": [box._asdict() | {"place": places[box]} for box in boxes],
        "edges": [
            edge._asdict()
            | {"caller": boxes.index(edge.caller), "callee": boxes.index(edge.callee)}
            | {"passes": [places[slot] for slot in path[1:-1]]}
            for edge, path in zip(edges, paths, strict=True)
        ],
        "breaks": [[[t, serialize(failure)] for t, failure in track] for track in tracks],
    }


def _infer_call_edges(scenario: Scenario) -> Iterator[Edge]:
    """Yield the call graph's edges from a scenario's traffic, proxies, calls and dependencies."""
    if not runs_applications(scenario):
        return
    inferred = infer_applications(scenario)
    services = Services(scenario)
    names = list_flow_names(scenario.traffic)
    for name, declared_flow, flow in zip(names, scenario.traffic, inferred.flows, strict=True):
        caller = Box(name, is_flow=True)
        is_inferred = flow.through is not None and declared_flow.through is None
        if flow.through is not None:
            yield Edge(caller, Box(flow.through), inferred=is_inferred)
            caller = Box(flow.through)
        for target in find_flow_targets(flow, services):
            yield Edge(caller, Box(target.name), inferred=is_inferred)
        site = inferred.find_site(flow)
        for host in (name for guard in (site.guards if site else ()) for name in guard.names):
            guards = services.find_preferring_exact_name(host)
            yield from (Edge(caller, Box(guard.name), inferred=True) for guard in guards)
    assumed = {assumption.key for assumption in inferred.assumptions}
    for name, application in inferred.applications.items():
        is_inferred = f"applications.{name}.calls" in assumed
        for call in application.calls or ():
            for callee in (
                service
                for host in call.names
                for service in services.find_preferring_exact_name(host)
            ):
                kind: Literal["optional", "call"] = "optional" if call.optional else "call"
                yield Edge(Box(name), Box(callee.name), kind, is_inferred)
    for name, application in inferred.applications.items():
        for needed in application.needs:
            yield from (
                Edge(Box(name), Box(dependency.name), "needs")
                for dependency in services.find_preferring_exact_name(needed)
            )


def _find_failing_edges(
    scenario: Scenario, records: Iterable[TraceRecord], moments: Iterable[Instant]
) -> list[Track[FailingEdge]]:
    """Return the failure history of each edge at which requests failed in an outage."""
    requests: list[_FailedRequest] = []
    tracks: list[Track[FailingEdge]] = []
    broken: defaultdict[str, dict[tuple[Box, Box], Track[FailingEdge]]] = defaultdict(dict)
    failures: defaultdict[tuple[str, Box, Box], list[tuple[int, str]]] = defaultdict(list)

    def end_outage(flow: str, end: int | None) -> None:
        """Record the later causes and the recovery of each edge that failed in a flow's outage.

        The edge that failed last recovers at `end`. Every other edge recovers at its last failure.
        """
        edges = broken.pop(flow, {})
        causes = {edge: sorted(failures.pop((flow, *edge), ())) for edge in edges}
        ends = {edge: max((sent for sent, _ in causes[edge]), default=0) for edge in edges}
        for edge, track in edges.items():
            for sent, cause in causes[edge]:
                since, shown = track[-1]
                failure = FailingEdge(*edge, flow, cause)
                if cause and failure != shown and sent >= since + MIN_CAUSE_MILLISECONDS:
                    track.append((sent, failure))
            until = end if ends[edge] == max(ends.values()) else ends[edge]
            if until is not None:  # show even a single failure for at least 1 ms
                track.append((max(until, track[-1][0] + 1), None))

    dater = OutageDater(scenario)
    history = RunHistory()
    for record in records:
        if isinstance(record, ContainerRecord):
            history.on_record(record)
        elif isinstance(record, RequestFailed):
            sent = to_milliseconds(record.t_ns - round(record.duration * SECOND))
            cause = describe_cause(record, history) or record.error or ""
            flow, caller, callee = _get_flow_and_edge(record)
            failures[flow, caller, callee].append((sent, cause))
            edge = FailingEdge(caller, callee, flow, cause)
            requests.append(_FailedRequest(sent, to_milliseconds(record.t_ns), edge))
        if (change := dater.on_record(record)) is None:
            continue
        state = change.record
        since = to_milliseconds(change.at)
        flow, caller, callee = _get_flow_and_edge(state)
        if state.state == "failing":
            cause = describe_cause(state, history) or state.message or ""
            tracks.append([(since, FailingEdge(caller, callee, flow, cause))])
            broken[flow][caller, callee] = tracks[-1]
        else:
            end_outage(flow, since)
    for flow in list(broken):
        end_outage(flow, None)
    for moment in sorted(set(map(to_milliseconds, moments))):
        tracks += _mark_open_requests(requests, tracks, moment)
    return tracks


def _mark_open_requests(
    requests: Iterable[_FailedRequest], tracks: Iterable[Track[FailingEdge]], now: int
) -> list[Track[FailingEdge]]:
    """Return a track for each edge on which a flow's request is failing, but that has no mark yet.

    Failures that alternate with successes, or end in a late timeout, lie between the outages.
    """
    states = (next((edge for t, edge in reversed(track) if t <= now), None) for track in tracks)
    marked = {(edge.flow, edge.caller, edge.callee) for edge in states if edge is not None}
    failing = {
        (edge.flow, edge.caller, edge.callee): edge
        for sent, failed, edge in requests
        if sent <= now <= failed
    }
    return [[(now, edge), (now + 1, None)] for key, edge in failing.items() if key not in marked]


def _get_flow_and_edge(record: RequestFailed | FlowStateChanged) -> tuple[str, Box, Box]:
    """Return the flow, the caller and the callee that a record about failing requests names."""
    flow = record.flow or record.service
    caller = Box(record.caller) if record.caller else Box(flow, is_flow=True)
    return flow, caller, Box(record.callee or record.service)


def _assign_columns(edges: Sequence[Edge]) -> dict[Box, int]:
    """Return the column of each box. Edges that would form a cycle are ignored."""
    columns = {box: 0 for edge in edges for box in (edge.caller, edge.callee)}
    names = {box: str(number) for number, box in enumerate(columns)}
    graph: dict[str, list[str]] = {}
    forward = []
    for edge in edges:
        if not find_shortest_path(graph, names[edge.callee], names[edge.caller]):
            graph.setdefault(names[edge.caller], []).append(names[edge.callee])
            forward.append(edge)
    while too_near := [edge for edge in forward if columns[edge.callee] <= columns[edge.caller]]:
        for edge in too_near:
            columns[edge.callee] = max(columns[edge.callee], columns[edge.caller] + 1)
    return columns


def _assign_grid_positions(
    paths: Sequence[list[Slot]], columns: dict[Box, int]
) -> dict[Slot, tuple[int, float]]:
    """Return the (column, row) position of each slot in the call graph's layout.

    A slot is placed near its predecessors, to reduce edge crossings.
    """
    sources: dict[Slot, list[Slot]] = {slot: [] for path in paths for slot in path}
    for path in paths:
        for source, slot in pairwise(path):
            sources[slot].append(source)
    places: dict[Slot, tuple[int, float]] = {}

    def compute_preferred_row(slot: Slot) -> float:
        return mean([places[source][1] for source in sources[slot] if source in places] or [0])

    for column in range(max(columns.values()) + 1):
        here = [
            slot
            for slot in sources
            if (columns[slot] if isinstance(slot, Box) else slot[1]) == column
        ]
        for row, slot in enumerate(sorted(here, key=compute_preferred_row)):
            places[slot] = column, row - (len(here) - 1) / 2
    return places
