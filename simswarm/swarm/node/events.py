"""Serves `docker events`: sends the swarm's events to the clients of a manager.

    manager ──commits──> history of 256 events ──events since a time──┐
               └─────────────── new events ───────────────────────────┴──> clients, until a time

Only managers have events of the swarm. The history is lost when the machine restarts.

Invariants:
    I1. A client gets every event once, in the order in which this machine learned of them.

Source: moby daemon/events.go, daemon/events/events.go, daemon/cluster/noderunner.go
(watchClusterEvents). Not here: filtering and formatting (`dockercli`). The engine's own events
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
from simswarm.swarm.manager.watch_api import WatchApi, events_of
from simswarm.swarm.model.objects import Node, Service, Task
from simswarm.swarm.model.specs import Replicated
from simswarm.swarm.store import Change
from simswarm.swarm.store.changes import KindName
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed
from simswarm.swarm.wire.watch import EventBatch, FollowEvents, SwarmEvent, WatchAction, WatchEvent

EVENTS_OWNER = "events"
HISTORY_LIMIT = 256
"""Source: moby daemon/events/events.go (eventsLimit); there the events of containers count too."""
WATCH_DELAY: Duration = 500 * MILLISECOND
"""Time from the start of the manager until the engine watches its store. Earlier commits cause no
events. Source: swarmkit node/node.go (initManagerConnection)."""

_KINDS: tuple[KindName, ...] = ("Node", "Service", "Network", "Secret", "Config")
"""The kinds of objects with events. Tasks have none, only their containers."""


class EngineEvents:
    """The history of events, and the clients that follow new ones."""

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self._watches_from: Instant = 0
        """Commits before this time (monotonic clock) cause no events."""
        self._history: deque[tuple[Instant, Sequence[Change]]] = deque(maxlen=HISTORY_LIMIT)
        """Commits, each with the time when this node learned of it. Each has at least one event;
        events are derived only when a client asks for them."""
        self.commits = 0
        """The number of commits that the history has got."""
        self._followers: dict[int, None] = {}
        """The ids of their calls."""

    def follow(self, watches: WatchApi) -> None:
        """Record the events of this machine's manager, which has just started."""
        self._watches_from = self._out.now.mono + WATCH_DELAY
        watches.listen(_KINDS, self.on_commit)

    def on_commit(self, changes: Sequence[Change]) -> None:
        """Store a commit in the history, and send its events to clients that follow them."""
        now = self._out.now
        if now.mono < self._watches_from:
            return
        self._history.append((now.wall, changes))
        self.commits += 1
        if self._followers:
            events = events_of(changes, _KINDS)
            reply = EventBatch(
                tuple(_swarm_event(_time_of(event, now.wall), event) for event in events)
            )
            for call in self._followers:
                self._out.reply(call, reply, last=False)

    def accept(self, call: Call) -> None:
        """Answer a client with past events, and send it new ones until the requested end."""
        try:
            request = codec.decode(call.frame)
            assert isinstance(request, FollowEvents), "its tag says so"
        except RemoteProtocolError as error:
            self._out.reply(call.id, CallFailed(error.code, error.message))
            return
        past, remaining = self._past_events(request), 0
        if request.until is not None:
            remaining = request.until - self._out.now.wall
            if remaining < 0:
                self._out.reply(call.id, EventBatch(past, last=True))
                return
            self._out.set_timer(_end_timer(call.id), remaining)
        self._followers[call.id] = None
        self._out.reply(call.id, EventBatch(past), last=False)

    def cancel(self, call: int) -> bool:
        """Stop sending events for a call; False if the call doesn't follow events."""
        if call not in self._followers:
            return False
        del self._followers[call]
        self._out.cancel_timer(_end_timer(call))
        return True

    def on_timer(self, key: TimerKey) -> None:
        """End a call at the time that its client requested."""
        call = int(key.name)
        if call in self._followers:
            del self._followers[call]
            self._out.reply(call, EventBatch(last=True))

    def after(self, commits: int) -> list[SwarmEvent]:
        """Return the events of the history without those of the first `commits`, oldest first."""
        skipped = max(0, len(self._history) - (self.commits - commits))
        return [
            _swarm_event(_time_of(event, seen_at), event)
            for seen_at, changes in islice(self._history, skipped, None)
            for event in events_of(changes, _KINDS)
        ]

    def _past_events(self, request: FollowEvents) -> tuple[SwarmEvent, ...]:
        """Return the events of the requested period from the history, oldest first."""
        if request.since is None and request.until is None:
            return ()
        found: list[SwarmEvent] = []
        for event in reversed(self.after(0)[-HISTORY_LIMIT:]):
            if event.at < (request.since or 0):
                break
            if request.until is None or event.at <= request.until:
                found.append(event)
        return tuple(reversed(found))


def _end_timer(call: int) -> TimerKey:
    return TimerKey(EVENTS_OWNER, 0, str(call))


def _time_of(event: WatchEvent, now: Instant) -> Instant:
    """Return the time of the write; for a removal `now`, because the store has no time for it."""
    if event.object is None or event.action is WatchAction.REMOVE:
        return now
    meta = event.object.meta
    return meta.created_at if event.action is WatchAction.CREATE else meta.updated_at


def _swarm_event(at: Instant, event: WatchEvent) -> SwarmEvent:
    item, attributes = event.object, {}
    if isinstance(item, Node):
        attributes["name"] = item.hostname
    elif item is not None:
        attributes["name"] = item.name if isinstance(item, Task) else item.spec.name
    if isinstance(item, Node) and isinstance(event.old, Node):
        old = event.old
        attributes |= _difference("availability", old.spec.availability, item.spec.availability)
        attributes |= _difference("role", old.role, item.role)
        attributes |= _difference("state", old.status.state, item.status.state)
    elif isinstance(item, Service) and isinstance(event.old, Service):
        attributes |= _service_changes(event.old, item)
    return SwarmEvent(at, event.kind, event.action, event.id, labels(attributes))


def _service_changes(old: Service, new: Service) -> dict[str, str]:
    before, after = old.spec.mode, new.spec.mode
    attributes = _difference("image", old.spec.task.container.image, new.spec.task.container.image)
    if isinstance(before, Replicated) and isinstance(after, Replicated):
        attributes |= _difference("replicas", before.replicas, after.replicas)
    if new.update_status is not None:
        was = None if old.update_status is None else old.update_status.state
        attributes |= _difference("updatestate", was, new.update_status.state)
    return attributes


def _difference(name: str, old: str | int | None, new: str | int) -> dict[str, str]:
    """Return the old and new value of an attribute; empty if they are equal."""
    if old == new:
        return {}
    values = {f"{name}.old": old, f"{name}.new": new}
    return {
        key: value.name.lower() if isinstance(value, IntEnum) else str(value)
        for key, value in values.items()
        if value is not None
    }
