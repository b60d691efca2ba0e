"""Firewall a host container so that only its peers can reach it, and check connectivity."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.guest.commands import Peer
from simswarm.worlds.live.guest.faults import format_nft_table
from simswarm.worlds.live.guest.lan import MTU, NAMESPACE, TUNNEL_PORT, lan_address
from simswarm.worlds.live.guest.probes import PROBE_MARK, PROBE_PORT
from simswarm.worlds.live.guest.subprocesses import run

ATTEMPTS = 4
FULL_SIZE = MTU - 28
"""The ping payload size that fills the LAN's MTU, after the IP and ICMP headers."""


def build_ruleset(peers: Sequence[Peer]) -> str:
    """Return the `nft -f` script that drops incoming traffic other than UDP from peers.

    Packets from a peer on another machine have that machine's source address. Probes arrive at
    the tunnel's port, and are diverted to their own.
    """
    addresses = ", ".join(sorted({peer.address for peer in peers}))
    rules = [
        "type filter hook input priority 0; policy drop;",
        "iifname lo accept",
        "icmp type destination-unreachable accept",
        f"udp dport {TUNNEL_PORT} @th,64,8 {PROBE_MARK} udp dport set {PROBE_PORT}",
        f"ip saddr {{ {addresses} }} meta l4proto udp accept",
    ]
    return format_nft_table("peers", {"incoming": rules})


async def admit(peers: Sequence[Peer]) -> None:
    """Install the firewall rules that admit only these peers."""
    await run("nft", "-f", "-", input=build_ruleset(peers))


async def probe_max_ping_payloads(numbers: Sequence[int]) -> list[int]:
    """Ping the given hosts, and return the largest payload size that reaches each of them.

    The size is `FULL_SIZE` if full-size packets get through, 1 if only small ones do, and 0 if the
    host is unreachable.
    """
    return list(await asyncio.gather(*map(_probe_max_ping_payload, numbers)))


async def _probe_max_ping_payload(number: int) -> int:
    ping = ("ip", "netns", "exec", NAMESPACE, "busybox", "ping", "-c1", "-W2")
    for size in (FULL_SIZE, 1):
        for _ in range(ATTEMPTS):
            with contextlib.suppress(Unavailable):
                await run(*ping, f"-s{size}", lan_address(number))
                return size
    return 0
