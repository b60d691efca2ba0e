"""Simulates the system calls for paths and files.

Invariants:
    I1. A program can read the real files, but all its changes go to its member's simulated disk.

Simplified: there are no owners, permissions, times or symbolic links.
Durability is implemented in `disk.py`, and `open` and `mmap` in `streams.py`.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from io import FileIO as RealFile
from os import listdir as real_listdir
from os import stat as real_stat
from typing import Any, Self

from simswarm.lab.process.descriptors import Descriptor, Descriptors, make_os_error
from simswarm.lab.process.disk import (
    DIRECTORY,
    EVERY_FILE,
    REMOVED,
    Disk,
    Link,
    Resize,
    Write,
)
from simswarm.lab.process.scheduler import Calls
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.sim.machine.clock import WALL_EPOCH

DATA_DIRECTORY = "/lab-data"
_STANDARD_STREAMS = ("/dev/stdin", "/dev/stdout", "/dev/stderr")
_REAL = -3
"""A sentinel inode number for a file on the real file system that the program hasn't modified."""


class OpenFile(Descriptor):
    """An open file or directory on the simulated disk."""

    kind = stat.S_IFREG

    def __init__(self, disk: Disk, path: str, inode: int, flags: int) -> None:
        self._disk = disk
        self._inode = inode
        self._flags = flags
        self.path = path
        self.position = 0
        self.content = bytearray(_read_real_file(path)) if inode == _REAL else disk.contents[inode]

    def status(self) -> os.stat_result:
        return _stat_inode(self._disk, self.path, self._inode)

    def read(self, size: int) -> bytes:
        data = self.read_at(size, self.position)
        self.position += len(data)
        return data

    def read_at(self, size: int, at: int) -> bytes:
        return bytes(self.content[at : at + size])

    def write(self, data: bytes) -> None:
        at = len(self.content) if self._flags & os.O_APPEND else self.position
        self.position = at + len(data)
        self.write_at(data, at)

    def write_at(self, data: Any, at: int) -> int:
        self._apply_change(Write(self._inode, at, bytes(memoryview(data))))
        return len(data)

    def resize(self, size: int) -> None:
        self._apply_change(Resize(self._inode, size))

    def allocate(self, at: int, size: int) -> None:
        self.resize(max(len(self.content), at + size))

    def seek(self, offset: int, whence: int) -> int:
        position = offset + (0, self.position, len(self.content))[whence]
        if position < 0:
            raise make_os_error(errno.EINVAL)
        self.position = position
        return position

    def sync(self) -> None:
        self._disk.sync(self._inode)

    def _apply_change(self, change: Write | Resize) -> None:
        if not self._flags & os.O_ACCMODE:
            raise make_os_error(errno.EBADF)
        self._disk.change(change)
        if self._flags & os.O_DSYNC:
            self.sync()


class _RandomDevice(Descriptor):
    def read(self, size: int) -> bytes:
        return os.urandom(size)


