"""Faults of links, as rules of the receiving host's kernel."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.worlds.live.guest.commands import run
from simswarm.worlds.live.guest.lan import DEVICE, NAMESPACE, lan_address
from simswarm.worlds.live.guest.orders import IncomingFault
from simswarm.worlds.sim.distributions import MILLION


def ruleset(faults: Sequence[IncomingFault]) -> str:
    """Return the text for `nft -f` that replaces all rules of faults."""
    cut = sorted({one.peer for one in faults if one.fault.loss == MILLION})
    rules = "".join(f"    iifname {DEVICE} ip saddr {lan_address(peer)} drop\n" for peer in cut)
    return (
        "table inet faults\n"
        "delete table inet faults\n"
        "table inet faults {\n"
        "  chain incoming {\n"
        "    type filter hook prerouting priority -300;\n"
        f"{rules}"
        "  }\n"
        "}\n"
    )


async def apply(faults: Sequence[IncomingFault]) -> None:
    """Replace all faults of the present boot."""
    await run("ip", "netns", "exec", NAMESPACE, "nft", "-f", "-", input=ruleset(faults))
