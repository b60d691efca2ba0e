"""Turn snapshots of Docker's swarm into changes of the store, and into trace records.

    snapshot ──differences──> commits, in order of time ──> changes, records

A change gets the time at which the leader wrote the object (`UpdatedAt`), so it is more exact than
the period of the snapshots. Of several changes between two snapshots only the last one is known,
and that every task began as `new`. A removal has no time of its own.

Invariant: no task is passed on before its service and its node, and no node before its name.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Container, Iterator, Sequence
from operator import itemgetter
from typing import NamedTuple

from simswarm.docker.api import answers
from simswarm.docker.api.object_json import Json
from simswarm.live.docker_swarm.translation import Directory
from simswarm.swarm.agent.container import data_fields
from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.trace_events import TraceObserver
from simswarm.swarm.model.objects import (
    Cluster,
    Endpoint,
    Meta,
    Network,
    Node,
    Service,
    StoredObject,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.store import Change, Created, Deleted, Updated
from simswarm.swarm.store.tables import T
from simswarm.worlds.live.network_names import with_scenario_name

Record = tuple[str, tuple[tuple[str, Field], ...]]
"""The kind and the fields of a trace record."""
TRANSACTION: Duration = MILLISECOND
"""Objects that were written within this time count as written together."""


class Snapshot(NamedTuple):
    """The answers of a leader, in the order in which they were read."""

    tasks: list[Json]
    services: list[Json]
    nodes: list[Json]
    networks: list[Json] | None = None
    """None, as `cluster`, if it wasn't read."""
    cluster: Json | None = None

    @property
    def version(self) -> int:
        """The version of the newest object."""
        return max(map(_version, (*self.tasks, *self.services, *self.nodes)), default=0)


class Commit(NamedTuple):
    """Changes that happened together."""

    at: Instant | None
    """On the leader's wall clock; None: at some time before the snapshot."""
    version: int
    """The highest version so far."""
    changes: tuple[Change, ...]
    records: tuple[Record, ...]


