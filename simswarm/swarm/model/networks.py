"""Networks: what users specify, and what the swarm's allocator assigns.

    NetworkSpec ──allocator──> subnets with gateways, VXLAN ids
    NetworkReference (in a task's spec) ──allocator──> Attachment (on the task): addresses

Addresses are strings with the prefix length of their subnet (`10.0.1.3/24`), as in Swarm.

Source: swarmkit api/specs.proto (NetworkSpec), api/types.proto (IPAMOptions, NetworkAttachment).
Not here: the allocator (`manager/allocator`); how nodes learn each other's addresses.
"""

from __future__ import annotations

import ipaddress

from simswarm.swarm.base.values import Labels, Value, label

PREDEFINED_LABEL = "com.docker.swarm.predefined"
"""Marks networks that exist on every node. Source: swarmkit networkallocator.go."""
CONFIG_FROM_LABEL = "com.docker.network.config-from"
"""Holds `NetworkSpec.config_from`. Docker allows no labels on such a network."""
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
    """A subnet of a network. Empty: choose one. `range` restricts the assigned addresses."""

    subnet: str = ""
    range: str = ""
    gateway: str = ""


class AddressPlan(Value, frozen=True):
    """The source of a network's addresses: docker's IPAM options."""

    driver: Driver | None = None
    subnets: tuple[Subnet, ...] = ()


class NetworkSpec(Value, frozen=True):
    """A network as the user specified it."""

    name: str
    driver: Driver | None = None
    labels: Labels = ()
    addresses: AddressPlan | None = None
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
        """The size of the largest packet between nodes, in bytes with the headers of VXLAN."""
        option = "" if self.driver is None else label(self.driver.options, MTU_OPTION) or ""
        return (int(option[:9]) if option.isdecimal() else 0) or DEFAULT_MTU

    @property
    def config_from(self) -> str:
        """The name of the network on each node that has this one's settings, if any."""
        return label(self.labels, CONFIG_FROM_LABEL) or ""

    @property
    def is_predefined(self) -> bool:
        """True if it stands for a network that exists on every node."""
        return label(self.labels, PREDEFINED_LABEL) is not None


class NetworkReference(Value, frozen=True):
    """A network for the tasks of a service. `target` is its id."""

    target: str
    aliases: tuple[str, ...] = ()
    settings: tuple[str | tuple[str, str], ...] = ()
    """The address that its tasks ask for, and pairs with options for the network's driver."""

    @property
    def address(self) -> str:
        """The address that its tasks ask for; empty: any."""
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

    @property
    def has_service_dns(self) -> bool:
        """True if a task must be removed from the service's DNS records there before it stops.

        Docker assumes this for every network except its default bridge, even for the host's
        network. Source: moby daemon/cluster/executor/container/controller.go (hasServiceBinding).
        """
        return (self.name, self.driver) != ("bridge", "bridge")


class VirtualAddress(Value, frozen=True):
    """A service's virtual IP address (VIP) in a network, which balances the load over its tasks."""

    network_id: str
    address: str = ""


def plain_name(name: str) -> str:
    """Return the service name or alias that a DNS name asks for: `db` for `tasks.DB`."""
    return name.lower().removeprefix("tasks.")


def parse_subnet(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    """Parse a subnet such as `10.0.1.0/24`; None if it isn't one."""
    try:
        return ipaddress.ip_network(text, strict=False) if "/" in text else None
    except ValueError:
        return None
