"""Applies `--filter KEY=VALUE` to lists of services, nodes, tasks, networks, secrets and configs.

An object must match every key. If a key is repeated, one of its values must match; for labels, all
must. Ids and names match by prefix, except the names of networks.

Source: moby daemon/cluster/filters.go, and recordings of a real swarm.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TypeAlias

from simswarm.docker.api.event_json import has_label
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.model.objects import STATE_NAMES

Filters: TypeAlias = tuple[tuple[str, str], ...]
FilterPredicate: TypeAlias = Callable[[JsonMapping, str], bool]


class BadFilter(Refusal):
    """The error for a filter with an unknown key or an invalid value."""

    def __init__(self, message: str) -> None:
        super().__init__(FROM_DAEMON + message)


def _make_choice_filter(
    key: str, known: Sequence[str], read: Callable[[JsonMapping], str]
) -> FilterPredicate:
    """Make a case-insensitive filter that raises `BadFilter` for a value that is not in `known`."""

    def test(item: JsonMapping, value: str) -> bool:
        if value.lower() not in known:
            raise BadFilter(f"Invalid {key} filter: '{value}'")
        return read(item) == value.lower()

    return test


def _has_swarm_label(labels: Mapping[str, str], value: str) -> bool:
    """Return True if `labels` match a label filter, by the rules of swarm managers.

    The filter `KEY=` matches any value of the label.
    """
    key, _, wanted = value.partition("=")
    return has_label(labels, value if wanted else key)


def _matches_id(item: JsonMapping, value: str) -> bool:
    return str(item["ID"]).startswith(value)


def _matches_name(item: JsonMapping, value: str) -> bool:
    return str(item["Spec"]["Name"]).startswith(value)


def _matches_name_ignoring_case(item: JsonMapping, value: str) -> bool:
    return str(item["Spec"]["Name"]).lower().startswith(value.lower())


def _matches_label(item: JsonMapping, value: str) -> bool:
    return _has_swarm_label(item["Spec"]["Labels"], value)


def _matches_mode(item: JsonMapping, value: str) -> bool:
    words = {"Replicated": "replicated", "Global": "global"}
    jobs = {"ReplicatedJob": "replicated-job", "GlobalJob": "global-job"}
    return {**words, **jobs}[next(iter(item["Spec"]["Mode"]))] == value


def _matches_hostname(item: JsonMapping, value: str) -> bool:
    return str(item["Description"].get("Hostname", "")).startswith(value)


def _matches_type(item: JsonMapping, value: str) -> bool:
    if value not in ("custom", "builtin"):
        raise BadFilter(f"invalid filter: 'type'='{value}'")
    return value == "custom"


def _matches_dangling(item: JsonMapping, value: str) -> bool:
    """Apply the `dangling` filter, for which every swarm network counts as unused."""
    if value not in ("1", "0", "true", "false"):
        known = 'must be "true" (or "1"), or "false" (or "0")'
        raise BadFilter(f"invalid value for filter 'dangling', {known}")
    return value in ("1", "true")


def _matches_network_name(item: JsonMapping, value: str) -> bool:
    """Return True if `value` is the full name of a swarm network.

    The ingress network is also a local network, so any substring of its name matches.
    """
    return bool(value == item["Name"] or (item["Ingress"] and value in item["Name"]))


def _matches_service(item: JsonMapping, value: str) -> bool:
    return value in (item["ServiceID"], str(item["Name"]).partition(".")[0])


SERVICES: Mapping[str, FilterPredicate] = {
    "id": _matches_id,
    "name": _matches_name,
    "label": _matches_label,
    "mode": _matches_mode,
}
NODES: Mapping[str, FilterPredicate] = {
    "id": _matches_id,
    "name": _matches_hostname,
    "label": lambda item, value: _has_swarm_label(
        item["Description"].get("Engine", {}).get("Labels", {}), value
    ),
    "node.label": _matches_label,
    "role": _make_choice_filter("role", ("worker", "manager"), lambda item: item["Spec"]["Role"]),
    "membership": _make_choice_filter(
        "membership", ("accepted", "pending"), lambda item: "accepted"
    ),
}
SECRETS_AND_CONFIGS: Mapping[str, FilterPredicate] = {
    "id": _matches_id,
    "name": _matches_name_ignoring_case,
    "label": _matches_label,
}
TASKS: Mapping[str, FilterPredicate] = {
    "id": _matches_id,
    "name": lambda item, value: str(item["Name"]).startswith(value),
    "node": lambda item, value: item.get("NodeID") == value,
    "service": _matches_service,
    "label": lambda item, value: _has_swarm_label(item["ServiceLabels"], value),
    "desired-state": _make_choice_filter(
        "desired-state", tuple(STATE_NAMES.values()), lambda item: item["DesiredState"]
    ),
}
NETWORKS: Mapping[str, FilterPredicate] = {
    "id": lambda item, value: str(item["Id"]).startswith(value),
    "name": _matches_network_name,
    "label": lambda item, value: has_label(item["Labels"] or {}, value),
    "driver": lambda item, value: item["Driver"] == value,
    "scope": lambda item, value: item["Scope"] == value,
    "type": _matches_type,
    "dangling": _matches_dangling,
}
_ALL_OF = ("label", "label!", "node.label")
"""The filter keys for which every value must match, not just one."""


def apply_filters(
    items: Sequence[JsonMapping], filters: Filters, predicates: Mapping[str, FilterPredicate]
) -> list[JsonMapping]:
    """Return the items that pass all filters.

    Raises:
        BadFilter: A filter has an unknown key or an invalid value.
    """
    by_key: dict[str, list[str]] = {}
    for key, value in filters:
        if key not in predicates:
            raise BadFilter(f"Invalid filter '{key}'")
        by_key.setdefault(key, []).append(value)
    selected = []
    for item in items:
        passes = [
            (all if key in _ALL_OF else any)([predicates[key](item, value) for value in values])
            for key, values in by_key.items()
        ]
        if all(passes):
            selected.append(item)
    return selected
