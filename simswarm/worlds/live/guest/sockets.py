"""Open sockets in other network namespaces, and look names up as the programs there do."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
import socket
import struct
from pathlib import Path

from dnslib import QTYPE, DNSError, DNSRecord

DNS_PORT = 53
DNS_SECONDS = 5.0
"""The time after which a query is sent again. Source: resolv.conf(5)."""
_CLONE_NEWNET = 0x40000000
_OWN_NAMESPACE = Path("/proc/thread-self/ns/net")


class Namespace:
    """A network namespace, such as that of a container."""

    def __init__(self, file: Path) -> None:
        """`file`: such as `/proc/PID/ns/net`."""
        self._file = file
        self._libc = ctypes.CDLL(None, use_errno=True)

    @property
    def exists(self) -> bool:
        """False once its process has ended."""
        return os.path.exists(self._file)

    def open_socket(self, kind: socket.SocketKind) -> socket.socket:
        """Return a non-blocking socket, which stays in this namespace wherever it is used.

        Raises:
            OSError: the namespace is gone, or no file descriptor is left.
        """
        # setns affects only this thread, which runs nothing else until it is back.
        with _OWN_NAMESPACE.open("rb", 0) as own, self._file.open("rb", 0) as other:
            self._enter(other.fileno())
            try:
                created = socket.socket(socket.AF_INET, kind)
            finally:
                self._enter(own.fileno())
        created.setblocking(False)
        return created

    def _enter(self, descriptor: int) -> None:
        if self._libc.setns(descriptor, _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def name_server(resolv_conf: str) -> str:
    """Return the first name server in the text of a `resolv.conf`, or its default."""
    lines = (line.split() for line in resolv_conf.splitlines())
    servers = (words[1] for words in lines if words[:1] == ["nameserver"] and words[1:])
    return next(servers, "127.0.0.1")


async def look_up(udp: socket.socket, server: tuple[str, int], name: str) -> list[str]:
    """Return the addresses of a name; none if the server doesn't know it, or refuses the query.

    Asks again for as long as the server is silent.
    """
    loop, query = asyncio.get_running_loop(), DNSRecord.question(name)
    with contextlib.suppress(OSError, DNSError):
        udp.connect(server)
        while True:
            udp.send(query.pack())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(DNS_SECONDS):
                    answer = DNSRecord.parse(await loop.sock_recv(udp, 65535))
                return [str(record.rdata) for record in answer.rr if record.rtype == QTYPE.A]
    return []


def has_ipvs() -> bool:
    """True if the kernel has IPVS. Asking for its netlink family loads it, as in dockerd.

    Source: linux/genetlink.h.
    """
    netlink_generic, controller, is_request, get_family, family_name = 16, 16, 1, 3, 2
    name = b"IPVS\0"
    body = struct.pack("=BBxxHH8s", get_family, 1, 4 + len(name), family_name, name)
    header = struct.pack("=IHHII", 16 + len(body), controller, is_request, 1, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, netlink_generic) as kernel:
        kernel.send(header + body)
        (answer_type,) = struct.unpack_from("=4xH", kernel.recv(65535))
    return bool(answer_type == controller)
