"""The types that describe changes to stored objects, in log entries and in watch notifications.

Log entries contain `Put` and `Remove`. Watchers receive `Created`, `Updated` and `Deleted`.
"""

from __future__ import annotations

from typing import Literal

from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import StoredObject

KindName = Literal[
    "Cluster",
    "Config",
    "Network",
    "Node",
    "Secret",
    "Service",
    "Task",
    "Volume",
]
"""The name of a kind of object. A log entry with any other name can't be decoded."""


class Put(Value, frozen=True, tag=1):
    """A replicated change that creates `object`, or replaces the object with the same id."""

    object: StoredObject


class Remove(Value, frozen=True, tag=2):
    """A replicated change that deletes an object.

    Attributes:
        kind: The name of the object's class, such as `"Task"`.
        id: The object's id.
    """

    kind: KindName
    id: str


ObjectChange = Put | Remove


class Created(Value, frozen=True, tag="created"):
    """A notification to watchers that `object` was created."""

    object: StoredObject


class Updated(Value, frozen=True, tag="updated"):
    """A notification to watchers that an object was changed from `old` to `object`."""

    object: StoredObject
    old: StoredObject


class Deleted(Value, frozen=True, tag="deleted"):
    """A notification to watchers that an object was deleted; `object` is its last state."""

    object: StoredObject


Change = Created | Updated | Deleted
