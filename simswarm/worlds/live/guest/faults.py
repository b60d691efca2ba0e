"""Faults of links, as rules of the receiving host's kernel.

    tunnel ──> rules outside the boot ──> lan0 ──> rules in the boot: cut, loss, mtu
                 └──> relay (`relay.py`) ──┘

Invariant: a peer's packets pass the relay only while one of its links has a fault that needs it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence

from simswarm.worlds.live.guest import lan
from simswarm.worlds.live.guest.commands import run
from simswarm.worlds.live.guest.orders import IncomingFault, JoinLAN
from simswarm.worlds.live.guest.relay import RELAY_PORT, SENDER_OFFSET, Relay, needs_relay
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LINK_KINDS

_UDP_HEADER_BYTES = 8


class LinkFaults:
    """The faults of the links to this host, and the network of the boot that they apply to."""

    def __init__(self) -> None:
        self.is_connected = False
        self._wanted: tuple[IncomingFault, ...] = ()
        self._in_boot, self._outside = ruleset(()), relay_ruleset(())
        """The rules in force."""
        self._relay = Relay()
        self._changing = asyncio.Lock()

    async def use(self, faults: tuple[IncomingFault, ...]) -> None:
        """Replace all faults. Of several changes in a row, only the last may take effect."""
        self._wanted = faults
        async with self._changing:
            await self._apply()

    async def connect(self, peers: JoinLAN) -> None:
        """Create the network of a new boot, with the faults in force."""
        await self.disconnect()
        async with self._changing:
            await lan.connect(peers)
            self.is_connected, self._in_boot = True, ruleset(())
            await self._apply()

    async def disconnect(self) -> None:
        """Delete the network of the last boot, if it is still there."""
        async with self._changing:
            if self.is_connected:
                self.is_connected = False
                await lan.disconnect()

    async def _apply(self) -> None:
        faults = self._wanted
        in_boot, outside = ruleset(faults), relay_ruleset(faults)
        if self.is_connected and in_boot != self._in_boot:
            await run(*lan.on_lan("nft", "-f", "-"), input=in_boot)
            self._in_boot = in_boot
        await self._relay.use(faults)
        if outside != self._outside:
            await run("nft", "-f", "-", input=outside)
            self._outside = outside


def ruleset(faults: Sequence[IncomingFault]) -> str:
    """Return the text for `nft -f` that replaces the rules in a boot."""
    sorting = [
        f"{protocol} {end} {port} goto {kind}_packets"
        for (protocol, port), kind in lan.KIND_OF_PORT.items()
        for end in ("sport", "dport")
    ]
    incoming = [
        "type filter hook prerouting priority -300;",
        f'iifname != "{lan.DEVICE}" accept',
        *sorting,
        f"goto {lan.OTHER_KIND}_packets",
    ]
    chains = {
        f"{kind}_packets": [rule for one in faults if one.kind == kind for rule in _rules(one)]
        for kind in LINK_KINDS
    }
    return _table("faults", {**chains, "incoming": incoming})


def _rules(incoming: IncomingFault) -> Iterator[str]:
    source, fault = f"ip saddr {lan.lan_address(incoming.peer)}", incoming.fault
    if fault.loss >= MILLION:
        yield f"{source} drop"
        return
    if fault.loss and not fault.burst:
        yield f"{source} numgen random mod {MILLION} < {fault.loss} drop"
    if fault.mtu:
        # As in simulation, the limit is on the container's packet, without the overlay's headers.
        headers = lan.VXLAN_BYTES if incoming.kind == "overlay" else 0
        yield f"{source} meta length > {fault.mtu + headers} drop"


def relay_ruleset(faults: Sequence[IncomingFault]) -> str:
    """Return the text for `nft -f` that sends some peers' packets to the relay, and no others."""
    sender = f"@th,{8 * (_UDP_HEADER_BYTES + SENDER_OFFSET)},16"
    rules = [
        f"udp dport {lan.TUNNEL_PORT} {sender} {peer} udp dport set {RELAY_PORT}"
        for peer in sorted({one.peer for one in faults if needs_relay(one)})
    ]
    head = ["type filter hook input priority 100;", 'iifname "lo" accept']
    return _table("relay", {"incoming": [*head, *rules]})


def _table(name: str, chains: dict[str, list[str]]) -> str:
    lines = [f"table inet {name}", f"delete table inet {name}", f"table inet {name} {{"]
    for chain, rules in chains.items():
        lines += [f"  chain {chain} {{", *(f"    {rule}" for rule in rules), "  }"]
    return "\n".join([*lines, "}", ""])
