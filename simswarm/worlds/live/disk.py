"""Write a node's files to the real disk, with fsync in worker threads.

    write ──> queue of the file ──> one worker at a time: write the whole queue, one fsync ──> done

Invariants:
    I1. Per file one fsync is in flight; writes that arrive meanwhile share the next one (group
        commit). Files don't wait for each other.
    I2. A write is reported as durable only after an fsync of its file, and if the file was created,
        replaced or removed, also of the directory.
    I3. REPLACE renames a temporary file over the old one: a crash leaves either the old or the new
        file.
    I4. After a failed fsync, every later write to that file fails with the same error, because the
        state of the kernel's cache is unknown.
    I5. If the system has run out of file descriptors, a write waits up to `DESCRIPTOR_WAIT_SECONDS`
        before it fails. That is safe, because nothing is written before the file is open.
    I6. Only one process at a time uses a directory (`flock`); a killed process leaves no lock
        behind.

Source: PostgreSQL's "fsyncgate" of 2018: a second fsync may succeed although pages were dropped.
The record format and recovery are implemented in `base/records.py`.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import os
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypeVar
from urllib.parse import quote, unquote

from simswarm.files.userfiles import make_subfolder, open_for_append
from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.base.errors import FailedPrecondition, StorageCorrupt
from simswarm.swarm.base.records import HEADER, frame, frame_file, recover
from simswarm.worlds.live.background import spawn

T = TypeVar("T")
OUT_OF_DESCRIPTORS = (errno.EMFILE, errno.ENFILE)
"""The errno values for running out of file descriptors, per process or system-wide."""
DESCRIPTOR_WAIT_SECONDS = 20.0
SLOW_SECONDS = 1.0
"""The threshold above which a write is reported as slow, since it may affect the run."""
WORKERS = 4
"""Number of threads that write and sync a node's files."""
_TEMPORARY = "%new"
"""The suffix of temporary files. It can't clash: in quoted names, `%` precedes hex digits."""
_LOCK = "%lock"


OnWritten = Callable[[Write, str | None], None]
"""Called with a write and its error, or None if it is durable."""


