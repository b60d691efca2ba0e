"""Simulates the system calls for paths and files.

Invariants:
    I1. A program can read the real files, but all its changes go to its member's simulated disk.

Simplified: there are no owners, permissions, times or symbolic links.
Not here: durability (`disk.py`), `open` and `mmap` (`streams.py`).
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

from simswarm.lab.process.descriptors import Descriptor, Descriptors, os_error
from simswarm.lab.process.disk import (
    EVERY_FILE,
    FOLDER,
    REMOVED,
    Disk,
    Link,
    Resize,
    Write,
)
from simswarm.lab.process.scheduler import Calls
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.sim.machine.clock import WALL_EPOCH

DATA_FOLDER = "/lab-data"
_STANDARD_STREAMS = ("/dev/stdin", "/dev/stdout", "/dev/stderr")
_REAL = -3
"""In place of an inode: a real file that the program hasn't changed."""


class OpenFile(Descriptor):
    """An open file or folder."""

    kind = stat.S_IFREG

    def __init__(self, disk: Disk, path: str, inode: int, flags: int) -> None:
        self._disk, self._inode, self._flags = disk, inode, flags
        self.path, self.position = path, 0
        self.content = bytearray(_read_real(path)) if inode == _REAL else disk.contents[inode]

    def status(self) -> os.stat_result:
        return _status_of(self._disk, self.path, self._inode)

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
        self._change(Write(self._inode, at, bytes(memoryview(data))))
        return len(data)

    def resize(self, size: int) -> None:
        self._change(Resize(self._inode, size))

    def allocate(self, at: int, size: int) -> None:
        self.resize(max(len(self.content), at + size))

    def seek(self, offset: int, whence: int) -> int:
        position = offset + (0, self.position, len(self.content))[whence]
        if position < 0:
            raise os_error(errno.EINVAL)
        self.position = position
        return position

    def sync(self) -> None:
        self._disk.sync(self._inode)

    def _change(self, change: Write | Resize) -> None:
        if not self._flags & os.O_ACCMODE:
            raise os_error(errno.EBADF)
        self._disk.change(change)
        if self._flags & os.O_DSYNC:
            self.sync()


class _RandomDevice(Descriptor):
    def read(self, size: int) -> bytes:
        return os.urandom(size)


