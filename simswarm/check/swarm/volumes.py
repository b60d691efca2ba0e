"""Checks that cluster volumes are published only where tasks use them, and shared only if that is
allowed.

    a task gets a node               → no other task excludes it from its volumes
    a task runs                      → its volumes are published on its node
    no task on a node uses a volume  → the volume is unpublished there in the end
    a volume is drained              → no task uses it in the end

A task uses its volumes from its assignment to its end.

Invariants:
    I1. Work is O(changed), with a look at all users of a volume for each new one.

Source: swarmkit manager/scheduler/volumes.go, manager/csi/manager.go.
Not here: the choice between several volumes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    is_desired,
    occupies_node,
)
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import Task, TaskState, Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.volumes import PublishState, Scope, Sharing
from simswarm.swarm.store import Change, Deleted

TIME_LIMIT: Duration = 10 * SECOND
"""Longer than the scheduler needs to notice that a volume is unused."""


class VolumesOnlyWhereNeeded(HistoryInvariant):
    """Cluster volumes are on the nodes of their tasks only, and tasks share them only if that is
    allowed."""

    rule = "volumes only where needed"
    watched_kinds = (Task, Volume)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._users: dict[str, dict[str, None]] = {}
        """Volume → ids of the tasks that use it."""
        self._released: dict[str, Instant] = {}
        """Volume → the last time at which a task stopped using it, or it was published on a
        node."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for change in self._history.other_changes:
            if isinstance(change.object, Volume) and not isinstance(change, Deleted):
                self._may_be_idle(change.object.id)
        for task, old, is_deleted in self._history.task_changes:
            if task.volumes:
                self._follow(task, old, is_deleted)

    def _follow(self, task: Task, old: Task | None, is_deleted: bool) -> None:
        uses = occupies_node(task) and not is_deleted
        began = uses and (old is None or not old.node_id or not old.volumes)
        starts = task.status.state == TaskState.RUNNING and not (
            old is not None and old.status.state == TaskState.RUNNING
        )
        for id in dict.fromkeys(attached.id for attached in task.volumes):
            if uses:
                self._users.setdefault(id, {})[task.id] = None
            elif self._users.get(id, {}).pop(task.id, self) is None:
                self._may_be_idle(id)
            volume = self._history.volumes.get(id)
            if volume is None:
                continue
            if began:
                self._check_access(task, volume)
            if uses and starts:
                self._check_publication(task, volume)

    def _may_be_idle(self, id: str) -> None:
        self._released[id] = self._history.now
        self._history.deadlines.expect(self, id, TIME_LIMIT)

    def _check_access(self, task: Task, volume: Volume) -> None:
        """Check whether the access mode allows one more user."""
        self.checked += 1
        access = volume.spec.access
        others = [other for other in self._tasks(volume.id) if other.id != task.id]
        if access is None or not others:
            return
        writes = [other for other in others if _writes(other, volume)]
        apart = any(other.node_id != task.node_id for other in others)
        if (
            access.sharing is Sharing.NONE
            or (access.scope is Scope.SINGLE and apart)
            or (access.sharing is Sharing.ONE_WRITER and writes and _writes(task, volume))
        ):
            message = f"{describe(task)} gets volume {volume.spec.name}"
            message += f", which it can't share with {describe(others[0])}"
            self.fail(message)

    def _check_publication(self, task: Task, volume: Volume) -> None:
        self.checked += 1
        there = volume.publication_on(task.node_id)
        if there is None or there.state is not PublishState.PUBLISHED:
            self.fail(f"{describe(task)} runs where volume {volume.spec.name} is not published")

    def on_deadline(self, key: str) -> None:
        """Report a volume that is published on a node without a task that uses it."""
        volume = self._history.volumes.get(key)
        if volume is None:
            return
        if volume.spec.availability is Availability.DRAIN:
            self._check_drained(volume)
        needed = {task.node_id for task in self._tasks(key)}
        idle = [
            publication.node_id
            for publication in volume.publications
            if publication.state is PublishState.PUBLISHED and publication.node_id not in needed
        ]
        if not idle:
            return
        if self._history.now - self._released[key] < TIME_LIMIT:
            self._history.deadlines.expect(self, key, TIME_LIMIT)
            return
        self.checked += 1
        node = self._history.nodes.get(idle[0])
        where = idle[0] if node is None else node.name
        message = f"volume {volume.spec.name} is still published on {where}, where no task uses it"
        self.fail(message)

    def _check_drained(self, volume: Volume) -> None:
        """Report tasks that use a drained volume."""
        history = self._history
        if history.now - self._released[volume.id] < TIME_LIMIT:
            history.deadlines.expect(self, volume.id, TIME_LIMIT)
            return
        self.checked += 1
        for task in self._tasks(volume.id):
            if is_desired(task):
                self.fail(f"{describe(task)} still uses the drained volume {volume.spec.name}")

    def _tasks(self, id: str) -> Iterator[Task]:
        """Return the tasks that use a volume."""
        known = (self._history.tasks.get(task) for task in self._users.get(id, ()))
        return (task for task in known if task is not None and occupies_node(task))


def _writes(task: Task, volume: Volume) -> bool:
    """Return True if a task may write to a volume."""
    places = [
        (attached.source, attached.target) for attached in task.volumes if attached.id == volume.id
    ]
    mounts = task.spec.container.mounts
    return any(not mount.read_only for mount in mounts if (mount.source, mount.target) in places)
