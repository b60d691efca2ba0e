"""Tables of immutable objects with their indexes, and transactions on them.

A transaction is an overlay on committed tables that sees its own writes. Its result is a list of
changes in the order they were made. Nothing changes until they are committed and applied. An
exception in a write drops the whole transaction.

Invariants:
    I1. Iteration is in lexical order of object ids (memdb's radix order), never set or hash order.
    I2. A captured table never changes: the next write copies it first.
    I3. In each index, an object is stored under exactly the value that `INDEXES` reads from it.
        An index is built by its first query, so followers usually maintain none.
    I4. Reads see the committed tables with the transaction's own changes on top.
    I5. Replaying `Tx.changes` on the tables gives what the transaction saw at its end.

Source: swarmkit manager/state/store/memory.go (its tables are memdb radix trees; tx.create,
tx.update, tx.delete, touchMeta), by.go and the index tables of tasks.go, services.go, nodes.go.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from operator import attrgetter
from typing import Any, Generic, Protocol, TypeVar, get_args

from simswarm.swarm.base.errors import NameConflict, NotFound, ObjectExists, SequenceConflict
from simswarm.swarm.base.time import Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    Meta,
    Node,
    Resource,
    Service,
    StoredObject,
    Task,
    TaskState,
)
from simswarm.swarm.model.specs import ServiceMode
from simswarm.swarm.store.changes import (
    Change,
    Created,
    Deleted,
    KindName,
    ObjectChange,
    Put,
    Remove,
    Updated,
)

T = TypeVar("T", bound=StoredObject)

KINDS: dict[KindName, type[StoredObject]] = {kind.__name__: kind for kind in get_args(StoredObject)}
KIND_NAMES: dict[type, KindName] = {kind: name for name, kind in KINDS.items()}

Selector = tuple[str, Hashable] | None
"""A query: an index, and the value to look up in it. None: all objects of the kind."""


def by_name(name: str) -> Selector:
    """Select objects by name, nodes by host name; case-insensitive."""
    return "name", name.lower()


def by_service(service_id: str) -> Selector:
    """Select the tasks of a service."""
    return "service", service_id


def by_node(node_id: str) -> Selector:
    """Select the tasks of a node."""
    return "node", node_id


def by_slot(service_id: str, slot: int) -> Selector:
    """Select the tasks in one slot of a service."""
    return "slot", (service_id, slot)


def by_kind(extension: str) -> Selector:
    """Select the resources of an extension, by its name; case-insensitive."""
    return "kind", extension.lower()


def by_state(state: TaskState) -> Selector:
    """Select the tasks with this observed state."""
    return "state", state


def by_desired_state(state: TaskState) -> Selector:
    """Select the tasks with this desired state."""
    return "desired", state


def by_mode(mode: type[ServiceMode]) -> Selector:
    """Select the services of a mode, such as `Global`."""
    return "mode", mode


_Read = Callable[[Any], Hashable]
_NAMED: dict[str, _Read] = {"name": lambda item: item.spec.name.lower()}

INDEXES: dict[type, dict[str, _Read]] = {
    **dict.fromkeys(KIND_NAMES, _NAMED),
    Task: {
        "service": attrgetter("service_id"),
        "node": attrgetter("node_id"),
        "slot": attrgetter("service_id", "slot"),
        "state": attrgetter("status.state"),
        "desired": attrgetter("desired_state"),
    },
    Node: {"name": lambda node: node.name.lower()},
    Service: {**_NAMED, "mode": attrgetter("spec.mode.__class__")},
    Resource: {**_NAMED, "kind": lambda resource: resource.spec.kind.lower()},
}
"""The indexes of each kind, with the functions that read an object's value in them."""


class View(Protocol):
    """A consistent view of the store."""

    def get(self, kind: type[T], id: str) -> T | None:
        """Return the object with this id, or None."""

    def find(self, kind: type[T], selector: Selector = None) -> list[T]:
        """Return the objects that match a selector, in order of id."""


_Index = dict[Hashable, dict[str, None]]
"""Object ids by indexed value."""


class Table(Generic[T]):
    """All objects of one kind."""

    def __init__(self, kind: type[T]) -> None:
        self._rows: dict[str, T] = {}
        self._reads = INDEXES[kind]
        self._indexes: dict[str, _Index] = {}
        """The indexes that have been queried."""
        self._shared = False

    def __len__(self) -> int:
        return len(self._rows)

    def get(self, id: str) -> T | None:
        """Return the object with this id, or None."""
        return self._rows.get(id)

    def find(self, selector: Selector) -> list[T]:
        """Return the objects that match a selector, in order of id."""
        rows = self._rows
        if selector is None:
            return [rows[id] for id in sorted(rows)]
        name, value = selector
        if name not in self._reads:
            return []
        if name not in self._indexes:
            self._indexes[name] = self._build(name)
        return [rows[id] for id in sorted(self._indexes[name].get(value, ()))]

    def put(self, item: T) -> T | None:
        """Store an object and return the one it replaces."""
        if self._shared:
            self._own()
        id = item.id
        old = self._rows.get(id)
        self._rows[id] = item
        if self._indexes:
            self._move(item, old)
        return old

    def remove(self, id: str) -> T | None:
        """Remove an object and return it."""
        if self._shared:
            self._own()
        old = self._rows.pop(id, None)
        if old is not None:
            for name, index in self._indexes.items():
                _take_out(index, self._reads[name](old), id)
        return old

    def capture(self) -> Mapping[str, T]:
        """Return an immutable view of the rows, in O(1)."""
        self._shared = True
        return self._rows

    def check_invariants(self) -> None:
        """Assert I3 in both directions. Walks the whole table, so use it only in tests."""
        assert all(id == item.id for id, item in self._rows.items())
        assert self._indexes == {name: self._build(name) for name in self._indexes}

    def _build(self, name: str) -> _Index:
        read = self._reads[name]
        index: _Index = {}
        for id, item in self._rows.items():
            index.setdefault(read(item), {})[id] = None
        return index

    def _move(self, item: T, old: T | None) -> None:
        """Update the indexes for a new or changed object."""
        for name, index in self._indexes.items():
            read = self._reads[name]
            value = read(item)
            if old is not None:
                before = read(old)
                if before == value:
                    continue
                _take_out(index, before, item.id)
            index.setdefault(value, {})[item.id] = None

    def _own(self) -> None:
        self._rows = dict(self._rows)
        self._shared = False


