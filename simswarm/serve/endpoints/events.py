"""Serve `/events` by merging the swarm's events with the node's local Docker events."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import aclosing

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.event_json import matches_filters, swarm_event_to_json
from simswarm.docker.api.versions import EVENT, drop_fields_not_in_version
from simswarm.docker.client.filters import Filters
from simswarm.serve.request import ApiRequest, Routes
from simswarm.serve.streams import Chunks, Stream, encode_json_line
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.wire.events import FollowEvents


async def _get_events(request: ApiRequest) -> Response:
    period = FollowEvents(request.parse_timestamp("since"), request.parse_timestamp("until"))
    if period.until is not None and period.until < (period.since or 0):
        since = request.query("since")
        until = request.query("until")
        raise ApiError(400, f"`since` time ({since}) cannot be after `until` time ({until})")
    filters = request.filters(None)
    return Stream(_stream_events(request, period, filters), "application/json")


def _update_all_health_probes(request: ApiRequest) -> None:
    if request.host.node is not None:
        for container in request.daemon.containers.values():
            request.daemon.update_probes(request.host, container, request.now)


async def _stream_events(request: ApiRequest, period: FollowEvents, filters: Filters) -> Chunks:
    """Yield the swarm and local events in `period`, which is given in client timestamps."""
    daemon = request.daemon
    node = request.node
    _update_all_health_probes(request)
    serial, commits = (daemon.serial, node.events.commits) if period == FollowEvents() else (0, 0)
    times = range(period.since or 0, 2**64 if period.until is None else period.until + 1)

    def read() -> Iterator[JsonObject | None]:
        nonlocal serial, commits
        _update_all_health_probes(request)
        local = [pair for pair in (*daemon.events, *daemon.probe_events) if pair[0] > serial]
        new = [swarm_event_to_json(event) for event in node.events.list_events_after(commits)]
        new += [event for _, event in sorted(local)]
        serial = daemon.serial
        commits = node.events.commits
        for event in sorted(new, key=lambda event: event["timeNano"]):
            at = request.to_client_time(event["timeNano"])
            if at in times and matches_filters(event, filters):
                yield {**event, "time": at // SECOND, "timeNano": at}
        if time.time_ns() >= times.stop or request.host.node is not node:
            yield None

    async with aclosing(request.session.watch(read, is_endless=period.until is None)) as events:
        async for event in events:
            if event is None:
                return
            yield encode_json_line(drop_fields_not_in_version(event, EVENT, request.api))


ROUTES: Routes = {"GET /events": _get_events}
