"""Checks that cluster volumes are published only where needed, and respect their access mode.

    a task gets a node               → no other task excludes it from its volumes
    a task runs                      → its volumes are published on its node
    no task on a node uses a volume  → the volume is eventually unpublished there
    a volume is drained              → eventually no task uses it

A task uses its volumes from its assignment to its end.

Invariants:
    I1. Work is O(changed), plus a scan of a volume's users for each new user.

Source: swarmkit manager/scheduler/volumes.go, manager/csi/manager.go.
The scheduler's choice between several matching volumes is not checked.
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
"""Upper bound on the time that the scheduler needs to detect an unused volume."""


class VolumesOnlyWhereNeeded(HistoryInvariant):
    """Invariant: a cluster volume is published only on nodes where a task uses it.

    Tasks also share a volume only as far as its access mode allows.
    """

    rule = "volumes only where needed"
    watched_kinds = (Task, Volume)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._users: dict[str, dict[str, None]] = {}
        """Volume → ids of the tasks that use it."""
        self._released: dict[str, Instant] = {}
        """Volume id → the last time at which the volume changed or a task stopped using it."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for change in self._history.other_changes:
            if isinstance(change.object, Volume) and not isinstance(change, Deleted):
                self._schedule_idle_check(change.object.id)
        for task, old, is_deleted in self._history.task_changes:
            if task.volumes:
                self._track_task(task, old, is_deleted)
            elif old is not None and old.volumes:
                # `--force-new-cluster` has undone the task's assignment.
                self._track_task(old, None, is_deleted=True)

    def _track_task(self, task: Task, old: Task | None, is_deleted: bool) -> None:
        is_using = occupies_node(task) and not is_deleted
        began = is_using and (old is None or not old.node_id or not old.volumes)
        starts = task.status.state == TaskState.RUNNING and not (
            old is not None and old.status.state == TaskState.RUNNING
        )
        for id in dict.fromkeys(attached.id for attached in task.volumes):
            if is_using:
                self._users.setdefault(id, {})[task.id] = None
            elif task.id in self._users.get(id, {}):
                del self._users[id][task.id]
                self._schedule_idle_check(id)
            volume = self._history.volumes.get(id)
            if volume is None:
                continue
            if began:
                self._check_access_mode(task, volume)
            if is_using and starts:
                self._check_volume_is_published(task, volume)

    def _schedule_idle_check(self, id: str) -> None:
        self._released[id] = self._history.now
        self._history.deadlines.schedule(self, id, TIME_LIMIT)

    def _check_access_mode(self, task: Task, volume: Volume) -> None:
        """Check that a volume's access mode allows this task to share it with other tasks."""
        self.checked += 1
        access = volume.spec.access
        others = [other for other in self._get_tasks_using_volume(volume.id) if other.id != task.id]
        if access is None or not others:
            return
        writers = [other for other in others if _may_write_to_volume(other, volume)]
        is_on_other_node = any(other.node_id != task.node_id for other in others)
        if (
            access.sharing is Sharing.NONE
            or (access.scope is Scope.SINGLE and is_on_other_node)
            or (
                access.sharing is Sharing.ONE_WRITER
                and writers
                and _may_write_to_volume(task, volume)
            )
        ):
            message = f"{describe(task)} was assigned volume {volume.spec.name}"
            message += f", whose access mode forbids sharing it with {describe(others[0])}"
            self.fail(message)

    def _check_volume_is_published(self, task: Task, volume: Volume) -> None:
        self.checked += 1
        publication = volume.find_publication(task.node_id)
        if publication is None or publication.state is not PublishState.PUBLISHED:
            self.fail(
                f"{describe(task)} is running, but volume {volume.spec.name} "
                "is not published on its node"
            )

    def on_deadline(self, key: str) -> None:
        """Report a volume that is published on a node without a task that uses it."""
        volume = self._history.volumes.get(key)
        if volume is None:
            return
        if volume.spec.availability is Availability.DRAIN:
            self._check_drained_volume(volume)
        needed = {task.node_id for task in self._get_tasks_using_volume(key)}
        idle = [
            publication.node_id
            for publication in volume.publications
            if publication.state is PublishState.PUBLISHED and publication.node_id not in needed
        ]
        if not idle:
            return
        if self._history.now - self._released[key] < TIME_LIMIT:
            self._history.deadlines.schedule(self, key, TIME_LIMIT)
            return
        self.checked += 1
        node = self._history.nodes.get(idle[0])
        where = idle[0] if node is None else node.name
        message = f"volume {volume.spec.name} is still published on {where}, where no task uses it"
        self.fail(message)

    def _check_drained_volume(self, volume: Volume) -> None:
        """Report tasks that use a drained volume."""
        history = self._history
        if history.now - self._released[volume.id] < TIME_LIMIT:
            history.deadlines.schedule(self, volume.id, TIME_LIMIT)
            return
        self.checked += 1
        for task in self._get_tasks_using_volume(volume.id):
            if is_desired(task):
                self.fail(f"{describe(task)} still uses the drained volume {volume.spec.name}")

    def _get_tasks_using_volume(self, id: str) -> Iterator[Task]:
        """Return the tasks that use a volume."""
        tasks = (self._history.tasks.get(task) for task in self._users.get(id, ()))
        return (task for task in tasks if task is not None and occupies_node(task))


def _may_write_to_volume(task: Task, volume: Volume) -> bool:
    """Return True if a task may write to a volume."""
    mount_points = [
        (attached.source, attached.target) for attached in task.volumes if attached.id == volume.id
    ]
    mounts = task.spec.container.mounts
    return any(
        not mount.read_only for mount in mounts if (mount.source, mount.target) in mount_points
    )
