"""Safely reads and writes user files: scenarios, stacks, bundles, recordings, journals, pages.

A path may lead to a pipe, a terminal or a device, which may block or never end, or to more data
than fits into memory. The current directory may be an untrusted project, with links at the paths
that simswarm writes to. Each of these cases either raises `OSError` or is harmless.

Invariants:
    I1. Only regular files are read, and opening never blocks.
    I2. Nothing longer than the caller allows is read, and nothing unpacks to more than
        `MAX_UNPACKED_BYTES` or `MAX_UNPACKED_LINES` for each `PACKED_STEP` of its size.
    I3. Nothing is written through a link to a file, symbolic or hard. `replace_atomically`
        replaces the link, and `open_for_append` refuses it.
    I4. A link to a directory is followed only if the user named it. Directories that simswarm
        names must not be links: `.simswarm`, all below it, and those of `make_subfolder`.
    I5. Inside `protecting_inputs`, a file that was read is never replaced, extended or removed.
"""

from __future__ import annotations

import errno
import gzip
import json
import os
import stat
import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from io import BufferedReader, TextIOWrapper
from itertools import permutations
from pathlib import Path
from typing import IO, AnyStr, BinaryIO, Protocol, Self, TypeVar

LONGEST_LINE = 16_000_000
MAX_UNPACKED_BYTES = 300_000_000
"""The limit on the decompressed size of a trace, in bytes: about two million typical records."""
MAX_UNPACKED_LINES = 1_500_000
"""The limit on decompressed lines. Even a short line takes a few hundred bytes of memory."""
PACKED_STEP = 10_000_000
"""The decompression limits grow with the file: they apply per this many compressed bytes."""
_OPEN_FLAGS = sum(
    getattr(os, name, 0)  # Windows has only the last
    for name in ("O_NONBLOCK", "O_NOCTTY", "O_CLOEXEC", "O_BINARY")
)
_NO_FOLLOW = getattr(os, "O_NOFOLLOW", 0)
_OWN_FOLDER = ".simswarm"
_DEVICE_FOLDERS = (Path("/dev"), Path("/dev/fd"), Path("/proc/self/fd"))
_LINK_MESSAGE = (
    "refusing to write through a symbolic link; remove the link, or use another directory"
)
SPECIAL = "not a regular file (if it is a pipe or a device, save its content to a file first)"
_INPUTS: ContextVar[set[Path] | None] = ContextVar("inputs", default=None)
"""The files that the current command has read; None outside of `protecting_inputs`."""


def open_file(path: Path) -> BinaryIO:
    """Open a regular file for reading.

    Raises:
        OSError: The path can't be opened, or is not a regular file.
    """
    descriptor = os.open(path, os.O_RDONLY | _OPEN_FLAGS)
    try:
        status = os.fstat(descriptor)
        if stat.S_ISDIR(status.st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), str(path))
        if not stat.S_ISREG(status.st_mode) or _is_virtual_file(descriptor, status.st_size):
            raise OSError(errno.EINVAL, SPECIAL, str(path))
        register_input_files(path)
        return open(descriptor, "rb")
    except OSError:
        os.close(descriptor)
        raise


def _is_virtual_file(descriptor: int, size: int) -> bool:
    """Return True for a virtual file, as in `/proc`, which reports size 0 and may never end."""
    if size or not hasattr(os, "pread"):  # Windows has no such files
        return False
    try:
        return os.pread(descriptor, 1, 0) != b""
    except OSError:
        return True


def read_file(path: Path, max_bytes: int) -> bytes:
    """Return the content of a regular file.

    Raises:
        OSError: it can't be read, is not a regular file, or has more than `max_bytes` bytes.
    """
    with open_file(path) as stream:
        content = stream.read(max_bytes + 1)
    if len(content) > max_bytes:
        raise OSError(errno.EFBIG, f"larger than {max_bytes:,} bytes", str(path))
    return content


def decode_text(content: bytes, errors: str = "strict") -> str:
    """Decode a user's file, which may be UTF-16 and have a byte order mark, as from PowerShell."""
    return content.decode(json.detect_encoding(content), errors)


def open_text(stream: BufferedReader, errors: str) -> TextIOWrapper:
    """Decode a stream line by line, as `decode_text` does."""
    return TextIOWrapper(stream, json.detect_encoding(stream.peek(4)[:4]), errors)


_Line_co = TypeVar("_Line_co", covariant=True)


class _LineReader(Protocol[_Line_co]):
    def readline(self, size: int, /) -> _Line_co: ...


