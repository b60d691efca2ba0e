"""Messages to follow committed changes of the swarm's objects, and `docker events`.

    client ──Watch──────────> any manager, which answers from its own tables
    client <──WatchMessage── … the first one is empty and confirms the watch; then one for each
                               commit with a matching change

Any node reports the events that it has seen.

Source: swarmkit api/watch.proto; moby api/types/events. Swarm's filters by slot, desired state,
membership and the objects that a service refers to are missing here.
Not here: local events of the engine, such as those of containers.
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
    """For tasks."""
    node_ids: tuple[str, ...] = ()
    """For tasks."""
    roles: tuple[NodeRole, ...] = ()
    """For nodes."""


class Watch(Value, frozen=True, tag=54):
    """Follow the changes that match any of the entries. Answer: many `WatchMessage`."""

    entries: tuple[WatchEntry, ...]
    resume_from: int | None = None
    """Begin with the changes after this version, as far as the log still has them."""
    old_objects: bool = False
    """Include the previous version of updated objects; not for changes from before the watch."""


class WatchEvent(Value, frozen=True):
    """One change."""

    action: WatchAction
    kind: KindName
    id: str
    object: StoredObject | None
    """The object after the change, or before its removal. None: removed in the past, content
    unknown.
    """
    old: StoredObject | None = None


class WatchMessage(Value, frozen=True, tag=74):
    """The matching changes of one commit, and the version to resume from."""

    events: tuple[WatchEvent, ...] = ()
    version: int = 0


class SwarmEvent(Value, frozen=True):
    """An event of one object."""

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
    """Subscribe to events. Answer: many `EventBatch`."""

    since: Instant | None = None
    """Begin with the remembered events from this time on."""
    until: Instant | None = None
    """End at this time of the node's wall clock; None: never."""


class EventBatch(Value, frozen=True, tag=98):
    """Events in the order in which the node learned of them. `last`: no more will follow."""

    events: tuple[SwarmEvent, ...] = ()
    last: bool = False
