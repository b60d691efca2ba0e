"""Records in the trace what a swarm loses when it continues from a restored backup.

    undone log entries ──> each object before and after the undo ──> store.restored, store.lost

The trace has no records of secrets, networks, labels or the swarm's settings, so the objects
themselves are compared. Changes that cancel each other are not reported, and neither are those that
Swarm makes on its own, such as the states of tasks and nodes.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterator, Sequence
from enum import Enum

from simswarm.docker.units import strip_image_digest
from simswarm.runner.state.committed import CommittedState
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import consensus, faults
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import Cluster, Node, StoredObject, Task
from simswarm.swarm.store import Change, Created, Deleted, Updated
from simswarm.worlds.world import World

_UNNAMED_PARTS = ("task", "container", "mode")
"""The parts of a spec that the names of its settings leave out, as a stack file does."""
_ROTATION_REQUESTS = ("force_rotation", "signing_certificate", "signing_key")
"""The settings that only ask for a new root CA, which is reported itself."""


class LostChanges:
    """Follows the committed log, and reports the changes that a restore has undone."""

    def __init__(
        self, world: World, committed: CommittedState, uptime: Callable[[], Instant]
    ) -> None:
        self._world = world
        self._committed = committed
        self._uptime = uptime
        self._index = 0
        self._commit_times = array("q")
        """The uptime at which each entry that is still in the log was committed."""
        self._taken: dict[str, Instant] = {}
        """Manager → the time of the backup that it was restored from, until its log takes over."""
        self._first_lost_at: Instant | None = None
        """The uptime at which the oldest undone entry was committed."""
        self._newest: dict[str, StoredObject | None] = {}
        self._restored: dict[str, StoredObject | None] = {}
        """The objects before and after the undo, by id; None where an object doesn't exist."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Follow a new entry, or the reverse of an entry that is undone."""
        is_undo = index <= self._index
        self._index = index
        if not is_undo:
            self._commit_times.append(self._uptime())
            if self._newest:
                self._forget_undo()
            return
        self._first_lost_at = self._commit_times.pop()
        for change in changes:
            item = change.object
            before = change.old if isinstance(change, Updated) else item
            self._newest.setdefault(item.id, None if isinstance(change, Created) else before)
            self._restored[item.id] = None if isinstance(change, Deleted) else item

    def on_record(self, record: TraceRecord) -> None:
        """Report the losses when a restored log takes over. The undo must have happened."""
        if isinstance(record, faults.BackupRestored):
            self._taken[record.node] = record.taken
        elif isinstance(record, consensus.NewClusterForced) and record.node in self._taken:
            self._report_time(record.node, self._taken.pop(record.node))
            for id, newest in reversed(self._newest.items()):
                self._report_object(record.node, newest, self._restored[id])
            self._forget_undo()

    def _forget_undo(self) -> None:
        self._first_lost_at = None
        self._newest.clear()
        self._restored.clear()

    def _report_time(self, manager: str, taken: Instant) -> None:
        """Record the time of the restored state, which needn't be the time of the backup.

        The manager may have lagged behind at the backup, or have caught up since the restore.
        """
        offset = self._world.t - self._uptime()
        time = taken if self._first_lost_at is None else min(taken, self._first_lost_at + offset)
        if self._commit_times:
            time = max(time, self._commit_times[-1] + offset)
        self._world.observe(manager, consensus.StoreRestored(time=time, taken=taken))

    def _report_object(
        self, manager: str, newest: StoredObject | None, restored: StoredObject | None
    ) -> None:
        item = newest or restored
        if isinstance(item, Task) and item.node_id:
            self._committed.lost_tasks[item.id] = item
        if item is None or isinstance(item, Task):
            return
        settings = tuple(_list_lost_settings(newest, restored)) if newest and restored else ()
        action: consensus.ChangeAction = (
            "create" if restored is None else "remove" if newest is None else "update"
        )
        name = item.name if isinstance(item, Node) else item.spec.name
        if isinstance(item, Node) and restored is None:
            self._committed.unknown_nodes.add(name)
        if settings or action != "update":
            kind = type(item).__name__.lower()
            self._world.observe(
                manager,
                consensus.ChangeLost(type=kind, subject=name, action=action, settings=settings),
            )


def _list_lost_settings(newest: StoredObject, restored: StoredObject) -> Iterator[str]:
    """Yield the settings in which two versions of an object differ."""
    yield from _compare((), newest.spec, restored.spec)
    if not (isinstance(newest, Cluster) and isinstance(restored, Cluster)):
        return
    if newest.unlock_key != restored.unlock_key:
        yield "unlock key"
    if newest.root_ca and restored.root_ca:
        if newest.root_ca.worker_token != restored.root_ca.worker_token:
            yield "worker join token"
        if newest.root_ca.manager_token != restored.root_ca.manager_token:
            yield "manager join token"
        if newest.root_ca.trust != restored.root_ca.trust:
            yield "root CA"


def _compare(path: tuple[str, ...], newest: object, restored: object) -> Iterator[str]:
    """Yield the names of the fields that differ. Most values are omitted: they may be secret."""
    if newest == restored:
        return
    if isinstance(newest, Value) and type(newest) is type(restored):
        for name in newest.__struct_fields__:
            if name not in _ROTATION_REQUESTS:
                yield from _compare((*path, name), getattr(newest, name), getattr(restored, name))
        return
    name = " ".join(part for part in path if part not in _UNNAMED_PARTS).replace("_", " ")
    if isinstance(newest, Enum) and isinstance(restored, Enum):
        yield f"{name} ({restored.name.lower()} again, not {newest.name.lower()})"
    elif name in ("image", "replicas"):
        old, new = strip_image_digest(str(restored)), strip_image_digest(str(newest))
        yield f"{name} ({old} again, not {new})" if old != new else "image digest"
    elif name in ("update", "rollback"):
        yield f"{name} config"
    else:
        yield name or path[-1]
