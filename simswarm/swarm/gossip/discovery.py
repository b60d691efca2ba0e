"""Service discovery: a node derives names, virtual IPs and open ports from the endpoint table.

Every task on a network has an endpoint there, which its node gossips. From these records each node
builds the DNS records that it serves to its containers, and its own load balancers:

    web, its aliases          the service's virtual IP, or all its tasks in DNSRR mode
    tasks.web                 all its tasks
    web.1.x7k…, task aliases  one task
    virtual IP, open port     round-robin over the tasks in the kernel's IPVS table, by weight

A task that is about to stop is disabled first: its names are removed, and its weight becomes 0.

These quirks of Docker 20.10 are reproduced:
- A record that is already *disabled* when a node first receives it counts as enabled (until 29.0,
  and 25.0.13 in its series).
- An alias resolves to the virtual IP only if the first task on the network had it (until 29.5).
- A service whose published ports change has two load balancers for a while. Only one of them can
  have the virtual IP, so tasks with the new ports may get no requests (moby#41364, until 29.7).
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
    """A container's record in the gossiped endpoint table of one network."""

    id: str
    """The endpoint's unique id."""
    network: str
    """The id of the network."""
    name: str
    """The container's DNS name."""
    address: str
    """The container's IP address on the network, without a prefix length."""
    service: str = ""
    """The name of the container's service."""
    service_id: str = ""
    """The id of the service, or an empty string for a standalone container."""
    virtual_ip: str = ""
    """The service's virtual IP on the network, or an empty string in DNSRR mode."""
    ports: tuple[IngressPort, ...] = ()
    """The ports that the service publishes through the routing mesh."""
    aliases: tuple[str, ...] = ()
    """Additional DNS names of the service."""
    task_aliases: tuple[str, ...] = ()
    """Additional DNS names of this container."""


class ServiceKey(NamedTuple):
    """The key of a service binding: the service's id together with its published ports."""

    id: str
    ports: tuple[IngressPort, ...]


class Record(NamedTuple):
    """The result of a forward or reverse DNS lookup, owned by a service or an endpoint."""

    value: str
    owner: str


@dataclass(slots=True, eq=False)
class LoadBalancer:
    """The load balancer of one service on one network."""

    virtual_ip: str
    endpoints: dict[str, str] = field(default_factory=dict)
    """The backend IP addresses, keyed by endpoint id."""
    aliases: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The service's aliases according to each endpoint, if `counts_aliases` is set."""
    disabled: set[str] = field(default_factory=set)
    weights: dict[str, int] | None = None
    """The IPVS weight of each backend address, or None if the IPVS service doesn't exist."""
    _last: str = ""
    """The address that got the last request."""

    @property
    def servers(self) -> list[str]:
        """The backend addresses with a nonzero weight."""
        return [address for address, weight in (self.weights or {}).items() if weight]

    def next_server(self) -> str | None:
        """Return the next backend address in round-robin order, or None if there is none."""
        servers = self.servers
        if not servers:
            return None
        index = servers.index(self._last) + 1 if self._last in servers else 0
        self._last = servers[index % len(servers)]
        return self._last


@dataclass(slots=True, eq=False)
class Binding:
    """A service and its load balancers by network."""

    balancers: dict[str, LoadBalancer] = field(default_factory=dict)
    by_address: dict[str, set[str]] = field(default_factory=dict)
    """The enabled endpoints by IP address; several if an address was reused before its removal."""


Records: TypeAlias = dict[tuple[str, str], dict[Record, None]]
"""DNS records, keyed by (network, name) or, for reverse lookups, by (network, address)."""


