"""Reads and writes the files of users: scenarios, stacks, bundles, recordings, journals, pages.

A path may lead to a pipe, a terminal or a device, which may block or never end, or to more data
than fits into memory. The current folder may be somebody else's project, with links in the places
where simswarm writes. All of these are refused with an `OSError`, or do no harm.

Invariants:
    I1. Only regular files are read, and opening never waits.
    I2. Nothing longer than the caller allows is read, and nothing unpacks to more than
        `MOST_UNPACKED` or `MOST_LINES` for each `PACKED_STEP` of its size.
    I3. Nothing is written through a link to a file, symbolic or hard. `replacing` replaces the
        link, and `appending` refuses it.
    I4. A link to a folder is followed only if the user named it. Folders whose names simswarm
        chose must be real: `.simswarm`, all below it, and those of `make_subfolder`.
    I5. Inside `protecting_inputs`, a file that was read is never replaced, extended or removed.
"""

from __future__ import annotations

import errno
import gzip
import os
import stat
import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from itertools import permutations
from pathlib import Path
from typing import IO, BinaryIO, Self

LONGEST_LINE = 16_000_000
MOST_UNPACKED = 300_000_000
"""Bytes that a packed trace or recording may hold: two million records of a usual trace."""
MOST_LINES = 1_500_000
"""Of the same; each takes a few hundred bytes of memory, however short it is."""
PACKED_STEP = 10_000_000
"""Both limits rise with every step of this many packed bytes, so that large runs can be read."""
_OPENING = sum(
    getattr(os, name, 0)  # Windows has only the last
    for name in ("O_NONBLOCK", "O_NOCTTY", "O_CLOEXEC", "O_BINARY")
)
_NO_FOLLOW = getattr(os, "O_NOFOLLOW", 0)
_OWN_FOLDER = ".simswarm"
_DEVICE_FOLDERS = (Path("/dev"), Path("/dev/fd"), Path("/proc/self/fd"))
_LINK = "a link, and simswarm writes through no link here: remove it, or name another folder"
SPECIAL = "not a regular file (a pipe or a device: save its content to a file first)"
_INPUTS: ContextVar[set[Path] | None] = ContextVar("inputs", default=None)
"""The files that the current command has read; None outside of `protecting_inputs`."""


def open_file(path: Path) -> BinaryIO:
    """Open a regular file for reading.

    Raises:
        OSError: it can't be opened, or is something else.
    """
    descriptor = os.open(path, os.O_RDONLY | _OPENING)
    try:
        found = os.fstat(descriptor)
        if stat.S_ISDIR(found.st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), str(path))
        if not stat.S_ISREG(found.st_mode) or _is_generated(descriptor, found.st_size):
            raise OSError(errno.EINVAL, SPECIAL, str(path))
        note_inputs(path)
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


# ── protecting inputs ────────────────────────────────────────────────────────────────────────


@contextmanager
def protecting_inputs() -> Iterator[None]:
    """Record every file that is read in this block, and refuse to write to those files.

    A nested block has its own record.
    """
    token = _INPUTS.set(set())
    try:
        yield
    finally:
        _INPUTS.reset(token)


def note_inputs(*paths: Path | None) -> None:
    """Protect files that `open_file` doesn't see, such as imported modules. Ignore None."""
    if (inputs := _INPUTS.get()) is not None:
        # Not inode numbers: an editor may replace a file while the command runs.
        inputs.update(path.absolute() for path in paths if path is not None)


def is_input(path: Path) -> bool:
    """Return True if `protecting_inputs` has recorded this file."""
    return any(_is_same_file(path, source) for source in _INPUTS.get() or ())


def refuse_inputs(*outputs: Path, inputs: Iterable[Path] = ()) -> None:
    """Check that no output is an input file, under any spelling or through any link.

    Args:
        outputs: The files to be written.
        inputs: Input files in addition to those that `protecting_inputs` has recorded.

    Raises:
        OSError: an output is an input file.
    """
    sources = sorted({*inputs, *(_INPUTS.get() or ())})
    for output in outputs:
        for source in sources:
            if _is_same_file(output, source):
                reason = f"refusing to overwrite the input file {source}; choose another output"
                raise OSError(errno.EINVAL, reason, str(output))


