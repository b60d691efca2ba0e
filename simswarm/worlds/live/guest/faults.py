"""Inject link faults with nftables rules on the host that receives the packets.

    tunnel ──> rules outside the boot ──> lan0 ──> rules in the boot: cut, loss, mtu
                 └──> relay (`relay.py`) ──┘

Invariant: a peer's packets go through the relay only while a fault on its links requires it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence

from simswarm.worlds.live.guest import lan
from simswarm.worlds.live.guest.commands import IncomingFault, JoinLAN
from simswarm.worlds.live.guest.relay import RELAY_PORT, SENDER_OFFSET, Relay, needs_relay
from simswarm.worlds.live.guest.subprocesses import run
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LINK_KINDS

_UDP_HEADER_BYTES = 8


class LinkFaults:
    """Applies faults to this host's incoming links, and manages its LAN network namespace."""

    def __init__(self) -> None:
        self.is_connected = False
        self._faults: tuple[IncomingFault, ...] = ()
        self._in_boot = build_ruleset(())
        """The ruleset that is installed inside the boot's namespace."""
        self._outside = build_relay_ruleset(())
        """The ruleset that is installed outside it."""
        self._relay = Relay()
        self._lock = asyncio.Lock()

    async def use(self, faults: tuple[IncomingFault, ...]) -> None:
        """Replace all link faults. Rapid successive changes may be coalesced into the last."""
        self._faults = faults
        async with self._lock:
            await self._apply_fault_rules()

    async def connect(self, peers: JoinLAN) -> None:
        """Create the host's network namespace after power-on, and apply the active faults to it."""
        await self.disconnect()
        async with self._lock:
            await lan.connect(peers)
            self.is_connected = True
            self._in_boot = build_ruleset(())
            await self._apply_fault_rules()

    async def disconnect(self) -> None:
        """Delete the network namespace left over from before the last power-off, if any."""
        async with self._lock:
            if self.is_connected:
                self.is_connected = False
                await lan.disconnect()

    async def _apply_fault_rules(self) -> None:
        faults = self._faults
        in_boot = build_ruleset(faults)
        outside = build_relay_ruleset(faults)
        if self.is_connected and in_boot != self._in_boot:
            await run(*lan.wrap_in_lan_namespace("nft", "-f", "-"), input=in_boot)
            self._in_boot = in_boot
        await self._relay.use(faults)
        if outside != self._outside:
            await run("nft", "-f", "-", input=outside)
            self._outside = outside


def build_ruleset(faults: Sequence[IncomingFault]) -> str:
    """Return the `nft -f` script that replaces the fault rules in the LAN's network namespace."""
    dispatch_rules = [
        f"{protocol} {end} {port} goto {kind}_packets"
        for (protocol, port), kind in lan.KIND_OF_PORT.items()
        for end in ("sport", "dport")
    ]
    incoming = [
        "type filter hook prerouting priority -300;",
        f'iifname != "{lan.DEVICE}" accept',
        *dispatch_rules,
        f"goto {lan.OTHER_KIND}_packets",
    ]
    chains = {
        f"{kind}_packets": [
            rule for fault in faults if fault.kind == kind for rule in _generate_drop_rules(fault)
        ]
        for kind in LINK_KINDS
    }
    return format_nft_table("faults", {**chains, "incoming": incoming})


def _generate_drop_rules(incoming: IncomingFault) -> Iterator[str]:
    source = f"ip saddr {lan.lan_address(incoming.peer)}"
    fault = incoming.fault
    if fault.loss >= MILLION:
        yield f"{source} drop"
        return
    if fault.loss and not fault.burst:
        yield f"{source} numgen random mod {MILLION} < {fault.loss} drop"
    if fault.mtu:
        # As in simulation, the limit is on the container's packet, without the overlay's headers.
        headers = lan.VXLAN_BYTES if incoming.kind == "overlay" else 0
        yield f"{source} meta length > {fault.mtu + headers} drop"


def build_relay_ruleset(faults: Sequence[IncomingFault]) -> str:
    """Return the `nft -f` script that redirects packets to the relay, for peers that need it."""
    sender = f"@th,{8 * (_UDP_HEADER_BYTES + SENDER_OFFSET)},16"
    rules = [
        f"udp dport {lan.TUNNEL_PORT} {sender} {peer} udp dport set {RELAY_PORT}"
        for peer in sorted({fault.peer for fault in faults if needs_relay(fault)})
    ]
    head = ["type filter hook input priority 100;", 'iifname "lo" accept']
    return format_nft_table("relay", {"incoming": [*head, *rules]})


def format_nft_table(name: str, chains: dict[str, list[str]]) -> str:
    """Return the `nft -f` script that replaces a table with these chains of rules."""
    lines = [f"table inet {name}", f"delete table inet {name}", f"table inet {name} {{"]
    for chain, rules in chains.items():
        lines += [f"  chain {chain} {{", *(f"    {rule}" for rule in rules), "  }"]
    return "\n".join([*lines, "}", ""])
