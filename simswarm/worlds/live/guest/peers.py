"""Let only its peers reach a host's container, and check that they do."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.guest.commands import run
from simswarm.worlds.live.guest.lan import MTU, NAMESPACE, lan_address
from simswarm.worlds.live.guest.orders import Peer

ATTEMPTS = 4
FULL_SIZE = MTU - 28
"""The content of a ping that fills a packet of the LAN."""


def ruleset(peers: Sequence[Peer]) -> str:
    """Return the text for `nft -f` that drops all but the peers' datagrams.

    The packets of a peer on another machine come from that machine's address.
    """
    addresses = ", ".join(sorted({peer.address for peer in peers}))
    return (
        "table inet peers\n"
        "delete table inet peers\n"
        "table inet peers {\n"
        "  chain incoming {\n"
        "    type filter hook input priority 0; policy drop;\n"
        "    iifname lo accept\n"
        "    icmp type destination-unreachable accept\n"
        f"    ip saddr {{ {addresses} }} meta l4proto udp accept\n"
        "  }\n"
        "}\n"
    )


async def admit(peers: Sequence[Peer]) -> None:
    """Close the container to everybody else."""
    await run("nft", "-f", "-", input=ruleset(peers))


async def largest_packets(numbers: Sequence[int]) -> list[int]:
    """Ping hosts on the LAN. Return for each `FULL_SIZE`, 1 if only small pings return, or 0."""
    return list(await asyncio.gather(*map(_largest_packet, numbers)))


async def _largest_packet(number: int) -> int:
    ping = ("ip", "netns", "exec", NAMESPACE, "busybox", "ping", "-c1", "-W2")
    for size in (FULL_SIZE, 1):
        for _ in range(ATTEMPTS):
            with contextlib.suppress(Unavailable):
                await run(*ping, f"-s{size}", lan_address(number))
                return size
    return 0
