"""Turn snapshots of Docker's swarm into changes of the store, and into trace records.

    snapshot ──differences──> commits, in order of time ──> changes, records

A change gets the time at which the leader wrote the object (`UpdatedAt`), so it is more exact than
the period of the snapshots. Of several changes between two snapshots only the last one is known,
and that every task began as `new`. A removal has no time of its own.

Invariant: no task is passed on before its service and its node, and no node before its name.
"""

from __future__ import annotations

import itertools
from collections.abc import Container, Iterator, Sequence
from operator import itemgetter
from typing import NamedTuple

from simswarm.docker.api import responses
from simswarm.live.docker_swarm.translation import Directory
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.trace.consensus import RaftMembershipChanged
from simswarm.swarm.base.trace.record import TraceRecord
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

TRANSACTION: Duration = MILLISECOND
"""The time window within which object writes are treated as a single transaction."""


class Snapshot(NamedTuple):
    """The leader's Engine API responses, in the order in which they were read."""

    tasks: list[JsonObject]
    services: list[JsonObject]
    nodes: list[JsonObject]
    networks: list[JsonObject] | None = None
    """The networks; None, like `cluster`, if this poll didn't read them."""
    cluster: JsonObject | None = None

    @property
    def version(self) -> int:
        """The version of the newest object."""
        return max(map(_get_object_version, (*self.tasks, *self.services, *self.nodes)), default=0)


class Commit(NamedTuple):
    """A group of store changes that Docker's swarm wrote together."""

    at: Instant | None
    """The commit time on the leader's wall clock, or None if the time is unknown."""
    version: int
    """The highest object version observed so far."""
    changes: tuple[Change, ...]
    records: tuple[TraceRecord, ...]


