"""The data model of swarm networks: user specs, and the results of address allocation.

    NetworkSpec ──allocator──> subnets with gateways, VXLAN ids
    NetworkReference (in a task's spec) ──allocator──> Attachment (on the task): addresses

Addresses are strings with the prefix length of their subnet (`10.0.1.3/24`), as in Swarm.

Source: swarmkit api/specs.proto (NetworkSpec), api/types.proto (IPAMOptions, NetworkAttachment).
The allocator is in `manager/allocator`, and `gossip` distributes the addresses among the nodes.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable

from simswarm.swarm.base.values import Labels, Value, label
from simswarm.swarm.model.versions import Rules

PREDEFINED_LABEL = "com.docker.swarm.predefined"
"""The label of networks that exist on every node. Source: swarmkit networkallocator.go."""
CONFIG_FROM_LABEL = "com.docker.network.config-from"
"""The label that stores `NetworkSpec.config_from`. Docker allows no labels on such a network."""
VXLAN_IDS = "com.docker.network.driver.overlay.vxlanid_list"
"""The driver option with an overlay's VXLAN ids. Source: libnetwork netlabel."""
MTU_OPTION = "com.docker.network.driver.mtu"
DEFAULT_MTU = 1500
OVERLAY = "overlay"
NODE_LOCAL_DRIVERS = ("bridge", "host", "ipvlan", "macvlan")
"""Drivers whose networks are local to a node: the swarm allocates nothing for them."""


class Driver(Value, frozen=True):
    """A driver's name and options."""

    name: str = ""
    options: Labels = ()


class Subnet(Value, frozen=True):
    """An IPAM subnet; it is allocated automatically if `subnet` is empty.

    `range` restricts the addresses that may be allocated.
    """

    subnet: str = ""
    range: str = ""
    gateway: str = ""


class IpamConfig(Value, frozen=True):
    """A network's IPAM configuration: its IPAM driver and subnets."""

    driver: Driver | None = None
    subnets: tuple[Subnet, ...] = ()


class NetworkSpec(Value, frozen=True):
    """A network as the user specified it."""

    name: str
    driver: Driver | None = None
    labels: Labels = ()
    addresses: IpamConfig | None = None
    attachable: bool = False
    ingress: bool = False
    internal: bool = False
    ipv6: bool = False

    @property
    def driver_name(self) -> str:
        """The driver's name; `overlay` if none is given."""
        return (self.driver.name if self.driver is not None else "") or OVERLAY

    @property
    def mtu(self) -> int:
        """The maximum packet size between nodes, in bytes, including the VXLAN headers."""
        option = "" if self.driver is None else label(self.driver.options, MTU_OPTION) or ""
        if not option.isdecimal():
            return DEFAULT_MTU
        return int(option[:9]) or DEFAULT_MTU

    @property
    def config_from(self) -> str:
        """The name of the node-local network that supplies the configuration (`--config-from`)."""
        return label(self.labels, CONFIG_FROM_LABEL) or ""

    @property
    def is_predefined(self) -> bool:
        """True if this is a predefined network that exists on every node, such as `host`."""
        return label(self.labels, PREDEFINED_LABEL) is not None


class NetworkReference(Value, frozen=True):
    """A reference to a network that a service's tasks attach to. `target` is the network's id."""

    target: str
    aliases: tuple[str, ...] = ()
    settings: tuple[str | tuple[str, str], ...] = ()
    """The requested address as a string, and the driver options as (key, value) pairs."""

    @property
    def address(self) -> str:
        """The address requested for the tasks, or an empty string for any address."""
        return next((setting for setting in self.settings if isinstance(setting, str)), "")

    @property
    def driver_options(self) -> Labels:
        """Options for the network's driver."""
        return tuple(setting for setting in self.settings if not isinstance(setting, str))


class Attachment(Value, frozen=True):
    """A network that a task or node is attached to, and its addresses there."""

    network_id: str
    name: str
    driver: str
    addresses: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()
    is_ingress: bool = False
    """True for the network of the routing mesh, which can have any name."""

    @property
    def has_service_dns(self) -> bool:
        """True if the task has service DNS records on this network, to be removed before it stops.

        Docker assumes this for every network except its default bridge, even for the host's
        network. Source: moby daemon/cluster/executor/container/controller.go (hasServiceBinding).
        """
        return (self.name, self.driver) != ("bridge", "bridge")


class VirtualAddress(Value, frozen=True):
    """A service's virtual IP address (VIP) in a network, which balances the load over its tasks."""

    network_id: str
    address: str = ""


def extract_service_name(name: str) -> str:
    """Return the service name or alias in a DNS name, such as `db` for `tasks.DB`."""
    return name.lower().removeprefix("tasks.")


def list_dns_names(names: Iterable[str], network: str) -> list[str]:
    """Return the lowercase names that refer to a service, from its name and aliases on a network.

    Each may end in the network's name, as in `db.shop_default`. Source: libnetwork sandbox.go.
    """
    return [form.lower() for name in names for form in (name, f"{name}.{network}")]


def has_overlap(first: Iterable[str], second: Collection[str]) -> bool:
    """Return True if two groups of subnets, or of addresses with a prefix, share an address."""
    return any(
        own is not None and other is not None and own.overlaps(other)
        for own in map(parse_subnet, first)
        for other in map(parse_subnet, second)
    )


def format_overlap_error(rules: Rules) -> str:
    """Return the engine's error for a network whose subnet is taken on the node."""
    prefix = "invalid pool request: " if rules.invalid_pool_request else ""
    return f"{prefix}Pool overlaps with other one on this address space"


def parse_subnet(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    """Parse a subnet such as `10.0.1.0/24`, or return None if it is invalid."""
    try:
        return ipaddress.ip_network(text, strict=False) if "/" in text else None
    except ValueError:
        return None
