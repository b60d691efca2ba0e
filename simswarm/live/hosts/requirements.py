"""Check that a machine meets the requirements for running hosts, before any host starts."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any, NamedTuple

from simswarm.live.hosts.machine import MEBIBYTE, Machine
from simswarm.live.hosts.plan import SwarmKind
from simswarm.swarm.base.words import plural
from simswarm.worlds.live.docker import translate_engine_errors

MAX_HOSTS = 32
"""The hard limit on host containers per machine, as a safeguard against untrusted scenarios."""
HOST_MEMORY = 200 * MEBIBYTE
"""The memory budget of a host: its engine, its agent, a node and a few small tasks."""


class MachineProblem(NamedTuple):
    """A requirement that a machine doesn't meet. If not fatal, it affects only some scenarios."""

    message: str
    hint: str
    is_fatal: bool = True

    def text(self, machine: str) -> str:
        """Format the problem and its hint as one line for the user."""
        return f"{machine} {self.message}: {self.hint}"


MISSING_IPVS = MachineProblem(
    "has no IPVS",
    "Docker's swarm will have no virtual IPs and no routing mesh; try 'modprobe ip_vs' there",
    is_fatal=False,
)
_FEATURES = {
    "vxlan": (
        "ip link add probe type vxlan id 1 dstport 4789",
        MachineProblem(
            "has no VXLAN", "the hosts' LAN needs VXLAN; try 'modprobe vxlan' on that machine"
        ),
    ),
    "nftables": (
        "nft add table inet probe",
        MachineProblem(
            "has no nftables",
            "fault injection needs nftables; try 'modprobe nf_tables' on that machine",
        ),
    ),
    "loop": (
        "mknod /dev/probe c 10 237 && true </dev/probe",
        MachineProblem(
            "has no loop devices",
            "a crash will lose no unsynced writes; try 'modprobe loop' there",
            is_fatal=False,
        ),
    ),
}
"""Maps each kernel feature to a probe command and the problem to report if the probe fails.

The probe command also loads the kernel module, so `br_netfilter` must not be probed here.
"""
_DOCKER_SWARM_FEATURES = {
    **_FEATURES,
    "ipvs": ("genl ctrl get name IPVS; test -e /proc/net/ip_vs", MISSING_IPVS),
}


def find_engine_problems(machine: Machine, hosts: int) -> list[MachineProblem]:
    """Return the problems that prevent an engine from running `hosts` hosts; change nothing."""
    info = machine.info
    with translate_engine_errors():
        networks = [network["Name"] for network in machine.client.networks()]
        is_manager = (info.get("Swarm") or {}).get("ControlAvailable")
        is_alone = is_manager and info["Swarm"].get("Nodes") == 1
        services = len(machine.client.services()) if is_alone else 0
    return [*find_swarm_problems(info, services), *find_system_problems(info, networks, hosts)]


def find_swarm_problems(info: Mapping[str, Any], services: int) -> Iterator[MachineProblem]:
    """Report a problem if the Docker Engine belongs to a swarm that may be in use.

    A swarm counts as unused only if it is known to have no other nodes and no services.
    """
    swarm = info.get("Swarm") or {}
    if swarm.get("LocalNodeState", "inactive") in ("inactive", ""):
        return
    hint = "simswarm doesn't touch swarms that are in use; choose another machine with --on"
    if not swarm.get("ControlAvailable") or swarm.get("Nodes") != 1:
        yield MachineProblem("is in a swarm that has, or may have, other nodes", hint)
    elif services:
        yield MachineProblem(f"is in a swarm with {plural(services, 'service')}", hint)


def find_system_problems(
    info: Mapping[str, Any], networks: Collection[str], hosts: int
) -> Iterator[MachineProblem]:
    """Yield the problems evident from the `GET /info` response and the engine's networks."""
    if info["OSType"] != "linux":
        yield MachineProblem(
            f"runs {info['OSType']} containers", "switch the engine to Linux containers"
        )
        return
    security = info.get("SecurityOptions") or ()
    if "name=rootless" in security:
        yield MachineProblem(
            "is rootless", "hosts need an engine that runs as root; select one with --on"
        )
    if "name=userns" in security:
        yield MachineProblem("remaps users", "hosts need an engine without 'userns-remap'")
    if "bridge" not in networks:
        yield MachineProblem(
            "has no default bridge", 'remove \'"bridge": "none"\' from its daemon.json'
        )
    fewer = "use fewer nodes (--set cluster.workers=2), or more machines (--on)"
    if hosts > MAX_HOSTS:
        yield MachineProblem(
            f"would get {hosts} hosts, but the maximum per machine is {MAX_HOSTS}", fewer
        )
    elif hosts * HOST_MEMORY > info["MemTotal"]:
        has = info["MemTotal"] // MEBIBYTE
        needs = hosts * HOST_MEMORY // MEBIBYTE
        yield MachineProblem(f"has {has} MiB of memory, and {hosts} hosts need {needs} MiB", fewer)
    for key, what in (("MemoryLimit", "memory"), ("CpuCfsQuota", "CPU"), ("PidsLimit", "pids")):
        if not info.get(key):
            hint = "enable the cgroup controller, or a task can exhaust the machine's resources"
            yield MachineProblem(f"can't limit the {what} of hosts", hint, is_fatal=False)


def find_kernel_problems(
    machine: Machine, swarm: str, image: str, kind: SwarmKind
) -> list[MachineProblem]:
    """Probe in a temporary container for the kernel features that a kind of swarm needs."""
    features = _DOCKER_SWARM_FEATURES if kind == "docker" else _FEATURES
    script = "".join(
        f"if ({command}) >/dev/null 2>&1; then echo {name}; fi\n"
        for name, (command, _) in features.items()
    )
    found = machine.run_script(swarm, image, script).split()
    return [problem for name, (_, problem) in features.items() if name not in found]
