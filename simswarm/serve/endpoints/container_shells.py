"""Build the shell in which a container runs a client's commands, with its files and its DNS."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.network_views import get_endpoints
from simswarm.serve.exec_shell import DNS_SERVER, ExecShell
from simswarm.serve.request import ApiRequest
from simswarm.swarm.base.engine import ContainerFile
from simswarm.swarm.base.values import replace
from simswarm.swarm.node.networks import INGRESS
from simswarm.worlds.sim.machine.shell import Shell, UnknownCommand
from simswarm.worlds.sim.traffic.routing import look_up


def build_container_shell(request: ApiRequest, container: LocalContainer) -> ExecShell:
    """Return a new shell in a container. Secrets and configs have their real content."""
    config = container.state.config
    base = Shell.of(container.state.id, config)
    endpoints = get_endpoints(request, container).values()
    addresses = [endpoint["IPAddress"] for endpoint in endpoints if endpoint["IPAddress"]]
    files = _build_network_files(base.variables["HOSTNAME"], addresses, config.options.hosts) | {
        path: replace(file, data=request.state.unmask_payload(file.data))
        for path, file in base.files.items()
    }
    return ExecShell(
        base.variables,
        files,
        stdin=base.stdin,
        directory=config.options.directory or "/",
        resolve=partial(_resolve_name, request, container),
        addresses=addresses,
        user=config.options.user,
    )


def _build_network_files(
    hostname: str, addresses: Sequence[str], extra_hosts: Sequence[str]
) -> dict[str, ContainerFile]:
    """Return the files that dockerd writes into every container, by path."""
    own_entries = [f"{address}\t{hostname}" for address in addresses]
    contents = {
        "/etc/hostname": [hostname],
        "/etc/hosts": ["127.0.0.1\tlocalhost", *extra_hosts, *own_entries],
        "/etc/resolv.conf": [f"nameserver {DNS_SERVER}", "options ndots:0"],
    }
    return {
        path: ContainerFile(path, "".join(f"{line}\n" for line in lines).encode(), mode=0o644)
        for path, lines in contents.items()
    }


def _resolve_name(request: ApiRequest, container: LocalContainer, name: str) -> list[str]:
    """Resolve a name with the node's gossip tables, or else among the node's containers.

    Raises:
        UnknownCommand: Only the gossip tables could resolve the name, but gossip is off.
    """
    if request.engines.node(request.name) is None:  # The DNS server is part of dockerd.
        return []
    name, view = name.removesuffix("."), request.session.runner.simulation.view
    endpoints = get_endpoints(request, container)
    networks = [item["NetworkID"] for network, item in endpoints.items() if network != INGRESS]
    # A real node would join the network's gossip for a container of `docker run`. A simulated node
    # doesn't, so the tables of a node that has joined take the place of its own.
    others = () if container.state.config.task else request.engines.hosts
    for tables in filter(None, map(view.gossip_tables, (request.name, *others))):
        if found := look_up(tables, name, networks):
            return [answer.address for answer in found]
    if address := _find_peer_addresses(request, container).get(name):
        return [address]
    if not request.session.runner.scenario.cluster.gossip:
        raise UnknownCommand(f"a lookup of {name} without cluster.gossip")
    return []


def _find_peer_addresses(request: ApiRequest, container: LocalContainer) -> Mapping[str, str]:
    """Map the names and aliases of local containers that share a network to their addresses."""
    own_endpoints, hosts = get_endpoints(request, container), dict[str, str]()
    for other in request.daemon.containers.values():
        for network, endpoint in get_endpoints(request, other).items():
            if other.state.running and network in own_endpoints and network != "bridge":
                names = (other.state.config.name, *(endpoint["Aliases"] or ()))
                hosts |= dict.fromkeys(names, endpoint["IPAddress"])
    links = (
        link.partition(":")
        for endpoint in own_endpoints.values()
        for link in endpoint["Links"] or ()
    )
    return hosts | {alias: hosts[name] for name, _, alias in links if name in hosts}
