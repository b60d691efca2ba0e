"""The space that Docker's files already own, and can still use when their disk is full.

    Raft log        the rest of its current file, of which etcd preallocates 64 MB
    task database   its free pages: changes and removals always fit, but only a few more tasks
    contacts        always fit; Swarm only logs a failure, and writes the file again later

Every other write needs a new file, and fails. The writes are performed in `disk.py`.

Source: etcd server/storage/wal (SegmentSizeBytes), moby/moby#46390; swarmkit agent/storage.go,
node/node.go (persistentRemotes); the recording in `tests/data/full-disk`.
"""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.swarm.agent.taskdb import TASKS_FILE, count_stored_tasks
from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.node.contacts import CONTACTS_FILE
from simswarm.swarm.raftmember.wal import is_segment_file
from simswarm.worlds.sim.machine.files import File

LOG_FILE_BYTES = 64_000_000
SPARE_TASKS = 6
"""The number of additional tasks that fit into the free pages of a task database.

The write that crosses this limit still fits. On 20.10.24, one replica was rejected indefinitely,
two replicas three or four times each, three replicas twice each, and eight replicas once each.
"""


class PreallocatedSpace:
    """Tracks the space that is left in the files of a disk, from the moment the disk is full."""

    def __init__(self, files: Mapping[str, File]) -> None:
        self._files = files
        # The segments of simswarm are smaller than those of etcd, so they share one allocation.
        log = [file for file in files.values() if file.exists and is_segment_file(file.name)]
        used = sum(len(record) for file in log for record in file.records)
        self._log_bytes_left = LOG_FILE_BYTES - used % LOG_FILE_BYTES if log else 0
        self._task_limit = count_stored_tasks(self._read_task_records()) + SPARE_TASKS

    def try_allocate(self, write: Write) -> bool:
        """Take the space that a write needs. Return False if there isn't enough."""
        if is_segment_file(write.file):
            self._log_bytes_left -= sum(map(len, write.records))
            return self._log_bytes_left >= 0
        if write.file == TASKS_FILE:
            return self._do_tasks_fit(write)
        return write.file == CONTACTS_FILE

    def _do_tasks_fit(self, write: Write) -> bool:
        """Return True if the database is below its limit, or if the write doesn't make it grow."""
        stored = self._read_task_records()
        count = count_stored_tasks(stored)
        kept = stored if write.mode is WriteMode.APPEND else ()
        return count < self._task_limit or count_stored_tasks((*kept, *write.records)) <= count

    def _read_task_records(self) -> tuple[bytes, ...]:
        file = self._files.get(TASKS_FILE)
        return () if file is None else tuple(file.records)
