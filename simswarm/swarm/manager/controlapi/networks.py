"""Creates and removes networks, and checks the networks of services.

Source: swarmkit manager/controlapi/network.go, service.go (validateNetworks).
Subnets and addresses are allocated later, in `manager/allocator`. Names and id prefixes are
resolved by the Docker client, in `docker/client/`.
"""

from __future__ import annotations

import ipaddress

from simswarm.swarm.base.errors import (
    FailedPrecondition,
    InvalidSpec,
    NameConflict,
    ObjectExists,
    PermissionDenied,
    Unsupported,
)
from simswarm.swarm.base.values import label
from simswarm.swarm.manager.controlapi.listing import get_existing_object
from simswarm.swarm.manager.controlapi.validation import validate_name
from simswarm.swarm.model.networks import (
    NODE_LOCAL_DRIVERS,
    OVERLAY,
    PREDEFINED_LABEL,
    Driver,
    IpamConfig,
    NetworkSpec,
    Subnet,
    parse_subnet,
)
from simswarm.swarm.model.objects import Network, Service, Task, TaskState
from simswarm.swarm.model.specs import ServiceSpec, needs_ingress
from simswarm.swarm.store import Tx, View, by_name
from simswarm.swarm.wire.control import NetworkResult, Removed

DEFAULT_IPAM = "default"


class NameConflictWithoutStatusCode(NameConflict):
    """The store's name conflict error, which swarmkit returns without a gRPC status code."""

    code = "unknown"


def create_network(spec: NetworkSpec, id: str, tx: Tx) -> NetworkResult:
    """Add a network.

    Raises:
        ObjectExists, NameConflict: there is an ingress network already, or the name is taken.
    """
    ingress = find_ingress_network(tx) if spec.ingress else None
    if ingress is not None:
        raise ObjectExists(f"ingress network ({ingress.id}) is already present")
    if tx.find(Network, by_name(spec.name)):
        raise NameConflictWithoutStatusCode("name conflicts with an existing object")
    return NetworkResult(tx.create(Network(id, spec)))


def remove_network(id: str, tx: Tx) -> Removed:
    """Delete an unused network.

    Raises:
        NotFound: the network doesn't exist.
        FailedPrecondition: the network is predefined or in use.
    """
    network = get_existing_object(tx, Network, id)
    if label(network.spec.labels, PREDEFINED_LABEL) == "true":
        raise FailedPrecondition(
            f"network {id} ({network.spec.name}) is a swarm predefined network "
            "and cannot be removed"
        )
    if network.spec.ingress:
        _check_ingress_unused(tx)
    else:
        _check_network_unused(tx, id)
    tx.delete(Network, id)
    return Removed(id)


def find_ingress_network(view: View) -> Network | None:
    """Return the ingress network, or None if it was removed."""
    return next((network for network in view.find(Network) if network.spec.ingress), None)


def check_networks_exist(view: View, spec: ServiceSpec) -> None:
    """Check that all networks of a service exist.

    Raises:
        NotFound: a network doesn't exist.
    """
    for network in spec.task.networks:
        get_existing_object(view, Network, network.target)


def check_ingress_not_requested(view: View, spec: ServiceSpec) -> None:
    """Check that a service doesn't name the ingress network. It is attached by publishing ports.

    Raises:
        InvalidSpec: the spec explicitly attaches the service to the ingress network.
    """
    for attachment in spec.task.networks:
        network = view.get(Network, attachment.target)
        if network is not None and network.spec.ingress:
            name = network.spec.name
            raise InvalidSpec(
                f'Service cannot be explicitly attached to the ingress network "{name}"'
            )


def check_ingress_exists(view: View, spec: ServiceSpec) -> None:
    """Check that there is an ingress network if a service needs it for its published ports.

    Raises:
        FailedPrecondition: the service needs the ingress network, but it doesn't exist.
    """
    if needs_ingress(spec.endpoint) and find_ingress_network(view) is None:
        raise FailedPrecondition("service needs ingress network, but no ingress network is present")


def _check_ingress_unused(tx: Tx) -> None:
    for service in tx.find(Service):
        if needs_ingress(service.spec.endpoint):
            raise FailedPrecondition(
                f"ingress network cannot be removed because service {service.id} depends on it"
            )


def _check_network_unused(tx: Tx, id: str) -> None:
    for service in tx.find(Service):
        if any(network.target == id for network in service.spec.task.networks):
            raise FailedPrecondition(f"network {id} is in use by service {service.id}")
    for task in tx.find(Task):
        if (
            any(network.network_id == id for network in task.networks)
            and task.desired_state <= TaskState.RUNNING
            and task.status.state <= TaskState.RUNNING
        ):
            raise FailedPrecondition(f"network {id} is in use by task {task.id}")


def validate_network(spec: NetworkSpec) -> None:
    """Validate a network spec without consulting the store, in the same order as swarmkit.

    Raises:
        InvalidSpec, Unsupported, PermissionDenied: with the message for the user.
    """
    if spec.ingress and spec.driver is not None and spec.driver.name != OVERLAY:
        raise Unsupported("only overlay driver is currently supported for ingress network")
    if spec.attachable and spec.ingress:
        raise InvalidSpec("ingress network cannot be attachable")
    validate_name(spec.name)
    if label(spec.labels, PREDEFINED_LABEL) is not None:
        raise PermissionDenied(
            f"label {PREDEFINED_LABEL} is for internally created predefined networks "
            "and cannot be applied by users"
        )
    _validate_driver(spec.driver, (OVERLAY, *NODE_LOCAL_DRIVERS, "remote"))
    if spec.addresses is not None:
        _validate_ipam_options(spec.addresses)


def _validate_driver(driver: Driver | None, supported: tuple[str, ...]) -> None:
    if driver is None:
        return
    if not driver.name:
        raise InvalidSpec("driver name: if driver is specified name is required")
    if driver.name.lower() not in supported:
        raise InvalidSpec(f"plugin {driver.name} not supported")


def _validate_ipam_options(plan: IpamConfig) -> None:
    _validate_driver(plan.driver, (DEFAULT_IPAM,))
    for subnet in plan.subnets:
        _validate_subnet(subnet)


def _validate_subnet(config: Subnet) -> None:
    subnet = parse_subnet(config.subnet)
    if subnet is None:
        raise InvalidSpec(f"ipam configuration: invalid subnet {config.subnet}")
    for field, text, address in (
        ("range", config.range, _parse_first_address(config.range)),
        ("gateway", config.gateway, _parse_address(config.gateway)),
    ):
        if not text:
            continue
        if address is None:
            raise InvalidSpec(f"ipam configuration: invalid {field} {text}")
        if address.version != subnet.version or address not in subnet:
            raise InvalidSpec(
                f"ipam configuration: subnet {config.subnet} does not contain {field} {text}"
            )


_Address = ipaddress.IPv4Address | ipaddress.IPv6Address


def _parse_first_address(text: str) -> _Address | None:
    """Parse the IP address part of a CIDR string, without masking its host bits."""
    return None if parse_subnet(text) is None else _parse_address(text.partition("/")[0])


def _parse_address(text: str) -> _Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