class LiveDisk:
    """The durable storage of one live node, in a dedicated directory."""

    def __init__(
        self,
        folder: Path,
        on_written: OnWritten,
        *,
        sync: Callable[[int], None] = os.fsync,
        on_wait: Callable[[str, float], None] = lambda what, seconds: None,
    ) -> None:
        """Open and lock the directory.

        `on_wait` is called if a write has to wait for a file descriptor, or takes longer than
        `SLOW_SECONDS`; its arguments are the reason and the seconds so far.
        """
        self._folder = folder
        self._done = on_written
        self._sync = sync
        self._on_waited = on_wait
        self._waited_for_descriptor = False
        """True if a write in progress had to wait for a file descriptor."""
        self._queues: dict[str, deque[Write]] = {}
        self._busy: dict[str, asyncio.Task[None]] = {}
        self._errors_by_file: dict[str, str] = {}
        self._workers = ThreadPoolExecutor(WORKERS, thread_name_prefix="disk")
        make_subfolder(folder.parent, folder.name, private=True)
        with open_for_append(folder / _LOCK, private=True) as file:
            self._lock = os.dup(file.fileno())
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(self._lock)
            raise FailedPrecondition(
                f"can't lock the data directory {folder}: another process is using it"
            ) from None

    def load(self) -> dict[str, bytes]:
        """Read all of the node's files for booting, including any partially written last record.

        The tail is cut off afterwards, so that the next append follows a complete record.
        """
        contents: dict[str, bytes] = {}
        for path in sorted(self._folder.iterdir()):
            if path.name == _LOCK:
                continue
            if path.name.endswith(_TEMPORARY):
                path.unlink()  # From a REPLACE that never completed.
                continue
            name = unquote(path.name)
            contents[name] = path.read_bytes()
            self._truncate_torn_tail(path, contents[name])
        return contents

    def _truncate_torn_tail(self, path: Path, content: bytes) -> None:
        try:
            torn = recover(content, path.name).torn_bytes
        except StorageCorrupt:
            return  # The node will report it and stop.
        if torn:
            with open_for_append(path) as file:
                file.truncate(len(content) - torn)
                self._sync(file.fileno())

    def write(self, write: Write) -> None:
        """Start a durable write; `on_written` is called on the event loop when it completes."""
        self._queues.setdefault(write.file, deque()).append(write)
        if write.file not in self._busy:
            self._busy[write.file] = spawn(self._drain_write_queue(write.file))

    async def _drain_write_queue(self, file: str) -> None:
        """Perform the queued writes for a file in batches, until the queue is empty."""
        queue = self._queues[file]
        try:
            while queue:
                batch = self._dequeue_write_batch(queue)
                error = self._errors_by_file.get(file)
                if error is None:
                    error = await self._write_batch_and_report_delay(file, batch)
                    if error is not None:
                        self._errors_by_file[file] = error
                for write in batch:
                    self._done(write, error)
        finally:
            del self._busy[file]

    async def _write_batch_and_report_delay(self, file: str, batch: list[Write]) -> str | None:
        """Write a batch. If it is slow, report that after `SLOW_SECONDS` and on completion."""
        loop = asyncio.get_running_loop()
        began = loop.time()
        alarm = loop.call_later(SLOW_SECONDS, self._report_resource_wait, SLOW_SECONDS)
        error = await loop.run_in_executor(self._workers, self._write_batch, file, batch)
        alarm.cancel()
        took = loop.time() - began
        if self._waited_for_descriptor or took > SLOW_SECONDS:
            self._report_resource_wait(took)
            self._waited_for_descriptor = False
        return error

    def _report_resource_wait(self, seconds: float) -> None:
        self._on_waited("a file descriptor" if self._waited_for_descriptor else "its disk", seconds)

    @staticmethod
    def _dequeue_write_batch(queue: deque[Write]) -> list[Write]:
        """Dequeue the next batch: consecutive appends, or a single write of another kind."""
        batch = [queue.popleft()]
        while queue and batch[0].mode is WriteMode.APPEND and queue[0].mode is WriteMode.APPEND:
            batch.append(queue.popleft())
        return batch

    def _write_batch(self, file: str, batch: list[Write]) -> str | None:
        """Write a batch in a worker thread; return an error message, or None if it is durable."""
        path = self._folder / quote(file, safe="")
        try:
            match batch[0].mode:
                case WriteMode.APPEND:
                    self._append_records(path, batch)
                case WriteMode.REPLACE:
                    self._replace_file(path, frame_file(batch[0].records))
                case WriteMode.REMOVE:
                    path.unlink(missing_ok=True)
                    self._sync_directory()
        except OSError as error:
            return f"{file}: {error.strerror or error}"
        return None

    def _append_records(self, path: Path, batch: list[Write]) -> None:
        content = b"".join(frame(record) for write in batch for record in write.records)
        created = not path.exists()
        with self._open_file_with_retry(lambda: open_for_append(path)) as opened:
            if opened.tell() == 0:
                content = HEADER + content
            opened.write(content)
            opened.flush()
            self._sync(opened.fileno())
        if created:
            self._sync_directory()

    def _replace_file(self, path: Path, content: bytes) -> None:
        temporary = path.with_name(path.name + _TEMPORARY)
        with self._open_file_with_retry(lambda: open_for_append(temporary)) as opened:
            opened.truncate(0)
            opened.write(content)
            opened.flush()
            self._sync(opened.fileno())
        temporary.replace(path)
        self._sync_directory()

    def _sync_directory(self) -> None:
        descriptor = self._open_file_with_retry(
            lambda: os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY)
        )
        try:
            self._sync(descriptor)
        finally:
            os.close(descriptor)

    def _open_file_with_retry(self, opening: Callable[[], T]) -> T:
        """Open a file, in a worker thread; wait if there is no file descriptor left."""
        began = time.monotonic()
        while True:
            try:
                return opening()
            except OSError as error:
                if (
                    error.errno not in OUT_OF_DESCRIPTORS
                    or time.monotonic() - began > DESCRIPTOR_WAIT_SECONDS
                ):
                    raise
                self._waited_for_descriptor = True
                time.sleep(0.05)

    async def close(self) -> None:
        """Wait for the writes in progress, and unlock the data directory."""
        await asyncio.gather(*self._busy.values(), return_exceptions=True)
        self.abandon()

    def abandon(self) -> None:
        """Unlock the data directory at once, as in a crash, without reporting pending writes."""
        for queue in self._queues.values():
            queue.clear()
        self._workers.shutdown(wait=True)
        os.close(self._lock)
