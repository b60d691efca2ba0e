"""Generate the scripts that change the kernel's state from one `Forwarding` to the next.

The scripts are for `nft -f`, `ip -batch` and `bridge -batch`, in this order; a script is empty if
its part hasn't changed. They contain only addresses and numbers, never user-supplied names.

Invariant: each load balancer has its own chain, which is rewritten only if its tasks change,
because rewriting resets the round-robin counter.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.swarm.gossip.overlay import derive_mac_address
from simswarm.worlds.live.overlay.forwarding import MTU, Forwarding, MeshPort, VirtualIP

VXLAN_PORT = 4789
RESOLVER = "169.254.0.53"
"""The address at which containers reach their node's DNS server."""
TABLE = "ip simswarm"
BALANCED = 0x5357
"""The packet mark that is set on the first packet of a load-balanced connection."""
CLOSED_PORT = 1
"""If all tasks of a virtual IP are stopping, its connections are sent here to be refused."""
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


def build_device_reset_script(tunnels: Iterable[str]) -> str:
    """Return the `ip` script that removes the devices and addresses of a previous node process."""
    return _join_lines(
        *(f"link delete {tunnel}" for tunnel in tunnels),
        f"address flush dev lo label {VIRTUAL_LABEL}",
        f"address replace {RESOLVER}/32 dev lo scope host",
    )


def build_nft_script(old: Forwarding, new: Forwarding, lan_address: str) -> str:
    """Return the `nft` script that updates load balancers and network isolation rules."""
    before, after = _build_nft_chains(old, lan_address), _build_nft_chains(new, lan_address)
    changed = [name for name in after if after[name] != before.get(name)]
    return _join_lines(
        *(f"add chain {TABLE} {name}" for name in changed if name not in before),
        *(f"flush chain {TABLE} {name}" for name in changed if name in before),
        *(f"add rule {TABLE} {name} {rule}" for name in changed for rule in after[name]),
        *(f"delete chain {TABLE} {name}" for name in before if name not in after),
    )


def _build_nft_chains(forwarding: Forwarding, lan_address: str) -> dict[str, list[str]]:
    """Return the nftables rules, by chain, for the given forwarding configuration."""
    overlays = sorted(forwarding.overlays)
    chains = {
        "services": [],
        "isolation": [
            f'ip daddr {overlay.subnet} iifname != "{overlay.bridge}" iifname != "lo" drop'
            for overlay in overlays
        ],
        "sources": [
            f'meta mark {BALANCED:#x} oifname "{overlay.bridge}" snat to {overlay.gateway}'
            for overlay in overlays
        ],
    }
    for name, condition, rule in (
        *map(_build_virtual_ip_chain, sorted(forwarding.virtual_ips)),
        *(_build_port_chain(port, lan_address) for port in sorted(forwarding.ports)),
    ):
        chains["services"].append(f"{condition} jump {name}")
        chains[name] = [rule]
    return chains


def _build_virtual_ip_chain(virtual: VirtualIP) -> tuple[str, str, str]:
    """Return a chain's name, the condition for entering it, and its rule."""
    refuse = f"dnat to {virtual.address}:{CLOSED_PORT}"
    action = _format_round_robin_rule(virtual.servers) if virtual.servers else refuse
    name = f"vip_{virtual.address.replace('.', '_')}"
    return name, f"ip daddr {virtual.address}", f"meta l4proto {{ tcp, udp }} {action}"


def _build_port_chain(port: MeshPort, lan_address: str) -> tuple[str, str, str]:
    protocol = f"meta l4proto {port.protocol}"
    return (
        f"{port.protocol}_{port.published}",
        f"ip daddr {lan_address} {protocol} th dport {port.published}",
        f"{protocol} {_format_round_robin_rule(port.servers)} : {port.target}",
    )


def _format_round_robin_rule(servers: Sequence[str]) -> str:
    turns = ", ".join(f"{turn} : {address}" for turn, address in enumerate(servers))
    return f"meta mark set {BALANCED:#x} dnat to numgen inc mod {len(servers)} map {{ {turns} }}"


def build_ip_script(old: Forwarding, new: Forwarding, lan_address: str) -> str:
    """Return the `ip` script that updates tunnels, neighbour entries and virtual IPs."""
    return _join_lines(
        *(
            f"neighbour delete {address.address} dev {address.overlay.tunnel}"
            for address in sorted(old.remote - new.remote)
        ),
        *_generate_tunnel_commands(old, new, lan_address),
        *(
            f"neighbour replace {address.address} lladdr {derive_mac_address(address.address)} "
            f"dev {address.overlay.tunnel} nud permanent"
            for address in sorted(new.remote - old.remote)
        ),
        *_generate_address_commands(old, new),
    )


def _generate_tunnel_commands(old: Forwarding, new: Forwarding, lan_address: str) -> Iterator[str]:
    for overlay in sorted(old.overlays - new.overlays):
        yield f"link delete {overlay.tunnel}"
    for overlay in sorted(new.overlays - old.overlays):
        yield f"link set {overlay.bridge} address {derive_mac_address(overlay.gateway)}"
        yield (
            f"link add {overlay.tunnel} mtu {MTU} type vxlan id {overlay.number} "
            f"dstport {VXLAN_PORT} local {lan_address} nolearning proxy"
        )
        yield f"link set {overlay.tunnel} master {overlay.bridge} up"


def _generate_address_commands(old: Forwarding, new: Forwarding) -> Iterator[str]:
    """Yield the `ip` commands that add and remove virtual IPs on the loopback device."""
    before, after = ({ip.address for ip in state.virtual_ips} for state in (old, new))
    for address in sorted(before - after):
        yield f"address delete {address}/32 dev lo"
    for address in sorted(after - before):
        yield f"address add {address}/32 dev lo scope host label {VIRTUAL_LABEL}"


def build_bridge_script(old: Forwarding, new: Forwarding) -> str:
    """Return the `bridge` script that updates the forwarding database (FDB).

    MAC learning is disabled on the tunnel. Otherwise the bridge would keep sending frames into the
    tunnel for an address that has since been assigned to a local container.
    """
    lines = [
        f"link set dev {overlay.tunnel} learning off"
        for overlay in sorted(new.overlays - old.overlays)
    ]
    for remote in sorted(old.remote - new.remote):
        if remote.overlay in new.overlays:
            entry = f"{derive_mac_address(remote.address)} dev {remote.overlay.tunnel}"
            # The bridge's entry may have moved to a container, so it is put back first.
            lines += [f"fdb replace {entry} master static", f"fdb delete {entry} master"]
            lines.append(f"fdb delete {entry} self")
    for remote in sorted(new.remote - old.remote):
        entry = f"{derive_mac_address(remote.address)} dev {remote.overlay.tunnel}"
        lines.append(f"fdb replace {entry} dst {remote.host} self permanent")
        lines.append(f"fdb replace {entry} master static")
    return _join_lines(*lines)


def _join_lines(*lines: str) -> str:
    return "".join(f"{line}\n" for line in lines)
