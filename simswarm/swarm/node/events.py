"""The server side of `docker events`, which streams swarm events to the clients of a manager.

    manager ──commits──> history of 256 events ──events since a time──┐
               └─────────────── new events ───────────────────────────┴──> clients, until a time

Only managers have events of the swarm. The history is lost when the machine restarts.

Invariants:
    I1. A client gets every event once, in the order in which this machine learned of them.

Source: moby daemon/events.go, daemon/events/events.go, daemon/cluster/noderunner.go
(watchClusterEvents). The client filters and formats the events. The engine's own events
(of containers, images, …) are not simulated.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from enum import IntEnum
from itertools import islice

from simswarm.swarm.base.effects import Call, Outbox, TimerKey
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.values import labels
from simswarm.swarm.manager.event_feed import EventFeed
from simswarm.swarm.model.objects import Config, Network, Node, Secret, Service, Task
from simswarm.swarm.model.specs import Replicated
from simswarm.swarm.store import Change, Created, Deleted, Updated
from simswarm.swarm.store.tables import KIND_NAMES
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed
from simswarm.swarm.wire.events import EventAction, EventBatch, FollowEvents, SwarmEvent

EVENTS_OWNER = "events"
HISTORY_LIMIT = 256
"""The maximum number of past events that are retained.

Source: moby daemon/events/events.go (eventsLimit), where container events count too.
"""
WATCH_DELAY: Duration = 500 * MILLISECOND
"""Time from the start of the manager until the engine watches its store. Earlier commits cause no
events. Source: swarmkit node/node.go (initManagerConnection)."""

_KINDS = (Node, Service, Network, Secret, Config)
"""The object kinds that emit swarm events; tasks emit none."""


class EngineEvents:
    """The event history and the active subscriptions behind `docker events` on one node."""

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self._watches_from: Instant = 0
        """Commits before this time (monotonic clock) cause no events."""
        self._history: deque[tuple[Instant, Sequence[Change]]] = deque(maxlen=HISTORY_LIMIT)
        """Commits, each with the time when this node learned of it. Each has at least one event;
        events are derived only when a client asks for them."""
        self.commits = 0
        """The total number of commits that have been added to the history."""
        self._followers: dict[int, None] = {}
        """The call ids of the clients that are subscribed to new events."""

    def follow(self, feed: EventFeed) -> None:
        """Start recording the store events of this node's newly started manager."""
        self._watches_from = self._out.now.mono + WATCH_DELAY
        feed.listen(_KINDS, self.on_commit)

    def on_commit(self, changes: Sequence[Change]) -> None:
        """Store a commit in the history, and send its events to clients that follow them."""
        now = self._out.now
        if now.mono < self._watches_from:
            return
        self._history.append((now.wall, changes))
        self.commits += 1
        if self._followers:
            reply = EventBatch(_build_events(changes, now.wall))
            for call in self._followers:
                self._out.reply(call, reply, last=False)

    def accept(self, call: Call) -> None:
        """Send a client the past events, and stream new events until the requested end time."""
        try:
            request = codec.decode(call.frame)
            assert isinstance(request, FollowEvents), "expected a FollowEvents request"
        except RemoteProtocolError as error:
            self._out.reply(call.id, CallFailed(error.code, error.message))
            return
        past = self.list_past_events(request)
        if request.until is not None:
            remaining = request.until - self._out.now.wall
            if remaining < 0:
                self._out.reply(call.id, EventBatch(past, last=True))
                return
            self._out.set_timer(_make_end_timer_key(call.id), remaining)
        self._followers[call.id] = None
        self._out.reply(call.id, EventBatch(past), last=False)

    def cancel(self, call: int) -> bool:
        """Cancel a client's event subscription; return False if the call has no subscription."""
        if call not in self._followers:
            return False
        del self._followers[call]
        self._out.cancel_timer(_make_end_timer_key(call))
        return True

    def on_timer(self, key: TimerKey) -> None:
        """End a client's event stream when its requested end time (`--until`) is reached."""
        call = int(key.name)
        if call in self._followers:
            del self._followers[call]
            self._out.reply(call, EventBatch(last=True))

    def list_events_after(self, commits: int) -> list[SwarmEvent]:
        """Return the retained events that follow the first `commits` commits, oldest first."""
        skipped = max(0, len(self._history) - (self.commits - commits))
        return [
            event
            for seen_at, changes in islice(self._history, skipped, None)
            for event in _build_events(changes, seen_at)
        ]

    def list_past_events(self, request: FollowEvents) -> tuple[SwarmEvent, ...]:
        """Return the events of the requested period from the history, oldest first."""
        if request.since is None and request.until is None:
            return ()
        events: list[SwarmEvent] = []
        for event in reversed(self.list_events_after(0)[-HISTORY_LIMIT:]):
            if event.at < (request.since or 0):
                break
            if request.until is None or event.at <= request.until:
                events.append(event)
        return tuple(reversed(events))


def _make_end_timer_key(call: int) -> TimerKey:
    return TimerKey(EVENTS_OWNER, 0, str(call))


def _build_events(changes: Sequence[Change], seen_at: Instant) -> tuple[SwarmEvent, ...]:
    """Return the events of one commit, of which this node learned at the time `seen_at`."""
    return tuple(
        _build_event(change, seen_at) for change in changes if type(change.object) in _KINDS
    )


def _build_event(change: Change, seen_at: Instant) -> SwarmEvent:
    item = change.object
    assert not isinstance(item, Task), "tasks emit no events"
    attributes = {"name": item.hostname if isinstance(item, Node) else item.spec.name}
    match change:
        case Created():
            action = EventAction.CREATE
            at = item.meta.created_at
        case Updated(old=old):
            action = EventAction.UPDATE
            at = item.meta.updated_at
            if isinstance(item, Node) and isinstance(old, Node):
                attributes |= _describe_node_changes(old, item)
            elif isinstance(item, Service) and isinstance(old, Service):
                attributes |= _describe_service_changes(old, item)
        case Deleted():
            action = EventAction.REMOVE
            at = seen_at
    return SwarmEvent(at, KIND_NAMES[type(item)], action, item.id, labels(attributes))


def _describe_node_changes(old: Node, new: Node) -> dict[str, str]:
    return {
        **_describe_attribute_change("availability", old.spec.availability, new.spec.availability),
        **_describe_attribute_change("role", old.role, new.role),
        **_describe_attribute_change("state", old.status.state, new.status.state),
    }


def _describe_service_changes(old: Service, new: Service) -> dict[str, str]:
    before, after = old.spec.mode, new.spec.mode
    attributes = _describe_attribute_change(
        "image", old.spec.task.container.image, new.spec.task.container.image
    )
    if isinstance(before, Replicated) and isinstance(after, Replicated):
        attributes |= _describe_attribute_change("replicas", before.replicas, after.replicas)
    if new.update_status is not None:
        old_state = None if old.update_status is None else old.update_status.state
        attributes |= _describe_attribute_change("updatestate", old_state, new.update_status.state)
    return attributes


def _describe_attribute_change(name: str, old: str | int | None, new: str | int) -> dict[str, str]:
    """Return the old and new value of an attribute; empty if they are equal."""
    if old == new:
        return {}
    values = {f"{name}.old": old, f"{name}.new": new}
    return {
        key: value.name.lower() if isinstance(value, IntEnum) else str(value)
        for key, value in values.items()
        if value is not None
    }
