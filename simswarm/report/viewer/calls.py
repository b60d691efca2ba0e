"""Lays out which service calls which, and finds the edge that is broken at each moment.

Clients are in the first column, and a service is to the right of all that call it. An edge that
passes a column has a row of its own there, so that it crosses no box.

Not here: inferring calls (`scenario/inference.py`), drawing them (`page.js`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from statistics import mean
from typing import Literal, NamedTuple, TypeAlias

from simswarm.report.viewer.tracks import Track, milliseconds
from simswarm.scenario.inference import flow_targets, infer, path_between
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import flow_names
from simswarm.scenario.services import Services
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import TraceRecord


class Box(NamedTuple):
    """A service, or the clients of a flow."""

    name: str
    is_flow: bool = False


class Edge(NamedTuple):
    """Requests from one box to another."""

    caller: Box
    callee: Box
    kind: Literal["call", "optional", "needs"] = "call"
    inferred: bool = False


class Break(NamedTuple):
    """The edge at which a flow's requests fail."""

    caller: Box
    callee: Box
    flow: str
    cause: str


Slot: TypeAlias = Box | tuple[int, int]
"""A row of a column: a box, or the number of an edge that passes, with that column."""


def call_graph(scenario: Scenario, records: Iterable[TraceRecord]) -> dict[str, object] | None:
    """Return the data from which a page draws the calls; None if there are none.

    A place is a column and a row; rows are centred on 0. Edges name boxes by their positions, and
    have the places that they pass. `breaks` has a track for each broken edge of each outage.
    """
    tracks = _breaks(records)
    known: dict[tuple[Box, Box], Edge] = {}
    seen = [Edge(one.caller, one.callee) for track in tracks for _, one in track if one]
    for edge in (*_edges(scenario), *seen):
        known.setdefault((edge.caller, edge.callee), edge)
    if not known:
        return None
    edges, numbers = list(known.values()), {pair: number for number, pair in enumerate(known)}
    columns = _columns(edges)
    paths: list[list[Slot]] = [
        [
            edge.caller,
            *((number, passed) for passed in range(columns[edge.caller] + 1, columns[edge.callee])),
            edge.callee,
        ]
        for number, edge in enumerate(edges)
    ]
    places, boxes = _places(paths, columns), list(columns)
    return {
        "boxes": [box._asdict() | {"place": places[box]} for box in boxes],
        "edges": [
            edge._asdict()
            | {"caller": boxes.index(edge.caller), "callee": boxes.index(edge.callee)}
            | {"passes": [places[slot] for slot in path[1:-1]]}
            for edge, path in zip(edges, paths, strict=True)
        ],
        "breaks": [
            [
                [t, one and [numbers[one.caller, one.callee], one.flow, one.cause]]
                for t, one in track
            ]
            for track in tracks
        ],
    }


def _edges(scenario: Scenario) -> Iterator[Edge]:
    """Yield the edges of flows and proxies, then calls, then what services need."""
    if not (scenario.traffic or scenario.applications):
        return
    inferred, services = infer(scenario), Services(scenario)
    names = flow_names(scenario.traffic)
    for name, written, flow in zip(names, scenario.traffic, inferred.flows, strict=True):
        caller = Box(name, is_flow=True)
        is_inferred = flow.through is not None and written.through is None
        if flow.through is not None:
            yield Edge(caller, Box(flow.through), inferred=is_inferred)
            caller = Box(flow.through)
        for target in flow_targets(flow, services):
            yield Edge(caller, Box(target.name), inferred=is_inferred)
    guessed = {guess.key for guess in inferred.guesses}
    for name, application in inferred.applications.items():
        is_inferred = f"applications.{name}.calls" in guessed
        for call in application.calls or ():
            for callee in (one for host in call.names for one in services.meant(host)):
                kind: Literal["optional", "call"] = "optional" if call.optional else "call"
                yield Edge(Box(name), Box(callee.name), kind, is_inferred)
    for name, application in inferred.applications.items():
        for needed in application.needs:
            yield from (Edge(Box(name), Box(one.name), "needs") for one in services.meant(needed))


def _breaks(records: Iterable[TraceRecord]) -> list[Track[Break]]:
    """Return a track for each edge at which requests failed in an outage."""
    tracks: list[Track[Break]] = []
    broken: defaultdict[str, dict[tuple[Box, Box], Track[Break]]] = defaultdict(dict)
    last_failed: dict[tuple[str, Box, Box], int] = {}

    def end_outage(flow: str, end: int | None) -> None:
        """End each edge with its last failure, but the one that failed last with the outage."""
        edges = broken.pop(flow, {})
        ends = {edge: last_failed.get((flow, *edge), 0) for edge in edges}
        for edge, track in edges.items():
            until = end if ends[edge] == max(ends.values()) else ends[edge]
            if until is not None:  # even a single failure has a moment at which it is shown
                track.append((max(until, track[0][0] + 1), None))

    for record in records:
        if record.kind not in ("traffic.state", "request.failed"):
            continue
        service = record.get("service")
        flow = record.get("flow") or service
        caller = Box(record.get("caller")) if record.get("caller") else Box(flow, is_flow=True)
        callee = Box(record.get("callee") or service)
        if record.kind == "request.failed":
            sent = milliseconds(record.t - round((record.get("duration") or 0) * SECOND))
            key = flow, caller, callee
            last_failed[key] = max(sent, last_failed.get(key, sent))
            continue
        since = milliseconds(record.t - round((record.get("age") or 0) * SECOND))
        if record.get("state") == "failing":
            cause = record.get("cause") or record.get("message")
            tracks.append([(since, Break(caller, callee, flow, cause))])
            broken[flow][caller, callee] = tracks[-1]
        else:
            end_outage(flow, since)
    for flow in list(broken):
        end_outage(flow, None)
    return tracks


def _columns(edges: Sequence[Edge]) -> dict[Box, int]:
    """Return the column of each box. An edge that would close a circle leads back."""
    columns = {box: 0 for edge in edges for box in (edge.caller, edge.callee)}
    names = {box: str(number) for number, box in enumerate(columns)}
    graph: dict[str, list[str]] = {}
    forward = []
    for edge in edges:
        if not path_between(graph, names[edge.callee], names[edge.caller]):
            graph.setdefault(names[edge.caller], []).append(names[edge.callee])
            forward.append(edge)
    while too_near := [one for one in forward if columns[one.callee] <= columns[one.caller]]:
        for edge in too_near:
            columns[edge.callee] = max(columns[edge.callee], columns[edge.caller] + 1)
    return columns


def _places(paths: Sequence[list[Slot]], columns: dict[Box, int]) -> dict[Slot, tuple[int, float]]:
    """Return the column and row of each slot: near those that lead to it, so few edges cross."""
    sources: dict[Slot, list[Slot]] = {slot: [] for path in paths for slot in path}
    for path in paths:
        for source, slot in pairwise(path):
            sources[slot].append(source)
    places: dict[Slot, tuple[int, float]] = {}

    def wanted_row(slot: Slot) -> float:
        return mean([places[source][1] for source in sources[slot] if source in places] or [0])

    for column in range(max(columns.values()) + 1):
        here = [
            one for one in sources if (columns[one] if isinstance(one, Box) else one[1]) == column
        ]
        for row, slot in enumerate(sorted(here, key=wanted_row)):
            places[slot] = column, row - (len(here) - 1) / 2
    return places
