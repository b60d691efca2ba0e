"""The place of a client outside the swarm: a network namespace with a cable to this host's boot.

    outside: client0 ──veth──> boot: outside0 ──> a published port on the boot's LAN address

The client outlives the boot, and knows its MAC address for good. So a host without power is silent,
and a connection that is still being opened succeeds once the host is back. The cable is no part of
the LAN, so the faults of links between nodes don't affect it.
"""

from __future__ import annotations

import os
from pathlib import Path

from simswarm.worlds.live.guest.commands import ip

NAMESPACE = "outside"
NAMESPACE_FILE = Path("/run/netns") / NAMESPACE
CLIENT_ADDRESS = "198.18.0.1"
"""Reserved for benchmarks (RFC 2544), as the LAN's addresses are."""
DEVICE = "outside0"
_CLIENT_DEVICE = "client0"
_MAC_ADDRESS = "02:53:00:01:00:00"


async def connect(boot: str, address: str) -> None:
    """Move the cable's end into the network namespace of a boot, which has this address."""
    if not NAMESPACE_FILE.exists():
        await _create(address)
    await ip(f"link set {DEVICE} netns {boot}")
    await ip(f"link set {DEVICE} up", f"route add {CLIENT_ADDRESS} dev {DEVICE}", namespace=boot)


async def _create(address: str) -> None:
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
    """Take the cable's end back, because it would be deleted with the boot's namespace."""
    await ip(f"link set {DEVICE} netns {os.getpid()}", namespace=boot)
