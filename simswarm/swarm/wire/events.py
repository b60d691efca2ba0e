"""The messages of `docker events`: any node reports the events that it has seen.

Source: moby api/types/events. The engine's local events, such as container events, are not
included.
"""

from __future__ import annotations

from enum import IntEnum

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Labels, Value
from simswarm.swarm.store.changes import KindName


class EventAction(IntEnum):
    """The kind of change of an object."""

    CREATE = 1
    UPDATE = 2
    REMOVE = 4


class SwarmEvent(Value, frozen=True):
    """An event about one swarm object, as shown by `docker events`."""

    at: Instant
    """Wall clock of the manager that wrote the change; for removals, of the node that reports
    it.
    """
    kind: KindName
    action: EventAction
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