def read_lines(stream: _LineReader[AnyStr]) -> Iterator[AnyStr]:
    """Yield the lines of a file.

    Raises:
        OSError: it can't be read, or a line is longer than `LONGEST_LINE`.
    """
    while line := stream.readline(LONGEST_LINE + 1):
        if len(line) > LONGEST_LINE:
            raise OSError(errno.EFBIG, f"too large: a line has more than {LONGEST_LINE:,} bytes")
        yield line


def read_gzip_lines(packed: IO[bytes]) -> Iterator[bytes]:
    """Yield the lines of a gzip-compressed file.

    Raises:
        OSError: as `read_lines`, or (EFBIG) it holds more than `MAX_UNPACKED_BYTES` bytes or
            `MAX_UNPACKED_LINES` lines for each `PACKED_STEP` of its size.
        EOFError, zlib.error: it is damaged.
    """
    size = packed.seek(0, os.SEEK_END)
    steps = size // PACKED_STEP + 1
    max_bytes = steps * MAX_UNPACKED_BYTES
    max_lines = steps * MAX_UNPACKED_LINES
    # gzip stores the size in its trailer, so most oversized files are refused without unpacking.
    packed.seek(max(size - 4, 0))
    remaining = max_bytes - int.from_bytes(packed.read(4), "little")
    packed.seek(0)
    with gzip.GzipFile(fileobj=packed) as archive:
        archive.peek(1)  # Fail first if this isn't gzip, because the size is then meaningless.
        if remaining >= 0:
            remaining = max_bytes
            for number, line in enumerate(read_lines(archive)):
                if number == max_lines:
                    raise OSError(errno.EFBIG, f"too large: more than {max_lines:,} lines")
                remaining -= len(line)
                if remaining < 0:
                    break
                yield line
    if remaining < 0:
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


def register_input_files(*paths: Path | None) -> None:
    """Protect additional input files, such as imported modules, from being overwritten.

    Files that are read through `open_file` are registered automatically. Paths that are None are
    ignored.
    """
    if (inputs := _INPUTS.get()) is not None:
        # Not inode numbers: an editor may replace a file while the command runs.
        inputs.update(path.absolute() for path in paths if path is not None)


def is_protected_input_file(path: Path) -> bool:
    """Return True if the current command has read this file, so that it must not be overwritten."""
    return any(_is_same_file(path, source) for source in _INPUTS.get() or ())


def refuse_overwriting_inputs(*outputs: Path, inputs: Iterable[Path] = ()) -> None:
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
    refuse_overwriting_inputs(*given.values(), *([folder] if folder else []))
    outputs = {**given, "the output directory": folder} if folder else given
    for (option, path), (other_option, other) in permutations(outputs.items(), 2):
        collides = _is_same_file(path, other) or real_path(other).is_relative_to(real_path(path))
        if option in given and collides and not _is_device_or_pipe(path):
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
    """A warning that an optional output file could not be saved; the command still succeeds."""


class OptionalOutput:
    """A context manager for saving optional files; a failure to save them is only a warning."""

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
    """Write a file atomically, encoding a string as UTF-8. See `replace_atomically` for details."""
    with replace_atomically(path, private=private, durable=durable) as file:
        file.write(content.encode() if isinstance(content, str) else content)


@contextmanager
def replace_atomically(
    path: Path, *, private: bool = False, durable: bool = False
) -> Iterator[BinaryIO]:
    """Yield a new file, which takes the place of `path` if the block ends without an error.

    Its directory is created if needed. Its mode follows the umask, limited to the mode of
    the file it replaces. `/dev/stdout` and the user's own named pipes are written directly.

    Args:
        path: The file.
        private: If True, only the owner can read the file.
        durable: If True, the file is synced to disk before it replaces the old file.

    Raises:
        OSError: it can't be written. The error names `path`, whose old content remains.
    """
    check_writable(path)
    temporary = path.with_name(f".simswarm-{os.urandom(8).hex()}.part")
    try:
        if _is_device_or_pipe(path):
            with _open_device_or_pipe(path) as stream:
                yield stream
            return
        mode = (0o600 if private else 0o666) & _get_file_mode(path)
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | _OPEN_FLAGS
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
    """Create a file's directory, and fail early if `replace_atomically` would refuse the file.

    Raises:
        OSError: The directory is a link (I4), or the path is an input (I5), a directory, a device,
            or write-protected.
    """
    refuse_overwriting_inputs(path)
    make_folder(path.parent)
    if _is_device_or_pipe(path):
        return
    status = _lstat_or_none(path)
    kind = stat.S_IFLNK if status is None else stat.S_IFMT(status.st_mode)  # both are replaceable
    if kind == stat.S_IFDIR:
        raise OSError(errno.EISDIR, os.strerror(errno.EISDIR), str(path))
    if kind not in (stat.S_IFREG, stat.S_IFLNK):
        raise OSError(errno.EINVAL, "not a regular file: choose another path", str(path))
    is_protected = kind == stat.S_IFREG and not os.access(path, os.W_OK)
    if is_protected or not os.access(path.parent, os.W_OK):
        raise OSError(errno.EACCES, os.strerror(errno.EACCES), str(path))


