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
    """Return a selector for the objects with the given name, ignoring case.

    Args:
        name: The name in the object's spec or, for nodes, the host name.
    """
    return "name", name.lower()


def by_service(service_id: str) -> Selector:
    """Return a selector for the tasks of a service.

    Args:
        service_id: The service's id.
    """
    return "service", service_id


def by_node(node_id: str) -> Selector:
    """Return a selector for the tasks that are assigned to a node.

    Args:
        node_id: The node's id.
    """
    return "node", node_id


def by_slot(service_id: str, slot: int) -> Selector:
    """Return a selector for the tasks in one slot of a service.

    Args:
        service_id: The service's id.
        slot: The slot number, such as 3 for `web.3`.
    """
    return "slot", (service_id, slot)


def by_state(state: TaskState) -> Selector:
    """Return a selector for the tasks whose observed state is `state`.

    Args:
        state: The value of the task's `status.state`.
    """
    return "state", state


def by_desired_state(state: TaskState) -> Selector:
    """Return a selector for the tasks whose desired state is `state`.

    Args:
        state: The value of the task's `desired_state`.
    """
    return "desired", state


def by_mode(mode: type[ServiceMode]) -> Selector:
    """Return a selector for the services whose mode is `mode`.

    Args:
        mode: The class of the mode, such as `Global`.
    """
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
}
"""The indexes of each kind, with the functions that read an object's value in them."""


class View(Protocol):
    """A consistent read-only view of the store, implemented by `Store` and `Tx`."""

    def get(self, kind: type[T], id: str) -> T | None:
        """Return an object, or None if it doesn't exist.

        Args:
            kind: The object's class, such as `Task`.
            id: The object's id.
        """

    def find(self, kind: type[T], selector: Selector = None) -> list[T]:
        """Return the objects that match a selector, sorted by id.

        Args:
            kind: The objects' class, such as `Task`.
            selector: The result of a `by_*` function, or None for all objects of the class.
        """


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
            self._indexes[name] = self._build_index(name)
        return [rows[id] for id in sorted(self._indexes[name].get(value, ()))]

    def put(self, item: T) -> T | None:
        """Insert or replace an object, and return the previous object with that id, if any."""
        if self._shared:
            self._copy_on_write()
        id = item.id
        old = self._rows.get(id)
        self._rows[id] = item
        if self._indexes:
            self._update_indexes(item, old)
        return old

    def remove(self, id: str) -> T | None:
        """Remove an object and return it."""
        if self._shared:
            self._copy_on_write()
        old = self._rows.pop(id, None)
        if old is not None:
            for name, index in self._indexes.items():
                _remove_from_index(index, self._reads[name](old), id)
        return old

    def capture(self) -> Mapping[str, T]:
        """Return an immutable view of the rows, in O(1)."""
        self._shared = True
        return self._rows

    def check_invariants(self) -> None:
        """Assert that the indexes and the rows agree (invariant I3).

        This scans the whole table, so use it only in tests.
        """
        assert all(id == item.id for id, item in self._rows.items())
        assert self._indexes == {name: self._build_index(name) for name in self._indexes}

    def _build_index(self, name: str) -> _Index:
        read = self._reads[name]
        index: _Index = {}
        for id, item in self._rows.items():
            index.setdefault(read(item), {})[id] = None
        return index

    def _update_indexes(self, item: T, old: T | None) -> None:
        """Update the indexes for a new or changed object."""
        for name, index in self._indexes.items():
            read = self._reads[name]
            value = read(item)
            if old is not None:
                before = read(old)
                if before == value:
                    continue
                _remove_from_index(index, before, item.id)
            index.setdefault(value, {})[item.id] = None

    def _copy_on_write(self) -> None:
        self._rows = dict(self._rows)
        self._shared = False


def _remove_from_index(index: _Index, value: Hashable, id: str) -> None:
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
        """Return the changes from the earlier tables `before` to these tables, deletions first."""
        deletions: list[Change] = []
        upserts: list[Change] = []
        for kind, table in self._tables.items():
            old, new = before._tables[kind]._rows, table._rows
            deletions += [Deleted(old[id]) for id in sorted(old) if id not in new]
            for id in sorted(new):
                item = new[id]
                previous = old.get(id)
                if previous is None:
                    upserts.append(Created(item))
                elif previous != item:
                    upserts.append(Updated(item, previous))
        return (*deletions, *upserts)

    def check_invariants(self) -> None:
        """Assert the invariants of every table."""
        for table in self._tables.values():
            table.check_invariants()