def check_outputs(files: Mapping[str, Path | None], folder: Path | None = None) -> None:
    """Check that a command's outputs collide neither with its inputs nor with each other.

    Call this after reading the inputs and before the long work.

    Args:
        files: The output files by option; None if the option isn't given.
        folder: A directory that the command writes further files to.

    Raises:
        OSError: two of these paths collide.
    """
    given = {option: path for option, path in files.items() if path is not None}
    refuse_inputs(*given.values(), *([folder] if folder else []))
    outputs = {**given, "the output directory": folder} if folder else given
    for (option, path), (other_option, other) in permutations(outputs.items(), 2):
        collides = _is_same_file(path, other) or real_path(other).is_relative_to(real_path(path))
        if option in given and collides and not _is_stream(path):
            reason = f"both {option} and {other_option} need this path; choose different paths"
            raise OSError(errno.EINVAL, reason, str(path))


def real_path(path: Path) -> Path:
    """Resolve all links. Unlike `Path.resolve` before Python 3.13, don't raise for a loop."""
    return Path(os.path.realpath(path))


def _is_same_file(first: Path, second: Path) -> bool:
    try:
        # `new/../file` exists only once `new` has been created, so resolve the paths first.
        return real_path(first).samefile(real_path(second))
    except (OSError, ValueError):  # ValueError: a path with a null byte
        return False


# ── by-products ──────────────────────────────────────────────────────────────────────────────


class NotSavedWarning(UserWarning):
    """A file couldn't be saved. The result is still valid."""