def open_for_append(path: Path, *, private: bool = False) -> BinaryIO:
    """Open a journal, log or lock file for reading and appending. Its directory must exist.

    Raises:
        OSError: it can't be opened, is not a regular file, or it or its directory is a link.
    """
    _refuse_symlinked_directories(path.parent)
    refuse_overwriting_inputs(path)
    _refuse_symlink(path)  # for the message, and for Windows, which has no O_NOFOLLOW
    flags = os.O_RDWR | os.O_CREAT | os.O_APPEND | _NO_FOLLOW | _OPEN_FLAGS
    descriptor = os.open(path, flags, 0o600 if private else 0o666)
    status = os.fstat(descriptor)
    if stat.S_ISREG(status.st_mode) and status.st_nlink <= 1:
        return open(descriptor, "a+b")
    os.close(descriptor)
    reason = "the file is a hard link or not a regular file; remove it, or replace it with a copy"
    raise OSError(errno.EINVAL, reason, str(path))


def remove_file(path: Path) -> None:
    """Remove a file if it exists. For a link, remove the link and not its target.

    Raises:
        OSError: it can't be removed, or its directory is a link (I4).
    """
    _refuse_symlinked_directories(path.parent)
    refuse_overwriting_inputs(path)
    path.unlink(missing_ok=True)


def make_folder(path: Path, *, private: bool = False) -> None:
    """Create a directory and any missing parents; with `private`, only the owner has access.

    Raises:
        OSError: The directory can't be created, or `.simswarm` or a directory below it is a link.
    """
    _refuse_symlinked_directories(path)
    path.mkdir(mode=0o700 if private else 0o777, parents=True, exist_ok=True)


def make_subfolder(parent: Path, name: str, *, private: bool = False) -> Path:
    """Create a subdirectory of `parent` without following symbolic links, and return its path.

    Raises:
        OSError: as `make_folder`, or it is a link, or the name leads out of `parent`.
    """
    if name in ("", "..") or Path(name).name != name or "\0" in name:
        raise OSError(errno.EINVAL, f"{name!r} is not a valid directory name", str(parent))
    _refuse_symlink(parent / name)
    make_folder(parent / name, private=private)
    return parent / name


def _refuse_symlinked_directories(folder: Path) -> None:
    for path in (*reversed(folder.parents), folder):
        if _OWN_FOLDER in path.parts:
            _refuse_symlink(path)


def _refuse_symlink(path: Path) -> None:
    if path.is_symlink():
        raise OSError(errno.ELOOP, _LINK_MESSAGE, str(path))


def _lstat_or_none(path: Path) -> os.stat_result | None:
    """Return the `lstat` result of a path, or None if the path doesn't exist."""
    try:
        return path.lstat()
    except FileNotFoundError:
        return None


def _get_file_mode(path: Path) -> int:
    """Return the mode of a regular file, or 0o777 if the path is missing or not a regular file."""
    status = _lstat_or_none(path)
    return status.st_mode if status is not None and stat.S_ISREG(status.st_mode) else 0o777


def _is_device_or_pipe(path: Path) -> bool:
    """Return True for a device such as `/dev/stdout`, or a named pipe owned by this user."""
    if path.parent in _DEVICE_FOLDERS:
        return True
    status = _lstat_or_none(path)
    return status is not None and stat.S_ISFIFO(status.st_mode) and status.st_uid == os.getuid()


def _open_device_or_pipe(path: Path) -> BinaryIO:
    """Open a device or pipe for writing. A pipe without a reader is an error."""
    # the links in /dev are the system's own
    no_follow = 0 if path.parent in _DEVICE_FOLDERS else _NO_FOLLOW
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | no_follow | _OPEN_FLAGS)
    os.set_blocking(descriptor, True)
    return open(descriptor, "wb")
