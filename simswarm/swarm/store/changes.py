"""Changes to stored objects: in log entries, and as watchers get them after the commit.

In the log: `Put` and `Remove`. To watchers: `Created`, `Updated` (with the old object), `Deleted`.
"""

from __future__ import annotations

from typing import Literal

from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import StoredObject

KindName = Literal[
    "Cluster",
    "Config",
    "Extension",
    "Network",
    "Node",
    "Resource",
    "Secret",
    "Service",
    "Task",
    "Volume",
]
"""The name of a kind of object. A log entry with any other name can't be decoded."""


class Put(Value, frozen=True, tag=1):
    """Create or replace an object."""

    object: StoredObject


class Remove(Value, frozen=True, tag=2):
    """Delete the object of this kind and id."""

    kind: KindName
    id: str


ObjectChange = Put | Remove


class Created(Value, frozen=True, tag="created"):
    """An object was created."""

    object: StoredObject


class Updated(Value, frozen=True, tag="updated"):
    """An object was changed from `old` to `object`."""

    object: StoredObject
    old: StoredObject


class Deleted(Value, frozen=True, tag="deleted"):
    """An object was deleted; `object` is its last state."""

    object: StoredObject


Change = Created | Updated | Deleted
