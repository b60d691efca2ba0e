"""Opens files that users name: scenarios, stacks, secrets, recordings, bundles, histories.

A path may lead to a pipe, a terminal or a device, which may block or never end, or to more data
than fits into memory. These are refused with an `OSError`.

Invariants:
    I1. Only regular files are opened, and opening never waits.
    I2. Nothing longer than the caller allows is read, and nothing unpacks to more than
        `MOST_UNPACKED` or `MOST_LINES` for each `PACKED_STEP` of its size.
"""

from __future__ import annotations

import errno
import gzip
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, BinaryIO

LONGEST_LINE = 16_000_000
MOST_UNPACKED = 300_000_000
"""Bytes that a packed trace or recording may hold: two million records of a usual trace."""
MOST_LINES = 1_500_000
"""Of the same; each takes a few hundred bytes of memory, however short it is."""
PACKED_STEP = 10_000_000
"""Both limits rise with every step of this many packed bytes, so that large runs can be read."""
_READING = sum(
    getattr(os, name, 0)  # Windows has only the last
    for name in ("O_RDONLY", "O_NONBLOCK", "O_NOCTTY", "O_CLOEXEC", "O_BINARY")
)
SPECIAL = "not a regular file (a pipe or a device: save its content to a file first)"


def open_file(path: Path) -> BinaryIO:
    """Open a regular file for reading.

    Raises:
        OSError: it can't be opened, or is something else.
    """
    descriptor = os.open(path, _READING)
    try:
        found = os.fstat(descriptor)
        if stat.S_ISDIR(found.st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), str(path))
        if not stat.S_ISREG(found.st_mode) or _is_generated(descriptor, found.st_size):
            raise OSError(errno.EINVAL, SPECIAL, str(path))
        return open(descriptor, "rb")
    except OSError:
        os.close(descriptor)
        raise


def _is_generated(descriptor: int, size: int) -> bool:
    """True if the system makes up the content while it is read, as in `/proc`: such a file has
    no size, and may never end."""
    if size or not hasattr(os, "pread"):  # Windows has no such files
        return False
    try:
        return os.pread(descriptor, 1, 0) != b""
    except OSError:
        return True


def read_file(path: Path, max_bytes: int) -> bytes:
    """Return the content of a regular file.

    Raises:
        OSError: it can't be read, is no regular file, or has more than `max_bytes` bytes.
    """
    with open_file(path) as stream:
        content = stream.read(max_bytes + 1)
    if len(content) > max_bytes:
        raise OSError(errno.EFBIG, f"larger than {max_bytes:,} bytes", str(path))
    return content


def write_atomically(path: Path, content: bytes) -> None:
    """Write a file, and create its folder if needed. Readers never see a part of the file."""
    with replacing(path) as file:
        file.write(content)


@contextmanager
def replacing(path: Path) -> Iterator[BinaryIO]:
    """Yield a new file, which takes the place of `path` if the block ends without an error."""
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_name(path.name + ".part")
    try:
        with temporary.open("wb") as file:
            yield file
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)


def read_lines(stream: IO[bytes] | gzip.GzipFile) -> Iterator[bytes]:
    """Yield the lines of a file.

    Raises:
        OSError: it can't be read, or a line is longer than `LONGEST_LINE`.
    """
    while line := stream.readline(LONGEST_LINE + 1):
        if len(line) > LONGEST_LINE:
            raise OSError(errno.EFBIG, f"too large: a line has more than {LONGEST_LINE:,} bytes")
        yield line


def unpacked_lines(packed: IO[bytes]) -> Iterator[bytes]:
    """Yield the lines of a file that was packed by gzip.

    Raises:
        OSError: as `read_lines`, or (EFBIG) it holds more than `MOST_UNPACKED` bytes or
            `MOST_LINES` lines for each `PACKED_STEP` of its size.
        EOFError, zlib.error: it is damaged.
    """
    size = packed.seek(0, os.SEEK_END)
    steps = size // PACKED_STEP + 1
    max_bytes, max_lines = steps * MOST_UNPACKED, steps * MOST_LINES
    # gzip notes the size at the end: most files that are too large are refused before any work
    packed.seek(max(size - 4, 0))
    left = max_bytes - int.from_bytes(packed.read(4), "little")
    packed.seek(0)
    with gzip.GzipFile(fileobj=packed) as whole:
        whole.peek(1)  # what isn't packed at all has no size
        if left >= 0:
            left = max_bytes
            for number, line in enumerate(read_lines(whole)):
                if number == max_lines:
                    raise OSError(errno.EFBIG, f"too large: more than {max_lines:,} lines")
                left -= len(line)
                if left < 0:
                    break
                yield line
    if left < 0:
        raise OSError(errno.EFBIG, f"too large: it unpacks to more than {max_bytes:,} bytes")
