"""`/events`: those of the swarm, from the node, merged with those of the node's containers."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import aclosing

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.event_json import passes, swarm_event_json
from simswarm.docker.api.object_json import Json
from simswarm.docker.api.versions import EVENT, in_version
from simswarm.docker.client.filters import Filters
from simswarm.serve.request import ApiRequest, Routes
from simswarm.serve.streams import Chunks, Stream, json_line
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.wire.watch import FollowEvents


async def _events(request: ApiRequest) -> Response:
    period = FollowEvents(request.instant("since"), request.instant("until"))
    if period.until is not None and period.until < (period.since or 0):
        since, until = request.query("since"), request.query("until")
        raise ApiError(400, f"`since` time ({since}) cannot be after `until` time ({until})")
    filters = request.filters(None)
    return Stream(_merge(request, period, filters), "application/json")


def _follow_probes(request: ApiRequest) -> None:
    if request.host.node is not None:
        for container in request.daemon.containers.values():
            request.daemon.follow_probes(request.host, container, request.now)


async def _merge(request: ApiRequest, period: FollowEvents, filters: Filters) -> Chunks:
    """Yield the events of a period, which is in the timestamps that clients see."""
    daemon, node = request.daemon, request.node
    _follow_probes(request)
    serial, commits = (daemon.serial, node.events.commits) if period == FollowEvents() else (0, 0)
    times = range(period.since or 0, 2**64 if period.until is None else period.until + 1)

    def read() -> Iterator[Json | None]:
        nonlocal serial, commits
        _follow_probes(request)
        local = [pair for pair in (*daemon.events, *daemon.probe_events) if pair[0] > serial]
        new = [swarm_event_json(event) for event in node.events.after(commits)]
        new += [event for _, event in sorted(local)]
        serial, commits = daemon.serial, node.events.commits
        for event in sorted(new, key=lambda event: event["timeNano"]):
            if (at := request.shown(event["timeNano"])) in times and passes(event, filters):
                yield {**event, "time": at // SECOND, "timeNano": at}
        if time.time_ns() >= times.stop or request.host.node is not node:
            yield None

    async with aclosing(request.session.watch(read, is_endless=period.until is None)) as events:
        async for event in events:
            if event is None:
                return
            yield json_line(in_version(event, EVENT, request.api))


ROUTES: Routes = {"GET /events": _events}
