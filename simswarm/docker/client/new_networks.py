"""Create networks as the engine does, for `docker network create` and for stacks.

Source: moby daemon/network.go, daemon/cluster/networks.go, as recorded.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.ipam import check_ipam
from simswarm.docker.client.local_networks import LOCAL_DRIVERS, refuse_taken_name
from simswarm.docker.client.script import Script, send_request
from simswarm.docker.errors import FROM_DAEMON, Refusal, format_rpc_error
from simswarm.swarm.model.networks import NODE_LOCAL_DRIVERS, NetworkSpec, parse_subnet
from simswarm.swarm.model.objects import Network
from simswarm.swarm.model.versions import is_at_least
from simswarm.swarm.wire.control import CreateNetwork, NetworkResult


def create_network(spec: NetworkSpec, known: Sequence[Network]) -> Script[str]:
    """Create a swarm-scoped network and return its ID.

    The request is refused if one of the existing networks in `known` has the same name.
    """
    check_network(spec)
    refuse_taken_name(spec.name, known)
    return (yield from send_request(CreateNetwork(spec), NetworkResult)).network.id


def check_ipam_ranges(spec: NetworkSpec, engine: str) -> None:
    """Raise `Refusal` for invalid IPAM ranges, if the engine is version 25 or later."""
    if spec.addresses is None or not is_at_least(engine, (25,)):
        return
    ranges = [
        {"Subnet": subnet.subnet, "IPRange": subnet.range, "Gateway": subnet.gateway}
        for subnet in spec.addresses.subnets
    ]
    try:
        check_ipam({"IPAM": {"Config": ranges}, "EnableIPv6": spec.ipv6})
    except ApiError as error:
        raise Refusal(FROM_DAEMON + error.message) from None


def check_network(spec: NetworkSpec) -> None:
    """Validate a new network as Docker Engine does before it forwards the request to swarmkit."""
    driver = spec.driver_name
    addresses = spec.addresses
    for subnet in () if addresses is None else addresses.subnets:
        if parse_subnet(subnet.subnet) is None:
            reason = f"invalid CIDR address: {subnet.subnet}"
            raise Refusal(f"{FROM_DAEMON}Invalid subnet {subnet.subnet} : {reason}")
    if not spec.name.strip():
        raise Refusal(f"{FROM_DAEMON}invalid name: {spec.name}")
    if driver not in ("overlay", *LOCAL_DRIVERS):
        raise Refusal(f'{FROM_DAEMON}plugin "{driver}" not found')
    if spec.ingress and driver in NODE_LOCAL_DRIVERS:
        raise Refusal(f"{FROM_DAEMON}Ingress network can only be global scope network")
    source = None if addresses is None else addresses.driver
    if source is not None and source.name.lower() != "default":
        text = f"error during lookup of plugin {source.name}"
        raise Refusal(FROM_DAEMON + format_rpc_error("invalid argument", text))
