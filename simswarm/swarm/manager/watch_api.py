"""The watch API: streams the changes of this manager's store to clients.

    log ──commits since a version──┐ first, if requested
    store ──changes of one commit──┴─> those that match the watch ──> one message

Every manager answers for itself, leader or not. All have the same commits, some a little later.

Invariants:
    I1. The first message is empty. Then each commit with a matching change is sent once and in
        order. None is missed between past and present commits.
    I2. No message contains a secret's data or a key of the swarm.

The log contains only an object's new version. Whether an entry created the object is seen from its
two timestamps. The last version of a removed object is taken from an earlier entry, if the log
still has it.

Source: swarmkit manager/watchapi/watch.go, manager/state/store/memory.go (WatchFrom). There only
the leader's messages have a version, and they contain secrets and keys.
Not here: events of the node's own engine (`node/events.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from simswarm.swarm.base.effects import Call, Outbox
from simswarm.swarm.base.errors import InvalidSpec, SimswarmError, Unavailable
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.cluster import shown_cluster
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
    """All watches of one manager's store."""

    def __init__(self, out: Outbox, replica: Replica) -> None:
        self._out = out
        self._replica = replica
        self._on_commit: Callable[[Sequence[Change]], None] | None = None
        self._kinds: frozenset[type] = frozenset()
        """Kinds of objects that the engine watches."""
        self._open: dict[int, _Watch] = {}
        """By id of the call."""

    def accept(self, call: Call) -> None:
        """Start the watch that a client has requested."""
        try:
            request = codec.decode(call.frame)
            assert isinstance(request, Watch), "its tag says so"
            self._begin(call.id, request)
        except SimswarmError as error:
            self._out.reply(call.id, CallFailed(error.code, error.message))

    def _begin(self, id: int, request: Watch) -> None:
        """Start a watch, first with past commits if it asks for them.

        Raises:
            InvalidSpec: the request is invalid.
            NoHistory: the log no longer has the requested commits.
        """
        send = partial(self._out.reply, id, last=False)
        watch = _Watch(request, send)
        past = () if request.resume_from is None else self._past(request.resume_from)
        send(WatchMessage())
        for version, events in past:
            watch.send(events, version)
        self._open[id] = watch

    def listen(
        self, kinds: Sequence[KindName], on_commit: Callable[[Sequence[Change]], None]
    ) -> None:
        """Report commits to the node's own engine."""
        self._on_commit = on_commit
        self._kinds = frozenset(KINDS[kind] for kind in kinds)

    def end(self, id: int) -> bool:
        """End a watch. False: the call is not a watch."""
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

    def _past(self, version: int) -> list[tuple[int, list[WatchEvent]]]:
        """Return the events of each commit after a version."""
        replica, past = self._replica, _Past()
        missed = replica.changes_between(version, replica.store.index)
        for commit in replica.changes_between(
            replica.consensus.raw.raft.log.compacted_index, version
        ):
            past.events(commit)
        return [(commit.index, past.events(commit)) for commit in missed]


class _Watch:
    """One watch, with the changes that it selects."""

    def __init__(self, request: Watch, send: Callable[[WatchMessage], None]) -> None:
        self._send = send
        self._old_objects = request.old_objects
        self._entries: dict[type[StoredObject], list[WatchEntry]] = {}
        for entry in request.entries:
            _check(entry)
            self._entries.setdefault(KINDS[entry.kind], []).append(entry)

    def on_changes(self, changes: Iterable[Change], version: int) -> None:
        entries = self._entries
        events = [_event(change) for change in changes if type(change.object) in entries]
        if events:
            self.send(events, version)

    def send(self, events: Iterable[WatchEvent], version: int) -> None:
        """Send the matching events of one commit, if there are any."""
        wanted = tuple(self._redact(event) for event in events if self._matches(event))
        if wanted:
            self._send(WatchMessage(wanted, version))

    def _matches(self, event: WatchEvent) -> bool:
        return any(
            _entry_matches(entry, event) for entry in self._entries.get(KINDS[event.kind], ())
        )

    def _redact(self, event: WatchEvent) -> WatchEvent:
        old = event.old if self._old_objects else None
        return replace(event, object=_without_secrets(event.object), old=_without_secrets(old))


def events_of(changes: Iterable[Change], kinds: Sequence[KindName]) -> list[WatchEvent]:
    """Return the events for changes of these kinds, without secret values."""
    events = [_event(change) for change in changes]
    return [
        replace(event, object=_without_secrets(event.object), old=_without_secrets(event.old))
        for event in events
        if event.kind in kinds
    ]


class _Past:
    """Turns log entries into events. The entries must be passed in order."""

    def __init__(self) -> None:
        self._known: dict[tuple[KindName, str], StoredObject] = {}

    def events(self, commit: Commit) -> list[WatchEvent]:
        """Return the events of one commit."""
        return [self._event(change) for change in commit.changes]

    def _event(self, change: ObjectChange) -> WatchEvent:
        if not isinstance(change, Put):
            last = self._known.pop((change.kind, change.id), None)
            return WatchEvent(WatchAction.REMOVE, change.kind, change.id, last)
        item = change.object
        kind, meta = KIND_NAMES[type(item)], item.meta
        is_new = (kind, item.id) not in self._known and meta.created_at == meta.updated_at
        self._known[kind, item.id] = item
        action = WatchAction.CREATE if is_new else WatchAction.UPDATE
        return WatchEvent(action, kind, item.id, item)


def _event(change: Change) -> WatchEvent:
    item, kind = change.object, KIND_NAMES[type(change.object)]
    if isinstance(change, Updated):
        return WatchEvent(WatchAction.UPDATE, kind, item.id, item, change.old)
    action = WatchAction.CREATE if isinstance(change, Created) else WatchAction.REMOVE
    return WatchEvent(action, kind, item.id, item)


def _check(entry: WatchEntry) -> None:
    """Raises: InvalidSpec (no action, or a filter that doesn't apply to the kind)."""
    if not entry.actions:
        raise InvalidSpec("unrecognized action")
    of_tasks = entry.service_ids or entry.node_ids
    if (of_tasks and entry.kind != "Task") or (entry.roles and entry.kind != "Node"):
        raise InvalidSpec("conflicting filters specified")


def _entry_matches(entry: WatchEntry, event: WatchEvent) -> bool:
    """True if the event matches. If the removed object is no longer known, only its id is
    compared."""
    item = event.object
    if event.action not in entry.actions or not _allows(event.id, entry.ids):
        return False
    if entry.prefixes and not event.id.startswith(entry.prefixes):
        return False
    if item is None:
        return True
    name = (item.name if isinstance(item, Node | Task) else item.spec.name).lower()
    if not _allows(name, tuple(map(str.lower, entry.names))):
        return False
    if entry.name_prefixes and not name.startswith(tuple(map(str.lower, entry.name_prefixes))):
        return False
    if isinstance(item, Task):
        of_service = _allows(item.service_id, entry.service_ids)
        return of_service and _allows(item.node_id, entry.node_ids)
    return not isinstance(item, Node) or _allows(item.role, entry.roles)


def _allows(value: object, wanted: tuple[object, ...]) -> bool:
    return not wanted or value in wanted


def _without_secrets(item: StoredObject | None) -> StoredObject | None:
    """Return the object as users may see it."""
    if isinstance(item, Cluster):
        return shown_cluster(item)
    return without_secret_data(item) if isinstance(item, Secret) else item
