"""Serializes Docker Engine events to JSON, and applies event filters.

The filters are as lenient as the engine's: an unknown filter key matches every event, and
`node=web` matches an object of any type with that name.

Source: moby daemon/events/filter.go, api/types/events.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from simswarm.docker.api.object_json import enum_name, omit_empty
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.wire.events import SwarmEvent

_NAME_FILTERS = (
    "container", "plugin", "volume", "network", "daemon",
    "node", "service", "secret", "config",
)  # fmt: skip
"""The filter keys that match a prefix of an object's name or ID."""
_ACTIONS_WITH_DETAILS = frozenset(("health_status", "exec_create", "exec_start"))
"""The event actions whose name is followed by a colon and further details.

If an `event` filter includes any of these actions, all of its values are matched as prefixes.
"""


def build_event_json(
    kind: str, action: str, id: str, attributes: JsonObject, scope: str, at: Instant
) -> JsonObject:
    """Build the JSON object of one event in the response to `GET /events`."""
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


def swarm_event_to_json(event: SwarmEvent) -> JsonObject:
    """Convert a change to a swarm object to an entry of `GET /events`."""
    kind = event.kind.lower()
    attributes = dict(event.attributes)
    return build_event_json(kind, enum_name(event.action), event.id, attributes, "swarm", event.at)


def matches_filters(event: JsonObject, filters: Sequence[tuple[str, str]]) -> bool:
    """Return True if a Docker event passes the filters.

    All `label` filters must match. For every other filter key, at least one of the values must
    match.
    """
    values_by_key: dict[str, list[str]] = {}
    for key, value in filters:
        values_by_key.setdefault(key, []).append(value)
    return all(_matches_filter(event, key, tuple(values)) for key, values in values_by_key.items())


def _matches_filter(event: JsonObject, key: str, values: tuple[str, ...]) -> bool:
    id = event["Actor"]["ID"]
    attributes = event["Actor"]["Attributes"]
    if key in _NAME_FILTERS:
        return any(name.startswith(values) for name in (id, attributes.get("name", "")))
    match key:
        case "type":
            return event["Type"] in values
        case "event" if _ACTIONS_WITH_DETAILS.intersection(values):
            return bool(event["Action"].startswith(values))
        case "event":
            return event["Action"] in values
        case "scope":
            return event["scope"] in values
        case "label":
            return all(has_label(attributes, value) for value in values)
        case "image":
            image = attributes.get("name" if event["Type"] == "image" else "image", "")
            return any(
                name in values or _extract_repository(name) in values for name in (id, image)
            )
    return True


def has_label(labels: Mapping[str, str], label_filter: str) -> bool:
    """Return True if a label matches `KEY` or `KEY=VALUE`."""
    key, equals, value = label_filter.partition("=")
    return key in labels and (not equals or labels[key] == value)


def _extract_repository(image: str) -> str:
    return re.sub(r"^docker\.io/(library/)?|(:[^:/@]+)?(@.*)?$", "", image)
