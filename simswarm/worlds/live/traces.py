"""The trace file of a node process: lines that are written in batches and read as they come.

    ["observed", at, "raft.role", [["role", "leader"], …]]
    ["applied", at, 17, […]]        an entry that this manager applied: its index and changes
    ["raft", at, […]]               an activity of its Raft (`watch.py`)
    ["reached", at]                 the trace is complete up to here

`at` is CLOCK_MONOTONIC of the node's machine. The trace is a file instead of a socket so that a
killed node loses no observations.

Invariants:
    I1. Readers see only complete lines.
    I2. A line that a crash or a full disk has cut short is closed with `TORN` by the next process
        that writes to the file, and skipped by readers.

Not here: merging the nodes' traces (`live/supervisor/world.py`).
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import msgspec

from simswarm.files.userfiles import appending
from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.store import Change
from simswarm.worlds.live.watch import RaftSeen


class Observed(Value, frozen=True, tag="observed"):
    """A record of a node."""

    at: Instant
    kind: str
    fields: tuple[tuple[str, Field], ...]


class Applied(Value, frozen=True, tag="applied"):
    """An entry that a manager has applied."""

    at: Instant
    index: int
    changes: tuple[Change, ...]


class Seen(Value, frozen=True, tag="raft"):
    """An activity of a manager's Raft."""

    at: Instant
    seen: RaftSeen


class Reached(Value, frozen=True, tag="reached"):
    """Confirms that the trace contains everything that this node observed before `at`."""

    at: Instant


Entry = Observed | Applied | Seen
Line = Entry | Reached
TORN = b"\x18\n"
"""Ends a line that was cut short. No complete line ends like this, because JSON contains no
control characters.
"""

_encode = msgspec.json.Encoder().encode
_decoder: msgspec.json.Decoder[Line] = msgspec.json.Decoder(Line)


class TraceWriter:
    """Appends lines to a node's trace file.

    Every method that writes raises an `OSError` with the file's name on failure.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        with appending(path, private=True) as file:
            self._descriptor = os.dup(file.fileno())
        self._lines: list[bytes] = []
        size = os.fstat(self._descriptor).st_size
        if size and os.pread(self._descriptor, 1, size - 1) != b"\n":
            self._write(TORN)

    def add(self, line: Line) -> None:
        """Add a line; the next `flush` writes it."""
        self._lines.append(_encode(line))

    @property
    def waiting(self) -> bool:
        """True if there is something to flush."""
        return bool(self._lines)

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


class TraceLines:
    """Decodes a trace that arrives in pieces of any size."""

    def __init__(self, source: str) -> None:
        """`source` names the trace in errors."""
        self.starts_mid_line = False
        """The next line may lack its beginning."""
        self._source = source
        self._rest = b""

    def feed(self, piece: bytes) -> list[Line]:
        """Return the lines that a piece completes."""
        whole, newline, self._rest = (self._rest + piece).rpartition(b"\n")
        if not newline:
            return []
        lines = whole.split(b"\n")[self.starts_mid_line :]
        self.starts_mid_line = False
        try:
            return [_decoder.decode(text) for text in lines if not text.endswith(TORN[:-1])]
        except (msgspec.MsgspecError, ValueError) as error:
            raise RemoteProtocolError(f"{self._source}: not a line of a trace: {error}") from None

    @property
    def is_torn(self) -> bool:
        """True if the pieces so far end in the middle of a line."""
        return bool(self._rest)


class TraceReader:
    """Reads a node's trace file while it grows."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file: Any = None
        self._lines = TraceLines(str(path))

    def skip(self) -> None:
        """Skip the existing content, including a line that is just being written."""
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

    @property
    def is_torn(self) -> bool:
        """True if the content read so far ends in the middle of a line."""
        return self._lines.is_torn

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