class History:
    """The objects of a swarm as they were seen last."""

    def __init__(self, directory: Directory) -> None:
        self.index = 0
        """The highest version so far."""
        self._directory = directory
        self._objects: dict[str, StoredObject] = {}
        self._members: dict[str, tuple[str, int]] = {}
        """The members of the Raft group by node id: their names and running numbers."""
        self._numbers = itertools.count(1)
        self._records: list[Record] = []
        self._tracer = TraceObserver(self, self)

    def get(self, kind: type[T], id: str) -> T | None:
        """Return an object by its id."""
        found = self._objects.get(id)
        return found if isinstance(found, kind) else None

    def observe(self, kind: str, **fields: Field) -> None:
        """Add a record to the present commit."""
        self._records.append((kind, tuple(fields.items())))

    @property
    def managers(self) -> list[str]:
        """The names of the members of the Raft group."""
        return [name for name, _ in self._members.values()]

    def follow(self, snapshot: Snapshot) -> list[Commit]:
        """Return the differences from the last snapshot, in order."""
        changed = {item.id: item for item in self._changed(snapshot)}
        written: list[StoredObject] = [*changed.values()]
        for task in self._changed_tasks(snapshot, changed):
            written += [task] if task.id in self._objects else [_as_created(task), task]
            self._record_data(task, changed)
        gone = self._gone(snapshot)
        batches = _batches(written, self._objects)
        # A new service or node may have the name of a removed one.
        first = batches[0][0] if batches else None
        commits = [self._remove(first, [item for item in gone if not isinstance(item, Task)])]
        commits += [self._write(at, items) for at, items in batches]
        self._follow_members(snapshot.nodes)
        commits.append(self._remove(None, [item for item in gone if isinstance(item, Task)]))
        return [commit for commit in commits if commit.changes or commit.records]

    def _record_data(self, task: Task, changed: dict[str, StoredObject]) -> None:
        """Record the data of its node that a newly placed task uses, ahead of its start."""
        known = self.get(Task, task.id)
        node = changed.get(task.node_id) or self._objects.get(task.node_id)
        if (known is None or not known.node_id) and isinstance(node, Node) and node.description:
            with contextlib.suppress(InvalidSpec):  # Docker rejects such a task.
                if data := data_fields(task, node.description):
                    self.observe("task.data", **data)

    def _is_known(self, item: Json) -> bool:
        known = self._objects.get(item["ID"])
        return known is not None and known.meta.version == _version(item)

    def _changed(self, snapshot: Snapshot) -> Iterator[StoredObject]:
        """Yield the new and changed objects, except tasks."""
        if snapshot.cluster is not None and not self._is_known(snapshot.cluster):
            yield answers.read_cluster(snapshot.cluster)
        for item in snapshot.networks or ():
            if item["Scope"] == "swarm" and item["Driver"] and item["Id"] not in self._objects:
                yield answers.read_network(with_scenario_name(item))
        for item in snapshot.nodes:
            if not self._is_known(item) and (item.get("Description") or {}).get("Hostname"):
                yield self._directory.read_node(item)
        for item in snapshot.services:
            if not self._is_known(item):
                yield answers.read_service(item)

    def _changed_tasks(
        self, snapshot: Snapshot, changed: dict[str, StoredObject]
    ) -> Iterator[Task]:
        """Yield the new and changed tasks. One keeps the endpoint that its service had at first."""
        unnamed = {item["ID"] for item in snapshot.nodes} - changed.keys() - self._objects.keys()
        for item in snapshot.tasks:
            if self._is_known(item) or item.get("NodeID") in unnamed:
                continue
            known = self.get(Task, item["ID"])
            service = changed.get(item["ServiceID"]) or self._objects.get(item["ServiceID"])
            if known is not None:
                yield replace(answers.read_task(item, known.service_name), endpoint=known.endpoint)
            elif isinstance(service, Service):
                endpoint = replace(service.endpoint or Endpoint(), spec=service.spec.endpoint)
                yield replace(answers.read_task(item, service.spec.name), endpoint=endpoint)

    def _gone(self, snapshot: Snapshot) -> list[StoredObject]:
        present = {item["ID"] for item in (*snapshot.tasks, *snapshot.services, *snapshot.nodes)}
        present |= {item["Id"] for item in snapshot.networks or ()}
        unread = Cluster if snapshot.networks is not None else (Cluster, Network)
        return [
            item
            for id, item in self._objects.items()
            if id not in present and not isinstance(item, unread)
        ]

    def _write(self, at: Instant, items: Sequence[StoredObject]) -> Commit:
        changes: list[Change] = []
        for item in items:
            old, self._objects[item.id] = self._objects.get(item.id), item
            changes.append(Created(item) if old is None else Updated(item, old))
            self.index = max(self.index, item.meta.version)
        return self._commit(at, changes)

    def _remove(self, at: Instant | None, items: Sequence[StoredObject]) -> Commit:
        return self._commit(at, [Deleted(self._objects.pop(item.id)) for item in items])

    def _commit(self, at: Instant | None, changes: Sequence[Change]) -> Commit:
        self._tracer.on_changes(changes, self.index)
        records, self._records = tuple(self._records), []
        return Commit(at, self.index, tuple(changes), records)

    def _follow_members(self, nodes: Sequence[Json]) -> None:
        found = (self.get(Node, item["ID"]) for item in nodes if item.get("ManagerStatus"))
        members = {node.id: node for node in found if node is not None}
        for id in [id for id in self._members if id not in members]:
            name, number = self._members.pop(id)
            self.observe("raft.member", subject=name, raft_id=number, action="remove")
        for node in sorted(members.values(), key=lambda node: node.meta.created_at):
            if node.id not in self._members:
                name, number = self._members[node.id] = node.name, next(self._numbers)
                self.observe("raft.member", subject=name, raft_id=number, action="add")


def _version(item: Json) -> int:
    return int(item["Version"].get("Index", 0))


def _as_created(task: Task) -> Task:
    """Return a task as it began. Only a task of a global service or job has a node by then."""
    at, is_job = task.meta.created_at, task.job_iteration is not None
    return replace(
        task,
        status=TaskStatus(TaskState.NEW, at, "created"),
        desired_state=min(task.desired_state, TaskState.COMPLETE if is_job else TaskState.RUNNING),
        node_id="" if task.slot else task.node_id,
        meta=Meta(0, at, at),
        networks=(),
    )


def _batches(
    written: Sequence[StoredObject], known: Container[str]
) -> list[tuple[Instant, list[StoredObject]]]:
    """Group new versions of objects by their transactions, in order of time.

    A new service or node is dated by its creation, and comes before its tasks even if the clocks
    of two leaders say otherwise.
    """
    times: dict[str, Instant] = {}
    timed = []
    for item in written:
        at = item.meta.updated_at
        if isinstance(item, Task):
            at = max(at, *(times.get(id, 0) for id in (item.id, item.service_id, item.node_id)))
            times[item.id] = at
        elif item.id not in known:
            at = times[item.id] = item.meta.created_at
        timed.append((at, item))
    batches: list[tuple[Instant, list[StoredObject]]] = []
    for at, item in sorted(timed, key=itemgetter(0)):
        if batches and at - batches[-1][0] < TRANSACTION:
            batches[-1][1].append(item)
        else:
            batches.append((at, [item]))
    return batches