class Files:
    """The file system of one boot."""

    def __init__(self, disk: Disk, descriptors: Descriptors) -> None:
        self._disk, self.descriptors = disk, descriptors
        self._working_folder = DATA_FOLDER
        disk.inodes.setdefault(DATA_FOLDER, FOLDER)

    def calls(self) -> Calls:
        """Return the replacements for the standard library."""
        return {
            "os:open": self.open,
            **dict.fromkeys(("os:stat", "os:lstat", "os:fstat"), self.status),
            **dict.fromkeys(("os:remove", "os:unlink"), self._remove),
            **dict.fromkeys(("os:rename", "os:replace"), self._rename),
            **dict.fromkeys(("os:truncate", "os:ftruncate"), self._truncate),
            **dict.fromkeys(("os:chmod", "os:fchmod", "os:chown", "os:utime"), self._require),
            **dict.fromkeys(("os:fsync", "os:fdatasync"), lambda fd: self.file(fd).sync()),
            "os:sync": partial(self._disk.sync, EVERY_FILE),
            "os:lseek": lambda fd, offset, whence: self.file(fd).seek(offset, whence),
            "os:pread": lambda fd, size, at: self.file(fd).read_at(size, at),
            "os:pwrite": lambda fd, data, at: self.file(fd).write_at(data, at),
            "os:posix_fallocate": lambda fd, at, size: self.file(fd).allocate(at, size),
            "os:access": lambda path, mode, **_: self._find(self._absolute(path)) != REMOVED,
            "os:link": self._link,
            "os:mkdir": self._make_folder,
            "os:rmdir": self._remove_folder,
            "os:listdir": self._list,
            "os:scandir": self._scan,
            "os:getcwd": lambda: self._working_folder,
            "os:chdir": self._change_folder,
            "os:listxattr": lambda *_, **__: [],
            # the standard library has another way for each of these
            **dict.fromkeys(("os:sendfile", "os:readlink", "os:get_terminal_size"), _invalid),
            "os:copy_file_range": _invalid,
        }

    def file(self, number: Any) -> OpenFile:
        """Return the open file that a descriptor stands for."""
        file = self.descriptors[number]
        if not isinstance(file, OpenFile):
            raise os_error(errno.ESPIPE)
        return file

    def open(self, path: Any, flags: int, mode: int = 0, *, dir_fd: int | None = None) -> int:
        """Open a file like `os.open`."""
        path = self._absolute(path, dir_fd)
        if path in _STANDARD_STREAMS:
            return self.descriptors.add(self.descriptors[_STANDARD_STREAMS.index(path)])
        if path in (os.devnull, "/dev/random", "/dev/urandom"):
            return self.descriptors.add(Descriptor() if path == os.devnull else _RandomDevice())
        if flags & os.O_CREAT and (flags & os.O_EXCL or self._find(path) == REMOVED):
            self._require_free(path)
            self._disk.create(path)
        writes = flags & os.O_ACCMODE
        inode = self._own_inode(path) if writes else self._existing(path)
        if writes and inode == FOLDER:
            raise os_error(errno.EISDIR, path)
        file = OpenFile(self._disk, path, inode, flags)
        if flags & os.O_TRUNC and file.content:
            file.resize(0)
        return self.descriptors.add(file)

    def status(self, path: Any, *, dir_fd: int | None = None, **_: Any) -> os.stat_result:
        """Describe a path or a descriptor like `os.stat`."""
        if isinstance(path, int):
            file = self.descriptors[path]
            return file.status() if isinstance(file, OpenFile) else _status(file.kind, 0, 0)
        path = self._absolute(path, dir_fd)
        return _status_of(self._disk, path, self._existing(path))

    # ── paths ────────────────────────────────────────────────────────────────────────────────

    def _absolute(self, path: Any, dir_fd: int | None = None) -> str:
        if isinstance(path, int):
            return self.file(path).path
        if not os.fspath(path):
            raise os_error(errno.ENOENT, path)
        folder = self._working_folder if dir_fd is None else self.file(dir_fd).path
        return os.path.normpath(os.path.join(folder, os.fsdecode(path)))

    def _find(self, path: str) -> int:
        if path in self._disk.inodes:
            return self._disk.inodes[path]
        with suppress(OSError):
            return FOLDER if stat.S_ISDIR(real_stat(path).st_mode) else _REAL
        return REMOVED

    def _existing(self, path: str) -> int:
        if (inode := self._find(path)) == REMOVED:
            raise os_error(errno.ENOENT, path)
        return inode

    def _own_inode(self, path: str) -> int:
        """Return a path's inode, after copying a real file to the simulated disk."""
        inode = self._existing(path)
        if inode == _REAL:
            inode = self._disk.create(path)
            self._disk.change(Write(inode, 0, _read_real(path)))
        return inode

    def _require(self, path: Any, *_: Any, dir_fd: int | None = None, **__: Any) -> None:
        self.status(path, dir_fd=dir_fd)

    def _require_folder(self, path: str) -> None:
        if self._existing(path) != FOLDER:
            raise os_error(errno.ENOTDIR, path)

    def _require_free(self, path: str) -> None:
        if self._find(path) != REMOVED:
            raise os_error(errno.EEXIST, path)
        self._require_folder(os.path.dirname(path))

    def _truncate(self, path: Any, length: int) -> None:
        if isinstance(path, int):
            self.file(path).resize(length)
        else:
            self._disk.change(Resize(self._own_inode(self._absolute(path)), length))

    def _remove(self, path: Any, *, dir_fd: int | None = None) -> None:
        path = self._absolute(path, dir_fd)
        if self._existing(path) == FOLDER:
            raise os_error(errno.EISDIR, path)
        self._disk.change(Link({path: REMOVED}))

    def _link(self, src: Any, dst: Any) -> None:
        self._require_free(self._absolute(dst))
        self._disk.change(Link({self._absolute(dst): self._own_inode(self._absolute(src))}))

    def _rename(
        self, src: Any, dst: Any, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None
    ) -> None:
        old, new = self._absolute(src, src_dir_fd), self._absolute(dst, dst_dir_fd)
        self._require_folder(os.path.dirname(new))
        if self._find(new) == FOLDER and self._existing(old) != FOLDER:
            raise os_error(errno.EISDIR, new)
        if self._find(new) == FOLDER and self._list(new):
            raise os_error(errno.ENOTEMPTY, new)
        paths = list(self._tree(old))
        moved = {new + path.removeprefix(old): self._own_inode(path) for path in paths}
        self._disk.change(Link(dict.fromkeys(paths, REMOVED) | moved))

    # ── folders ──────────────────────────────────────────────────────────────────────────────

    def _tree(self, path: str) -> Iterator[str]:
        yield path
        for name in self._list(path) if self._existing(path) == FOLDER else ():
            yield from self._tree(os.path.join(path, name))

    def _make_folder(self, path: Any, mode: int = 0, *, dir_fd: int | None = None) -> None:
        path = self._absolute(path, dir_fd)
        self._require_free(path)
        self._disk.change(Link({path: FOLDER}))

    def _remove_folder(self, path: Any, *, dir_fd: int | None = None) -> None:
        path = self._absolute(path, dir_fd)
        if self._list(path):
            raise os_error(errno.ENOTEMPTY, path)
        self._disk.change(Link({path: REMOVED}))

    def _change_folder(self, path: Any) -> None:
        self._require_folder(self._absolute(path))
        self._working_folder = self._absolute(path)

    def _list(self, path: Any = ".") -> list[str]:
        folder = self._absolute(path)
        self._require_folder(folder)
        names = {name for parent, name in map(os.path.split, self._disk.inodes) if parent == folder}
        with suppress(OSError):
            names.update(real_listdir(folder))
        return sorted(name for name in names if self._find(os.path.join(folder, name)) != REMOVED)

    def _scan(self, path: Any = ".") -> _Scan:
        folder, shown = self._absolute(path), "" if isinstance(path, int) else os.fsdecode(path)
        statuses = {name: self.status(os.path.join(folder, name)) for name in self._list(folder)}
        return _Scan([_Entry(shown, name, status) for name, status in statuses.items()])


