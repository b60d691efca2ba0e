"""Create a Docker bridge network for each overlay, and attach containers to these networks.

The engine sets up a container's interfaces and addresses before its init process starts, and
publishes its host-mode ports. All calls in this module block.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from docker import types, utils

from simswarm.swarm.base.engine import ContainerOptions
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.overlay import derive_mac_address
from simswarm.swarm.model.networks import MTU_OPTION, OVERLAY
from simswarm.swarm.model.objects import Task
from simswarm.worlds.live.network_names import to_engine_name, to_scenario_name
from simswarm.worlds.live.overlay.forwarding import MTU, Overlay
from simswarm.worlds.live.overlay.scripts import RESOLVER

ID = "simswarm.network"
ADDRESS = "simswarm.network.address"
PREDEFINED = ("bridge", "host")
DEFAULT_DNS_OPTION = "timeout:5"
"""A harmless option that stops a container from inheriting its host's, such as `ndots`."""


def list_bridges(client: Any) -> set[Overlay]:
    """Return the overlay networks for which a Docker bridge network exists on this host."""
    networks = client.networks(filters={"label": ID})
    return {
        Overlay(
            network["Labels"][ID], to_scenario_name(network["Name"]), network["Labels"][ADDRESS]
        )
        for network in networks
    }


def create_bridge(client: Any, overlay: Overlay) -> None:
    """Create the Docker bridge network that backs an overlay network on this host."""
    pool = types.IPAMPool(subnet=overlay.subnet, gateway=overlay.gateway)
    client.create_network(
        to_engine_name(overlay.name),
        "bridge",
        options={"com.docker.network.bridge.name": overlay.bridge, MTU_OPTION: str(MTU)},
        ipam=types.IPAMConfig(pool_configs=[pool]),
        check_duplicate=True,
        labels={ID: overlay.id, ADDRESS: overlay.address},
    )


class ContainerNetworks(NamedTuple):
    """The networks and host ports of one container; by default none."""

    mode: str = "none"
    """The Docker network mode: the name of the container's first network."""
    addresses: tuple[tuple[str, str], ...] = ()
    """The name of each overlay, and the container's address there."""
    ports: tuple[tuple[int, str, int], ...] = ()
    """The (target, protocol, published) host-mode ports; published 0 selects a free port."""

    @classmethod
    def of(cls, task: Task) -> ContainerNetworks:
        """Return a task's networks and host ports; a task without networks uses the default bridge.

        Raises:
            Unsupported: The task uses a network with an unsupported driver.
        """
        for network in task.networks:
            if network.driver != OVERLAY and network.name not in PREDEFINED:
                raise Unsupported(
                    f"network {network.name}: "
                    f"simswarm's nodes can't use the driver {network.driver}"
                )
        addresses = tuple(
            (to_engine_name(attachment.name), attachment.addresses[0].partition("/")[0])
            for attachment in task.networks
            if attachment.driver == OVERLAY
        )
        names = [attachment.name for attachment in task.networks if attachment.name in PREDEFINED]
        names += [name for name, _ in addresses]
        ports = () if task.endpoint is None else task.endpoint.ports
        return cls(
            names[0] if names else "bridge",
            addresses,
            tuple(
                (port.target, port.protocol, port.published)
                for port in ports
                if port.mode == "host"
            ),
        )

    def with_node_dns_server(self, options: ContainerOptions) -> ContainerOptions:
        """Return options that make Docker's embedded DNS server forward to the node's server first.

        `ndots` is removed, because it would stop Docker from forwarding names without a dot.
        """
        if not self.addresses:
            return options
        kept = tuple(option for option in options.dns_options if not option.startswith("ndots"))
        return replace(
            options,
            nameservers=(RESOLVER, *options.nameservers),
            dns_options=kept or (DEFAULT_DNS_OPTION,),
        )

    def build_host_arguments(self) -> dict[str, Any]:
        """Return the arguments for `create_host_config`."""
        bindings: dict[str, list[int | None]] = {}
        for target, protocol, published in self.ports:
            bindings.setdefault(f"{target}/{protocol}", []).append(published or None)
        return {"network_mode": self.mode, "port_bindings": bindings or None}

    def build_create_arguments(self, client: Any) -> dict[str, Any]:
        """Return the arguments for `create_container`."""
        first = {
            name: client.create_endpoint_config(**_build_endpoint_settings(address))
            for name, address in self.addresses
            if name == self.mode or _supports_multiple_networks(client)
        }
        return {
            "ports": [(target, protocol) for target, protocol, _ in self.ports] or None,
            "networking_config": client.create_networking_config(first) if first else None,
        }

    def connect_remaining_networks(self, client: Any, container: str) -> None:
        """Connect a created container to its remaining networks. This call is idempotent."""
        for name, address in self.addresses:
            if name != self.mode and not _supports_multiple_networks(client):
                client.connect_container_to_network(
                    container, name, **_build_endpoint_settings(address)
                )


def _supports_multiple_networks(client: Any) -> bool:
    """Return True if the engine can attach several networks when it creates a container.

    Version 28 ignores the MAC address on a network that is connected later.
    """
    return bool(utils.version_gte(client.api_version, "1.44"))


def _build_endpoint_settings(address: str) -> dict[str, str]:
    # Before version 28, the engine chooses this MAC address by itself.
    return {"ipv4_address": address, "mac_address": derive_mac_address(address)}
