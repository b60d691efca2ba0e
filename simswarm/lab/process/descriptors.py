"""Simulates file descriptors, pipes, and waiting with `select`, `poll` and `epoll`.

Simplified: buffers have no limit, so writing never waits.
"""

from __future__ import annotations

import errno
import fcntl
import os
import stat
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from itertools import count
from select import POLLERR, POLLIN, POLLNVAL, POLLOUT
from typing import Any, Self

from simswarm.lab.process.scheduler import Calls, Scheduler

FIRST_NUMBER = 1 << 30
"""The first simulated descriptor number. It exceeds all real ones, so an unpatched system call
fails harmlessly.
"""
_EDGE_OR_ONE_SHOT = 3 << 30
"""EPOLLET and EPOLLONESHOT."""


def make_os_error(code: int, *path: object) -> OSError:
    """Return the `OSError` for an errno value."""
    return OSError(code, os.strerror(code), *path)


class Descriptor:
    """The base class of simulated open files, pipes and sockets. It behaves like `/dev/null`."""

    kind = stat.S_IFCHR
    timeout: float | None = None
    """The read timeout in seconds: 0 for non-blocking mode, or None to block indefinitely."""

    def events(self) -> int:
        """Return the current `poll` event mask."""
        return POLLIN | POLLOUT

    def read(self, size: int) -> bytes:
        return b""

    def write(self, data: bytes) -> None:
        pass

    def close(self) -> None:
        pass


class Reader(Descriptor):
    """The read end of a simulated pipe."""

    kind = stat.S_IFIFO

    def __init__(self) -> None:
        self.chunks: deque[bytes] = deque()
        self._has_ended = False

    def end(self) -> None:
        self._has_ended = True

    def events(self) -> int:
        return POLLIN if self.chunks or self._has_ended else 0

    def read(self, size: int) -> bytes:
        chunk = self.chunks.popleft() if self.chunks else b""
        if len(chunk) > size:
            self.chunks.appendleft(chunk[size:])
        return chunk[:size]


class Writer(Descriptor):
    """The write end of a simulated pipe."""

    kind = stat.S_IFIFO

    def __init__(self, reader: Reader) -> None:
        self._reader = reader

    def events(self) -> int:
        return POLLOUT

    def write(self, data: bytes) -> None:
        if data:
            self._reader.chunks.append(data)

    def close(self) -> None:
        self._reader.end()


class LineWriter(Descriptor):
    """An output stream that passes each complete line to a callback."""

    kind = stat.S_IFIFO

    def __init__(self, on_line: Callable[[str], None]) -> None:
        self.on_line = on_line
        self._rest = b""

    def events(self) -> int:
        return POLLOUT

    def write(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + data).split(b"\n")
        for line in lines:
            self.on_line(line.decode(errors="replace"))


def _get_fileno(file: Any) -> int:
    number: int = file if isinstance(file, int) else file.fileno()
    if number < 0:
        raise ValueError(f"file descriptor cannot be a negative integer ({number})")
    return number