class History:
    """The last observed state of a swarm's objects, against which snapshots are diffed."""

    def __init__(self, directory: Directory) -> None:
        self.index = 0
        """The highest version so far."""
        self._directory = directory
        self._objects: dict[str, StoredObject] = {}
        self._members: dict[str, tuple[str, int]] = {}
        """The members of the Raft group by node id: their names and running numbers."""
        self._numbers = itertools.count(1)
        self._records: list[TraceRecord] = []
        self._tracer = TraceObserver(self, self)

    def get(self, kind: type[T], id: str) -> T | None:
        """Return an object by its id."""
        found = self._objects.get(id)
        return found if isinstance(found, kind) else None

    def observe(self, record: TraceRecord) -> None:
        """Add a trace record to the commit that is being built."""
        self._records.append(record)

    @property
    def managers(self) -> list[str]:
        """The names of the members of the Raft group."""
        return [name for name, _ in self._members.values()]

    def follow(self, snapshot: Snapshot) -> list[Commit]:
        """Diff a snapshot against the previous one, and return the changes as ordered commits."""
        changed = {item.id: item for item in self._find_changed_objects(snapshot)}
        written: list[StoredObject] = [*changed.values()]
        for task in self._find_changed_tasks(snapshot, changed):
            written += [task] if task.id in self._objects else [_to_initial_task_state(task), task]
        gone = self._find_removed_objects(snapshot)
        batches = _group_by_transaction(written, self._objects)
        # A new service or node may have the name of a removed one.
        first = batches[0][0] if batches else None
        commits = [
            self._remove_objects(first, [item for item in gone if not isinstance(item, Task)])
        ]
        commits += [self._write_objects(at, items) for at, items in batches]
        self._update_raft_members(snapshot.nodes)
        commits.append(
            self._remove_objects(None, [item for item in gone if isinstance(item, Task)])
        )
        return [commit for commit in commits if commit.changes or commit.records]

    def _is_known(self, item: JsonObject) -> bool:
        known = self._objects.get(item["ID"])
        return known is not None and known.meta.version == _get_object_version(item)

    def _find_changed_objects(self, snapshot: Snapshot) -> Iterator[StoredObject]:
        """Yield the new and changed objects, except tasks."""
        if snapshot.cluster is not None and not self._is_known(snapshot.cluster):
            yield responses.read_cluster(snapshot.cluster)
        for item in snapshot.networks or ():
            if item["Scope"] == "swarm" and item["Driver"] and item["Id"] not in self._objects:
                yield responses.read_network(with_scenario_name(item))
        for item in snapshot.nodes:
            if not self._is_known(item) and (item.get("Description") or {}).get("Hostname"):
                yield self._directory.read_node(item)
        for item in snapshot.services:
            if not self._is_known(item):
                yield responses.read_service(item)

    def _find_changed_tasks(
        self, snapshot: Snapshot, changed: dict[str, StoredObject]
    ) -> Iterator[Task]:
        """Yield the new and changed tasks. A task keeps its service's original endpoint."""
        unnamed = {item["ID"] for item in snapshot.nodes} - changed.keys() - self._objects.keys()
        for item in snapshot.tasks:
            if self._is_known(item) or item.get("NodeID") in unnamed:
                continue
            known = self.get(Task, item["ID"])
            service = changed.get(item["ServiceID"]) or self._objects.get(item["ServiceID"])
            if known is not None:
                yield replace(
                    responses.read_task(item, known.service_name), endpoint=known.endpoint
                )
            elif isinstance(service, Service):
                endpoint = replace(service.endpoint or Endpoint(), spec=service.spec.endpoint)
                yield replace(responses.read_task(item, service.spec.name), endpoint=endpoint)

    def _find_removed_objects(self, snapshot: Snapshot) -> list[StoredObject]:
        present = {item["ID"] for item in (*snapshot.tasks, *snapshot.services, *snapshot.nodes)}
        present |= {item["Id"] for item in snapshot.networks or ()}
        unread = Cluster if snapshot.networks is not None else (Cluster, Network)
        return [
            item
            for id, item in self._objects.items()
            if id not in present and not isinstance(item, unread)
        ]

    def _write_objects(self, at: Instant, items: Sequence[StoredObject]) -> Commit:
        changes: list[Change] = []
        for item in items:
            old = self._objects.get(item.id)
            self._objects[item.id] = item
            changes.append(Created(item) if old is None else Updated(item, old))
            self.index = max(self.index, item.meta.version)
        return self._build_commit(at, changes)

    def _remove_objects(self, at: Instant | None, items: Sequence[StoredObject]) -> Commit:
        return self._build_commit(at, [Deleted(self._objects.pop(item.id)) for item in items])

    def _build_commit(self, at: Instant | None, changes: Sequence[Change]) -> Commit:
        self._tracer.on_changes(changes, self.index)
        records = tuple(self._records)
        self._records = []
        return Commit(at, self.index, tuple(changes), records)

    def _update_raft_members(self, nodes: Sequence[JsonObject]) -> None:
        found = (self.get(Node, item["ID"]) for item in nodes if item.get("ManagerStatus"))
        members = {node.id: node for node in found if node is not None}
        for id in [id for id in self._members if id not in members]:
            name, number = self._members.pop(id)
            self.observe(RaftMembershipChanged(subject=name, raft_id=number, action="remove"))
        for node in sorted(members.values(), key=lambda node: node.meta.created_at):
            if node.id not in self._members:
                name, number = self._members[node.id] = node.name, next(self._numbers)
                self.observe(RaftMembershipChanged(subject=name, raft_id=number, action="add"))


def _get_object_version(item: JsonObject) -> int:
    return int(item["Version"].get("Index", 0))


def _to_initial_task_state(task: Task) -> Task:
    """Return a task in its initial state, in which only global tasks have a node."""
    at = task.meta.created_at
    is_job = task.job_iteration is not None
    return replace(
        task,
        status=TaskStatus(TaskState.NEW, at, "created"),
        desired_state=min(task.desired_state, TaskState.COMPLETE if is_job else TaskState.RUNNING),
        node_id="" if task.slot else task.node_id,
        meta=Meta(0, at, at),
        networks=(),
    )


def _group_by_transaction(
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