def _take_out(index: _Index, value: Hashable, id: str) -> None:
    entry = index[value]
    del entry[id]
    if not entry:
        del index[value]


class Tables:
    """The committed objects: one table per kind."""

    def __init__(self) -> None:
        self._tables: dict[type, Table[Any]] = {kind: Table(kind) for kind in KIND_NAMES}

    def table(self, kind: type[T]) -> Table[T]:
        """Return the table of a kind."""
        return self._tables[kind]

    def get(self, kind: type[T], id: str) -> T | None:
        """Return the object with this id, or None."""
        return self._tables[kind].get(id)

    def find(self, kind: type[T], selector: Selector = None) -> list[T]:
        """Return the objects that match a selector, in order of id."""
        return self.table(kind).find(selector)

    def since(self, before: Tables) -> tuple[Change, ...]:
        """Return the changes that lead from other tables to these: deletions first."""
        gone: list[Change] = []
        put: list[Change] = []
        for kind, table in self._tables.items():
            old, new = before._tables[kind]._rows, table._rows
            gone += [Deleted(old[id]) for id in sorted(old) if id not in new]
            for id in sorted(new):
                item, was = new[id], old.get(id)
                if was is None:
                    put.append(Created(item))
                elif was != item:
                    put.append(Updated(item, was))
        return (*gone, *put)

    def check_invariants(self) -> None:
        """Assert the invariants of every table."""
        for table in self._tables.values():
            table.check_invariants()


class Tx:
    """The reads and writes of one write function.

    `version` is the commit index at the start of the transaction; every object that it writes gets
    this version. `now` is the proposing manager's time.
    """

    def __init__(self, tables: Tables, version: int, now: Now) -> None:
        self._tables = tables
        self._overlay: dict[type, dict[str, Any]] = {}
        """Objects that this transaction has written, by kind and id; None: deleted."""
        self.version = version
        self.now = now
        self.changes: list[ObjectChange] = []

    def get(self, kind: type[T], id: str) -> T | None:
        """Return the object with this id as this transaction sees it, or None."""
        overlay: dict[str, T | None] | None = self._overlay.get(kind)
        return overlay[id] if overlay and id in overlay else self._tables.get(kind, id)

    def find(self, kind: type[T], selector: Selector = None) -> list[T]:
        """Return the objects that match a selector, as this transaction sees them, by id."""
        committed = self._tables.find(kind, selector)
        overlay: dict[str, T | None] = self._overlay.get(kind, {})
        if not overlay:
            return committed
        found = {item.id: item for item in committed if item.id not in overlay}
        written = {id: item for id, item in overlay.items() if item is not None}
        if selector is not None:
            name, value = selector
            read = INDEXES[kind].get(name)
            written = {id: item for id, item in written.items() if read and read(item) == value}
        found |= written
        return [found[id] for id in sorted(found)]

    def create(self, item: T) -> T:
        """Add an object and return it as stored.

        Raises:
            ObjectExists: the id is taken.
            NameConflict: another object of the kind has this name.
        """
        if self.get(type(item), item.id) is not None:
            raise ObjectExists("object already exists")
        return self._put(item, item.meta.created_at or self.now.wall)

    def update(self, item: T) -> T:
        """Replace an object that was read in this transaction and return it as stored.

        Raises:
            NotFound: no such object.
            SequenceConflict: the object was changed since it was read.
            NameConflict: another object of the kind has this name.
        """
        stored = self.get(type(item), item.id)
        if stored is None:
            raise NotFound("object does not exist")
        if stored.meta.version != item.meta.version:
            raise SequenceConflict("update out of sequence")
        return self._put(item, stored.meta.created_at)

    def delete(self, kind: type[T], id: str) -> None:
        """Delete an object.

        Raises:
            NotFound: no such object.
        """
        if self.get(kind, id) is None:
            raise NotFound("object does not exist")
        self._overlay.setdefault(kind, {})[id] = None
        self.changes.append(Remove(KIND_NAMES[kind], id))

    def _put(self, item: T, created: int) -> T:
        if not isinstance(item, Task | Node):
            for other in self.find(type(item), by_name(item.spec.name)):
                if other.id != item.id:
                    raise NameConflict("name conflicts with an existing object")
        item = replace(item, meta=Meta(self.version, created, self.now.wall))
        self._overlay.setdefault(type(item), {})[item.id] = item
        self.changes.append(Put(item))
        return item
