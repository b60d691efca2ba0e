"""Models node-local networks, which exist on a single node rather than in the swarm.

These are networks of `bridge` and similar drivers without `--scope swarm`, and config-only networks
(`--config-only`). They are not in the swarm's store, and services cannot use them. simswarm
allocates no addresses for them, but an explicit subnet is taken on the network's node.

Source: moby daemon/network.go, daemon/cluster/networks.go; libnetwork network.go, as recorded.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import TypeAlias

from simswarm.docker.api.object_json import network_to_json
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.networks import (
    NODE_LOCAL_DRIVERS,
    Driver,
    IpamConfig,
    NetworkSpec,
    format_overlap_error,
    has_overlap,
)
from simswarm.swarm.model.objects import Meta, Network
from simswarm.swarm.model.versions import get_version_rules

LocalNetworks: TypeAlias = dict[str, Network]
"""The networks of one node, by name."""
NULL_DRIVER = "null"
"""The driver of config-only networks."""
LOCAL_DRIVERS = (*NODE_LOCAL_DRIVERS, NULL_DRIVER)
NOT_FOR_SERVICES = (
    "The network {} cannot be used with services. Only networks scoped to the swarm can be used, "
    "such as those created with the overlay driver."
)


def create_local_network(
    spec: NetworkSpec, local: LocalNetworks, known: Iterable[Network], now: Instant = 0
) -> str:
    """Add a network to a node's local networks and return its ID. `known` lists swarm networks."""
    refuse_taken_name(spec.name, (*local.values(), *known))
    id = hashlib.sha256(f"{spec.name} {now}".encode()).hexdigest()
    plan = spec.addresses or IpamConfig(Driver("default"))
    meta = Meta(created_at=now)
    local[spec.name] = Network(id, spec, meta=meta, state=spec.driver, addresses=plan)
    return id


def refuse_taken_name(name: str, known: Iterable[Network]) -> None:
    """Raise `Refusal` if one of the `known` networks already has this name."""
    if any(network.spec.name == name for network in known):
        raise Refusal(f"{FROM_DAEMON}network with name {name} already exists")


def refuse_taken_subnets(spec: NetworkSpec, present: Iterable[Network], engine: str) -> None:
    """Raise `Refusal` if a new local network overlaps with a network that is on its node."""
    if spec.addresses is None or spec.driver_name == NULL_DRIVER:
        return
    taken = [subnet for network in present for subnet in network.occupied_subnets]
    if has_overlap((item.subnet for item in spec.addresses.subnets), taken):
        raise Refusal(FROM_DAEMON + format_overlap_error(get_version_rules(engine)))


def refuse_single_instance_driver(driver: str) -> None:
    """Raise `Refusal` for the drivers `host` and `null`, which allow only one network each."""
    if driver in ("host", NULL_DRIVER):
        raise Refusal(f'{FROM_DAEMON}only one instance of "{driver}" network is allowed')


def refuse_local_networks(names: Iterable[str], local: LocalNetworks) -> None:
    """Raise `Refusal` if one of a service's networks is node-local or `none`."""
    for name in names:
        if name in local:
            raise Refusal(FROM_DAEMON + NOT_FOR_SERVICES.format(name))
        if name == "none":
            reason = "could not find the corresponding predefined swarm network"
            raise Refusal(f"{FROM_DAEMON}{reason}: network none not found")


def local_network_to_json(network: Network) -> JsonObject:
    """Convert a node-local network to Engine API JSON."""
    result = network_to_json(network)
    plan = network.addresses or IpamConfig()
    return result | {
        "Scope": "local",
        "IPAM": result["IPAM"] | {"Options": dict((plan.driver or Driver()).options)},
        "ConfigOnly": network.spec.driver_name == NULL_DRIVER,
        "Containers": {},
        "Options": result["Options"] or {},
        "Labels": result["Labels"] or {},
    }
