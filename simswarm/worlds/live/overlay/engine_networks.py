"""The engine's part of overlays: a bridge network for each, and containers on them.

The engine gives a container its devices and addresses before its first process starts, and opens
its ports in host mode. All calls block.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from docker import types, utils

from simswarm.swarm.base.engine import ContainerOptions
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.overlay import mac_of
from simswarm.swarm.model.networks import MTU_OPTION, OVERLAY
from simswarm.swarm.model.objects import Task
from simswarm.worlds.live.network_names import name_in_engine, name_in_scenario
from simswarm.worlds.live.overlay.forwarding import MTU, Overlay
from simswarm.worlds.live.overlay.scripts import RESOLVER

ID, ADDRESS = "simswarm.network", "simswarm.network.address"
PREDEFINED = ("bridge", "host")
DEFAULT_DNS_OPTION = "timeout:5"
"""Without any option, a container inherits those of its host, which may have `ndots`."""


def list_bridges(client: Any) -> set[Overlay]:
    """Return the overlays for which the engine has a network."""
    found = client.networks(filters={"label": ID})
    return {
        Overlay(one["Labels"][ID], name_in_scenario(one["Name"]), one["Labels"][ADDRESS])
        for one in found
    }


def create_bridge(client: Any, overlay: Overlay) -> None:
    """Create the engine's network for an overlay."""
    pool = types.IPAMPool(subnet=overlay.subnet, gateway=overlay.gateway)
    client.create_network(
        name_in_engine(overlay.name),
        "bridge",
        options={"com.docker.network.bridge.name": overlay.bridge, MTU_OPTION: str(MTU)},
        ipam=types.IPAMConfig(pool_configs=[pool]),
        check_duplicate=True,
        labels={ID: overlay.id, ADDRESS: overlay.address},
    )


class ContainerNetworks(NamedTuple):
    """The networks and host ports of one container; by default none."""

    mode: str = "none"
    """The name of its first network."""
    addresses: tuple[tuple[str, str], ...] = ()
    """The name of each overlay, and the container's address there."""
    ports: tuple[tuple[int, str, int], ...] = ()
    """Target, protocol and published port; 0 is any free one."""

    @classmethod
    def of(cls, task: Task) -> ContainerNetworks:
        """Return those of a task. Without any network it is on the engine's default bridge.

        Raises:
            Unsupported: it is on a network of another driver.
        """
        for one in task.networks:
            if one.driver != OVERLAY and one.name not in PREDEFINED:
                raise Unsupported(
                    f"network {one.name}: simswarm's nodes can't use the driver {one.driver}"
                )
        addresses = tuple(
            (name_in_engine(one.name), one.addresses[0].partition("/")[0])
            for one in task.networks
            if one.driver == OVERLAY
        )
        names = [one.name for one in task.networks if one.name in PREDEFINED]
        names += [name for name, _ in addresses]
        ports = () if task.endpoint is None else task.endpoint.ports
        return cls(
            names[0] if names else "bridge",
            addresses,
            tuple((one.target, one.protocol, one.published) for one in ports if one.mode == "host"),
        )

    def with_resolver(self, options: ContainerOptions) -> ContainerOptions:
        """Return options with which the engine's resolver asks the node's first.

        With `ndots`, it wouldn't pass on names without a dot.
        """
        if not self.addresses:
            return options
        kept = tuple(one for one in options.dns_options if not one.startswith("ndots"))
        return replace(
            options,
            nameservers=(RESOLVER, *options.nameservers),
            dns_options=kept or (DEFAULT_DNS_OPTION,),
        )

    def host_arguments(self) -> dict[str, Any]:
        """Return the arguments for `create_host_config`."""
        bindings: dict[str, list[int | None]] = {}
        for target, protocol, published in self.ports:
            bindings.setdefault(f"{target}/{protocol}", []).append(published or None)
        return {"network_mode": self.mode, "port_bindings": bindings or None}

    def create_arguments(self, client: Any) -> dict[str, Any]:
        """Return the arguments for `create_container`."""
        first = {
            name: client.create_endpoint_config(**_endpoint(address))
            for name, address in self.addresses
            if name == self.mode or _creates_with_all(client)
        }
        return {
            "ports": [(target, protocol) for target, protocol, _ in self.ports] or None,
            "networking_config": client.create_networking_config(first) if first else None,
        }

    def connect_others(self, client: Any, container: str) -> None:
        """Connect a container that hasn't started to its further networks; can be repeated."""
        for name, address in self.addresses:
            if name != self.mode and not _creates_with_all(client):
                client.connect_container_to_network(container, name, **_endpoint(address))


def _creates_with_all(client: Any) -> bool:
    """True if the engine takes several networks for a new container.

    Version 28 ignores the MAC address on a network that is connected later.
    """
    return bool(utils.version_gte(client.api_version, "1.44"))


def _endpoint(address: str) -> dict[str, str]:
    # Before version 28, the engine chooses this MAC address by itself.
    return {"ipv4_address": address, "mac_address": mac_of(address)}
