"""Allocates published ports and virtual IP addresses (VIPs) to services.

    spec: networks, ports, mode ──> Endpoint(ports, virtual addresses) ──> copied to the tasks

A service has a VIP in each of its networks, and one in the ingress network if it publishes ports
there. Services with endpoint mode `dnsrr` have none. Existing allocations are kept as far as the
new spec still asks for them.

Invariants:
    I1. Allocation is all-or-nothing. On failure the service's previous allocation is released too,
        but stays in its object in the store (a quirk of Swarm, see `allocate`).

Source: swarmkit manager/allocator/network.go (allocateService), cnmallocator/networkallocator.go
(AllocateService, DeallocateService, IsServiceAllocated).
`allocator.py` decides when a service is allocated.
"""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.allocator.networks import Networks, NumberAllocator
from simswarm.swarm.model.networks import VirtualAddress
from simswarm.swarm.model.objects import Endpoint, Service
from simswarm.swarm.model.specs import EndpointMode, EndpointSpec, Port, needs_ingress

FIRST_DYNAMIC_PORT = 30_000
LAST_DYNAMIC_PORT = 32_767
PORT_COUNT = 65_536

_PortKey = tuple[str, str, int]


class Ports:
    """Allocates published ports. In ingress mode a port belongs to one service in the whole swarm.

    An ingress port without a number gets the next free one from 30000 to 32767. Ports of host
    mode are not allocated here: they can only conflict on a node, and the scheduler prevents
    that.

    Invariants:
        I1. No port number of a protocol is allocated twice.

    Source: swarmkit manager/allocator/cnmallocator/portallocator.go.
    """

    def __init__(self) -> None:
        self._numbers = {
            protocol: NumberAllocator(PORT_COUNT) for protocol in ("tcp", "udp", "sctp")
        }
        for numbers in self._numbers.values():
            numbers.take(0)

    @property
    def allocated_count(self) -> int:
        """Number of ports in use."""
        return sum(len(numbers) - 1 for numbers in self._numbers.values())

    def take(self, ports: Iterable[Port]) -> tuple[Port, ...] | None:
        """Allocate ports, choosing numbers where unspecified. Return None if any is unavailable."""
        taken: list[Port] = []
        for port in ports:
            allocated = self._allocate_port(port) if port.mode == "ingress" else port
            if allocated is None:
                self.release(taken)
                return None
            taken.append(allocated)
        return tuple(taken)

    def release(self, ports: Iterable[Port]) -> None:
        for port in ports:
            if port.mode == "ingress":
                self._numbers[port.protocol].release(port.published)

    def _allocate_port(self, port: Port) -> Port | None:
        numbers = self._numbers[port.protocol]
        if port.published:
            return port if numbers.take(port.published) else None
        number = numbers.allocate_next_free(FIRST_DYNAMIC_PORT, LAST_DYNAMIC_PORT)
        return None if number is None else replace(port, published=number)


def list_requested_ports(spec: EndpointSpec, endpoint: Endpoint | None) -> tuple[Port, ...]:
    """Return the ports that a spec requests. Dynamically assigned ports keep their numbers."""
    if endpoint is None or len(spec.ports) != len(endpoint.ports):
        return spec.ports
    allocated = _AllocatedPorts(endpoint)
    fixed = [port for port in spec.ports if port.mode != "ingress" or port.published]
    for port in fixed:
        if port.mode == "ingress":
            allocated.take(port)
    dynamic = [port for port in spec.ports if port.mode == "ingress" and not port.published]
    return (*fixed, *(allocated.take(port) or port for port in dynamic))


def has_requested_ports(spec: EndpointSpec | None, endpoint: Endpoint | None) -> bool:
    """Return True if the endpoint has the ports that the spec requests.

    Host-mode ports are compared by target port only; see `is_missing_host_port`.
    """
    if spec is None or endpoint is None:
        return spec is None and endpoint is None
    if len(spec.ports) != len(endpoint.ports):
        return False
    allocated = _AllocatedPorts(endpoint)
    host_targets = [port.target for port in endpoint.ports if port.mode == "host"]
    ingress = [port for port in spec.ports if port.mode == "ingress"]
    # Match ports with a fixed number first: a dynamic port would match any allocated number.
    ingress.sort(key=lambda port: not port.published)
    if any(allocated.take(port) is None for port in ingress):
        return False
    return all(port.target in host_targets for port in spec.ports if port.mode == "host")


