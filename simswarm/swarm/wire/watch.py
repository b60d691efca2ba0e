"""Messages to follow committed changes of the swarm's objects, and `docker events`.

    client ──Watch──────────> any manager, which responds from its own tables
    client <──WatchMessage── … the first one is empty and confirms the watch; then one for each
                               commit with a matching change

Any node reports the events that it has seen.

Source: swarmkit api/watch.proto; moby api/types/events. Swarm's filters by slot, desired state,
membership and the objects that a service refers to are missing here.

The engine's local events, such as container events, are not included.
"""

from __future__ import annotations

from enum import IntEnum

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Labels, Value
from simswarm.swarm.model.objects import StoredObject
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.store.changes import KindName


class WatchAction(IntEnum):
    """The kind of change of an object."""

    CREATE = 1
    UPDATE = 2
    REMOVE = 4


EVERY_ACTION = tuple(WatchAction)


class WatchEntry(Value, frozen=True):
    """A filter for changes of one kind of object.

    An empty field matches everything. All fields must match, each with one of its values.
    """

    kind: KindName
    actions: tuple[WatchAction, ...] = EVERY_ACTION
    ids: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    """Prefixes of ids."""
    names: tuple[str, ...] = ()
    name_prefixes: tuple[str, ...] = ()
    service_ids: tuple[str, ...] = ()
    """Service ids; applies only to tasks."""
    node_ids: tuple[str, ...] = ()
    """Node ids; applies only to tasks."""
    roles: tuple[NodeRole, ...] = ()
    """Roles; applies only to nodes."""


class Watch(Value, frozen=True, tag=54):
    """A subscription to the store changes that match any of the filters in `entries`.

    The response is a stream of `WatchMessage`.
    """

    entries: tuple[WatchEntry, ...]
    resume_from: int | None = None
    """Begin with the changes after this version, as far as the log still has them."""
    old_objects: bool = False
    """Include the previous version of updated objects; not for changes from before the watch."""


class WatchEvent(Value, frozen=True):
    """A committed change to one object, as reported to a watch."""

    action: WatchAction
    kind: KindName
    id: str
    object: StoredObject | None
    """The object after the change, or before its removal. None for a past removal with unknown
    content.
    """
    old: StoredObject | None = None


class WatchMessage(Value, frozen=True, tag=74):
    """The matching changes of one commit, and the version to resume from."""

    events: tuple[WatchEvent, ...] = ()
    version: int = 0


class SwarmEvent(Value, frozen=True):
    """An event about one swarm object, as shown by `docker events`."""

    at: Instant
    """Wall clock of the manager that wrote the change; for removals, of the node that reports
    it.
    """
    kind: KindName
    action: WatchAction
    id: str
    attributes: Labels
    """The object's name, and the changes of an update."""


class FollowEvents(Value, frozen=True, tag=55):
    """Subscribe to events. Response: many `EventBatch`."""

    since: Instant | None = None
    """Begin with the buffered events from this time on."""
    until: Instant | None = None
    """End at this time of the node's wall clock; None: never."""


class EventBatch(Value, frozen=True, tag=98):
    """A batch of `docker events` events, in the order in which the node observed them.

    `last` is True for the final batch.
    """

    events: tuple[SwarmEvent, ...] = ()
    last: bool = False
