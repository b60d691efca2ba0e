"""Applies `--filter KEY=VALUE` to lists of services, nodes, tasks, networks, secrets and configs.

An object must match every key. If a key is repeated, one of its values must match; for labels, all
must. Ids and names match by prefix, except the names of networks.

Source: moby daemon/cluster/filters.go, and recordings of a real swarm.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias

from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.swarm.model.objects import STATE_NAMES

Json: TypeAlias = Mapping[str, Any]
Filters: TypeAlias = tuple[tuple[str, str], ...]
Test: TypeAlias = Callable[[Json, str], bool]


class BadFilter(Refusal):
    """The engine refuses a filter."""

    def __init__(self, message: str) -> None:
        super().__init__(FROM_DAEMON + message)


def _one_of(key: str, known: Sequence[str], read: Callable[[Json], str]) -> Test:
    """Make a case-insensitive filter that raises `BadFilter` for a value that is not in `known`."""

    def test(item: Json, value: str) -> bool:
        if value.lower() not in known:
            raise BadFilter(f"Invalid {key} filter: '{value}'")
        return read(item) == value.lower()

    return test


def has_label(labels: Mapping[str, str], value: str) -> bool:
    """Return True if a label matches `KEY` or `KEY=VALUE`."""
    key, equals, wanted = value.partition("=")
    return key in labels and (not equals or labels[key] == wanted)


def _has_swarm_label(labels: Mapping[str, str], value: str) -> bool:
    """Match a label as a manager does: `KEY=` accepts any value."""
    key, _, wanted = value.partition("=")
    return has_label(labels, value if wanted else key)


def _id(item: Json, value: str) -> bool:
    return str(item["ID"]).startswith(value)


def _name(item: Json, value: str) -> bool:
    return str(item["Spec"]["Name"]).startswith(value)


def _name_in_any_case(item: Json, value: str) -> bool:
    return str(item["Spec"]["Name"]).lower().startswith(value.lower())


def _label(item: Json, value: str) -> bool:
    return _has_swarm_label(item["Spec"]["Labels"], value)


def _mode(item: Json, value: str) -> bool:
    words = {"Replicated": "replicated", "Global": "global"}
    jobs = {"ReplicatedJob": "replicated-job", "GlobalJob": "global-job"}
    return {**words, **jobs}[next(iter(item["Spec"]["Mode"]))] == value


def _hostname(item: Json, value: str) -> bool:
    return str(item["Description"].get("Hostname", "")).startswith(value)


def _type(item: Json, value: str) -> bool:
    if value not in ("custom", "builtin"):
        raise BadFilter(f"invalid filter: 'type'='{value}'")
    return value == "custom"


def _dangling(item: Json, value: str) -> bool:
    """Treat every swarm network as dangling, because the node doesn't know what uses it."""
    if value not in ("1", "0", "true", "false"):
        known = 'must be "true" (or "1"), or "false" (or "0")'
        raise BadFilter(f"invalid value for filter 'dangling', {known}")
    return value in ("1", "true")


def _network_name(item: Json, value: str) -> bool:
    """Match a swarm network by its whole name. The ingress network is also a local network, so any
    part of its name matches."""
    return bool(value == item["Name"] or (item["Ingress"] and value in item["Name"]))


def _service(item: Json, value: str) -> bool:
    return value in (item["ServiceID"], str(item["Name"]).partition(".")[0])


SERVICES: Mapping[str, Test] = {"id": _id, "name": _name, "label": _label, "mode": _mode}
NODES: Mapping[str, Test] = {
    "id": _id,
    "name": _hostname,
    "label": lambda item, value: _has_swarm_label(
        item["Description"].get("Engine", {}).get("Labels", {}), value
    ),
    "node.label": _label,
    "role": _one_of("role", ("worker", "manager"), lambda item: item["Spec"]["Role"]),
    "membership": _one_of("membership", ("accepted", "pending"), lambda item: "accepted"),
}
SECRETS_AND_CONFIGS: Mapping[str, Test] = {"id": _id, "name": _name_in_any_case, "label": _label}
TASKS: Mapping[str, Test] = {
    "id": _id,
    "name": lambda item, value: str(item["Name"]).startswith(value),
    "node": lambda item, value: item.get("NodeID") == value,
    "service": _service,
    "label": lambda item, value: _has_swarm_label(item["ServiceLabels"], value),
    "desired-state": _one_of(
        "desired-state", tuple(STATE_NAMES.values()), lambda item: item["DesiredState"]
    ),
}
NETWORKS: Mapping[str, Test] = {
    "id": lambda item, value: str(item["Id"]).startswith(value),
    "name": _network_name,
    "label": lambda item, value: has_label(item["Labels"] or {}, value),
    "driver": lambda item, value: item["Driver"] == value,
    "scope": lambda item, value: item["Scope"] == value,
    "type": _type,
    "dangling": _dangling,
}
_ALL_OF = ("label", "label!", "node.label")
"""Keys whose values must all match."""


def select(items: Sequence[Json], filters: Filters, known: Mapping[str, Test]) -> list[Json]:
    """Return the items that pass all filters.

    Raises:
        BadFilter: an unknown filter, or a wrong value.
    """
    by_key: dict[str, list[str]] = {}
    for key, value in filters:
        if key not in known:
            raise BadFilter(f"Invalid filter '{key}'")
        by_key.setdefault(key, []).append(value)
    found = []
    for item in items:
        passes = [
            (all if key in _ALL_OF else any)([known[key](item, value) for value in values])
            for key, values in by_key.items()
        ]
        if all(passes):
            found.append(item)
    return found
