"""The LAN that connects the hosts: one VXLAN segment, on one machine or across several.

    boot: lan0 ──VXLAN──> the container's eth0 ──> a peer's container, or its machine's port

`lan0` is created outside the boot and then moved into it, so the encapsulated packets leave through
the container's network, which the boot can't reach. There is no ARP and no flooding: a host's MAC
address is derived from its number.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Network

from simswarm.swarm.base.trace.faults import LinkKind
from simswarm.worlds.live.guest import outside
from simswarm.worlds.live.guest.commands import JoinLAN
from simswarm.worlds.live.guest.subprocesses import ip, run

NETWORK = IPv4Network("198.19.0.0/16")
"""The LAN's subnet. It is reserved for benchmarks (RFC 2544), which avoids conflicts."""
DEVICE = "lan0"
VXLAN_BYTES = 50
MTU = 1500 - VXLAN_BYTES
TUNNEL_PORT = 14789
NAMESPACE = "boot"
"""The name of the host's LAN network namespace, which is recreated at every power-on."""
NODE_PORT = 2377
GOSSIP_PORT = 7946
KIND_OF_PORT: dict[tuple[str, int], LinkKind] = {
    ("tcp", NODE_PORT): "raft",
    ("tcp", NODE_PORT + 1): "raft",  # simswarm's joiners
    ("udp", NODE_PORT): "gossip",  # simswarm's nodes
    ("tcp", GOSSIP_PORT): "gossip",
    ("udp", GOSSIP_PORT): "gossip",
}
"""The traffic kind for each protocol and port, used by faults that set `only`."""
OTHER_KIND: LinkKind = "overlay"
"""The kind of all other packets: container traffic, in VXLAN or to published ports."""
ROUND_TRIPS = 20


def lan_address(number: int) -> str:
    """Return the LAN IP address of the host with this number (starting at 1)."""
    return str(NETWORK[number])


def mac_address(number: int) -> str:
    """Return the MAC address of a host, which is stable across reboots."""
    return f"02:53:00:00:{number >> 8:02x}:{number & 0xFF:02x}"


def wrap_in_lan_namespace(*words: str) -> list[str]:
    """Wrap a command line so that it runs in the host's LAN network namespace."""
    return ["nsenter", f"--net=/run/netns/{NAMESPACE}", *words]


async def connect(lan: JoinLAN) -> None:
    """Create the host's network namespace, and connect it to the LAN and the external client."""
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
    # Disable offloading: the relay needs packets with checksums, and no larger than the MTU.
    await run(*wrap_in_lan_namespace("ethtool", "--offload", DEVICE, "tx", "off"))
    await install_peer_entries(lan)
    await outside.connect(NAMESPACE, lan_address(lan.number))


async def install_peer_entries(lan: JoinLAN) -> None:
    """Install static ARP and VXLAN forwarding entries for the host's peers."""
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
    """Ping a peer `ROUND_TRIPS` times, and return the round-trip times in seconds."""
    ping = f"busybox ping -c {ROUND_TRIPS} -i 0.01 -W 1 {lan_address(peer)}"
    output = await run(*wrap_in_lan_namespace("sh", "-c", f"{ping} || [ $? = 1 ]"))  # 1: no replies
    times = re.findall(r"time=([\d.]+) ms$", output, re.MULTILINE)
    return [round(float(milliseconds) / 1000, 6) for milliseconds in times]


async def bring_links_down() -> None:
    """Bring the links down, so that peers receive no FIN or RST when the host loses power."""
    await ip(f"link set {DEVICE} down", f"link set {outside.DEVICE} down", namespace=NAMESPACE)


async def disconnect() -> None:
    """Delete the host's LAN network namespace."""
    await ip(f"link delete {DEVICE}", namespace=NAMESPACE)
    await outside.disconnect(NAMESPACE)
    await ip(f"netns delete {NAMESPACE}")
