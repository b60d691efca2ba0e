"""Answer the DNS queries of a client's commands in a container, like Docker's embedded server."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import ip_address, ip_interface

from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.network_views import (
    find_container_task,
    get_endpoints,
    get_local_networks,
)
from simswarm.serve.request import ApiRequest
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.worlds.dns_names import list_lookups
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.shell import UnknownCommand


class UnknownLookup(UnknownCommand):
    """Raised for a DNS query whose answer isn't simulated; the message names it."""


@dataclass(frozen=True)
class ContainerResolver:
    """Resolves names with the node's gossip tables, or else among the node's containers."""

    _request: ApiRequest
    _container: LocalContainer

    def resolve(self, name: str) -> list[str]:
        """Return the IP addresses of a host name.

        Raises:
            UnknownLookup: The name is outside the swarm, or needs gossip, which is off.
        """
        if not self._is_daemon_up():
            return []
        name = name.lower().removesuffix(".")
        for network_id, host in list_lookups(name, self._get_networks()):
            if addresses := self._resolve_on_network(network_id, host):
                return addresses
        self._require_simulated(name, is_external=self._is_external(name))
        return []

    def reverse(self, address: str) -> list[str]:
        """Return the name `CONTAINER.NETWORK` of an IP address, if it has one.

        Raises:
            UnknownLookup: The address is outside the swarm, or needs gossip, which is off.
        """
        if not self._is_daemon_up():
            return []
        for network, network_id in self._get_networks().items():
            peers = self._list_peers(network_id)
            names = [peer.names[0] for peer in peers if peer.address == address]
            for tables in self._list_tables(network_id):
                names += tables.discovery.reverse(network_id, address)
            if names:
                return [f"{names[0]}.{network}"]
        self._require_simulated(address, is_external=not self._is_on_own_subnet(address))
        return []

    def _is_daemon_up(self) -> bool:
        """Return True if dockerd, which contains the DNS server, is running."""
        return self._request.engines.node(self._request.name) is not None

    def _get_networks(self) -> dict[str, str]:
        """Return the ids of the container's networks that have service discovery, by name."""
        endpoints = get_endpoints(self._request, self._container)
        task = find_container_task(self._request, self._container)
        ingress = [item.name for item in task.networks if item.is_ingress] if task else []
        return {
            network: endpoint["NetworkID"]
            for network, endpoint in endpoints.items()
            if network not in (*ingress, "bridge")
        }

    def _list_tables(self, network_id: str) -> list[NodeNetworks]:
        # A real node would join the network's gossip for a container of `docker run`. A simulated
        # node doesn't, so the tables of a node that has joined take the place of its own.
        request = self._request
        others = () if self._container.state.config.task else request.engines.hosts
        found = map(request.session.runner.state.gossip_tables, (request.name, *others))
        return [tables for tables in found if tables and tables.is_attached_to(network_id)]

    def _resolve_on_network(self, network_id: str, name: str) -> list[str]:
        # Docker also gossips a task's short id and host name. The simulated tables have only the
        # container's name, so these aliases are translated to it.
        names = [name] + [
            state.config.name
            for host in self._request.engines.hosts.values()
            for state in host.engine.containers.values()
            if name in _list_default_aliases(state)
        ]
        for tables in self._list_tables(network_id):
            found = [ip for known in names for ip in tables.discovery.resolve(network_id, known)]
            if found:
                return list(dict.fromkeys(found))
        name = self._get_links().get(name, name)
        peers = self._list_peers(network_id)
        return [peer.address for peer in peers if name in map(str.lower, peer.names)]

    def _get_links(self) -> dict[str, str]:
        """Map the aliases of `--link` to the names of their containers."""
        endpoints = get_endpoints(self._request, self._container).values()
        links = (link.lower().partition(":") for item in endpoints for link in item["Links"] or ())
        return {alias: name for name, _, alias in links}

    def _list_peers(self, network_id: str) -> list[_Peer]:
        """Return the running containers of this node on a network."""
        peers = []
        for other in self._request.daemon.containers.values():
            for endpoint in get_endpoints(self._request, other).values():
                if other.state.running and endpoint["NetworkID"] == network_id:
                    aliases = (*(endpoint["Aliases"] or ()), *_list_default_aliases(other.state))
                    peers.append(_Peer(endpoint["IPAddress"], (other.state.config.name, *aliases)))
        return peers

    def _is_external(self, name: str) -> bool:
        """Return True if the host's DNS servers might know a name: a machine's, or a domain's."""
        request = self._request
        if name == "localhost" or name in request.engines.hosts:
            return True
        if "." not in name or name.startswith("tasks."):
            return False
        committed = request.session.runner.state.committed
        networks = [network.spec.name for network in committed.networks.values()]
        networks += [network["Name"] for network in get_local_networks(request)]
        if name.endswith(tuple(f".{network.lower()}" for network in networks)):
            return False
        return name.rpartition(".")[2].isalpha()  # A task's name ends with its id instead.

    def _is_on_own_subnet(self, address: str) -> bool:
        try:
            parsed = ip_address(address)
        except ValueError:
            return False
        return any(
            parsed in ip_interface(f"{endpoint['IPAddress']}/{endpoint['IPPrefixLen']}").network
            for endpoint in get_endpoints(self._request, self._container).values()
            if endpoint["IPAddress"]
        )

    def _require_simulated(self, query: str, *, is_external: bool) -> None:
        """Raise `UnknownLookup` unless Docker would certainly have no answer either."""
        if is_external:
            raise UnknownLookup(f"a lookup of {query}, which Docker forwards to the host's DNS")
        if not self._request.session.runner.scenario.cluster.gossip:
            raise UnknownLookup(f"a lookup of {query} without cluster.gossip")


@dataclass(frozen=True)
class _Peer:
    address: str
    names: tuple[str, ...]
    """The container's name, followed by its aliases."""


def _list_default_aliases(container: Container) -> tuple[str, str]:
    """Return a container's short id and host name, which Docker registers on each network."""
    short_id = container.id[:12]
    return short_id, container.config.hostname.lower() or short_id
