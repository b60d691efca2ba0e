"""Service discovery: a node derives names, virtual IPs and open ports from the endpoint table.

Every task on a network has an endpoint there, which its node gossips. From these records each node
builds its own names for the containers that ask it, and its own load balancers:

    web, its aliases          the service's virtual IP, or all its tasks in DNSRR mode
    tasks.web                 all its tasks
    web.1.x7k…, task aliases  one task
    virtual IP, open port     in turn to the tasks in the kernel's table (IPVS), by their weights

A task that is about to stop is disabled first: its names vanish, and its weight becomes 0.

As in Docker 20.10, some things go wrong:
- A record that says *disabled* when a node first hears of it counts as enabled.
- An alias leads to the virtual IP only if the first task on the network had it.
- A service whose published ports change has two load balancers for a while. Only one of them can
  have the virtual IP, so tasks with the new ports may get no requests (moby#41364).
- A task that gets the address of a disabled one keeps its weight 0.

Source: libnetwork agent.go (handleEpTableEvent), service_common.go, service_linux.go, network.go
(addSvcRecords), as in Docker 20.10.24.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.values import Value


class IngressPort(Value, frozen=True):
    """A port that a service publishes on every node."""

    published: int
    target: int
    protocol: str = "tcp"


class Endpoint(Value, frozen=True):
    """A container's record in the endpoint table. Without `service_id` it is no task."""

    id: str
    network: str
    name: str
    address: str
    service: str = ""
    service_id: str = ""
    virtual_ip: str = ""
    ports: tuple[IngressPort, ...] = ()
    aliases: tuple[str, ...] = ()
    """Further names of the service."""
    task_aliases: tuple[str, ...] = ()
    """Further names of this container."""


class ServiceKey(NamedTuple):
    """A service with the ports that it publishes. With other ports it is another service."""

    id: str
    ports: tuple[IngressPort, ...]


class Record(NamedTuple):
    """The answer to a look-up of a name or an address. `owner`: the service or endpoint."""

    value: str
    owner: str


@dataclass(slots=True, eq=False)
class LoadBalancer:
    """A service on one network."""

    virtual_ip: str
    endpoints: dict[str, str] = field(default_factory=dict)
    """Addresses by endpoint."""
    disabled: set[str] = field(default_factory=set)
    weights: dict[str, int] | None = None
    """The kernel's table: weights by address; None: the kernel doesn't know the service."""
    _last: str = ""
    """The address that got the last request."""

    @property
    def servers(self) -> list[str]:
        """The addresses that get requests."""
        return [address for address, weight in (self.weights or {}).items() if weight]

    def next_server(self) -> str | None:
        """Return the address that gets the next request, each in turn; None if there is none."""
        servers = self.servers
        if not servers:
            return None
        at = servers.index(self._last) + 1 if self._last in servers else 0
        self._last = servers[at % len(servers)]
        return self._last


@dataclass(slots=True, eq=False)
class Binding:
    """A service and its load balancers by network."""

    balancers: dict[str, LoadBalancer] = field(default_factory=dict)
    by_address: dict[str, set[str]] = field(default_factory=dict)
    """The endpoints that have an address now: several, if addresses are given out again early."""


Records: TypeAlias = dict[tuple[str, str], dict[Record, None]]
"""By network and name, or network and address."""