class Files:
    """The simulated file system of a machine, layered over the real file system."""

    def __init__(self, disk: Disk, descriptors: Descriptors) -> None:
        self._disk = disk
        self.descriptors = descriptors
        self._working_directory = DATA_DIRECTORY
        disk.inodes.setdefault(DATA_DIRECTORY, DIRECTORY)

    def build_replacements(self) -> Calls:
        """Return the simulated replacements for file system functions, keyed by function name."""
        return {
            "os:open": self.open,
            **dict.fromkeys(("os:stat", "os:lstat", "os:fstat"), self.status),
            **dict.fromkeys(("os:remove", "os:unlink"), self._remove),
            **dict.fromkeys(("os:rename", "os:replace"), self._rename),
            **dict.fromkeys(("os:truncate", "os:ftruncate"), self._truncate),
            **dict.fromkeys(
                ("os:chmod", "os:fchmod", "os:chown", "os:utime"), self._require_existing_path
            ),
            **dict.fromkeys(("os:fsync", "os:fdatasync"), lambda fd: self.file(fd).sync()),
            "os:sync": partial(self._disk.sync, EVERY_FILE),
            "os:lseek": lambda fd, offset, whence: self.file(fd).seek(offset, whence),
            "os:pread": lambda fd, size, at: self.file(fd).read_at(size, at),
            "os:pwrite": lambda fd, data, at: self.file(fd).write_at(data, at),
            "os:posix_fallocate": lambda fd, at, size: self.file(fd).allocate(at, size),
            "os:access": lambda path, mode, **_: (
                self._find_inode(self._resolve_path(path)) != REMOVED
            ),
            "os:link": self._link,
            "os:mkdir": self._mkdir,
            "os:rmdir": self._rmdir,
            "os:listdir": self._listdir,
            "os:scandir": self._scandir,
            "os:getcwd": lambda: self._working_directory,
            "os:chdir": self._chdir,
            "os:listxattr": lambda *_, **__: [],
            # the standard library has a fallback for each of these
            **dict.fromkeys(("os:sendfile", "os:readlink", "os:get_terminal_size"), _raise_einval),
            "os:copy_file_range": _raise_einval,
        }

    def file(self, number: Any) -> OpenFile:
        """Return the open file for a file descriptor."""
        file = self.descriptors[number]
        if not isinstance(file, OpenFile):
            raise make_os_error(errno.ESPIPE)
        return file

    def open(self, path: Any, flags: int, mode: int = 0, *, dir_fd: int | None = None) -> int:
        """Open a file like `os.open`."""
        path = self._resolve_path(path, dir_fd)
        if path in _STANDARD_STREAMS:
            return self.descriptors.add(self.descriptors[_STANDARD_STREAMS.index(path)])
        if path in (os.devnull, "/dev/random", "/dev/urandom"):
            return self.descriptors.add(Descriptor() if path == os.devnull else _RandomDevice())
        if flags & os.O_CREAT and (flags & os.O_EXCL or self._find_inode(path) == REMOVED):
            self._require_unused_path(path)
            self._disk.create(path)
        writes = flags & os.O_ACCMODE
        inode = self._copy_on_write(path) if writes else self._require_inode(path)
        if writes and inode == DIRECTORY:
            raise make_os_error(errno.EISDIR, path)
        file = OpenFile(self._disk, path, inode, flags)
        if flags & os.O_TRUNC and file.content:
            file.resize(0)
        return self.descriptors.add(file)

    def status(self, path: Any, *, dir_fd: int | None = None, **_: Any) -> os.stat_result:
        """Return the status of a path or file descriptor, like `os.stat`."""
        if isinstance(path, int):
            file = self.descriptors[path]
            return (
                file.status() if isinstance(file, OpenFile) else _build_stat_result(file.kind, 0, 0)
            )
        path = self._resolve_path(path, dir_fd)
        return _stat_inode(self._disk, path, self._require_inode(path))

    # ── paths ────────────────────────────────────────────────────────────────────────────────

    def _resolve_path(self, path: Any, dir_fd: int | None = None) -> str:
        if isinstance(path, int):
            return self.file(path).path
        if not os.fspath(path):
            raise make_os_error(errno.ENOENT, path)
        directory = self._working_directory if dir_fd is None else self.file(dir_fd).path
        return os.path.normpath(os.path.join(directory, os.fsdecode(path)))

    def _find_inode(self, path: str) -> int:
        if path in self._disk.inodes:
            return self._disk.inodes[path]
        with suppress(OSError):
            return DIRECTORY if stat.S_ISDIR(real_stat(path).st_mode) else _REAL
        return REMOVED

    def _require_inode(self, path: str) -> int:
        if (inode := self._find_inode(path)) == REMOVED:
            raise make_os_error(errno.ENOENT, path)
        return inode

    def _copy_on_write(self, path: str) -> int:
        """Return a path's inode, after copying a real file to the simulated disk."""
        inode = self._require_inode(path)
        if inode == _REAL:
            inode = self._disk.create(path)
            self._disk.change(Write(inode, 0, _read_real_file(path)))
        return inode

    def _require_existing_path(
        self, path: Any, *_: Any, dir_fd: int | None = None, **__: Any
    ) -> None:
        self.status(path, dir_fd=dir_fd)

    def _require_directory(self, path: str) -> None:
        if self._require_inode(path) != DIRECTORY:
            raise make_os_error(errno.ENOTDIR, path)

    def _require_unused_path(self, path: str) -> None:
        if self._find_inode(path) != REMOVED:
            raise make_os_error(errno.EEXIST, path)
        self._require_directory(os.path.dirname(path))

    def _truncate(self, path: Any, length: int) -> None:
        if isinstance(path, int):
            self.file(path).resize(length)
        else:
            self._disk.change(Resize(self._copy_on_write(self._resolve_path(path)), length))

    def _remove(self, path: Any, *, dir_fd: int | None = None) -> None:
        path = self._resolve_path(path, dir_fd)
        if self._require_inode(path) == DIRECTORY:
            raise make_os_error(errno.EISDIR, path)
        self._disk.change(Link({path: REMOVED}))

    def _link(self, src: Any, dst: Any) -> None:
        self._require_unused_path(self._resolve_path(dst))
        self._disk.change(
            Link({self._resolve_path(dst): self._copy_on_write(self._resolve_path(src))})
        )

    def _rename(
        self, src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None
    ) -> None:
        old, new = self._resolve_path(src, src_dir_fd), self._resolve_path(dst, dst_dir_fd)
        self._require_directory(os.path.dirname(new))
        if self._find_inode(new) == DIRECTORY and self._require_inode(old) != DIRECTORY:
            raise make_os_error(errno.EISDIR, new)
        if self._find_inode(new) == DIRECTORY and self._listdir(new):
            raise make_os_error(errno.ENOTEMPTY, new)
        paths = list(self._walk_tree(old))
        moved = {new + path.removeprefix(old): self._copy_on_write(path) for path in paths}
        self._disk.change(Link(dict.fromkeys(paths, REMOVED) | moved))

    # ── directories ──────────────────────────────────────────────────────────────────────────

    def _walk_tree(self, path: str) -> Iterator[str]:
        yield path
        for name in self._listdir(path) if self._require_inode(path) == DIRECTORY else ():
            yield from self._walk_tree(os.path.join(path, name))

    def _mkdir(self, path: Any, mode: int = 0, *, dir_fd: int | None = None) -> None:
        path = self._resolve_path(path, dir_fd)
        self._require_unused_path(path)
        self._disk.change(Link({path: DIRECTORY}))

    def _rmdir(self, path: Any, *, dir_fd: int | None = None) -> None:
        path = self._resolve_path(path, dir_fd)
        if self._listdir(path):
            raise make_os_error(errno.ENOTEMPTY, path)
        self._disk.change(Link({path: REMOVED}))

    def _chdir(self, path: Any) -> None:
        self._require_directory(self._resolve_path(path))
        self._working_directory = self._resolve_path(path)

    def _listdir(self, path: Any = ".") -> list[str]:
        directory = self._resolve_path(path)
        self._require_directory(directory)
        names = {
            name for parent, name in map(os.path.split, self._disk.inodes) if parent == directory
        }
        with suppress(OSError):
            names.update(real_listdir(directory))
        return sorted(
            name for name in names if self._find_inode(os.path.join(directory, name)) != REMOVED
        )

    def _scandir(self, path: Any = ".") -> _ScandirIterator:
        directory = self._resolve_path(path)
        shown = "" if isinstance(path, int) else os.fsdecode(path)
        statuses = {
            name: self.status(os.path.join(directory, name)) for name in self._listdir(directory)
        }
        return _ScandirIterator(
            [_DirEntry(shown, name, status) for name, status in statuses.items()]
        )