class ByProduct:
    """A `with` block that saves files which the result doesn't depend on.

    A storage error, such as a read-only or full disk, ends the block with a `NotSavedWarning`.
    This module's refusals of links, devices and input files remain errors.
    """

    def __init__(self, description: str) -> None:
        self._description = description
        self.is_saved = False
        """True once the block has ended without an error."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        self.is_saved = error is None
        if not isinstance(error, OSError) or error.errno in (errno.ELOOP, errno.EINVAL):
            return False
        reason = ": ".join(str(part) for part in (error.filename, error.strerror or error) if part)
        warnings.warn(f"not saved: {self._description} ({reason})", NotSavedWarning, stacklevel=1)
        return True


# ── writing ──────────────────────────────────────────────────────────────────────────────────


def write_file(
    path: Path, content: bytes | str, *, private: bool = False, durable: bool = False
) -> None:
    """Write a whole file, a text as UTF-8. Options and errors are those of `replacing`."""
    with replacing(path, private=private, durable=durable) as file:
        file.write(content.encode() if isinstance(content, str) else content)


@contextmanager
def replacing(path: Path, *, private: bool = False, durable: bool = False) -> Iterator[BinaryIO]:
    """Yield a new file, which takes the place of `path` if the block ends without an error.

    Its folder is created if needed. Its mode follows the umask, and allows no more than that of
    the file it replaces. `/dev/stdout` and the user's own named pipes are written directly.

    Args:
        path: The file.
        private: Only the owner may read it.
        durable: It is on the disk before it replaces the old one.

    Raises:
        OSError: it can't be written. The error names `path`, whose old content remains.
    """
    check_writable(path)
    temporary = path.with_name(f".simswarm-{os.urandom(8).hex()}.part")
    try:
        if _is_stream(path):
            with _open_stream(path) as stream:
                yield stream
            return
        mode = (0o600 if private else 0o666) & _permissions(path)
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | _OPENING
        with open(os.open(temporary, flags, mode), "wb") as file:
            yield file
            if durable:
                file.flush()
                os.fsync(file.fileno())
        temporary.replace(path)
    except OSError as error:
        raise OSError(error.errno, error.strerror or str(error), str(path)) from None
    finally:
        with suppress(OSError):
            temporary.unlink()


def check_writable(path: Path) -> None:
    """Create a file's folder, and fail now if `replacing` would refuse the file later.

    Raises:
        OSError: its folder is a link (I4), it is an input (I5), a folder or a device, or it is
            write-protected.
    """
    refuse_inputs(path)
    make_folder(path.parent)
    if _is_stream(path):
        return
    found = _status(path)
    kind = stat.S_IFLNK if found is None else stat.S_IFMT(found.st_mode)  # both are replaceable
    if kind == stat.S_IFDIR:
        raise OSError(errno.EISDIR, os.strerror(errno.EISDIR), str(path))
    if kind not in (stat.S_IFREG, stat.S_IFLNK):
        raise OSError(errno.EINVAL, "not a regular file: name another one", str(path))
    is_protected = kind == stat.S_IFREG and not os.access(path, os.W_OK)
    if is_protected or not os.access(path.parent, os.W_OK):
        raise OSError(errno.EACCES, os.strerror(errno.EACCES), str(path))


def appending(path: Path, *, private: bool = False) -> BinaryIO:
    """Open a journal, log or lock file for reading and appending. Its folder must exist.

    Raises:
        OSError: it can't be opened, is no regular file, or it or its folder is a link.
    """
    _refuse_linked_folders(path.parent)
    refuse_inputs(path)
    _refuse_link(path)  # for the message, and for Windows, which has no O_NOFOLLOW
    flags = os.O_RDWR | os.O_CREAT | os.O_APPEND | _NO_FOLLOW | _OPENING
    descriptor = os.open(path, flags, 0o600 if private else 0o666)
    found = os.fstat(descriptor)
    if stat.S_ISREG(found.st_mode) and found.st_nlink <= 1:
        return open(descriptor, "a+b")
    os.close(descriptor)
    reason = "a hard link, or no regular file: replace it by a copy, or remove it"
    raise OSError(errno.EINVAL, reason, str(path))


def remove_file(path: Path) -> None:
    """Remove a file if it exists; of a link, only the link.

    Raises:
        OSError: it can't be removed, or its folder is a link (I4).
    """
    _refuse_linked_folders(path.parent)
    refuse_inputs(path)
    path.unlink(missing_ok=True)


def make_folder(path: Path, *, private: bool = False) -> None:
    """Create a folder and its parents if needed. `private`: only the owner may enter a new one.

    Raises:
        OSError: it can't be created, or `.simswarm` or a folder below that is a link.
    """
    _refuse_linked_folders(path)
    path.mkdir(mode=0o700 if private else 0o777, parents=True, exist_ok=True)


def make_subfolder(parent: Path, name: str, *, private: bool = False) -> Path:
    """Create a folder whose name the user didn't choose, and return its path.

    Raises:
        OSError: as `make_folder`, or it is a link, or the name leads out of `parent`.
    """
    if name in ("", "..") or Path(name).name != name or "\0" in name:
        raise OSError(errno.EINVAL, f"{name!r} can't be the name of a folder", str(parent))
    _refuse_link(parent / name)
    make_folder(parent / name, private=private)
    return parent / name


def _refuse_linked_folders(folder: Path) -> None:
    for one in (*reversed(folder.parents), folder):
        if _OWN_FOLDER in one.parts:
            _refuse_link(one)


def _refuse_link(path: Path) -> None:
    if path.is_symlink():
        raise OSError(errno.ELOOP, _LINK, str(path))


def _status(path: Path) -> os.stat_result | None:
    """Return the status of a file or link itself; None if there is none."""
    try:
        return path.lstat()
    except FileNotFoundError:
        return None


def _permissions(path: Path) -> int:
    """Return the mode of a regular file; for anything else, a mode that allows everything."""
    found = _status(path)
    return found.st_mode if found is not None and stat.S_ISREG(found.st_mode) else 0o777


def _is_stream(path: Path) -> bool:
    """Return True for a path such as `/dev/stdout`, and for a named pipe of this user."""
    if path.parent in _DEVICE_FOLDERS:
        return True
    found = _status(path)
    return found is not None and stat.S_ISFIFO(found.st_mode) and found.st_uid == os.getuid()


def _open_stream(path: Path) -> BinaryIO:
    """Open a device or pipe for writing. A pipe without a reader is an error."""
    # the links in /dev are the system's own
    no_follow = 0 if path.parent in _DEVICE_FOLDERS else _NO_FOLLOW
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | no_follow | _OPENING)
    os.set_blocking(descriptor, True)
    return open(descriptor, "wb")
