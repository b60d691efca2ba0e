"""Make the kernel forget the balanced connections to a task that has left its load balancer.

The next packet of such a connection is balanced again: TCP gets a reset, and a repeated SYN or a
datagram reaches another task. Docker has IPVS do the same (`expire_nodest_conn`).

Source: Linux include/uapi/linux/netlink.h and netfilter/nfnetlink_conntrack.h.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Collection, Iterator

NETLINK_NETFILTER = 12
GET, DELETE = 0x101, 0x102
REQUEST, DUMP = 0x1, 0x300
ERROR, DONE = 2, 3
NESTED = 0x8000
ORIGINAL, REPLY = 1, 2
"""The attributes of a connection with its two directions."""
ADDRESSES = 1
SOURCE, DESTINATION = 1, 2

_MESSAGE = struct.Struct("=IHHII")
"""Length, type, flags, sequence number, sender."""
_ATTRIBUTE = struct.Struct("=HH")
"""Length, type."""
_IPV4 = struct.pack("=BBH", socket.AF_INET, 0, 0)


def forget_connections(servers: Collection[str]) -> None:
    """Delete the connections whose destination was translated to one of these addresses; blocks."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as kernel:
        kernel.send(_request(GET, DUMP))
        connections = [_attributes(body) for body in _answers(kernel)]
        for connection in connections:
            asked = _address(connection[ORIGINAL], DESTINATION)
            answering = _address(connection[REPLY], SOURCE)
            if answering != asked and answering in servers:
                original = connection[ORIGINAL]
                header = _ATTRIBUTE.pack(_ATTRIBUTE.size + len(original), ORIGINAL | NESTED)
                kernel.send(_request(DELETE, 0, header + original))


def _request(kind: int, flags: int, attributes: bytes = b"") -> bytes:
    body = _IPV4 + attributes
    return _MESSAGE.pack(_MESSAGE.size + len(body), kind, REQUEST | flags, 0, 0) + body


def _answers(kernel: socket.socket) -> Iterator[bytes]:
    """Yield the attributes of each message of a dump."""
    while data := kernel.recv(1 << 16):
        while data:
            length, kind, *_ = _MESSAGE.unpack_from(data)
            if kind == ERROR:
                (code,) = struct.unpack_from("=i", data, _MESSAGE.size)
                raise OSError(-code, "the kernel doesn't list its connections")
            if kind == DONE:
                return
            yield data[_MESSAGE.size + len(_IPV4) : length]
            data = data[_aligned(length) :]


def _attributes(data: bytes) -> dict[int, bytes]:
    found = {}
    while data:
        length, kind = _ATTRIBUTE.unpack_from(data)
        found[kind & ~NESTED] = data[_ATTRIBUTE.size : length]
        data = data[_aligned(length) :]
    return found


def _address(direction: bytes, end: int) -> str:
    return socket.inet_ntoa(_attributes(_attributes(direction)[ADDRESSES])[end])


def _aligned(length: int) -> int:
    return (length + 3) & ~3
