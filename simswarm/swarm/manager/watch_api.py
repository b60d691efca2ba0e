"""The watch API: streams the changes of this manager's store to clients.

    log ──commits since a version──┐ first, if requested
    store ──changes of one commit──┴─> those that match the watch ──> one message

Every manager serves watches from its own store. All see the same commits, but followers may lag.

Invariants:
    I1. The first message is empty. Then each commit with a matching change is sent once and in
        order. None is missed between past and present commits.
    I2. No message contains a secret's data or a key of the swarm.

The log contains only an object's new version. Whether an entry created the object is seen from its
two timestamps. The last version of a removed object is taken from an earlier entry, if the log
still has it.

Source: swarmkit manager/watchapi/watch.go, manager/state/store/memory.go (WatchFrom). There only
the leader's messages have a version, and they contain secrets and keys.
Events of the node's own Docker Engine are implemented in `node/events.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from simswarm.swarm.base.effects import Call, Outbox
from simswarm.swarm.base.errors import InvalidSpec, SimswarmError, Unavailable
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.cluster import redact_cluster
from simswarm.swarm.manager.controlapi.secrets_configs import without_secret_data
from simswarm.swarm.manager.replica import Commit, Replica
from simswarm.swarm.model.objects import Cluster, Node, Secret, StoredObject, Task
from simswarm.swarm.store import Change, Created, ObjectChange, Put, Updated
from simswarm.swarm.store.changes import KindName
from simswarm.swarm.store.tables import KIND_NAMES, KINDS
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed
from simswarm.swarm.wire.watch import Watch, WatchAction, WatchEntry, WatchEvent, WatchMessage


class WatchApi:
    """Serves the client watches on one manager's store."""

    def __init__(self, out: Outbox, replica: Replica) -> None:
        self._out = out
        self._replica = replica
        self._on_commit: Callable[[Sequence[Change]], None] | None = None
        self._kinds: frozenset[type] = frozenset()
        """Kinds of objects that the engine watches."""
        self._open: dict[int, _Watch] = {}
        """The open watches, by call id."""

    def accept(self, call: Call) -> None:
        """Start the watch that a client has requested."""
        try:
            request = codec.decode(call.frame)
            assert isinstance(request, Watch), "expected a Watch request"
            self._start_watch(call.id, request)
        except SimswarmError as error:
            self._out.reply(call.id, CallFailed(error.code, error.message))

    def _start_watch(self, id: int, request: Watch) -> None:
        """Start a watch, first replaying past commits if it resumes from an earlier version.

        Raises:
            InvalidSpec: the request is invalid.
            NoHistory: the log no longer has the requested commits.
        """
        send = partial(self._out.reply, id, last=False)
        watch = _Watch(request, send)
        past = () if request.resume_from is None else self._replay_since(request.resume_from)
        send(WatchMessage())
        for version, events in past:
            watch.send(events, version)
        self._open[id] = watch

    def listen(
        self, kinds: Sequence[KindName], on_commit: Callable[[Sequence[Change]], None]
    ) -> None:
        """Register the local Docker Engine's callback for changes to the given object kinds."""
        self._on_commit = on_commit
        self._kinds = frozenset(KINDS[kind] for kind in kinds)

    def end(self, id: int) -> bool:
        """End a watch. Return False if the call is not an open watch."""
        return self._open.pop(id, None) is not None

    def shutdown(self) -> None:
        """End all watches, because this node stops being a manager."""
        error = Unavailable("the manager is shutting down")
        for id in self._open:
            self._out.reply(id, CallFailed(error.code, error.message))
        self._open.clear()
        self._on_commit = None

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        on_commit, kinds = self._on_commit, self._kinds
        if on_commit is not None:
            for change in changes:
                if type(change.object) in kinds:
                    on_commit(changes)
                    break
        for watch in self._open.values():
            watch.on_changes(changes, index)

    def _replay_since(self, version: int) -> list[tuple[int, list[WatchEvent]]]:
        """Return the events of each commit after a version."""
        replica, replayer = self._replica, _LogReplayer()
        missed = replica.list_commits_between(version, replica.store.index)
        for commit in replica.list_commits_between(
            replica.consensus.raw.raft.log.compacted_index, version
        ):
            replayer.replay_commit(commit)
        return [(commit.index, replayer.replay_commit(commit)) for commit in missed]


