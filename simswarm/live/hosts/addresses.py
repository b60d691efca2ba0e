"""Find the IP address at which other machines can reach a machine's host containers.

The candidates are, in order: the address given in `--on`; the address in the context's URL, if the
machine has it; the source address of its route to another machine; the source address of its
default route; its only address.
"""

from __future__ import annotations

import contextlib
import json
import socket
from collections.abc import Sequence
from ipaddress import IPv4Address
from typing import NamedTuple
from urllib.parse import urlsplit

from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import MachineRecord
from simswarm.swarm.base.errors import Unavailable

_EXTERNAL_ADDRESS = "192.0.2.1"
"""An address reserved for documentation, used to look up the default route without sending."""
_ENGINE_DEVICES = ("docker", "br-")


class Addresses(NamedTuple):
    """The IPv4 addresses that a machine reports."""

    devices: dict[str, str]
    """The network interface of each address, excluding the loopback interface."""
    sources: list[str]
    """The source addresses of the routes to the other machines, then that of the default route."""


def find_address(machine: Machine, others: Sequence[MachineRecord], swarm: str, image: str) -> str:
    """Query a machine's IP addresses, and return the one that other machines should use.

    Raises:
        Unavailable: it doesn't respond, or none can be chosen.
    """
    targets = [*filter(None, map(_get_configured_address, others)), _EXTERNAL_ADDRESS]
    script = "ip -json -4 address show scope global\n"
    script += "".join(f"ip -json route get {target} 2>/dev/null\n" for target in targets)
    output = machine.run_script(swarm, image, f"{script}true", network="host")
    links, *routes = map(json.loads, output.splitlines())
    devices = {
        entry["local"]: link["ifname"]
        for link in links
        for entry in link.get("addr_info", ())
        if "local" in entry
    }
    sources = [route.get("prefsrc", "") for found in routes for route in found]
    return choose_address(machine.record, Addresses(devices, sources))


def choose_address(machine: MachineRecord, addresses: Addresses) -> str:
    """Choose the address at which other machines should reach a machine.

    Raises:
        Unavailable: the machine doesn't have the address given in `--on`, or the choice is
            ambiguous.
    """
    own = [
        candidate
        for candidate, device in addresses.devices.items()
        if not device.startswith(_ENGINE_DEVICES)
    ]
    choices = (
        [machine.address]
        if machine.address
        else [_get_configured_address(machine), *addresses.sources]
    )
    for address in choices:
        if address in addresses.devices:
            return address
    if len(own) == 1 and not machine.address:
        return own[0]
    problem = f"has no address {machine.address}" if machine.address else "has no obvious address"
    raise Unavailable(
        f"{machine.name} {problem}; it has {', '.join(own) or 'none'}. Pass an address that the "
        f"other machines can reach with --on {machine.context}=ADDRESS"
    )


def _get_configured_address(machine: MachineRecord) -> str:
    """Return the machine's address from `--on` or its Docker context.

    The result is empty if the context uses a Unix socket or a tunnel.
    """
    if machine.address:
        return machine.address
    if name := urlsplit(machine.url).hostname:
        with contextlib.suppress(OSError):  # Only ssh may know the name.
            address = socket.gethostbyname(name)
            return "" if IPv4Address(address).is_loopback else address
    return ""
