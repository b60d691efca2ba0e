"""The engine's events as JSON, and their filters.

The filters are as lenient as the engine's: a key that it doesn't know lets everything pass, and
`node=web` finds any object of that name.

Source: moby daemon/events/filter.go, api/types/events.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from simswarm.docker.api.object_json import Json, enum_name, omit_empty
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.wire.watch import SwarmEvent

_NAMED = (
    *("container", "plugin", "volume", "network", "daemon"),
    *("node", "service", "secret", "config"),
)
"""Filters by the beginning of an object's name or id."""
_WITH_DETAIL = frozenset(("health_status", "exec_create", "exec_start"))
"""Actions that continue with a colon. One of them makes all values of `event` prefixes."""


def event_json(kind: str, action: str, id: str, attributes: Json, scope: str, at: Instant) -> Json:
    """Return an entry of `GET /events`."""
    old_fields = {"status": action, "id": id, "from": attributes.get("image", "")}
    return {
        **(omit_empty(**old_fields) if kind in ("container", "image") else {}),
        "Type": kind,
        "Action": action,
        "Actor": {"ID": id, "Attributes": attributes},
        "scope": scope,
        "time": at // SECOND,
        "timeNano": at,
    }


def swarm_event_json(event: SwarmEvent) -> Json:
    """Convert a change of one of the swarm's objects."""
    kind, attributes = event.kind.lower(), dict(event.attributes)
    return event_json(kind, enum_name(event.action), event.id, attributes, "swarm", event.at)


def passes(event: Json, filters: Sequence[tuple[str, str]]) -> bool:
    """Return True if an event has all the labels, and one of the values of each other key."""
    wanted: dict[str, list[str]] = {}
    for key, value in filters:
        wanted.setdefault(key, []).append(value)
    return all(_passes(event, key, tuple(values)) for key, values in wanted.items())


def _passes(event: Json, key: str, values: tuple[str, ...]) -> bool:
    id, attributes = event["Actor"]["ID"], event["Actor"]["Attributes"]
    if key in _NAMED:
        return any(name.startswith(values) for name in (id, attributes.get("name", "")))
    match key:
        case "type":
            return event["Type"] in values
        case "event" if _WITH_DETAIL.intersection(values):
            return bool(event["Action"].startswith(values))
        case "event":
            return event["Action"] in values
        case "scope":
            return event["scope"] in values
        case "label":
            return all(_has(attributes, value) for value in values)
        case "image":
            image = attributes.get("name" if event["Type"] == "image" else "image", "")
            return any(name in values or _repository(name) in values for name in (id, image))
    return True


def _has(attributes: Mapping[str, str], wanted: str) -> bool:
    key, equals, value = wanted.partition("=")
    return key in attributes and (not equals or attributes[key] == value)


def _repository(image: str) -> str:
    return re.sub(r"^docker\.io/(library/)?|(:[^:/@]+)?(@.*)?$", "", image)
