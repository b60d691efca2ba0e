"""The task database: a node's tasks and their last status, which survive a restart.

The file `tasks` is a log of records. All records of one step are appended in one write. When most
of the file is obsolete, it is replaced by one record per task.

Invariants:
    I1. After a restart, a task has the last recorded status, never an older one.
    I2. A status is recorded before it is reported: reports wait for `token`.
    I3. Any prefix of the writes, as a crash may leave it, is a state that this node was once in.
    I4. A new task that didn't fit on a full disk is kept only in memory (`unstored`), until the
        managers change it. The other records of the failed write are written again.

Source: swarmkit agent/storage.go (there a bolt file; its field `assigned` corresponds to presence
in this file).
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain

import msgspec

from simswarm.swarm.base.effects import Outbox, Token, WriteMode
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import recover
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.objects import Task, TaskStatus

DATABASE_OWNER = "tasks"
TASKS_FILE = "tasks"
_OBSOLETE_RECORDS_ALLOWED = 256
"""The compaction threshold: the file may hold three records per task plus this many."""


class TaskAssigned(Value, frozen=True, tag=1):
    """A record that a task was assigned or updated, including its status at that time."""

    task: Task


class StatusChanged(Value, frozen=True, tag=2):
    """A task database record stating that a task's status has changed."""

    task_id: str
    status: TaskStatus


class TaskDropped(Value, frozen=True, tag=3):
    """A task database record stating that a task is no longer assigned to the node."""

    task_id: str


DatabaseRecord = TaskAssigned | StatusChanged | TaskDropped

_encode = msgspec.msgpack.Encoder().encode
_decoder = msgspec.msgpack.Decoder(DatabaseRecord)


def count_stored_tasks(records: Iterable[bytes]) -> int:
    """Return the number of tasks in a database file with these records."""
    ids: dict[str, None] = {}
    for record in map(_decoder.decode, records):
        if isinstance(record, TaskAssigned):
            ids[record.task.id] = None
        elif isinstance(record, TaskDropped):
            ids.pop(record.task_id, None)
    return len(ids)


class TaskDatabase:
    """The node's tasks, in memory and on disk."""

    def __init__(self, out: Outbox, content: bytes) -> None:
        """Load the tasks from the content of the database file.

        Raises:
            StorageCorrupt: the file is damaged in a way that no crash explains.
        """
        self._out = out
        self.tasks: dict[str, Task] = {}
        """The tasks by id, each with its last recorded status."""
        self.token: Token = 0
        """The newest write that may not be durable yet; 0 if there is none."""
        self._pending: dict[tuple[str, str], DatabaseRecord] = {}
        """The records of this step, by kind and task; a later record replaces an earlier one."""
        self._record_count = 0
        """Number of records in the file."""
        self.unstored: dict[str, None] = {}
        """The ids of the tasks that are missing from the file, because the disk was full."""
        self._added: dict[str, Task] = {}
        """The tasks that this step adds to the file, as they were assigned, by id."""
        self._added_by_write: dict[Token, dict[str, Task]] = {}
        self._needs_rewrite = False
        for payload in recover(content, TASKS_FILE).records:
            self._replay_record(payload)

    def put(self, task: Task) -> None:
        """Record a task with its status."""
        if task.id not in self.tasks or task.id in self.unstored:
            self._added[task.id] = task
        self.tasks[task.id] = task
        self._pending.pop(("status", task.id), None)
        self._pending.pop(("task", task.id), None)
        self._pending["task", task.id] = TaskAssigned(task)

    def put_status(self, task_id: str, status: TaskStatus) -> bool:
        """Record a task's status; return False if the task isn't in the file."""
        task = self.tasks.get(task_id)
        if task is None:
            return False
        self.tasks[task_id] = replace(task, status=status)
        if task_id in self.unstored:
            return False
        self._pending["status", task_id] = StatusChanged(task_id, status)
        return True

    def drop(self, task_id: str) -> None:
        """Record that a task is no longer assigned."""
        if self.tasks.pop(task_id, None) is not None:
            self.unstored.pop(task_id, None)
            self._pending.pop(("status", task_id), None)
            self._pending.pop(("task", task_id), None)
            self._pending["drop", task_id] = TaskDropped(task_id)

    def flush(self) -> None:
        """Write the pending records, and compact the file if most of it is obsolete."""
        if not (self._pending or self._needs_rewrite):
            return
        self._record_count += len(self._pending)
        record_limit = 3 * len(self.tasks) + _OBSOLETE_RECORDS_ALLOWED
        if self._needs_rewrite or self._record_count > record_limit:
            mode = WriteMode.REPLACE
            retried = dict.fromkeys(chain(self._added, *self._added_by_write.values()))
            stored = (
                task for id, task in self.tasks.items() if id not in self.unstored or id in retried
            )
            records = tuple(_encode(TaskAssigned(task)) for task in stored)
            self._record_count = len(records)
            self._needs_rewrite = False
        else:
            mode = WriteMode.APPEND
            records = tuple(map(_encode, self._pending.values()))
        self._pending.clear()
        self.token = self._out.write(TASKS_FILE, mode, records, DATABASE_OWNER)
        if self._added:
            self._added_by_write[self.token] = self._added
            self._added = {}

    def on_written(self, token: Token) -> list[Task]:
        """Note that a write is durable, and return the unstored tasks that it has stored at last.

        Writes to one file become durable in order.
        """
        if token == self.token:
            self.token = 0
        ids = [id for id in self._added_by_write.pop(token, ()) if id in self.unstored]
        for id in ids:
            del self.unstored[id]
        return [self.tasks[id] for id in ids]

    def on_disk_full(self, token: Token) -> list[Task]:
        """Note that a write found no space, and return its new tasks as they were assigned."""
        added = self._added_by_write.pop(token, {})
        ids = [id for id in added if id in self.tasks and id not in self.unstored]
        self.unstored.update(dict.fromkeys(ids))
        self._needs_rewrite = True
        return [added[id] for id in ids]

    def _replay_record(self, payload: bytes) -> None:
        try:
            record = _decoder.decode(payload)
        except (msgspec.DecodeError, ValueError) as error:
            raise StorageCorrupt(f"record of an unknown kind: {error}", TASKS_FILE) from None
        self._record_count += 1
        match record:
            case TaskAssigned(task):
                self.tasks[task.id] = task
            case StatusChanged(task_id, status):
                if task_id in self.tasks:
                    self.tasks[task_id] = replace(self.tasks[task_id], status=status)
            case TaskDropped(task_id):
                self.tasks.pop(task_id, None)
