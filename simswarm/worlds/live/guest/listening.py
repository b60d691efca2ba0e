"""Detect whether a container is listening for TCP connections, using `/proc/net/tcp`."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator
from ipaddress import IPv6Address, ip_address
from pathlib import Path

_LISTEN = "0A"


def is_listening(process: Path, *, shares_network: bool) -> bool:
    """Return True if a container listens on a non-loopback address.

    Loopback addresses are ignored because Docker's embedded DNS server listens there.

    Args:
        process: The `/proc` directory of the container's init process.
        shares_network: True if the container uses the host's network, where other programs listen
            too.
    """
    sockets: set[str] = set()
    for table in ("net/tcp", "net/tcp6"):
        with contextlib.suppress(OSError):
            sockets.update(parse_listening_sockets((process / table).read_text()))
    if not shares_network:
        return bool(sockets)
    with contextlib.suppress(OSError):
        descriptors = (process / "root/proc").glob("[0-9]*/fd/*")
        return any(str(descriptor.readlink()) in sockets for descriptor in descriptors)
    return False


def parse_listening_sockets(table: str) -> Iterator[str]:
    """Yield `socket:[INODE]` for each non-loopback listening socket in `/proc/net/tcp`."""
    for row in table.splitlines()[1:]:
        columns = row.split()
        if columns[3] == _LISTEN and not _is_loopback_address(columns[1].partition(":")[0]):
            yield f"socket:[{columns[9]}]"


def _is_loopback_address(digits: str) -> bool:
    words = (int(digits[start : start + 8], 16) for start in range(0, len(digits), 8))
    address = ip_address(b"".join(word.to_bytes(4, sys.byteorder) for word in words))
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        return address.ipv4_mapped.is_loopback
    return address.is_loopback
