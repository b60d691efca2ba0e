"""The LAN of the hosts: one VXLAN segment, on one machine or across several.

    boot: lan0 ──VXLAN──> the container's eth0 ──> a peer's container, or its machine's port

`lan0` is created outside the boot and then moved into it, so the tunnel's own packets leave by the
container's network, which the boot can't reach. There is no ARP and no flooding: a host's MAC
address follows from its number.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Network

from simswarm.worlds.live.guest import outside
from simswarm.worlds.live.guest.commands import ip, run
from simswarm.worlds.live.guest.orders import JoinLAN
from simswarm.worlds.sim.network.faults import LinkKind

NETWORK = IPv4Network("198.19.0.0/16")
"""Reserved for benchmarks (RFC 2544), so no stack or machine uses it."""
DEVICE = "lan0"
VXLAN_BYTES = 50
MTU = 1500 - VXLAN_BYTES
TUNNEL_PORT = 14789
NAMESPACE = "boot"
"""The network namespace of the present boot: `ip netns exec boot …`."""
NODE_PORT = 2377
GOSSIP_PORT = 7946
KIND_OF_PORT: dict[tuple[str, int], LinkKind] = {
    ("tcp", NODE_PORT): "raft",
    ("tcp", NODE_PORT + 1): "raft",  # simswarm's joiners
    ("udp", NODE_PORT): "gossip",  # simswarm's nodes
    ("tcp", GOSSIP_PORT): "gossip",
    ("udp", GOSSIP_PORT): "gossip",
}
"""The kind of the packets from or to a port, for faults with `only`."""
OTHER_KIND: LinkKind = "overlay"
"""All other packets are the requests of containers: in VXLAN, or to published ports."""
ROUND_TRIPS = 20


def lan_address(number: int) -> str:
    """Return the address of a host; the first has number 1."""
    return str(NETWORK[number])


def mac_address(number: int) -> str:
    """Return the MAC address of a host, which it keeps over boots."""
    return f"02:53:00:00:{number >> 8:02x}:{number & 0xFF:02x}"


def on_lan(*words: str) -> list[str]:
    """Return the command line that runs a command in the network of the present boot."""
    return ["nsenter", f"--net=/run/netns/{NAMESPACE}", *words]


async def connect(lan: JoinLAN) -> None:
    """Create a network namespace for a boot, with links to the LAN and to the outside client."""
    await ip(
        f"netns add {NAMESPACE}",
        f"link add {DEVICE} address {mac_address(lan.number)} mtu {MTU} "
        f"type vxlan id 1 dstport {TUNNEL_PORT} nolearning",
        f"link set {DEVICE} netns {NAMESPACE}",
    )
    await ip(
        "link set lo up",
        f"address add {lan_address(lan.number)}/{NETWORK.prefixlen} dev {DEVICE}",
        f"link set {DEVICE} up",
        namespace=NAMESPACE,
    )
    # The relay needs packets as on a wire: with checksums, and no larger than the MTU.
    await run(*on_lan("ethtool", "--offload", DEVICE, "tx", "off"))
    await use_peers(lan)
    await outside.connect(NAMESPACE, lan_address(lan.number))


async def use_peers(lan: JoinLAN) -> None:
    """Tell the boot's kernel where its peers are."""
    peers = [peer for peer in lan.peers if peer.number != lan.number]
    neighbours = (
        f"neighbour replace {lan_address(peer.number)} lladdr {mac_address(peer.number)} "
        f"dev {DEVICE} nud permanent"
        for peer in peers
    )
    await ip(*neighbours, namespace=NAMESPACE)
    tunnels = "".join(
        f"fdb replace {mac_address(peer.number)} dev {DEVICE} dst {peer.address} port {peer.port}\n"
        for peer in peers
    )
    await run("bridge", "-netns", NAMESPACE, "-batch", "-", input=tunnels)


async def measure_round_trips(peer: int) -> list[float]:
    """Ping a peer `ROUND_TRIPS` times, and return the seconds that each answer took."""
    ping = f"busybox ping -c {ROUND_TRIPS} -i 0.01 -W 1 {lan_address(peer)}"
    output = await run(*on_lan("sh", "-c", f"{ping} || [ $? = 1 ]"))  # 1: no answer at all
    times = re.findall(r"time=([\d.]+) ms$", output, re.MULTILINE)
    return [round(float(milliseconds) / 1000, 6) for milliseconds in times]


async def go_silent() -> None:
    """Stop sending, so that peers don't hear of the connections that a power loss ends."""
    await ip(f"link set {DEVICE} down", f"link set {outside.DEVICE} down", namespace=NAMESPACE)


async def disconnect() -> None:
    """Delete the boot's network namespace."""
    await ip(f"link delete {DEVICE}", namespace=NAMESPACE)
    await outside.disconnect(NAMESPACE)
    await ip(f"netns delete {NAMESPACE}")
