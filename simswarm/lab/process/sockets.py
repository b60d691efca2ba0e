"""Simulates Python's `socket` module: TCP and UDP over IPv4, and host name resolution.

The protocols are implemented in `network.py`.
"""

from __future__ import annotations

import errno
import math
import socket
import stat
from collections import deque
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Address
from itertools import cycle
from select import POLLERR, POLLIN, POLLOUT
from socket import AF_INET, SOCK_DGRAM, SOCK_STREAM, SOL_SOCKET
from socket import socket as real_socket
from typing import Any, Self

from simswarm.lab.process.descriptors import Descriptor, Descriptors, make_os_error
from simswarm.lab.process.network import (
    FREE_PACKETS,
    MAX_PACKETS,
    Connection,
    Datagram,
    Network,
    get_member_address,
)
from simswarm.lab.process.scheduler import Calls
from simswarm.swarm.base.time import SECOND

Address = tuple[str, int]
ANY_HOST = "0.0.0.0"
LOOPBACK = "127.0.0.1"
MAX_DATAGRAM = 65_507
SENDS_PER_PAUSE = 10
KEEPALIVE_SECONDS = 7200
"""Source: Linux net.ipv4.tcp_keepalive_time."""
# macOS lacks the two flags, and has another name for the option.
_SOCK_NONBLOCK: int = getattr(socket, "SOCK_NONBLOCK", 0)
_SOCK_CLOEXEC: int = getattr(socket, "SOCK_CLOEXEC", 0)
_TCP_KEEPIDLE: int = getattr(socket, "TCP_KEEPIDLE", getattr(socket, "TCP_KEEPALIVE", 0))


class Sockets:
    """A machine's simulated `socket` module: name resolution, and state shared by its sockets."""

    def __init__(self, network: Network, descriptors: Descriptors) -> None:
        self.network = network
        self.descriptors = descriptors
        self.default_timeout: float | None = None
        self.ephemeral_ports = cycle(range(32768, 61000))
        self._members = {get_member_address(name): name for name in network.members}

    def build_replacements(self) -> Calls:
        """Return the simulated replacements for `socket` functions, keyed by function name."""
        return {
            "socket:socket": partial(Socket, self),
            "socket:socketpair": self._socketpair,
            "socket:gethostname": lambda: self.network.name,
            "socket:gethostbyname": self.resolve,
            "socket:gethostbyname_ex": lambda host: (host, [], [self.resolve(host)]),
            "socket:gethostbyaddr": lambda host: (
                self.resolve_member(host),
                [],
                [self.resolve(host)],
            ),
            "socket:getaddrinfo": self._getaddrinfo,
            "socket:getnameinfo": lambda address, flags: (address[0], str(address[1])),
            "socket:getdefaulttimeout": lambda: self.default_timeout,
            "socket:setdefaulttimeout": partial(setattr, self, "default_timeout"),
        }

    def resolve(self, host: str | bytes | None) -> str:
        """Return the IP address of a host."""
        name = host.decode() if isinstance(host, bytes) else host or ANY_HOST
        if name in self._members:
            return name
        if name in self.network.members:
            return get_member_address(name)
        aliases = {"localhost": LOOPBACK, "<broadcast>": "255.255.255.255"}
        with suppress(ValueError):
            return str(IPv4Address(aliases.get(name, name)))
        raise socket.gaierror(socket.EAI_NONAME, f"{name} is not a member of the simulated cluster")

    def resolve_member(self, host: str) -> str:
        """Return the cluster member with the given host name or IP address."""
        address = self.resolve(host)
        if address == ANY_HOST or address.startswith("127."):
            return self.network.name
        if address in self._members:
            return self._members[address]
        if address.endswith(".255") or IPv4Address(address).is_multicast:
            self.descriptors.scheduler.refuse("broadcast or multicast")
        raise OSError(errno.ENETUNREACH, f"{host} is not a member of the simulated cluster")

    def wrap_connection(self, connection: Connection, family: int = AF_INET) -> Socket:
        """Wrap an established connection in a new socket object."""
        endpoint = _Endpoint(self, family, SOCK_STREAM)
        endpoint.connection = connection
        endpoint.address = get_member_address(self.network.name), connection.port
        endpoint.peer = get_member_address(connection.peer), connection.peer_port
        return Socket(self, fileno=self.descriptors.add(endpoint))

    def _socketpair(
        self, family: int = socket.AF_UNIX, type: int = SOCK_STREAM, proto: int = 0
    ) -> Any:
        if type != SOCK_STREAM:
            self.descriptors.scheduler.refuse("a datagram socketpair")
        return tuple(self.wrap_connection(end, family) for end in self.network.create_pair())

    def _getaddrinfo(
        self, host: Any, port: Any, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0
    ) -> list[Any]:
        if family not in (socket.AF_UNSPEC, AF_INET):
            raise socket.gaierror(socket.EAI_FAMILY, "the simulated network supports only IPv4")
        address = self.resolve(host), int(port or 0)
        kinds = (SOCK_STREAM, socket.IPPROTO_TCP), (SOCK_DGRAM, socket.IPPROTO_UDP)
        return [(AF_INET, kind, number, "", address) for kind, number in kinds if type in (0, kind)]