class _Watch:
    """A client's open watch, with the filters that select which events it receives."""

    def __init__(self, request: Watch, send: Callable[[WatchMessage], None]) -> None:
        self._send = send
        self._old_objects = request.old_objects
        self._entries: dict[type[StoredObject], list[WatchEntry]] = {}
        for entry in request.entries:
            _validate_entry(entry)
            self._entries.setdefault(KINDS[entry.kind], []).append(entry)

    def on_changes(self, changes: Iterable[Change], version: int) -> None:
        entries = self._entries
        events = [
            _build_watch_event(change) for change in changes if type(change.object) in entries
        ]
        if events:
            self.send(events, version)

    def send(self, events: Iterable[WatchEvent], version: int) -> None:
        """Send the matching events of one commit, if there are any."""
        matching = tuple(
            self._redact_event(event) for event in events if self._matches_event(event)
        )
        if matching:
            self._send(WatchMessage(matching, version))

    def _matches_event(self, event: WatchEvent) -> bool:
        return any(
            _entry_matches(entry, event) for entry in self._entries.get(KINDS[event.kind], ())
        )

    def _redact_event(self, event: WatchEvent) -> WatchEvent:
        old = event.old if self._old_objects else None
        return replace(event, object=_without_secrets(event.object), old=_without_secrets(old))


def build_watch_events(changes: Iterable[Change], kinds: Sequence[KindName]) -> list[WatchEvent]:
    """Return the events for changes of these kinds, without secret values."""
    events = [_build_watch_event(change) for change in changes]
    return [
        replace(event, object=_without_secrets(event.object), old=_without_secrets(event.old))
        for event in events
        if event.kind in kinds
    ]


class _LogReplayer:
    """Turns log entries into events. The entries must be passed in order."""

    def __init__(self) -> None:
        self._known: dict[tuple[KindName, str], StoredObject] = {}

    def replay_commit(self, commit: Commit) -> list[WatchEvent]:
        """Replay one commit, and return its watch events."""
        return [self._replay_change(change) for change in commit.changes]

    def _replay_change(self, change: ObjectChange) -> WatchEvent:
        if not isinstance(change, Put):
            last = self._known.pop((change.kind, change.id), None)
            return WatchEvent(WatchAction.REMOVE, change.kind, change.id, last)
        item = change.object
        kind, meta = KIND_NAMES[type(item)], item.meta
        is_new = (kind, item.id) not in self._known and meta.created_at == meta.updated_at
        self._known[kind, item.id] = item
        action = WatchAction.CREATE if is_new else WatchAction.UPDATE
        return WatchEvent(action, kind, item.id, item)


def _build_watch_event(change: Change) -> WatchEvent:
    item, kind = change.object, KIND_NAMES[type(change.object)]
    if isinstance(change, Updated):
        return WatchEvent(WatchAction.UPDATE, kind, item.id, item, change.old)
    action = WatchAction.CREATE if isinstance(change, Created) else WatchAction.REMOVE
    return WatchEvent(action, kind, item.id, item)


def _validate_entry(entry: WatchEntry) -> None:
    """Raise `InvalidSpec` if a watch entry has no action, or a filter that doesn't fit its kind."""
    if not entry.actions:
        raise InvalidSpec("unrecognized action")
    task_filters = entry.service_ids or entry.node_ids
    if (task_filters and entry.kind != "Task") or (entry.roles and entry.kind != "Node"):
        raise InvalidSpec("conflicting filters specified")


def _entry_matches(entry: WatchEntry, event: WatchEvent) -> bool:
    """Return True if an event matches the filters of a watch entry.

    If the event's object is unavailable, only the action and id filters are applied.
    """
    item = event.object
    if event.action not in entry.actions or not _passes_filter(event.id, entry.ids):
        return False
    if entry.prefixes and not event.id.startswith(entry.prefixes):
        return False
    if item is None:
        return True
    name = (item.name if isinstance(item, Node | Task) else item.spec.name).lower()
    if not _passes_filter(name, tuple(map(str.lower, entry.names))):
        return False
    if entry.name_prefixes and not name.startswith(tuple(map(str.lower, entry.name_prefixes))):
        return False
    if isinstance(item, Task):
        matches_service = _passes_filter(item.service_id, entry.service_ids)
        return matches_service and _passes_filter(item.node_id, entry.node_ids)
    return not isinstance(item, Node) or _passes_filter(item.role, entry.roles)


def _passes_filter(value: object, allowed: tuple[object, ...]) -> bool:
    return not allowed or value in allowed


def _without_secrets(item: StoredObject | None) -> StoredObject | None:
    """Return the object with its secret data and private keys redacted."""
    if isinstance(item, Cluster):
        return redact_cluster(item)
    return without_secret_data(item) if isinstance(item, Secret) else item