class ServiceDiscovery:
    """The names, load balancers and published ports of one node."""

    def __init__(self, ingress: str = "ingress") -> None:
        """`ingress`: the network over which published ports are reached. It has no names."""
        self.services: dict[ServiceKey, Binding] = {}
        self.virtual_ips: dict[tuple[str, str], None] = {}
        """Networks and addresses that this node's load balancers answer to."""
        self.ingress = ingress
        self._names: Records = {}
        self._reverse: Records = {}
        self._open: dict[IngressPort, int] = {}
        """The number of services for which a port is open."""

    # ── queries ──────────────────────────────────────────────────────────────────────────────

    def resolve(self, network: str, name: str) -> list[str]:
        """Return the addresses that a container on this network gets for a name."""
        found = self._names.get((network, name.lower()), {})
        return list(dict.fromkeys(record.value for record in found))

    def reverse(self, network: str, address: str) -> list[str]:
        """Return the names that a reverse look-up of an address can give."""
        return [record.value for record in self._reverse.get((network, address), {})]

    def balancer_of(self, network: str, virtual_ip: str) -> LoadBalancer | None:
        """Return the load balancer of a virtual IP."""
        for binding in self.services.values():
            balancer = binding.balancers.get(network)
            if balancer is not None and balancer.virtual_ip == virtual_ip and balancer.weights:
                return balancer
        return None

    def balancer_of_port(self, published: int) -> LoadBalancer | None:
        """Return the load balancer behind a published port; None if the port is closed.

        Each service appends a firewall rule that marks the port's packets, so the last one wins.
        """
        for key, binding in reversed(self.services.items()):
            balancer = binding.balancers.get(self.ingress)
            is_published = any(port.published == published for port in key.ports)
            if is_published and balancer is not None and balancer.weights is not None:
                return balancer
        return None

    def endpoints_at(self, network: str, address: str) -> list[str]:
        """Return the endpoints of services that have an address, as far as this node knows."""
        return [
            id
            for binding in self.services.values()
            if network in binding.balancers
            for id, at in binding.balancers[network].endpoints.items()
            if at == address
        ]

    @property
    def names(self) -> list[tuple[str, str]]:
        """All networks and names that can be resolved."""
        return list(self._names)

    @property
    def addresses(self) -> list[tuple[str, str]]:
        """All networks and addresses that have a name."""
        return list(self._reverse)

    @property
    def open_ports(self) -> list[IngressPort]:
        """The published ports that this node accepts."""
        return list(self._open)

    # ── events of the endpoint table ─────────────────────────────────────────────────────────

    def add(self, endpoint: Endpoint) -> None:
        """Handle a new endpoint."""
        self._add_container_names(endpoint)
        if not endpoint.service_id:
            return
        binding = self.services.setdefault(_key(endpoint), Binding())
        balancer = binding.balancers.get(endpoint.network)
        is_first = balancer is None
        if balancer is None:
            balancer = binding.balancers[endpoint.network] = LoadBalancer(endpoint.virtual_ip)
        balancer.endpoints[endpoint.id] = endpoint.address
        balancer.disabled.discard(endpoint.id)
        binding.by_address.setdefault(endpoint.address, set()).add(endpoint.id)
        self._balance(balancer, endpoint)
        own_names = (endpoint.service, *endpoint.aliases)
        for name in own_names:
            self._add_name(endpoint.network, f"tasks.{name}", endpoint.address, endpoint.service_id)
        if is_first or not endpoint.virtual_ip:
            target = endpoint.virtual_ip or endpoint.address
            for name in own_names:
                self._add_name(endpoint.network, name, target, endpoint.service_id)

    def disable(self, endpoint: Endpoint) -> None:
        """Take an endpoint out of load balancing, because its task is about to stop."""
        if endpoint.service_id:
            self._remove_from_service(endpoint, is_gone=False)

    def remove(self, endpoint: Endpoint) -> None:
        """Handle the removal of an endpoint."""
        if endpoint.service_id:
            self._remove_from_service(endpoint, is_gone=True)
        else:
            self._remove_container_names(endpoint)

    def _remove_from_service(self, endpoint: Endpoint, *, is_gone: bool) -> None:
        binding = self.services.get(_key(endpoint))
        balancer = None if binding is None else binding.balancers.get(endpoint.network)
        if binding is None or balancer is None or endpoint.id not in balancer.endpoints:
            return
        if is_gone:
            del balancer.endpoints[endpoint.id]
            balancer.disabled.discard(endpoint.id)
        else:
            balancer.disabled.add(endpoint.id)
        is_last = not balancer.endpoints
        if is_last:
            del binding.balancers[endpoint.network]
        sharers = binding.by_address.get(endpoint.address, set())
        sharers.discard(endpoint.id)
        if not sharers:
            binding.by_address.pop(endpoint.address, None)
            self._unbalance(balancer, endpoint, is_gone=is_gone, is_last=is_last)
        self._remove_container_names(endpoint)
        if not sharers:
            self._remove_service_names(endpoint, is_last=is_last)
        if not binding.balancers:
            del self.services[_key(endpoint)]

    # ── the kernel's load balancing ──────────────────────────────────────────────────────────

    def _balance(self, balancer: LoadBalancer, endpoint: Endpoint) -> None:
        """Give a task its share of the requests to the virtual IP."""
        if not balancer.virtual_ip:
            return
        if balancer.weights is None:
            place = (endpoint.network, balancer.virtual_ip)
            if place in self.virtual_ips:
                return  # Another load balancer of the same service has the address.
            self.virtual_ips[place] = None
            if endpoint.network == self.ingress:
                for port in endpoint.ports:
                    self._open[port] = self._open.get(port, 0) + 1
            balancer.weights = {}
        balancer.weights.setdefault(endpoint.address, 1)

    def _unbalance(
        self, balancer: LoadBalancer, endpoint: Endpoint, *, is_gone: bool, is_last: bool
    ) -> None:
        if not balancer.virtual_ip:
            return
        if balancer.weights is not None and endpoint.address in balancer.weights:
            if is_gone:
                del balancer.weights[endpoint.address]
            else:
                balancer.weights[endpoint.address] = 0
        if is_last:
            balancer.weights = None
            # Also if this load balancer never got them, and another one has them.
            self.virtual_ips.pop((endpoint.network, balancer.virtual_ip), None)
            if endpoint.network == self.ingress:
                for port in endpoint.ports:
                    if port in self._open:
                        self._open[port] -= 1
                        if not self._open[port]:
                            del self._open[port]

    # ── names ────────────────────────────────────────────────────────────────────────────────

    def _add_container_names(self, endpoint: Endpoint) -> None:
        if endpoint.network == self.ingress:
            return
        place = (endpoint.network, endpoint.address)
        self._reverse.setdefault(place, {})[Record(endpoint.name, endpoint.id)] = None
        for name in (endpoint.name, *endpoint.task_aliases):
            self._add_name(endpoint.network, name, endpoint.address, endpoint.id)

    def _remove_container_names(self, endpoint: Endpoint) -> None:
        place = (endpoint.network, endpoint.address)
        _discard(self._reverse, place, Record(endpoint.name, endpoint.id))
        for name in (endpoint.name, *endpoint.task_aliases):
            self._remove_name(endpoint.network, name, endpoint.address, endpoint.id)

    def _remove_service_names(self, endpoint: Endpoint, *, is_last: bool) -> None:
        """Remove a task's address from the service's names; with the last task, the virtual IP."""
        own_names = (endpoint.service, *endpoint.aliases)
        for name in own_names:
            tasks = f"tasks.{name}"
            self._remove_name(endpoint.network, tasks, endpoint.address, endpoint.service_id)
        if is_last or not endpoint.virtual_ip:
            target = endpoint.virtual_ip or endpoint.address
            for name in own_names:
                self._remove_name(endpoint.network, name, target, endpoint.service_id)

    def _add_name(self, network: str, name: str, address: str, owner: str) -> None:
        if network != self.ingress:
            self._names.setdefault((network, name.lower()), {})[Record(address, owner)] = None

    def _remove_name(self, network: str, name: str, address: str, owner: str) -> None:
        _discard(self._names, (network, name.lower()), Record(address, owner))


def _key(endpoint: Endpoint) -> ServiceKey:
    return ServiceKey(endpoint.service_id, endpoint.ports)


def _discard(records: Records, place: tuple[str, str], record: Record) -> None:
    found = records.get(place)
    if found is not None:
        found.pop(record, None)
        if not found:
            del records[place]