class _Entry:
    """An `os.DirEntry`."""

    def __init__(self, folder: str, name: str, status: os.stat_result) -> None:
        self.name, self.path, self._status = name, os.path.join(folder, name), status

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


class _Scan(Iterator[_Entry]):
    """The result of `os.scandir`."""

    def __init__(self, entries: list[_Entry]) -> None:
        self._entries = iter(entries)

    def __next__(self) -> _Entry:
        return next(self._entries)

    def __enter__(self) -> Self:
        return self

    def close(self, *error: object) -> None:
        pass

    __exit__ = close


def _status_of(disk: Disk, path: str, inode: int) -> os.stat_result:
    if inode == _REAL:
        return real_stat(path)
    if inode == FOLDER:
        return _status(stat.S_IFDIR, int.from_bytes(os.fsencode(path)), 0)
    return _status(stat.S_IFREG, inode, len(disk.contents[inode]))


def _status(kind: int, inode: int, size: int) -> os.stat_result:
    fields = (kind | 0o700, inode, 0, 1, 0, 0, size, *[WALL_EPOCH // SECOND] * 3)
    times = dict.fromkeys(("st_atime_ns", "st_mtime_ns", "st_ctime_ns"), WALL_EPOCH)
    return os.stat_result(fields, times | {"st_blksize": 4096})


def _read_real(path: str) -> bytes:
    if not stat.S_ISREG(real_stat(path).st_mode):
        raise os_error(errno.ENODEV, path)
    with RealFile(path) as file:
        return file.readall()


def _invalid(*_: object) -> None:
    raise os_error(errno.EINVAL)
