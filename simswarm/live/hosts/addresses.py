"""Find the address of a machine at which the other machines reach its hosts.

In this order: the one in `--on`; that of the context's URL, if the machine has it; the one from
which the machine reaches another machine; the one of its default route; its only one.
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

_ELSEWHERE = "192.0.2.1"
"""Reserved for documentation, so only a default route leads there. Nothing is sent to it."""
_ENGINE_DEVICES = ("docker", "br-")


class Addresses(NamedTuple):
    """A machine's answer about its IPv4 addresses."""

    devices: dict[str, str]
    """The device of each address, without loopback."""
    sources: list[str]
    """The addresses from which it reaches the other machines, and then the internet."""


def find_address(machine: Machine, others: Sequence[MachineRecord], swarm: str, image: str) -> str:
    """Ask a machine for its addresses, and choose one.

    Raises:
        Unavailable: it doesn't answer, or none can be chosen.
    """
    targets = [*filter(None, map(_named_address, others)), _ELSEWHERE]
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


def choose_address(machine: MachineRecord, found: Addresses) -> str:
    """Choose one of a machine's addresses.

    Raises:
        Unavailable: it lacks the one in `--on`, or nothing tells which one is meant.
    """
    own = [one for one, device in found.devices.items() if not device.startswith(_ENGINE_DEVICES)]
    choices = [machine.address] if machine.address else [_named_address(machine), *found.sources]
    for address in choices:
        if address in found.devices:
            return address
    if len(own) == 1 and not machine.address:
        return own[0]
    problem = f"has no address {machine.address}" if machine.address else "has no obvious address"
    raise Unavailable(
        f"{machine.name} {problem}; it has {', '.join(own) or 'none'}. Name the one that the other "
        f"machines can reach: --on {machine.context}=ADDRESS"
    )


def _named_address(machine: MachineRecord) -> str:
    """Return the address in `--on` or in the context; "" for a Unix socket or a tunnel."""
    if machine.address:
        return machine.address
    if name := urlsplit(machine.url).hostname:
        with contextlib.suppress(OSError):  # Only ssh may know the name.
            address = socket.gethostbyname(name)
            return "" if IPv4Address(address).is_loopback else address
    return ""
