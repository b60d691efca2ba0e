"""`/events`: those of the swarm, from the node, merged with those of the node's containers."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import aclosing
from typing import Any

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json, enum_name
from simswarm.docker.client.filters import Filters, Test, has_label, select
from simswarm.runner.serve.daemons import event_json
from simswarm.runner.serve.request import ApiRequest, Routes
from simswarm.runner.serve.session import BACKLOG_LIMIT
from simswarm.runner.serve.streams import POLL_SECONDS, Chunks, Stream, json_line
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.wire.watch import EventBatch, FollowEvents


def _is_about(event: Mapping[str, Any], value: str) -> bool:
    actor = event["Actor"]
    return any(
        name.startswith(value) for name in (actor["ID"], actor["Attributes"].get("name", ""))
    )


def _is_of_image(event: Mapping[str, Any], value: str) -> bool:
    actor = event["Actor"]
    name = actor["Attributes"].get("name" if event["Type"] == "image" else "image", "")
    return any(f"{one}:".startswith((f"{value}:", f"{value}@")) for one in (actor["ID"], name))


_FILTERS: Mapping[str, Test] = {
    "type": lambda event, value: event["Type"] == value,
    "event": lambda event, value: event["Action"] == value,
    "scope": lambda event, value: event["scope"] == value,
    "label": lambda event, value: has_label(event["Actor"]["Attributes"], value),
    "image": _is_of_image,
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


async def _collect(request: ApiRequest, period: FollowEvents, events: list[Json]) -> None:
    """Append the swarm's events to a list until the period ends or the node goes down."""
    parts = request.session.follow(
        request.name, period, request.text, is_endless=period.until is None
    )
    async with aclosing(parts):
        async for part in parts:
            if not isinstance(part, EventBatch):
                return
            for event in part.events:
                kind, attributes = event.kind.lower(), dict(event.attributes)
                events.append(
                    event_json(
                        kind, enum_name(event.action), event.id, attributes, "swarm", event.at
                    )
                )
            del events[BACKLOG_LIMIT:]
            if part.last:
                return


async def _merge(request: ApiRequest, period: FollowEvents, filters: Filters) -> Chunks:
    daemon, pending = request.daemon, list[Json]()
    seen = daemon.serial if period == FollowEvents() else 0
    times = range(period.since or 0, 2**64 if period.until is None else period.until + 1)
    collector = asyncio.create_task(_collect(request, period, pending))
    try:
        while True:
            is_over, _ = await asyncio.wait([collector], timeout=POLL_SECONDS)
            pending += [
                event
                for serial, event in daemon.events
                if serial > seen and event["timeNano"] in times
            ]
            events = sorted(select(pending, filters, _FILTERS), key=lambda event: event["timeNano"])
            seen, shift = daemon.serial, request.session.shift()
            pending.clear()
            for event in events:
                at = event["timeNano"] + shift
                yield json_line({**event, "time": at // SECOND, "timeNano": at})
            if is_over:
                collector.result()
                return
    finally:
        collector.cancel()


ROUTES: Routes = {"GET /events": _events}
