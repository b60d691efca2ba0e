"""`/events`: those of the swarm, from the node, merged with those of the node's containers."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from contextlib import aclosing
from typing import Any

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json, enum_name
from simswarm.docker.client.filters import Filters, Test, has_label, select
from simswarm.runner.serve.daemons import event_json
from simswarm.runner.serve.request import ApiRequest, Routes
from simswarm.runner.serve.streams import Chunks, Stream, json_line
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.wire.watch import FollowEvents, SwarmEvent


def _is_about(event: Mapping[str, Any], value: str) -> bool:
    actor = event["Actor"]
    return any(
        name.startswith(value) for name in (actor["ID"], actor["Attributes"].get("name", ""))
    )


_FILTERS: Mapping[str, Test] = {
    "type": lambda event, value: event["Type"] == value,
    "event": lambda event, value: event["Action"] == value,
    "scope": lambda event, value: event["scope"] == value,
    "label": lambda event, value: has_label(event["Actor"]["Attributes"], value),
    "image": lambda event, value: f"{event.get('from')}:".startswith((f"{value}:", f"{value}@")),
    **dict.fromkeys(("node", "service", "secret", "config", "network"), _is_about),
    **dict.fromkeys(("container", "volume", "plugin", "daemon"), _is_about),
}


async def _events(request: ApiRequest) -> Response:
    period = FollowEvents(request.instant("since"), request.instant("until"))
    if period.until is not None and period.until < (period.since or 0):
        since, until = request.query("since"), request.query("until")
        raise ApiError(400, f"`since` time ({since}) cannot be after `until` time ({until})")
    filters = tuple(pair for pair in request.filters(None) if pair[0] in _FILTERS)
    return Stream(_merge(request, period, filters), "application/json")


def _swarm_event_json(event: SwarmEvent) -> Json:
    kind, attributes = event.kind.lower(), dict(event.attributes)
    return event_json(kind, enum_name(event.action), event.id, attributes, "swarm", event.at)


async def _merge(request: ApiRequest, period: FollowEvents, filters: Filters) -> Chunks:
    """Yield the events of a period, which is in the timestamps that clients see."""
    daemon, node = request.daemon, request.node
    serial, commits = (daemon.serial, node.events.commits) if period == FollowEvents() else (0, 0)
    times = range(period.since or 0, 2**64 if period.until is None else period.until + 1)

    def read() -> Iterator[Json | None]:
        nonlocal serial, commits
        new = [_swarm_event_json(event) for event in node.events.after(commits)]
        new += [event for number, event in daemon.events if number > serial]
        serial, commits = daemon.serial, node.events.commits
        for event in sorted(select(new, filters, _FILTERS), key=lambda event: event["timeNano"]):
            if (at := request.shown(event["timeNano"])) in times:
                yield {**event, "time": at // SECOND, "timeNano": at}
        if time.time_ns() >= times.stop or request.host.node is not node:
            yield None

    async with aclosing(request.session.watch(read, is_endless=period.until is None)) as events:
        async for event in events:
            if event is None:
                return
            yield json_line(event)


ROUTES: Routes = {"GET /events": _events}