def is_missing_host_port(spec: EndpointSpec | None, endpoint: Endpoint | None) -> bool:
    """Return True if the spec publishes a fixed host-mode port that is not in the endpoint."""
    if spec is None:
        return False
    allocated = _AllocatedPorts(endpoint, "host")
    host_ports = [port for port in spec.ports if port.mode == "host" and port.published]
    return any(allocated.take(port) is None for port in host_ports)


def with_host_ports(spec: EndpointSpec, endpoint: Endpoint | None) -> Endpoint:
    """Return a copy of the endpoint whose host-mode ports are replaced by those in the spec."""
    base = endpoint or Endpoint()
    kept = [port for port in base.ports if port.mode != "host"]
    new = [port for port in spec.ports if port.mode == "host"]
    return replace(base, spec=spec, ports=(*kept, *new))


class _AllocatedPorts:
    """The allocated ports of an endpoint, indexed for matching against the ports of a spec.

    Ports match by name, protocol and target port, and by published port if the spec sets it.
    """

    def __init__(self, endpoint: Endpoint | None, mode: str = "ingress") -> None:
        self._by_key: dict[_PortKey, dict[int, Port]] = {}
        for port in () if endpoint is None else endpoint.ports:
            if port.mode == mode:
                self._by_key.setdefault(_get_port_key(port), {})[port.published] = port

    def take(self, port: Port) -> Port | None:
        """Remove and return the allocated port that matches `port`. Return None if none matches."""
        allocated = self._by_key.get(_get_port_key(port), {})
        if port.published:
            return allocated.pop(port.published, None)
        number = next((number for number in allocated if number), None)
        return None if number is None else allocated.pop(number)


def _get_port_key(port: Port) -> _PortKey:
    return port.name, port.protocol, port.target


class AllocationResult(Value, frozen=True):
    """The result of an attempt to allocate a service's ports and virtual IPs.

    Attributes:
        endpoint: The service's endpoint after the attempt.
        done: True if the allocation succeeded.
        retry: True if the allocation should be retried after addresses or ports are released.
    """

    endpoint: Endpoint | None
    done: bool
    retry: bool = False