class _DirEntry:
    """A simulated `os.DirEntry`."""

    def __init__(self, directory: str, name: str, status: os.stat_result) -> None:
        self.name = name
        self.path = os.path.join(directory, name)
        self._status = status

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return stat.S_ISDIR(self._status.st_mode)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return not self.is_dir()

    def is_symlink(self) -> bool:
        return False

    is_junction = is_symlink

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        return self._status

    def __fspath__(self) -> str:
        return self.path


class _ScandirIterator(Iterator[_DirEntry]):
    """The result of `os.scandir`."""

    def __init__(self, entries: list[_DirEntry]) -> None:
        self._entries = iter(entries)

    def __next__(self) -> _DirEntry:
        return next(self._entries)

    def __enter__(self) -> Self:
        return self

    def close(self, *error: object) -> None:
        pass

    __exit__ = close


def _stat_inode(disk: Disk, path: str, inode: int) -> os.stat_result:
    if inode == _REAL:
        return real_stat(path)
    if inode == DIRECTORY:
        return _build_stat_result(stat.S_IFDIR, int.from_bytes(os.fsencode(path)), 0)
    return _build_stat_result(stat.S_IFREG, inode, len(disk.contents[inode]))


def _build_stat_result(kind: int, inode: int, size: int) -> os.stat_result:
    fields = (kind | 0o700, inode, 0, 1, 0, 0, size, *[WALL_EPOCH // SECOND] * 3)
    times = dict.fromkeys(("st_atime_ns", "st_mtime_ns", "st_ctime_ns"), WALL_EPOCH)
    return os.stat_result(fields, times | {"st_blksize": 4096})


def _read_real_file(path: str) -> bytes:
    if not stat.S_ISREG(real_stat(path).st_mode):
        raise make_os_error(errno.ENODEV, path)
    with RealFile(path) as file:
        return file.readall()


def _raise_einval(*_: object) -> None:
    raise make_os_error(errno.EINVAL)
