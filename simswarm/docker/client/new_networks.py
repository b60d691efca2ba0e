"""Create networks as the engine does, for `docker network create` and for stacks.

Source: moby daemon/network.go, daemon/cluster/networks.go, as recorded.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.ipam import check_ipam
from simswarm.docker.client.local_networks import LOCAL_DRIVERS, refuse_taken_name
from simswarm.docker.client.script import Script, ask
from simswarm.docker.errors import FROM_DAEMON, Refusal, rpc_error
from simswarm.swarm.model.networks import NODE_LOCAL_DRIVERS, NetworkSpec, parse_subnet
from simswarm.swarm.model.objects import Network
from simswarm.swarm.model.versions import is_at_least
from simswarm.swarm.wire.control import CreateNetwork, NetworkResult


def create_network(spec: NetworkSpec, known: Sequence[Network]) -> Script[str]:
    """Create a network, unless its name is taken by a known one; return its id."""
    check_network(spec)
    refuse_taken_name(spec.name, known)
    return (yield from ask(CreateNetwork(spec), NetworkResult)).network.id


def check_ranges(spec: NetworkSpec, engine: str) -> None:
    """Refuse the address ranges that Engine 25 and later refuse."""
    if spec.addresses is None or not is_at_least(engine, (25,)):
        return
    ranges = [
        {"Subnet": one.subnet, "IPRange": one.range, "Gateway": one.gateway}
        for one in spec.addresses.subnets
    ]
    try:
        check_ipam({"IPAM": {"Config": ranges}, "EnableIPv6": spec.ipv6})
    except ApiError as error:
        raise Refusal(FROM_DAEMON + error.message) from None


def check_network(spec: NetworkSpec) -> None:
    """Refuse what the engine refuses before it asks the swarm."""
    driver, addresses = spec.driver_name, spec.addresses
    if not spec.name.strip():
        raise Refusal(f"{FROM_DAEMON}invalid name: {spec.name}")
    if driver not in ("overlay", *LOCAL_DRIVERS):
        raise Refusal(f'{FROM_DAEMON}plugin "{driver}" not found')
    if spec.ingress and driver in NODE_LOCAL_DRIVERS:
        raise Refusal(f"{FROM_DAEMON}Ingress network can only be global scope network")
    for one in () if addresses is None else addresses.subnets:
        if parse_subnet(one.subnet) is None:
            reason = f"invalid CIDR address: {one.subnet}"
            raise Refusal(f"{FROM_DAEMON}Invalid subnet {one.subnet} : {reason}")
    source = None if addresses is None else addresses.driver
    if source is not None and source.name.lower() != "default":
        text = f"error during lookup of plugin {source.name}"
        raise Refusal(FROM_DAEMON + rpc_error("invalid argument", text))