class Services:
    """Allocates and releases the published ports and virtual IPs (VIPs) of services."""

    def __init__(self, networks: Networks, ports: Ports) -> None:
        self._networks = networks
        self.ports = ports
        self._with_vips: dict[str, None] = {}
        """Ids of services that have VIPs."""

    def restore(self, service: Service) -> None:
        """Mark a service's existing ports and VIPs as in use. Called when a leader starts."""
        if service.endpoint is None:
            return
        for port in service.endpoint.ports:
            self.ports.take((port,))
        for vip in service.endpoint.virtual_ips:
            self._allocate_vip(vip)
            self._with_vips[service.id] = None

    def is_allocated(self, service: Service) -> bool:
        """Return True if the service has exactly the ports and VIPs that its spec requests."""
        spec = service.spec
        endpoint = service.endpoint
        wanted = [network.target for network in spec.task.networks]
        allocated = [] if endpoint is None else [vip.network_id for vip in endpoint.virtual_ips]
        has_vips = service.id in self._with_vips
        if _is_dnsrr(spec.endpoint):
            if has_vips:
                return False
        elif wanted and not (has_vips and all(network_id in allocated for network_id in wanted)):
            return False
        for id in allocated:
            if self._networks.is_ingress(id) and needs_ingress(spec.endpoint):
                if not has_vips:
                    return False
            elif id not in wanted:
                return False
        has_ports = (endpoint is not None and endpoint.ports) or (
            spec.endpoint is not None and spec.endpoint.ports
        )
        return not has_ports or has_requested_ports(spec.endpoint, endpoint)

    def allocate(self, service: Service) -> AllocationResult:
        """Allocate the ports and VIPs that a service's spec requests.

        If that fails, everything the service had is released, although its object in the store
        still lists it.
        """
        spec = service.spec.endpoint
        endpoint = service.endpoint
        if spec is not None:
            endpoint = endpoint or Endpoint(spec)
            if needs_ingress(spec):
                ingress = self._networks.ingress
                if not ingress:
                    return AllocationResult(endpoint, done=False)
                if all(vip.network_id != ingress for vip in endpoint.virtual_ips):
                    ingress_vip = VirtualAddress(ingress)
                    endpoint = replace(endpoint, virtual_ips=(*endpoint.virtual_ips, ingress_vip))
            wanted = list_requested_ports(spec, endpoint)
            self.ports.release(endpoint.ports)
            ports = self.ports.take(wanted)
            endpoint = replace(endpoint, ports=ports or ())
            if ports is None:
                return AllocationResult(endpoint, done=False, retry=True)
        elif endpoint is not None:
            endpoint = self.release(service.id, endpoint)
        return self._allocate_addresses(service, replace(endpoint or Endpoint(), spec=spec))

    def release(self, id: str, endpoint: Endpoint) -> Endpoint:
        """Release a service's ports and VIPs, and return the endpoint without them."""
        for vip in endpoint.virtual_ips:
            self._networks.release_address(vip.network_id, vip.address)
        self.ports.release(endpoint.ports)
        self._with_vips.pop(id, None)
        return Endpoint(endpoint.spec)

    def _allocate_addresses(self, service: Service, endpoint: Endpoint) -> AllocationResult:
        if _is_dnsrr(endpoint.spec):
            for vip in endpoint.virtual_ips:
                self._networks.release_address(vip.network_id, vip.address)
            self._with_vips.pop(service.id, None)
            return AllocationResult(replace(endpoint, virtual_ips=()), done=True)
        wanted = [network.target for network in service.spec.task.networks]
        allocated: list[VirtualAddress] = []
        for vip in endpoint.virtual_ips:
            is_ingress = self._networks.is_ingress(vip.network_id) and needs_ingress(endpoint.spec)
            if is_ingress or vip.network_id in wanted:
                taken = self._allocate_vip(vip)
                if taken is None:
                    return self._abort_allocation(service, endpoint, allocated)
                allocated.append(taken)
            else:
                self._networks.release_address(vip.network_id, vip.address)
        previous_networks = [other.network_id for other in endpoint.virtual_ips]
        for id in wanted:
            if id in previous_networks:
                continue
            taken = self._allocate_vip(VirtualAddress(id))
            if taken is None:
                return self._abort_allocation(service, endpoint, allocated)
            allocated.append(taken)
        if allocated:
            self._with_vips[service.id] = None
        else:
            self._with_vips.pop(service.id, None)
        return AllocationResult(replace(endpoint, virtual_ips=tuple(allocated)), done=True)

    def _allocate_vip(self, vip: VirtualAddress) -> VirtualAddress | None:
        if vip.network_id not in self._networks:
            return None
        local = self._networks.is_node_local(vip.network_id)
        if local or self._networks.has_address(vip.network_id, vip.address):
            return vip
        address = self._networks.take_address(vip.network_id, vip.address)
        return None if address is None else VirtualAddress(vip.network_id, address)

    def _abort_allocation(
        self, service: Service, endpoint: Endpoint, allocated: list[VirtualAddress]
    ) -> AllocationResult:
        partially_allocated = replace(endpoint, virtual_ips=(*endpoint.virtual_ips, *allocated))
        return AllocationResult(
            self.release(service.id, partially_allocated), done=False, retry=True
        )


def _is_dnsrr(spec: EndpointSpec | None) -> bool:
    """Return True in DNS round-robin mode, where the service name resolves to task IPs."""
    return spec is not None and spec.mode is EndpointMode.DNSRR
