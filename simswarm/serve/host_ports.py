"""Keep the published ports of `docker run` from colliding with each other and with the swarm's.

    already on the node    later: docker run -p           later: the swarm
    docker run -p          port is already allocated      a host-mode task fails to start
    a host-mode task       port is already allocated
    an ingress port        address already in use

Containers of `docker run` are not part of the simulation, so their ports are recorded as `ports`
events. As in Docker, they don't prevent a later ingress port (moby#39089).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from simswarm.scenario.model import Event
from simswarm.serve.daemons import Engines, LocalContainer
from simswarm.worlds.sim.machine.checks.networks import MAX_PORT
from simswarm.worlds.sim.machine.checks.refusal import (
    Refusal,
    build_allocated_port_error,
    build_port_error,
)

_PORT = re.compile("[0-9]{1,5}")
_PROTOCOLS = ("tcp", "udp", "sctp")
_ANY_ADDRESS = "0.0.0.0"


class _Binding(NamedTuple):
    """A fixed port that a container publishes on its node."""

    port: int
    protocol: str
    address: str = _ANY_ADDRESS

    def overlaps(self, other: _Binding) -> bool:
        """Return True if the two bindings can't exist at the same time."""
        addresses = (self.address, other.address)
        shares_address = self.address == other.address or _ANY_ADDRESS in addresses
        return shares_address and (self.port, self.protocol) == (other.port, other.protocol)


def find_port_conflict(engines: Engines, node: str, container: LocalContainer) -> Refusal | None:
    """Return the error with which a stopped container can't publish its ports, if there is one."""
    taken: list[_Binding] = []
    for other in engines.state.daemons[node].containers.values():
        if other.state.running:
            task_ports = engines.session.world.list_task_ports(node, other.state.config.task)
            taken += [_Binding(port.published, port.protocol) for port in task_ports]
            taken += _list_bindings(other)
    tables = engines.session.runner.state.gossip_tables(node)
    open_ports = () if tables is None else tables.discovery.open_ports
    ingress = [_Binding(port.published, port.protocol) for port in open_ports]
    name = container.state.config.name
    for binding in _list_bindings(container):
        if any(map(binding.overlaps, taken)):
            return build_allocated_port_error(name, binding.port)
        if any(map(binding.overlaps, ingress)):  # dockerd itself listens on each ingress port.
            socket = f"{binding.protocol}4 {binding.address}:{binding.port}"
            reason = f"Error starting userland proxy: listen {socket}: bind: address already in use"
            return build_port_error(name, reason)
    return None


def record_bound_ports(engines: Engines, node: str) -> None:
    """Inject a `ports` event if the ports of a running node's own containers have changed."""
    host = engines.hosts[node]
    ports = {
        f"{binding.port}/{binding.protocol}"
        for container in engines.state.daemons[node].containers.values()
        if container.state.running
        for binding in _list_bindings(container)
    }
    if host.up and ports != host.engine.machine.bound_ports:
        action = {"node": node, "bound": sorted(ports)}
        engines.session.inject(Event.model_validate({"at": "0s", "ports": action}))


def _list_bindings(container: LocalContainer) -> Iterator[_Binding]:
    """Yield the bindings of `docker run -p`, except those for which Docker chooses the port."""
    for key, bindings in (container.settings.get("PortBindings") or {}).items():
        protocol = key.partition("/")[2] or "tcp"
        for binding in bindings or ():
            port = int(binding["HostPort"]) if _PORT.fullmatch(binding["HostPort"]) else 0
            if 0 < port <= MAX_PORT and protocol in _PROTOCOLS:
                yield _Binding(port, protocol, binding.get("HostIp") or _ANY_ADDRESS)
