"""Make a host stand still: no process of its boot runs, and no packet enters or leaves it.

The links stay up, because a link that goes down loses its routes and its neighbor entries.
"""

from __future__ import annotations

from simswarm.worlds.live.guest import lan, outside
from simswarm.worlds.live.guest.faults import format_nft_table
from simswarm.worlds.live.guest.subprocesses import run

_DEVICES = f'{{ "{lan.DEVICE}", "{outside.DEVICE}" }}'
_DROP_EVERYTHING = {
    "incoming": ["type filter hook prerouting priority -450;", f"iifname {_DEVICES} drop"],
    "outgoing": ["type filter hook postrouting priority 450;", f"oifname {_DEVICES} drop"],
}


async def set_links_silent(*, is_silent: bool) -> None:
    """Begin or stop dropping all packets between the boot and other machines."""
    ruleset = format_nft_table("freeze", _DROP_EVERYTHING if is_silent else {})
    await run(*lan.wrap_in_lan_namespace("nft", "-f", "-"), input=ruleset)
