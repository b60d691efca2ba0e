"""Write the commands that take a kernel from one `Forwarding` to the next.

The texts are for `nft -f`, `ip -batch` and `bridge -batch`, in this order; each is empty if its
part hasn't changed. They contain only addresses and numbers, no name that a user has chosen.

Invariant: each load balancer has a chain of its own, which is rewritten only if its tasks change,
because that restarts its round robin.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.swarm.gossip.overlay import mac_of
from simswarm.worlds.live.overlay.forwarding import MTU, Forwarding, MeshPort, VirtualIP

VXLAN_PORT = 4789
RESOLVER = "169.254.0.53"
"""The address at which containers reach their node's DNS server."""
TABLE = "ip simswarm"
BALANCED = 0x5357
"""The mark of the first packet of a balanced connection."""
CLOSED_PORT = 1
"""Connections to a virtual IP without tasks are sent here, so that the kernel refuses them."""
VIRTUAL_LABEL = "lo:vip"

# Both kinds of NAT come before Docker's own, which serves the ports in host mode.
EMPTY_TABLE = f"""\
table {TABLE}
delete table {TABLE}
table {TABLE} {{
  chain services {{ }}
  chain isolation {{ type filter hook prerouting priority -290; }}
  chain incoming {{ type nat hook prerouting priority -110; jump services; }}
  chain outgoing {{ type nat hook output priority -110; jump services; }}
  chain sources {{ type nat hook postrouting priority 90; }}
}}
"""


def reset_devices(tunnels: Iterable[str]) -> str:
    """Return the text for `ip` that removes what an earlier process of the node has left."""
    return _text(
        *(f"link delete {tunnel}" for tunnel in tunnels),
        f"address flush dev lo label {VIRTUAL_LABEL}",
        f"address replace {RESOLVER}/32 dev lo scope host",
    )


def nft_script(old: Forwarding, new: Forwarding, lan_address: str) -> str:
    """Return the changes of load balancers, and of the isolation between networks."""
    before, after = _chains(old, lan_address), _chains(new, lan_address)
    changed = [name for name in after if after[name] != before.get(name)]
    return _text(
        *(f"add chain {TABLE} {name}" for name in changed if name not in before),
        *(f"flush chain {TABLE} {name}" for name in changed if name in before),
        *(f"add rule {TABLE} {name} {rule}" for name in changed for rule in after[name]),
        *(f"delete chain {TABLE} {name}" for name in before if name not in after),
    )


def _chains(forwarding: Forwarding, lan_address: str) -> dict[str, list[str]]:
    """Return the rules of each chain that depends on the tables."""
    overlays = sorted(forwarding.overlays)
    chains = {
        "services": [],
        "isolation": [
            f'ip daddr {one.subnet} iifname != "{one.bridge}" iifname != "lo" drop'
            for one in overlays
        ],
        "sources": [
            f'meta mark {BALANCED:#x} oifname "{one.bridge}" snat to {one.gateway}'
            for one in overlays
        ],
    }
    for name, condition, rule in (
        *map(_virtual_ip_chain, sorted(forwarding.virtual_ips)),
        *(_port_chain(port, lan_address) for port in sorted(forwarding.ports)),
    ):
        chains["services"].append(f"{condition} jump {name}")
        chains[name] = [rule]
    return chains


def _virtual_ip_chain(virtual: VirtualIP) -> tuple[str, str, str]:
    """Return a chain's name, the condition for entering it, and its rule."""
    refuse = f"dnat to {virtual.address}:{CLOSED_PORT}"
    action = _round_robin(virtual.servers) if virtual.servers else refuse
    name = f"vip_{virtual.address.replace('.', '_')}"
    return name, f"ip daddr {virtual.address}", f"meta l4proto {{ tcp, udp }} {action}"


def _port_chain(port: MeshPort, lan_address: str) -> tuple[str, str, str]:
    protocol = f"meta l4proto {port.protocol}"
    return (
        f"{port.protocol}_{port.published}",
        f"ip daddr {lan_address} {protocol} th dport {port.published}",
        f"{protocol} {_round_robin(port.servers)} : {port.target}",
    )


def _round_robin(servers: Sequence[str]) -> str:
    turns = ", ".join(f"{turn} : {address}" for turn, address in enumerate(servers))
    return f"meta mark set {BALANCED:#x} dnat to numgen inc mod {len(servers)} map {{ {turns} }}"


def ip_script(old: Forwarding, new: Forwarding, lan_address: str) -> str:
    """Return the changes of tunnels, neighbours and virtual IPs."""
    return _text(
        *(
            f"neighbour delete {one.address} dev {one.overlay.tunnel}"
            for one in sorted(old.remote - new.remote)
        ),
        *_tunnel_changes(old, new, lan_address),
        *(
            f"neighbour replace {one.address} lladdr {mac_of(one.address)} "
            f"dev {one.overlay.tunnel} nud permanent"
            for one in sorted(new.remote - old.remote)
        ),
        *_address_changes(old, new),
    )


def _tunnel_changes(old: Forwarding, new: Forwarding, lan_address: str) -> Iterator[str]:
    for overlay in sorted(old.overlays - new.overlays):
        yield f"link delete {overlay.tunnel}"
    for overlay in sorted(new.overlays - old.overlays):
        yield f"link set {overlay.bridge} address {mac_of(overlay.gateway)}"
        yield (
            f"link add {overlay.tunnel} mtu {MTU} type vxlan id {overlay.number} "
            f"dstport {VXLAN_PORT} local {lan_address} nolearning proxy"
        )
        yield f"link set {overlay.tunnel} master {overlay.bridge} up"


def _address_changes(old: Forwarding, new: Forwarding) -> Iterator[str]:
    """The kernel answers ARP on every bridge for the addresses of `lo`."""
    before, after = ({one.address for one in state.virtual_ips} for state in (old, new))
    for address in sorted(before - after):
        yield f"address delete {address}/32 dev lo"
    for address in sorted(after - before):
        yield f"address add {address}/32 dev lo scope host label {VIRTUAL_LABEL}"


def bridge_script(old: Forwarding, new: Forwarding) -> str:
    """Return the changes of the hosts to which frames are sent.

    A bridge doesn't learn from its tunnel: it would go on sending there the frames for an address
    that has since been given to a container of this node.
    """
    lines = [
        f"link set dev {overlay.tunnel} learning off"
        for overlay in sorted(new.overlays - old.overlays)
    ]
    for one in sorted(old.remote - new.remote):
        if one.overlay in new.overlays:
            place = f"{mac_of(one.address)} dev {one.overlay.tunnel}"
            # The bridge's entry may have moved to a container, so it is put back first.
            lines += [f"fdb replace {place} master static", f"fdb delete {place} master"]
            lines.append(f"fdb delete {place} self")
    for one in sorted(new.remote - old.remote):
        place = f"{mac_of(one.address)} dev {one.overlay.tunnel}"
        lines.append(f"fdb replace {place} dst {one.host} self permanent")
        lines.append(f"fdb replace {place} master static")
    return _text(*lines)


def _text(*lines: str) -> str:
    return "".join(f"{line}\n" for line in lines)
