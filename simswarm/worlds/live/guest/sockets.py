"""Open sockets and perform DNS lookups inside other network namespaces."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
import socket
import struct
from pathlib import Path

from dnslib import QTYPE, DNSError, DNSRecord

from simswarm.worlds.live.guest import outside

DNS_PORT = 53
DNS_SECONDS = 5.0
"""The timeout after which a DNS query is retransmitted. Source: resolv.conf(5)."""
_MAX_PORT = 65535
_CLONE_NEWNET = 0x40000000
_OWN_NAMESPACE = Path("/proc/thread-self/ns/net")


class Namespace:
    """A network namespace, such as that of a container."""

    def __init__(self, file: Path) -> None:
        """`file` is the path of the namespace, such as `/proc/PID/ns/net`."""
        self._file = file
        self._libc = ctypes.CDLL(None, use_errno=True)

    @property
    def exists(self) -> bool:
        """True while the namespace file exists, that is, until its process exits."""
        return os.path.exists(self._file)

    def open_socket(self, kind: socket.SocketKind) -> socket.socket:
        """Return a non-blocking socket, which stays in this namespace wherever it is used.

        Raises:
            OSError: the namespace is gone, or no file descriptor is left.
        """
        # setns affects only this thread, which runs nothing else until it has switched back.
        with _OWN_NAMESPACE.open("rb", 0) as own, self._file.open("rb", 0) as other:
            self._enter_namespace(other.fileno())
            try:
                created = socket.socket(socket.AF_INET, kind)
            finally:
                self._enter_namespace(own.fileno())
        created.setblocking(False)
        return created

    def _enter_namespace(self, descriptor: int) -> None:
        if self._libc.setns(descriptor, _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def connect_to_port(address: str, port: str) -> socket.socket:
    """Begin a TCP connection from the external client to the host, whose IP is `address`.

    Returns:
        A non-blocking socket. If the connection is refused, its first read or write fails.

    Raises:
        OSError: `port` is not a port number, or the host has never been switched on.
    """
    if not (port.isdecimal() and int(port) <= _MAX_PORT):
        raise ConnectionRefusedError(f"{port!r} is not a port number")
    client = Namespace(outside.NAMESPACE_FILE).open_socket(socket.SOCK_STREAM)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    client.connect_ex((address, int(port)))
    return client


def parse_name_server(resolv_conf: str) -> str:
    """Return the first name server in the contents of a `resolv.conf`, or 127.0.0.1."""
    lines = (line.split() for line in resolv_conf.splitlines())
    servers = (words[1] for words in lines if words[:1] == ["nameserver"] and words[1:])
    return next(servers, "127.0.0.1")


async def look_up(udp: socket.socket, server: tuple[str, int], name: str) -> list[str]:
    """Resolve a name to IPv4 addresses; the list is empty if it is unknown or the query is refused.

    The query is retransmitted indefinitely until the server responds.
    """
    loop = asyncio.get_running_loop()
    query = DNSRecord.question(name)
    with contextlib.suppress(OSError, DNSError):
        udp.connect(server)
        while True:
            udp.send(query.pack())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(DNS_SECONDS):
                    response = DNSRecord.parse(await loop.sock_recv(udp, 65535))
                return [str(record.rdata) for record in response.rr if record.rtype == QTYPE.A]
    return []


def has_ipvs() -> bool:
    """Return True if the kernel supports IPVS. As in dockerd, the netlink query loads the module.

    Source: linux/genetlink.h.
    """
    netlink_generic = 16
    controller = 16
    is_request = 1
    get_family = 3
    family_name = 2
    name = b"IPVS\0"
    body = struct.pack("=BBxxHH8s", get_family, 1, 4 + len(name), family_name, name)
    header = struct.pack("=IHHII", 16 + len(body), controller, is_request, 1, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, netlink_generic) as kernel:
        kernel.send(header + body)
        (response_type,) = struct.unpack_from("=4xH", kernel.recv(65535))
    return bool(response_type == controller)
