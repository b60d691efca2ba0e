"""Check a machine before hosts are started on it, and say what it lacks."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any, NamedTuple

from simswarm.live.hosts.machine import MEBIBYTE, Machine
from simswarm.swarm.base.words import plural
from simswarm.worlds.live.docker import engine_errors

MAX_HOSTS = 32
"""On one machine, whatever its size: a scenario may come from a stranger."""
HOST_MEMORY = 200 * MEBIBYTE
"""Set aside for each host: its engine, its agent, a node and a few small tasks."""


class Lack(NamedTuple):
    """Something that a machine lacks. Unless it is fatal, only some scenarios notice it."""

    message: str
    hint: str
    is_fatal: bool = True

    def text(self, machine: str) -> str:
        """Return one line for the user."""
        return f"{machine} {self.message}: {self.hint}"


_FEATURES = {
    "vxlan": (
        "ip link add probe type vxlan id 1 dstport 4789",
        Lack("has no VXLAN", "the hosts' LAN needs it; try 'modprobe vxlan' there"),
    ),
    "nftables": (
        "nft add table inet probe",
        Lack("has no nftables", "faults need them; try 'modprobe nf_tables' there"),
    ),
    "br_netfilter": (
        "iptables -A FORWARD -m physdev --physdev-is-bridged; test -d /proc/sys/net/bridge",
        Lack(
            "can't filter on bridges",
            "Docker's swarm needs that for overlay networks; try 'modprobe br_netfilter' there",
            is_fatal=False,
        ),
    ),
    "ipvs": (
        "genl ctrl get name IPVS; test -e /proc/net/ip_vs",
        Lack(
            "has no IPVS",
            "Docker's swarm will have no virtual IPs and no routing mesh; "
            "try 'modprobe ip_vs' there",
            is_fatal=False,
        ),
    ),
    "loop": (
        "mknod /dev/probe c 10 237 && true </dev/probe",
        Lack(
            "has no loop devices",
            "a crash will lose no unsynced writes; try 'modprobe loop' there",
            is_fatal=False,
        ),
    ),
}
"""Name → a command that succeeds if the kernel has it. It makes the kernel load the module."""


def engine_lacks(machine: Machine, hosts: int) -> list[Lack]:
    """Check what the engine says of itself, for this number of hosts; change nothing."""
    info = machine.info
    with engine_errors():
        networks = [network["Name"] for network in machine.client.networks()]
        is_manager = (info.get("Swarm") or {}).get("ControlAvailable")
        is_alone = is_manager and info["Swarm"].get("Nodes") == 1
        services = len(machine.client.services()) if is_alone else 0
    return [*swarm_lacks(info, services), *system_lacks(info, networks, hosts)]


def swarm_lacks(info: Mapping[str, Any], services: int) -> Iterator[Lack]:
    """Refuse an engine in a swarm, unless that is known to have no other node and no service."""
    swarm = info.get("Swarm") or {}
    if swarm.get("LocalNodeState", "inactive") in ("inactive", ""):
        return
    hint = "simswarm keeps away from swarms that are in use; choose another machine with --on"
    if not swarm.get("ControlAvailable") or swarm.get("Nodes") != 1:
        yield Lack("is in a swarm that has, or may have, other nodes", hint)
    elif services:
        yield Lack(f"is in a swarm with {plural(services, 'service')}", hint)


def system_lacks(info: Mapping[str, Any], networks: Collection[str], hosts: int) -> Iterator[Lack]:
    """Check the answer to `GET /info` and the names of the engine's networks."""
    if info["OSType"] != "linux":
        yield Lack(f"runs containers of {info['OSType']}", "switch it to Linux containers")
        return
    security = info.get("SecurityOptions") or ()
    if "name=rootless" in security:
        yield Lack("is rootless", "hosts need an engine that runs as root; name one with --on")
    if "name=userns" in security:
        yield Lack("remaps users", "hosts need an engine without 'userns-remap'")
    if "bridge" not in networks:
        yield Lack("has no default bridge", 'remove \'"bridge": "none"\' from its daemon.json')
    fewer = "use fewer nodes (--set cluster.workers=2), or more machines (--on)"
    if hosts > MAX_HOSTS:
        yield Lack(f"would get {hosts} hosts, and a machine takes at most {MAX_HOSTS}", fewer)
    elif hosts * HOST_MEMORY > info["MemTotal"]:
        has, needs = info["MemTotal"] // MEBIBYTE, hosts * HOST_MEMORY // MEBIBYTE
        yield Lack(f"has {has} MiB of memory, and {hosts} hosts need {needs} MiB", fewer)
    for key, what in (("MemoryLimit", "memory"), ("CpuCfsQuota", "CPU"), ("PidsLimit", "pids")):
        if not info.get(key):
            hint = "enable that controller of cgroups, or a task can use up the machine"
            yield Lack(f"can't limit the {what} of hosts", hint, is_fatal=False)


def kernel_lacks(machine: Machine, swarm: str, image: str) -> list[Lack]:
    """Try the kernel's features in a short-lived container of the hosts' image."""
    script = "".join(
        f"if ({command}) >/dev/null 2>&1; then echo {name}; fi\n"
        for name, (command, _) in _FEATURES.items()
    )
    found = machine.run_script(swarm, image, script).split()
    return [lack for name, (_, lack) in _FEATURES.items() if name not in found]