class _Endpoint(Descriptor):
    """The kernel's side of a socket, which several file descriptors may refer to."""

    kind = stat.S_IFSOCK

    def __init__(self, sockets: Sockets, family: int, type: int) -> None:
        self._sockets = sockets
        self._network = sockets.network
        self.family = socket.AddressFamily(family)
        self.type = socket.SocketKind(type)
        self.timeout = sockets.default_timeout
        self.address: Address = ANY_HOST, 0
        self.peer: Address | None = None
        self.connection: Connection | None = None
        self.backlog: deque[Connection] | None = None
        self.datagrams: deque[tuple[bytes, Address]] = deque()
        self.options: dict[tuple[int, int], Any] = {}

    def bind(self, host: str, port: int) -> None:
        port = port or next(self._sockets.ephemeral_ports)
        used = self._network.receivers if self.type == SOCK_DGRAM else self._network.listeners
        if port in used:
            raise make_os_error(errno.EADDRINUSE)
        self.address = host, port
        if self.type == SOCK_DGRAM:
            self._network.receivers[port] = self._on_datagram

    def port(self) -> int:
        """Return the socket's port, after binding it to a free one if it has none."""
        if not self.address[1]:
            self.bind(get_member_address(self._network.name), 0)
        return self.address[1]

    def _on_datagram(self, peer: str, datagram: Datagram) -> None:
        if self.peer is None or self.peer[1] == datagram.source_port:
            self.datagrams.append((datagram.data, (get_member_address(peer), datagram.source_port)))

    def events(self) -> int:
        if connection := self.connection:
            if connection.has_ended:
                return POLLIN | POLLOUT | (POLLERR if connection.error else 0)
            readable = POLLIN if connection.data else 0
            return readable | (POLLOUT if connection.is_established else 0)
        if self.backlog is not None:
            return POLLIN if self.backlog else 0
        return POLLOUT | (POLLIN if self.datagrams or self.type == SOCK_STREAM else 0)

    def pop_pending_error(self) -> int:
        if self.connection is None:
            return 0
        error = self.connection.error
        self.connection.error = 0
        return error

    def read(self, size: int) -> bytes:
        return self.receive(size, peeks=False)[0]

    def receive(self, size: int, *, peeks: bool) -> tuple[bytes, Address | None]:
        scheduler = self._sockets.descriptors.scheduler
        if self.datagrams or (self.connection and self.connection.data):
            scheduler.current().sends = 0
        if self.type == SOCK_DGRAM:
            data, source = self.datagrams[0] if peeks else self.datagrams.popleft()
            return data[:size], source
        if self.connection is None:
            raise make_os_error(errno.ENOTCONN)
        data = bytes(self.connection.data[:size])
        if not data and self.connection.error:
            raise make_os_error(self.pop_pending_error())
        if not data:
            # A loop that ignores the end of the stream and keeps sending ends only by the peer's
            # reset, which needs time to arrive.
            if self.connection.has_read_end:
                scheduler.pause(self.connection.is_settled)
            self.connection.has_read_end = True
        elif not peeks:
            del self.connection.data[:size]
        return data, None

    def write(self, data: bytes) -> None:
        connection = self.connection
        scheduler = self._sockets.descriptors.scheduler
        scheduler.detect_busy_loop()
        if data and connection and connection.is_established and not connection.is_shut:
            self._throttle_sender()
        if self.type == SOCK_DGRAM:
            self.send_datagram(data, self.peer)
        elif connection is None or connection.is_shut:
            raise make_os_error(self.pop_pending_error() or errno.EPIPE)
        elif not connection.is_established:
            raise make_os_error(errno.EAGAIN)
        elif data:
            scheduler.record_io_activity()
            self._network.send(connection, "data", data)

    def send_datagram(self, data: bytes, target: Address | None) -> None:
        if target is None:
            raise make_os_error(errno.EDESTADDRREQ)
        if len(data) > MAX_DATAGRAM:
            raise make_os_error(errno.EMSGSIZE)
        member = self._sockets.resolve_member(target[0])
        self._throttle_sender()
        self._network.send_datagram(self.port(), member, target[1], data)

    def _throttle_sender(self) -> None:
        """Pause a thread that sends continuously, so that responses and resets can reach it."""
        if self.family != AF_INET:  # asyncio wakes its loop through a socketpair.
            return
        scheduler = self._sockets.descriptors.scheduler
        connection = self.connection
        thread = scheduler.current()
        if connection and thread.sends >= MAX_PACKETS:
            # Block as on a full send buffer: it is a flood only if the peer accepts the data.
            scheduler.pause(
                connection.is_settled, math.inf if self.timeout is None else self.timeout
            )
            if not connection.is_settled():
                thread.sends = 0
                raise TimeoutError("timed out") if self.timeout else make_os_error(errno.EAGAIN)
        if thread.sends >= FREE_PACKETS and thread.sends % SENDS_PER_PAUSE == 0:
            scheduler.pause()
        thread.sends = 0 if connection and connection.is_shut else thread.sends + 1

    def close(self) -> None:
        if self.connection is not None:
            self._network.close(self.connection)
        elif self.type == SOCK_DGRAM:
            self._network.receivers.pop(self.address[1], None)
        elif self.backlog is not None:
            for connection in self._network.listeners.pop(self.address[1], ()):
                self._network.close(connection)