class Descriptors:
    """The file descriptor table of a simulated process."""

    def __init__(self, scheduler: Scheduler, standard: Iterable[Descriptor]) -> None:
        self.scheduler = scheduler
        self._open = dict(enumerate(standard))

    def build_replacements(self) -> Calls:
        """Return the simulated replacements for file descriptor and polling functions, by name."""
        return {
            "os:read": self.read,
            "os:write": self.write,
            "os:writev": lambda number, parts: self.write(number, b"".join(parts)),
            "os:close": self.close,
            "os:dup": lambda number: self.add(self[number]),
            "os:pipe": self._pipe,
            "os:isatty": lambda number: False,
            "os:get_blocking": lambda number: self[number].timeout is None,
            "os:set_blocking": self._set_blocking,
            "fcntl:fcntl": self._fcntl,
            "select:select": self._select,
            "select:poll": partial(Poll, self),
            "select:epoll": partial(Epoll, self),
            "selectors:SelectSelector._select": self._select,
            "selectors:PollSelector._selector_cls": partial(Poll, self),
            "selectors:EpollSelector._selector_cls": partial(Epoll, self),
        }

    def __getitem__(self, file: Any) -> Descriptor:
        descriptor = self._open.get(file if isinstance(file, int) else file.fileno())
        if descriptor is None:
            self.scheduler.detect_busy_loop()
            raise make_os_error(errno.EBADF)
        return descriptor

    def add(self, descriptor: Descriptor) -> int:
        """Register a descriptor under the lowest free number, and return that number."""
        number = next(number for number in count(FIRST_NUMBER) if number not in self._open)
        self._open[number] = descriptor
        return number

    def close(self, number: int) -> None:
        descriptor = self[number]
        del self._open[number]
        if descriptor not in self._open.values():
            descriptor.close()

    def wait_readable(self, descriptor: Descriptor, timeout: float | None) -> None:
        """Block until the descriptor is readable, or raise a socket's timeout error."""
        if descriptor.kind != stat.S_IFREG:
            self.scheduler.detect_busy_loop()
        if not self.scheduler.wait(lambda: descriptor.events() & POLLIN, timeout):
            raise make_os_error(errno.EAGAIN) if timeout == 0 else TimeoutError("timed out")

    def read(self, number: int, size: int) -> bytes:
        descriptor = self[number]
        self.wait_readable(descriptor, descriptor.timeout)
        data = descriptor.read(size)
        # Python caches files such as source code, so reading one must not change the run
        if data and descriptor.kind != stat.S_IFREG:
            self.scheduler.record_io_activity()
        return data

    def write(self, number: int, buffer: Any) -> int:
        data = bytes(memoryview(buffer))
        self[number].write(data)
        return len(data)

    def poll(self, masks: dict[int, int], timeout: float | None) -> list[tuple[int, int]]:
        """Wait up to `timeout` seconds, and return the ready `(descriptor, events)` pairs."""

        def events() -> list[tuple[int, int]]:
            ready = []
            for number, mask in masks.items():
                descriptor = self._open.get(number)
                if bits := descriptor.events() & (mask | POLLERR) if descriptor else POLLNVAL:
                    ready.append((number, bits))
            return ready

        self.scheduler.detect_busy_loop()
        self.scheduler.wait(events, timeout)
        return events()

    def _select(self, reads: Any, writes: Any, errors: Any, timeout: float | None = None) -> Any:
        if timeout is not None and timeout < 0:
            raise ValueError("timeout must be non-negative")
        wanted = [(file, _get_fileno(file), POLLIN) for file in reads]
        wanted += [(file, _get_fileno(file), POLLOUT) for file in writes]
        masks: dict[int, int] = {}
        for _, number, bit in wanted:
            masks[number] = masks.get(number, 0) | bit
        events = dict(self.poll(masks, timeout))
        if POLLNVAL in events.values():
            raise make_os_error(errno.EBADF)
        ready: dict[int, list[Any]] = {POLLIN: [], POLLOUT: []}
        for file, number, bit in wanted:
            if events.get(number, 0) & bit:
                ready[bit].append(file)
        return ready[POLLIN], ready[POLLOUT], []

    def _pipe(self) -> tuple[int, int]:
        reader = Reader()
        return self.add(reader), self.add(Writer(reader))

    def _set_blocking(self, file: Any, is_blocking: bool) -> None:
        self[file].timeout = None if is_blocking else 0

    def _fcntl(self, file: Any, command: int, argument: int = 0) -> int:
        if command == fcntl.F_GETFL:
            return os.O_RDWR | (0 if self[file].timeout is None else os.O_NONBLOCK)
        if command == fcntl.F_SETFL:
            self._set_blocking(file, not argument & os.O_NONBLOCK)
        elif command not in (fcntl.F_GETFD, fcntl.F_SETFD):
            self.scheduler.refuse(f"fcntl command {command}")
        return 0


class Poll:
    """A simulated `select.poll` object."""

    def __init__(self, descriptors: Descriptors) -> None:
        self._descriptors = descriptors
        self._masks: dict[int, int] = {}

    def register(self, fd: Any, eventmask: int = POLLIN | POLLOUT) -> None:
        if eventmask & _EDGE_OR_ONE_SHOT:
            self._descriptors.scheduler.refuse("epoll with EPOLLET or EPOLLONESHOT")
        self._masks[_get_fileno(fd)] = eventmask

    modify = register

    def unregister(self, fd: Any) -> None:
        del self._masks[_get_fileno(fd)]

    def poll(self, timeout: float | None = None) -> list[tuple[int, int]]:
        seconds = None if timeout is None or timeout < 0 else timeout / 1000
        return self._descriptors.poll(self._masks, seconds)


class Epoll(Poll):
    """A simulated `select.epoll` object, which takes timeouts in seconds and drops closed files."""

    def __init__(self, descriptors: Descriptors, sizehint: int = -1, flags: int = 0) -> None:
        super().__init__(descriptors)

    def unregister(self, fd: Any) -> None:
        if self._masks.pop(_get_fileno(fd), None) is None:
            raise make_os_error(errno.ENOENT)

    def poll(self, timeout: float | None = None, maxevents: int = -1) -> list[tuple[int, int]]:
        events = super().poll(timeout and timeout * 1000)
        for number, bits in events:
            if bits == POLLNVAL:
                del self._masks[number]
        return [(number, bits) for number, bits in events if bits != POLLNVAL]

    def close(self) -> None:
        self._masks.clear()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