class Tx:
    """A transaction: an overlay on the committed tables that sees its own writes.

    `Store` creates a transaction for each `Write`, and proposes its `changes` afterwards.

    Args:
        tables: The committed tables, which the transaction doesn't modify.
        version: The commit index at the start of the transaction. Every object that the transaction
            writes gets this version.
        now: The proposing manager's time, for the objects' timestamps.
    """

    def __init__(self, tables: Tables, version: int, now: Now) -> None:
        self._tables = tables
        self._overlay: dict[type, dict[str, Any]] = {}
        """Objects that this transaction has written, by kind and id; None: deleted."""
        self.version = version
        self.now = now
        self.changes: list[ObjectChange] = []
        """The changes made so far, in order."""

    def get(self, kind: type[T], id: str) -> T | None:
        """Return an object as this transaction sees it, or None if it doesn't exist.

        Args:
            kind: The object's class, such as `Task`.
            id: The object's id.
        """
        overlay: dict[str, T | None] | None = self._overlay.get(kind)
        return overlay[id] if overlay and id in overlay else self._tables.get(kind, id)

    def find(self, kind: type[T], selector: Selector = None) -> list[T]:
        """Return the objects that match a selector, as this transaction sees them, sorted by id.

        Args:
            kind: The objects' class, such as `Task`.
            selector: The result of a `by_*` function, or None for all objects of the class.
        """
        committed = self._tables.find(kind, selector)
        overlay: dict[str, T | None] = self._overlay.get(kind, {})
        if not overlay:
            return committed
        matches = {item.id: item for item in committed if item.id not in overlay}
        own_writes = {id: item for id, item in overlay.items() if item is not None}
        if selector is not None:
            name, value = selector
            read = INDEXES[kind].get(name)
            own_writes = {
                id: item for id, item in own_writes.items() if read and read(item) == value
            }
        matches |= own_writes
        return [matches[id] for id in sorted(matches)]

    def create(self, item: T) -> T:
        """Create an object.

        Args:
            item: The new object, with its id set.

        Returns:
            The object as stored, with its version and timestamps.

        Raises:
            ObjectExists: An object of this kind already has the id.
            NameConflict: Another object of this kind has the name. Tasks and nodes are exempt.
        """
        if self.get(type(item), item.id) is not None:
            raise ObjectExists("object already exists")
        return self._put_object(item, item.meta.created_at or self.now.wall)

    def update(self, item: T) -> T:
        """Replace an object, with optimistic concurrency control.

        Args:
            item: The modified object. Its `meta.version` must equal the stored version.

        Returns:
            The object as stored, with its new version and timestamp.

        Raises:
            NotFound: The object doesn't exist.
            SequenceConflict: The object has changed since it was read.
            NameConflict: Another object of this kind has the name. Tasks and nodes are exempt.
        """
        stored = self.get(type(item), item.id)
        if stored is None:
            raise NotFound("object does not exist")
        if stored.meta.version != item.meta.version:
            raise SequenceConflict("update out of sequence")
        return self._put_object(item, stored.meta.created_at)

    def delete(self, kind: type[T], id: str) -> None:
        """Delete an object.

        Args:
            kind: The object's class, such as `Task`.
            id: The object's id.

        Raises:
            NotFound: The object doesn't exist.
        """
        if self.get(kind, id) is None:
            raise NotFound("object does not exist")
        self._overlay.setdefault(kind, {})[id] = None
        self.changes.append(Remove(KIND_NAMES[kind], id))

    def _put_object(self, item: T, created: int) -> T:
        if not isinstance(item, Task | Node):
            for other in self.find(type(item), by_name(item.spec.name)):
                if other.id != item.id:
                    raise NameConflict("name conflicts with an existing object")
        item = replace(item, meta=Meta(self.version, created, self.now.wall))
        self._overlay.setdefault(type(item), {})[item.id] = item
        self.changes.append(Put(item))
        return item
