"""Networks of a single node: those of the driver `bridge` and others without `--scope swarm`, and
those that only hold settings (`--config-only`).

The swarm doesn't know them, and services can't use them. They get no addresses here.

Source: moby daemon/network.go, daemon/cluster/networks.go; libnetwork network.go, as recorded.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import TypeAlias

from simswarm.docker.api.object_json import Json, mapping, network_json
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.networks import NODE_LOCAL_DRIVERS, AddressPlan, Driver, NetworkSpec
from simswarm.swarm.model.objects import Meta, Network

LocalNetworks: TypeAlias = dict[str, Network]
"""The networks of one node, by name."""
NULL_DRIVER = "null"
"""The driver of networks that only hold settings."""
LOCAL_DRIVERS = (*NODE_LOCAL_DRIVERS, NULL_DRIVER)
NOT_FOR_SERVICES = (
    "The network {} cannot be used with services. Only networks scoped to the swarm can be used, "
    "such as those created with the overlay driver."
)


def create_local_network(
    spec: NetworkSpec, local: LocalNetworks, known: Iterable[Network], now: Instant = 0
) -> str:
    """Add a network to those of a node, and return its id. `known`: the swarm's networks."""
    refuse_taken_name(spec.name, (*local.values(), *known))
    id = hashlib.sha256(f"{spec.name} {now}".encode()).hexdigest()
    plan = spec.addresses or AddressPlan(Driver("default"))
    meta = Meta(created_at=now)
    local[spec.name] = Network(id, spec, meta=meta, state=spec.driver, addresses=plan)
    return id


def refuse_taken_name(name: str, known: Iterable[Network]) -> None:
    """Refuse a new network that has the name of a known one."""
    if any(network.spec.name == name for network in known):
        raise Refusal(f"{FROM_DAEMON}network with name {name} already exists")


def refuse_second_instance(driver: str) -> None:
    """Refuse the drivers of the networks `host` and `none`."""
    if driver in ("host", NULL_DRIVER):
        raise Refusal(f'{FROM_DAEMON}only one instance of "{driver}" network is allowed')


def refuse_local_networks(names: Iterable[str], local: LocalNetworks) -> None:
    """Refuse a service whose networks include one of a single node."""
    for name in names:
        if name in local:
            raise Refusal(FROM_DAEMON + NOT_FOR_SERVICES.format(name))
        if name == "none":
            reason = "could not find the corresponding predefined swarm network"
            raise Refusal(f"{FROM_DAEMON}{reason}: network none not found")


def local_network_json(network: Network) -> Json:
    """Convert a network of one node to JSON of the Engine API."""
    shown, plan = network_json(network), network.addresses or AddressPlan()
    return shown | {
        "Scope": "local",
        "IPAM": shown["IPAM"] | {"Options": mapping((plan.driver or Driver()).options)},
        "ConfigOnly": network.spec.driver_name == NULL_DRIVER,
        "Containers": {},
        "Options": shown["Options"] or {},
        "Labels": shown["Labels"] or {},
    }
