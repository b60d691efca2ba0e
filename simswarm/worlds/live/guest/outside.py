"""The network namespace of the external client, connected to this host by a veth pair.

    outside: client0 ──veth──> boot: outside0 ──> a published port on the boot's LAN address

The client's namespace survives reboots and has a static ARP entry for the host. Packets to a
powered-off host are therefore dropped silently, and a pending connection attempt succeeds once the
host is back. The veth pair is not part of the LAN, so link faults between nodes don't affect it.
"""

from __future__ import annotations

import os
from pathlib import Path

from simswarm.worlds.live.guest.subprocesses import ip

NAMESPACE = "outside"
NAMESPACE_FILE = Path("/run/netns") / NAMESPACE
CLIENT_ADDRESS = "198.18.0.1"
"""The external client's address, from the range reserved for benchmarks (RFC 2544)."""
DEVICE = "outside0"
_CLIENT_DEVICE = "client0"
_MAC_ADDRESS = "02:53:00:01:00:00"


async def connect(boot: str, address: str) -> None:
    """Move the host's end of the veth pair into the namespace `boot`, whose IP is `address`."""
    if not NAMESPACE_FILE.exists():
        await _create_client_namespace(address)
    await ip(f"link set {DEVICE} netns {boot}")
    await ip(f"link set {DEVICE} up", f"route add {CLIENT_ADDRESS} dev {DEVICE}", namespace=boot)


async def _create_client_namespace(address: str) -> None:
    await ip(
        f"netns add {NAMESPACE}",
        f"link add {DEVICE} address {_MAC_ADDRESS} type veth "
        f"peer name {_CLIENT_DEVICE} netns {NAMESPACE}",
    )
    await ip(
        "link set lo up",
        f"address add {CLIENT_ADDRESS}/32 dev {_CLIENT_DEVICE}",
        f"link set {_CLIENT_DEVICE} up",
        f"route add {address} dev {_CLIENT_DEVICE}",
        f"neighbour add {address} lladdr {_MAC_ADDRESS} dev {_CLIENT_DEVICE} nud permanent",
        namespace=NAMESPACE,
    )


async def disconnect(boot: str) -> None:
    """Move the veth device out of the host's network namespace, before that is deleted."""
    await ip(f"link set {DEVICE} netns {os.getpid()}", namespace=boot)