class Socket:
    """A simulated `socket.socket`."""

    _fileno = -1
    makefile = real_socket.makefile

    def __init__(
        self,
        sockets: Sockets,
        family: int = AF_INET,
        type: int = SOCK_STREAM,
        proto: int = 0,
        fileno: int | None = None,
    ) -> None:
        self._sockets = sockets
        self._descriptors = sockets.descriptors
        self._scheduler = sockets.descriptors.scheduler
        self._io_refs = 0
        self._closed = False
        if fileno is None:
            kind = type & ~(_SOCK_NONBLOCK | _SOCK_CLOEXEC)
            if family == socket.AF_INET6:
                raise make_os_error(errno.EAFNOSUPPORT)
            if family != AF_INET or kind not in (SOCK_STREAM, SOCK_DGRAM):
                self._scheduler.refuse("a socket other than TCP or UDP")
            fileno = self._descriptors.add(_Endpoint(sockets, family, kind))
        self._fileno = self._hash = fileno
        self.family = self._endpoint.family
        self.type = self._endpoint.type
        self.proto = proto
        if type & _SOCK_NONBLOCK:
            self.setblocking(False)

    @property
    def _endpoint(self) -> _Endpoint:
        endpoint = self._descriptors[self._fileno]
        if not isinstance(endpoint, _Endpoint):
            raise make_os_error(errno.ENOTSOCK)
        return endpoint

    def __hash__(self) -> int:
        return self._hash

    def __getattr__(self, name: str) -> Any:
        if not name.startswith("_") and hasattr(real_socket, name):
            self._scheduler.refuse(f"socket.{name}")
        raise AttributeError(f"'socket' object has no attribute {name!r}")

    # ── settings ─────────────────────────────────────────────────────────────────────────────

    def fileno(self) -> int:
        return self._fileno

    def settimeout(self, timeout: float | None) -> None:
        self._endpoint.timeout = timeout

    def gettimeout(self) -> float | None:
        return self._endpoint.timeout

    def setblocking(self, flag: bool) -> None:
        self.settimeout(None if flag else 0.0)

    def getblocking(self) -> bool:
        return self.gettimeout() != 0

    def set_inheritable(self, inheritable: bool) -> None:
        pass

    def setsockopt(self, level: int, option: int, value: Any) -> None:
        if (level, option) == (SOL_SOCKET, socket.SO_RCVTIMEO):
            self._scheduler.refuse("SO_RCVTIMEO", "use settimeout")
        self._endpoint.options[level, option] = value
        self._apply_keepalive_options()

    def getsockopt(self, level: int, option: int) -> Any:
        if (level, option) == (SOL_SOCKET, socket.SO_ERROR):
            return self._endpoint.pop_pending_error()
        return self._endpoint.options.get((level, option), 0)

    def _apply_keepalive_options(self) -> None:
        connection = self._endpoint.connection
        if connection and self.getsockopt(SOL_SOCKET, socket.SO_KEEPALIVE):
            idle = self.getsockopt(socket.IPPROTO_TCP, _TCP_KEEPIDLE) or KEEPALIVE_SECONDS
            self._sockets.network.keep_alive(connection, idle * SECOND)

    def getsockname(self) -> Address:
        return self._endpoint.address

    def getpeername(self) -> Address:
        peer = self._endpoint.peer
        connection = self._endpoint.connection
        if peer is None or (connection and not connection.is_established):
            raise make_os_error(errno.ENOTCONN)
        return peer

    # ── connections ──────────────────────────────────────────────────────────────────────────

    def bind(self, address: Address) -> None:
        host, port = address
        if self._sockets.resolve_member(host) != self._sockets.network.name:
            raise make_os_error(errno.EADDRNOTAVAIL)
        self._endpoint.bind(self._sockets.resolve(host), _validate_port(port))

    def listen(self, backlog: int = 0) -> None:
        endpoint = self._endpoint
        endpoint.backlog = self._sockets.network.listeners.setdefault(endpoint.port(), deque())

    def accept(self) -> tuple[Socket, Address]:
        endpoint = self._endpoint
        self._descriptors.wait_readable(endpoint, endpoint.timeout)
        if endpoint.backlog is None:
            raise make_os_error(errno.EINVAL)
        accepted = self._sockets.wrap_connection(endpoint.backlog.popleft())
        for (level, option), value in endpoint.options.items():
            accepted.setsockopt(level, option, value)
        return accepted, accepted.getpeername()

    def connect(self, address: Address) -> None:
        endpoint = self._endpoint
        (host, port) = address
        self._scheduler.detect_busy_loop()
        if (old := endpoint.connection) and (old.is_established or not old.has_ended):
            raise make_os_error(errno.EISCONN if old.is_established else errno.EALREADY)
        endpoint.peer, own_port = (
            (self._sockets.resolve(host), _validate_port(port)),
            endpoint.port(),
        )
        if self.type == SOCK_DGRAM:
            return
        member = self._sockets.resolve_member(host)
        endpoint.connection = self._sockets.network.connect(own_port, member, port)
        self._apply_keepalive_options()
        if endpoint.timeout == 0:
            raise make_os_error(errno.EINPROGRESS)
        if not self._scheduler.wait(endpoint.events, endpoint.timeout):
            raise TimeoutError("timed out")
        if error := endpoint.pop_pending_error():
            raise make_os_error(error)

    def connect_ex(self, address: Address) -> int:
        try:
            self.connect(address)
        except OSError as error:
            return error.errno or errno.EAGAIN
        return 0

    def shutdown(self, how: int) -> None:
        if self._endpoint.backlog is not None:  # this wakes a thread in `accept`
            self._endpoint.close()
            self._endpoint.backlog = None
            return
        connection = self._endpoint.connection
        if connection is None or not connection.is_established:
            raise make_os_error(errno.ENOTCONN)
        if how != socket.SHUT_RD:
            self._sockets.network.shut_down_sending(connection)
        if how != socket.SHUT_WR:
            connection.has_ended = True

    # ── data ─────────────────────────────────────────────────────────────────────────────────

    def send(self, data: Any, flags: int = 0) -> int:
        return self._descriptors.write(self._fileno, data)

    def sendall(self, data: Any, flags: int = 0) -> None:
        self.send(data)

    def sendmsg(self, buffers: Any) -> int:
        return self.send(b"".join(buffers))

    def sendto(self, data: Any, *flags_and_address: Any) -> int:
        if self.type == SOCK_STREAM:
            return self.send(data)
        host, port = flags_and_address[-1]
        self._endpoint.send_datagram(bytes(memoryview(data)), (host, _validate_port(port)))
        return len(data)

    def recvfrom(self, size: int, flags: int = 0) -> tuple[bytes, Address | None]:
        endpoint = self._endpoint
        timeout = 0 if flags & int(socket.MSG_DONTWAIT) else endpoint.timeout
        if size == 0 and self.type == SOCK_STREAM:
            return b"", None
        if flags & int(socket.MSG_WAITALL) and timeout is None and (end := endpoint.connection):
            self._scheduler.wait(lambda: len(end.data) >= size or end.has_ended)
        self._descriptors.wait_readable(endpoint, timeout)
        peeks = bool(flags & int(socket.MSG_PEEK))
        data, source = endpoint.receive(size, peeks=peeks)
        if data and not peeks:
            self._scheduler.record_io_activity()
        return data, source

    def recv(self, size: int, flags: int = 0) -> bytes:
        return self.recvfrom(size, flags)[0]

    def recvfrom_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> tuple[int, Any]:
        data, source = self.recvfrom(nbytes or len(buffer), flags)
        buffer[: len(data)] = data
        return len(data), source

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        return self.recvfrom_into(buffer, nbytes, flags)[0]

    # ── closing ──────────────────────────────────────────────────────────────────────────────

    def dup(self) -> Socket:
        return Socket(self._sockets, fileno=self._descriptors.add(self._endpoint))

    def detach(self) -> int:
        fileno = self._fileno
        self._fileno = -1
        return fileno

    def close(self) -> None:
        self._closed = True
        if self._fileno >= 0 and not self._io_refs:
            self._descriptors.close(self.detach())

    def _decref_socketios(self) -> None:
        """Record that a file object from `makefile` was closed."""
        self._io_refs -= 1
        if self._closed:
            self.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __del__(self) -> None:
        if self._fileno >= 0:
            self.close()


def _validate_port(port: object) -> int:
    if not isinstance(port, int):
        raise TypeError(f"a port must be an integer, not {port!r}")
    return port
