"""Faults in the kernels of two real hosts, which run no swarm."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from concurrent.futures import Future
from types import NoneType
from uuid import uuid4

import pytest

from simswarm.live.hosts.fleet import Fleet
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.live.hosts.start import start_hosts
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.base.trace.faults import LinkKind
from simswarm.worlds.live.guest import commands
from simswarm.worlds.live.guest.boot import DISK
from simswarm.worlds.live.guest.lan import ROUND_TRIPS, lan_address, wrap_in_lan_namespace
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LinkFault

pytestmark = [pytest.mark.live, pytest.mark.slow]
LATENCY = 30 * MILLISECOND


@pytest.fixture
def fleet(machine: MachineRecord) -> Iterator[Fleet]:
    label, plan = f"faults-{uuid4().hex[:8]}", HostPlan((machine,), ("a", "b"), "bookworm")
    with Machine(machine) as connected:
        try:
            start_hosts(label, plan, "simswarm", print)
            with contextlib.closing(Fleet(label, plan)) as hosts:
                hosts.start_engines()
                yield hosts
        finally:
            connected.remove_hosts(label)


def shell(fleet: Fleet, name: str, script: str) -> str:
    """Run a script with a host's disk and LAN, and return its output."""
    host = fleet.hosts[name]
    command = wrap_in_lan_namespace("sh", "-c", f"cd {DISK}; {script}")
    client = host.machine.client
    return str(client.exec_start(client.exec_create(host.container, command)).decode())


def hit_b(fleet: Fleet, fault: LinkFault, *kinds: LinkKind) -> None:
    """Replace the faults of the link from a to b."""
    faults = tuple(commands.IncomingFault(1, kind, fault) for kind in kinds)
    fleet.ask("b", commands.UseFaults(faults), NoneType)


def round_trips(fleet: Fleet) -> list[float]:
    return fleet.ask("a", commands.MeasureRoundTrips(2), list[float])


def is_refused(fleet: Fleet, port: int) -> bool:
    """True if b's kernel answers a connection to a closed port."""
    return "refused" in shell(fleet, "a", f"socat - TCP:{lan_address(2)}:{port},connect-timeout=1")


def reboot_b(fleet: Fleet, lose: str) -> None:
    fleet.ask("b", commands.PowerOff(lose), int)
    fleet.hosts["b"].ask(commands.StartEngine(), str).result(120)


def test_links_fail_and_heal_and_a_power_loss_forgets_what_was_not_synced(fleet: Fleet) -> None:
    hit_b(fleet, LinkFault(loss=MILLION), "gossip")
    assert (is_refused(fleet, 2377), is_refused(fleet, 7946)) == (True, False)
    hit_b(fleet, LinkFault(latency=LATENCY), "overlay", "gossip")
    assert is_refused(fleet, 7946)

    obstacle = fleet.ask("b", commands.SyncDisk(), str)
    shell(fleet, "b", "echo synced >lines; sync lines .; echo unsynced >>lines")
    reboot_b(fleet, "unsynced")
    kept = shell(fleet, "b", "cat lines").split()
    assert kept == (["synced", "unsynced"] if obstacle else ["synced"])

    assert min(round_trips(fleet)) >= LATENCY / SECOND, "the fault lasts over the boot"
    hit_b(fleet, LinkFault())
    healed = round_trips(fleet)
    assert len(healed) == ROUND_TRIPS
    assert min(healed) < LATENCY / SECOND


@pytest.mark.soak
def test_only_a_power_loss_is_silent_and_a_lost_disk_keeps_its_images(fleet: Fleet) -> None:
    fleet.ask("b", commands.PowerOff("nothing"), int)
    assert is_refused(fleet, 2377)
    fleet.ask("b", commands.PowerOff("nothing", is_silent=True), int)
    assert not is_refused(fleet, 2377)

    interrupted: Future[str] = fleet.hosts["b"].ask(commands.StartEngine(), str)
    reboot_b(fleet, "unsynced")
    assert interrupted.exception(120) is not None

    create = "tar c /bin/busybox | docker import - kept; docker create -v data:/data kept /bin/sh"
    listing = "docker ps -aq; docker volume ls -q; docker images --format '{{.Repository}}'"
    shell(fleet, "b", create)
    assert shell(fleet, "b", listing).split()[1:] == ["data", "kept"]
    reboot_b(fleet, "disk")
    assert shell(fleet, "b", listing).split() == ["kept"]


@pytest.mark.soak
def test_an_overlay_handles_delayed_held_and_large_packets(fleet: Fleet) -> None:
    for name, own, other in (("a", 1, 2), ("b", 2, 1)):
        shell(
            fleet,
            name,
            f"ip link add vx type vxlan id 9 dstport 4789 dev lan0 remote {lan_address(other)}; "
            f"ip address add 10.9.0.{own}/24 dev vx; ip link set vx up",
        )
    shell(fleet, "b", "socat -u TCP-LISTEN:80,fork OPEN:got,creat,append >/dev/null 2>&1 &")
    send = "head -c {} /dev/zero | socat -u - TCP:10.9.0.2:80,retry=20,interval=0.1"
    hit_b(fleet, LinkFault(latency=LATENCY, duplicate=100_000, reorder=10_000), "overlay")
    shell(fleet, "a", send.format(300_000))
    limit = time.monotonic() + 60
    while (size := shell(fleet, "b", "stat -c %s got").strip()) != "300000":
        assert time.monotonic() < limit, size

    ping = "busybox ping -c 1 -W 1 -s {} 10.9.0.2"
    hit_b(fleet, LinkFault(mtu=1000), "overlay")
    answered = [" 0% packet loss" in shell(fleet, "a", ping.format(size)) for size in (972, 973)]
    assert answered == [True, False]

    shell(fleet, "b", "socat -u UDP-RECV:81 OPEN:held,creat >/dev/null 2>&1 &")
    hit_b(fleet, LinkFault(hold=True), "overlay")
    shell(fleet, "a", "sleep 1; echo late | socat -u - UDP:10.9.0.2:81; sleep 1")
    assert shell(fleet, "b", "cat held") == ""
    hit_b(fleet, LinkFault())
    assert shell(fleet, "b", "sleep 1; cat held") == "late\n"
