"""Write a node process's trace file in batches of JSON lines, and read it incrementally.

    ["observed", at, {"kind": "raft.role", "role": "leader", …}]
    ["applied", at, 17, […]]        an entry that this manager applied: its index and changes
    ["raft", at, […]]               an activity of its Raft (`watch.py`)
    ["reached", at]                 the trace is complete up to here

`at` is CLOCK_MONOTONIC of the node's machine. The trace is a file instead of a socket so that a
killed node loses no observations.

Invariants:
    I1. Readers see only complete lines.
    I2. A line that a crash or a full disk has cut short is closed with `TORN` by the next process
        that writes to the file, and skipped by readers.

The traces of all nodes are merged in `live/supervisor/world.py`.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import msgspec

from simswarm.files.userfiles import open_for_append
from simswarm.swarm.base.engine import ContainerConfig
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.containers import ContainerAction, ContainerChanged
from simswarm.swarm.base.trace.kinds import AnyRecord
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.store import Change
from simswarm.worlds.live.watch import RaftActivity


class Observed(Value, frozen=True, tag="observed"):
    """A trace record emitted by a node."""

    at: Instant
    record: AnyRecord


class Applied(Value, frozen=True, tag="applied"):
    """A Raft log entry that a manager has applied to its store."""

    at: Instant
    index: int
    changes: tuple[Change, ...]


class RaftActivityEntry(Value, frozen=True, tag="raft"):
    """A trace line that records a manager's Raft activity."""

    at: Instant
    seen: RaftActivity


class Watermark(Value, frozen=True, tag="reached"):
    """A marker that the trace contains everything the node observed before `at`."""

    at: Instant


Entry = Observed | Applied | RaftActivityEntry
Line = Entry | Watermark
TORN = b"\x18\n"
"""The terminator of a truncated line. Complete lines are JSON, without control characters."""

_encode = msgspec.json.Encoder().encode
_decoder: msgspec.json.Decoder[Line] = msgspec.json.Decoder(Line)


class TraceWriter:
    """Appends lines to a node's trace file.

    Every method that writes raises an `OSError` with the file's name on failure.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        with open_for_append(path, private=True) as file:
            self._descriptor = os.dup(file.fileno())
        self._lines: list[bytes] = []
        size = os.fstat(self._descriptor).st_size
        if size and os.pread(self._descriptor, 1, size - 1) != b"\n":
            self._write(TORN)

    def add(self, line: Line) -> None:
        """Add a line; the next `flush` writes it."""
        self._lines.append(_encode(line))

    def flush(self) -> None:
        """Write the lines added since the last call."""
        if self._lines:
            content = b"\n".join(self._lines) + b"\n"
            self._lines.clear()
            self._write(content)

    def _write(self, content: bytes) -> None:
        try:
            while content:
                content = content[os.write(self._descriptor, content) :]
        except OSError as error:
            raise OSError(error.errno, error.strerror, str(self._path)) from None

    def close(self) -> None:
        self.flush()
        os.close(self._descriptor)


class TraceDecoder:
    """An incremental decoder for a trace that arrives in chunks of any size."""

    def __init__(self, source: str) -> None:
        """Create a decoder; `source` identifies the trace in error messages."""
        self.starts_mid_line = False
        """True if the next line may be missing its beginning, and must be skipped."""
        self._source = source
        self._rest = b""

    def feed(self, chunk: bytes) -> list[Line]:
        """Append a chunk of data, and return the lines that are now complete."""
        complete, newline, self._rest = (self._rest + chunk).rpartition(b"\n")
        if not newline:
            return []
        lines = complete.split(b"\n")
        if self.starts_mid_line:
            del lines[0]
        self.starts_mid_line = False
        try:
            return [_decoder.decode(text) for text in lines if not text.endswith(TORN[:-1])]
        except (msgspec.MsgspecError, ValueError) as error:
            raise RemoteProtocolError(f"{self._source}: malformed trace line: {error}") from None

    @property
    def ends_mid_line(self) -> bool:
        """True if the data received so far ends in the middle of a line."""
        return bool(self._rest)


class TraceReader:
    """Reads a node's trace file while it grows."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file: Any = None
        self._lines = TraceDecoder(str(path))

    def skip(self) -> None:
        """Skip to the end of the trace file, also discarding a partially written last line."""
        if self._open():
            self._file.seek(0, os.SEEK_END)
            self._lines.starts_mid_line = True

    def _open(self) -> bool:
        if self._file is None and self._path.exists():
            self._file = self._path.open("rb", buffering=0)
        return self._file is not None

    def read(self) -> list[Line]:
        """Return the lines written since the last call."""
        if not self._open():
            return []
        return self._lines.feed(self._file.read(1 << 20) or b"")

    def read_to_end(self) -> list[Line]:
        """Return all unread lines, whereas `read` returns at most 1 MiB of them."""
        if not self._open():
            return []
        return self._lines.feed(self._file.readall())

    @property
    def ends_mid_line(self) -> bool:
        """True if the content read so far ends in the middle of a line."""
        return self._lines.ends_mid_line

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None


def build_container_record(
    action: ContainerAction, config: ContainerConfig, exit_code: int | None = None
) -> ContainerChanged:
    """Return the record of an action of a live engine on a container."""
    record = ContainerChanged(**config.trace_fields, action=action, exit_code=exit_code)
    if action != "start":
        return record
    return replace(record, healthy=False if config.is_checked else None, listening=False)