class ServiceDiscovery:
    """One node's DNS records, load balancers and published ports, built from endpoint records.

    Attributes:
        services: The load balancers of each service, keyed by service id and published ports.
        virtual_ips: The (network, virtual IP) pairs that this node's load balancers serve.
        ingress: The id of the ingress network.
    """

    def __init__(
        self,
        ingress: str = "ingress",
        *,
        counts_aliases: bool = False,
        shares_virtual_ips: bool = False,
    ) -> None:
        """Create empty tables.

        Args:
            ingress: The id of the network that carries traffic to published ports. This network has
                no DNS records.
            counts_aliases: Resolve an alias to the virtual IP for as long as any task has it.
            shares_virtual_ips: Give a load balancer backends even if another has its virtual IP.
        """
        self._counts_aliases = counts_aliases
        self._shares_virtual_ips = shares_virtual_ips
        self.services: dict[ServiceKey, Binding] = {}
        self.virtual_ips: dict[tuple[str, str], None] = {}
        self.ingress = ingress
        self._names: Records = {}
        self._reverse: Records = {}
        self._endpoints: dict[tuple[str, str], dict[tuple[ServiceKey, str], None]] = {}
        """The service and the id of each load balancer's endpoints, keyed by (network, address)."""
        self._open: dict[IngressPort, int] = {}
        """The number of services for which a port is open."""

    # ── queries ──────────────────────────────────────────────────────────────────────────────

    def resolve(self, network: str, name: str) -> list[str]:
        """Return the addresses to which a name resolves, or an empty list if it is unknown.

        Args:
            network: The id of the network on which the name is looked up.
            name: A service name, container name, alias or `tasks.<service>`; case-insensitive.
        """
        records = self._names.get((network, name.lower()), {})
        return list(dict.fromkeys(record.value for record in records))

    def reverse(self, network: str, address: str) -> list[str]:
        """Return the container names that a reverse DNS lookup of an address can yield.

        Args:
            network: The id of the network.
            address: An IP address on that network.
        """
        return [record.value for record in self._reverse.get((network, address), {})]

    def balancer_of(self, network: str, virtual_ip: str) -> LoadBalancer | None:
        """Return the load balancer of a virtual IP, or None if there is none with backends.

        As with ports, the last one wins.

        Args:
            network: The id of the network.
            virtual_ip: A service's virtual IP on that network.
        """
        for binding in reversed(self.services.values()):
            balancer = binding.balancers.get(network)
            if balancer is not None and balancer.virtual_ip == virtual_ip and balancer.weights:
                return balancer
        return None

    def balancer_of_port(self, published: int, protocol: str = "tcp") -> LoadBalancer | None:
        """Return the load balancer behind a published port, or None if the port is closed.

        Each service appends a firewall rule that marks the port's packets, so the last one wins.

        Args:
            published: The published port number.
            protocol: `tcp`, `udp` or `sctp`. Each protocol has its own port numbers.
        """
        for key, binding in reversed(self.services.items()):
            if not key.ports:
                continue
            balancer = binding.balancers.get(self.ingress)
            is_published = any(
                port.published == published and port.protocol == protocol for port in key.ports
            )
            if is_published and balancer is not None and balancer.weights is not None:
                return balancer
        return None

    def endpoints_at(self, network: str, address: str) -> list[str]:
        """Return the ids of the service endpoints that have an address in this node's tables.

        Args:
            network: The id of the network.
            address: An IP address on that network.
        """
        return [id for _, id in self._endpoints.get((network, address), {})]

    @property
    def names(self) -> list[tuple[str, str]]:
        """All (network, name) pairs that can be resolved."""
        return list(self._names)

    @property
    def addresses(self) -> list[tuple[str, str]]:
        """All (network, address) pairs that have a reverse DNS record."""
        return list(self._reverse)

    @property
    def open_ports(self) -> list[IngressPort]:
        """The published ports on which this node accepts connections."""
        return list(self._open)

    # ── events of the endpoint table ─────────────────────────────────────────────────────────

    def add(self, endpoint: Endpoint) -> None:
        """Add an endpoint's DNS records, and add it to its service's load balancer.

        Args:
            endpoint: The new record of the endpoint table.
        """
        self._add_container_names(endpoint)
        if not endpoint.service_id:
            return
        binding = self.services.setdefault(_build_service_key(endpoint), Binding())
        balancer = binding.balancers.get(endpoint.network)
        is_first = balancer is None
        if balancer is None:
            balancer = binding.balancers[endpoint.network] = LoadBalancer(endpoint.virtual_ip)
        self._unindex_endpoint(balancer, endpoint)
        balancer.endpoints[endpoint.id] = endpoint.address
        self._index_endpoint(endpoint)
        balancer.disabled.discard(endpoint.id)
        binding.by_address.setdefault(endpoint.address, set()).add(endpoint.id)
        self._add_backend(balancer, endpoint)
        service_names = (endpoint.service, *endpoint.aliases)
        for name in service_names:
            self._add_name(endpoint.network, f"tasks.{name}", endpoint.address, endpoint.service_id)
        if is_first or not endpoint.virtual_ip:
            target = endpoint.virtual_ip or endpoint.address
            for name in service_names:
                self._add_name(endpoint.network, name, target, endpoint.service_id)
        if self._counts_aliases and balancer.virtual_ip:
            balancer.aliases[endpoint.id] = endpoint.aliases
            for alias in endpoint.aliases:
                self._add_name(endpoint.network, alias, balancer.virtual_ip, endpoint.service_id)

    def disable(self, endpoint: Endpoint) -> None:
        """Remove a task's DNS records and set its weight to 0, because it is about to stop.

        Args:
            endpoint: The task's record. Standalone containers are ignored.
        """
        if endpoint.service_id:
            self._remove_service_endpoint(endpoint, is_gone=False)

    def remove(self, endpoint: Endpoint) -> None:
        """Remove an endpoint's DNS records, and remove it from its service's load balancer.

        Args:
            endpoint: The record that was deleted from the endpoint table.
        """
        if endpoint.service_id:
            self._remove_service_endpoint(endpoint, is_gone=True)
        else:
            self._remove_container_names(endpoint)

    def _remove_service_endpoint(self, endpoint: Endpoint, *, is_gone: bool) -> None:
        binding = self.services.get(_build_service_key(endpoint))
        balancer = None if binding is None else binding.balancers.get(endpoint.network)
        if binding is None or balancer is None or endpoint.id not in balancer.endpoints:
            return
        if is_gone:
            self._unindex_endpoint(balancer, endpoint)
            del balancer.endpoints[endpoint.id]
            balancer.disabled.discard(endpoint.id)
            self._release_aliases(balancer, endpoint)
        else:
            balancer.disabled.add(endpoint.id)
        is_last = not balancer.endpoints
        if is_last:
            del binding.balancers[endpoint.network]
        endpoints_at_address = binding.by_address.get(endpoint.address, set())
        endpoints_at_address.discard(endpoint.id)
        if not endpoints_at_address:
            binding.by_address.pop(endpoint.address, None)
            self._remove_backend(balancer, endpoint, is_gone=is_gone, is_last=is_last)
        self._remove_container_names(endpoint)
        if not endpoints_at_address:
            self._remove_service_names(endpoint, is_last=is_last)
        if not binding.balancers:
            del self.services[_build_service_key(endpoint)]

    def _index_endpoint(self, endpoint: Endpoint) -> None:
        at_address = self._endpoints.setdefault((endpoint.network, endpoint.address), {})
        at_address[_build_service_key(endpoint), endpoint.id] = None

    def _unindex_endpoint(self, balancer: LoadBalancer, endpoint: Endpoint) -> None:
        """Forget the address under which a load balancer has an endpoint, if it has it."""
        if (address := balancer.endpoints.get(endpoint.id)) is not None:
            at_address = self._endpoints[endpoint.network, address]
            del at_address[_build_service_key(endpoint), endpoint.id]

    # ── the kernel's load balancing ──────────────────────────────────────────────────────────

    def _add_backend(self, balancer: LoadBalancer, endpoint: Endpoint) -> None:
        """Add a task to the IPVS table of its virtual IP, creating the table if necessary."""
        if not balancer.virtual_ip:
            return
        if balancer.weights is None:
            key = (endpoint.network, balancer.virtual_ip)
            if key in self.virtual_ips and not self._shares_virtual_ips:
                return  # Another load balancer of the same service has the address.
            self.virtual_ips[key] = None
            if endpoint.network == self.ingress:
                for port in endpoint.ports:
                    self._open[port] = self._open.get(port, 0) + 1
            balancer.weights = {}
        balancer.weights.setdefault(endpoint.address, 1)

    def _remove_backend(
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
            # Like Docker, release the virtual IP and ports even if another load balancer owns them.
            # Published ports work without their virtual IP, so that loss doesn't count if shared.
            is_shared_port = self._shares_virtual_ips and endpoint.network == self.ingress
            if not (is_shared_port and self.balancer_of(self.ingress, balancer.virtual_ip)):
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
        key = (endpoint.network, endpoint.address)
        self._reverse.setdefault(key, {})[Record(endpoint.name, endpoint.id)] = None
        for name in (endpoint.name, *endpoint.task_aliases):
            self._add_name(endpoint.network, name, endpoint.address, endpoint.id)

    def _remove_container_names(self, endpoint: Endpoint) -> None:
        key = (endpoint.network, endpoint.address)
        _discard_record(self._reverse, key, Record(endpoint.name, endpoint.id))
        for name in (endpoint.name, *endpoint.task_aliases):
            self._remove_name(endpoint.network, name, endpoint.address, endpoint.id)

    def _remove_service_names(self, endpoint: Endpoint, *, is_last: bool) -> None:
        """Remove a task's address from DNS, and also the service's VIP if it is the last task."""
        service_names = (endpoint.service, *endpoint.aliases)
        for name in service_names:
            tasks = f"tasks.{name}"
            self._remove_name(endpoint.network, tasks, endpoint.address, endpoint.service_id)
        if is_last or not endpoint.virtual_ip:
            target = endpoint.virtual_ip or endpoint.address
            for name in service_names:
                self._remove_name(endpoint.network, name, target, endpoint.service_id)

    def _release_aliases(self, balancer: LoadBalancer, endpoint: Endpoint) -> None:
        """Remove the aliases of a virtual IP that only this endpoint had."""
        for alias in balancer.aliases.pop(endpoint.id, ()):
            # In a stack without a name, each service has its own name as an alias.
            in_use = [(endpoint.service,), *balancer.aliases.values()]
            if not any(alias in names for names in in_use):
                self._remove_name(endpoint.network, alias, balancer.virtual_ip, endpoint.service_id)

    def _add_name(self, network: str, name: str, address: str, owner: str) -> None:
        if network != self.ingress:
            self._names.setdefault((network, name.lower()), {})[Record(address, owner)] = None

    def _remove_name(self, network: str, name: str, address: str, owner: str) -> None:
        _discard_record(self._names, (network, name.lower()), Record(address, owner))


def _build_service_key(endpoint: Endpoint) -> ServiceKey:
    return ServiceKey(endpoint.service_id, endpoint.ports)


def _discard_record(records: Records, key: tuple[str, str], record: Record) -> None:
    matches = records.get(key)
    if matches is not None:
        matches.pop(record, None)
        if not matches:
            del records[key]
