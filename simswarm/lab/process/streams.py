"""Simulates `open` and `mmap`. Buffering is Python's own, so a crash loses unflushed data."""

from __future__ import annotations

import errno
import io
import mmap
import os
import shutil
import stat
from functools import partial
from typing import Any, Self

from simswarm.lab.process.descriptors import make_os_error
from simswarm.lab.process.files import Files, OpenFile
from simswarm.lab.process.scheduler import Calls

_FLAGS = {
    "r": 0,
    "w": os.O_CREAT | os.O_TRUNC,
    "a": os.O_CREAT | os.O_APPEND,
    "x": os.O_CREAT | os.O_EXCL,
}


def build_stream_replacements(files: Files) -> Calls:
    """Return the simulated replacements for `open` and `mmap`, keyed by function name."""
    return {
        "builtins:open": partial(open_stream, files),
        "io:open": partial(open_stream, files),
        "io:FileIO": partial(RawFile, files),
        # `Path.copy` of Python 3.14 would ask the kernel to clone the file.
        "pathlib._os:copyfileobj": shutil.copyfileobj,
        "mmap:mmap": partial(MappedFile, files),
    }


def open_stream(
    files: Files,
    /,
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Any = None,
) -> Any:
    """Open a file like `open`."""
    raw = RawFile(files, file, mode, closefd, opener)
    if buffering == 0:
        return raw
    one_way: Any = io.BufferedReader if "r" in mode else io.BufferedWriter
    size = buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE
    buffered = (io.BufferedRandom if "+" in mode else one_way)(raw, size)
    if "b" in mode:
        return buffered
    text = io.TextIOWrapper(buffered, encoding or "utf-8", errors, newline, buffering == 1)
    vars(text)["mode"] = mode
    return text


class RawFile(io.RawIOBase):
    """A simulated `io.FileIO`."""

    closefd = False

    def __init__(
        self, files: Files, file: Any, mode: str = "r", closefd: bool = True, opener: Any = None
    ) -> None:
        kind = mode.strip("bt+")
        if kind not in _FLAGS:
            raise ValueError(f"invalid mode: {mode!r}")
        self._files = files
        self._descriptors = files.descriptors
        one_way_access = os.O_RDONLY if kind == "r" else os.O_WRONLY
        self._access = os.O_RDWR if "+" in mode else one_way_access
        self.name = file if isinstance(file, int) else os.fspath(file)
        self.mode = mode
        if not isinstance(file, int):
            file = (opener or files.open)(self.name, self._access | _FLAGS[kind])
        self._fileno: int = file
        self.closefd = closefd
        if stat.S_ISDIR(files.status(file).st_mode):
            raise make_os_error(errno.EISDIR, self.name)
        if kind == "a" and self.seekable():
            self.seek(0, os.SEEK_END)

    def fileno(self) -> int:
        if self.closed:
            raise ValueError("I/O operation on closed file")
        return self._fileno

    def readable(self) -> bool:
        return self._access != os.O_WRONLY

    def writable(self) -> bool:
        return self._access != os.O_RDONLY

    def seekable(self) -> bool:
        return isinstance(self._descriptors[self], OpenFile)

    def readinto(self, buffer: Any) -> int | None:
        try:
            data = self._descriptors.read(self.fileno(), len(buffer))
        except BlockingIOError:
            return None
        buffer[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        return self._descriptors.write(self.fileno(), data)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return self._files.file(self).seek(offset, whence)

    def truncate(self, size: int | None = None) -> int:
        size = self.tell() if size is None else size
        self._files.file(self).resize(size)
        return size

    def close(self) -> None:
        owns_descriptor = self.closefd and not self.closed
        super().close()
        if owns_descriptor:
            self._descriptors.close(self._fileno)


class MappedFile:
    """A simulated `mmap.mmap`. It has no buffer protocol, so that every write is recorded."""

    def __init__(
        self,
        files: Files,
        fileno: int,
        length: int,
        flags: int = mmap.MAP_SHARED,
        prot: int = 0,
        access: int = mmap.ACCESS_DEFAULT,
        offset: int = 0,
    ) -> None:
        self._refuse = files.descriptors.scheduler.refuse
        if fileno < 0 or offset or flags != mmap.MAP_SHARED or access == mmap.ACCESS_COPY:
            self._refuse("an mmap that is anonymous or private, or has an offset,")
        self._file = files.file(fileno)
        if not self.size():
            raise ValueError("cannot mmap an empty file")
        if length > self.size():
            raise ValueError("mmap length is greater than file size")
        self._length = length or self.size()
        self._position = 0
        self.closed = False

    def __getattr__(self, name: str) -> Any:
        if name in ("find", "rfind", "move", "madvise", "readline", "read_byte", "write_byte"):
            self._refuse(f"mmap.{name}")
        raise AttributeError(f"'mmap' object has no attribute {name!r}")

    def __len__(self) -> int:
        return self._length

    def __getitem__(self, part: Any) -> Any:
        with memoryview(self._file.content)[: self._length] as mapped:
            return bytes(mapped[part]) if isinstance(part, slice) else mapped[part]

    def __setitem__(self, part: int | slice, data: Any) -> None:
        places = range(self._length)[part]
        if isinstance(places, int):
            self._file.write_at(bytes([data]), places)
        elif places.step != 1:
            self._refuse("an extended slice of an mmap")
        elif len(places) != len(data):
            raise IndexError("mmap slice assignment is wrong size")
        else:
            self._file.write_at(data, places.start)

    def read(self, size: int | None = None) -> bytes:
        end = None if size is None or size < 0 else self._position + size
        data: bytes = self[self._position : end]
        self._position += len(data)
        return data

    def write(self, data: Any) -> int:
        if self._position + len(data) > self._length:
            raise ValueError("data out of range")
        self._position += self._file.write_at(data, self._position)
        return len(data)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> None:
        self._position = offset + (0, self._position, self._length)[whence]

    def tell(self) -> int:
        return self._position

    def size(self) -> int:
        return len(self._file.content)

    def resize(self, size: int) -> None:
        self._file.resize(size)
        self._length = size

    def flush(self, offset: int = 0, size: int = 0) -> None:
        self._file.sync()

    def close(self, *error: object) -> None:
        self.closed = True

    def __enter__(self) -> Self:
        return self

    __exit__ = close
