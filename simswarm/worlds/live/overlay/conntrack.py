"""Delete the conntrack entries of connections to tasks that were removed from a load balancer.

The next packet of such a connection is balanced again: TCP gets a reset, and a repeated SYN or a
datagram reaches another task. Docker configures IPVS to do the same (`expire_nodest_conn`).

Source: Linux include/uapi/linux/netlink.h and netfilter/nfnetlink_conntrack.h.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Collection, Iterator

NETLINK_NETFILTER = 12
GET = 0x101
DELETE = 0x102
REQUEST = 0x1
DUMP = 0x300
ERROR = 2
DONE = 3
NESTED = 0x8000
# The netlink attribute types of a connection's original and reply tuples.
ORIGINAL = 1
REPLY = 2
ADDRESSES = 1
SOURCE = 1
DESTINATION = 2

_MESSAGE = struct.Struct("=IHHII")
"""The netlink message header: length, type, flags, sequence number and sender."""
_ATTRIBUTE = struct.Struct("=HH")
"""The netlink attribute header: length and type."""
_IPV4 = struct.pack("=BBH", socket.AF_INET, 0, 0)


def delete_conntrack_entries(servers: Collection[str]) -> None:
    """Delete the conntrack entries with DNAT to one of these addresses. This call blocks."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as kernel:
        kernel.send(_encode_netlink_request(GET, DUMP))
        connections = [_parse_netlink_attributes(body) for body in _read_conntrack_dump(kernel)]
        for connection in connections:
            original_destination = _parse_tuple_address(connection[ORIGINAL], DESTINATION)
            reply_source = _parse_tuple_address(connection[REPLY], SOURCE)
            if reply_source != original_destination and reply_source in servers:
                original = connection[ORIGINAL]
                header = _ATTRIBUTE.pack(_ATTRIBUTE.size + len(original), ORIGINAL | NESTED)
                kernel.send(_encode_netlink_request(DELETE, 0, header + original))


def _encode_netlink_request(kind: int, flags: int, attributes: bytes = b"") -> bytes:
    body = _IPV4 + attributes
    return _MESSAGE.pack(_MESSAGE.size + len(body), kind, REQUEST | flags, 0, 0) + body


def _read_conntrack_dump(kernel: socket.socket) -> Iterator[bytes]:
    """Yield the attributes of each message of a dump."""
    while data := kernel.recv(1 << 16):
        while data:
            length, kind, *_ = _MESSAGE.unpack_from(data)
            if kind == ERROR:
                (code,) = struct.unpack_from("=i", data, _MESSAGE.size)
                raise OSError(-code, "failed to dump the kernel's conntrack table")
            if kind == DONE:
                return
            yield data[_MESSAGE.size + len(_IPV4) : length]
            data = data[_align_to_four_bytes(length) :]


def _parse_netlink_attributes(data: bytes) -> dict[int, bytes]:
    attributes = {}
    while data:
        length, kind = _ATTRIBUTE.unpack_from(data)
        attributes[kind & ~NESTED] = data[_ATTRIBUTE.size : length]
        data = data[_align_to_four_bytes(length) :]
    return attributes


def _parse_tuple_address(direction: bytes, end: int) -> str:
    return socket.inet_ntoa(
        _parse_netlink_attributes(_parse_netlink_attributes(direction)[ADDRESSES])[end]
    )


def _align_to_four_bytes(length: int) -> int:
    return (length + 3) & ~3
