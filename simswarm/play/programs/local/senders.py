"""Send the requests of `curl`, `wget` and `ping`, from a node or from a task's container.

Nothing reaches a real network. A request to the swarm is a `request` event, so it is recorded.
"""

from __future__ import annotations

import posixpath
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Literal, Protocol

from simswarm.play.program import Invocation
from simswarm.scenario.model import actions
from simswarm.serve.endpoints.container_dns import UnknownLookup
from simswarm.serve.endpoints.container_views import list_bound_ports
from simswarm.serve.endpoints.network_views import get_endpoints
from simswarm.serve.exec_shell import ExecShell
from simswarm.serve.request import ApiRequest
from simswarm.swarm.base.engine import ContainerFile
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.image_names import normalize_image_reference, shorten_digest
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.traffic.requests import REFUSED, UNKNOWN_HOST, RequestOutcome, Route

DEFAULT_TIMEOUT: Duration = 5 * SECOND
_LOOPBACK = "127.0.0.1"
_LOCAL_HOSTS = ("localhost", _LOOPBACK, "0.0.0.0", "::1")


class Sender(Protocol):
    """The node or container in which a program uses the network."""

    def resolve(self, host: str) -> str | None:
        """Return an IP address of a host, or None if the host is unknown."""

    async def send(self, host: str, port: int, timeout: Duration) -> RequestOutcome:
        """Send one request, and return its outcome."""

    def save(self, path: str, text: str) -> None:
        """Write a response to a file, or raise `OSError`."""


@dataclass(frozen=True)
class NodeSender:
    """The current node, which reaches the published ports of all nodes."""

    invocation: Invocation

    def resolve(self, host: str) -> str | None:
        """Return the IP address of a node, or None if there is no such node."""
        if host in _LOCAL_HOSTS:
            return _LOOPBACK
        addresses = self.invocation.playground.session.addresses
        node = addresses.find_node(host)
        return None if node is None else addresses.get_ip(node)

    async def send(self, host: str, port: int, timeout: Duration) -> RequestOutcome:
        """Send a request to a container of `docker run`, which needs no event, or to the swarm."""
        session = self.invocation.playground.session
        source = self.invocation.node
        node = source if host in _LOCAL_HOSTS else session.addresses.find_node(host)
        if node is None:
            return RequestOutcome(error=UNKNOWN_HOST)
        if publisher := _find_publishing_container(self.invocation, node, port):
            container, target = publisher
            return _connect_directly(node, container, container.config.name, target)
        return await session.send_request(
            actions.Request.model_construct(node=node, port=port, source=source, timeout=timeout)
        )

    def save(self, path: str, text: str) -> None:
        """Write one of the playground's files."""
        self.invocation.playground.files.write(self.invocation.resolve_path(path), text.encode())


@dataclass(frozen=True)
class TaskSender:
    """A task's container, which also reaches the services and tasks on its overlay networks.

    Its methods raise `UnknownLookup` for a host that the simulation doesn't contain.
    """

    invocation: Invocation
    request: ApiRequest
    container: Container
    shell: ExecShell
    sleep: Callable[[Duration], Awaitable[bool]]
    """Let time pass, and return False if the container has stopped."""

    def resolve(self, host: str) -> str | None:
        """Return an IP address of a host, or None if the host is unknown."""
        if host in _LOCAL_HOSTS:
            return _LOOPBACK
        try:
            addresses = self.shell.resolve(host)
        except UnknownLookup:
            if address := NodeSender(self.invocation).resolve(host):
                return address
            raise
        try:
            is_external = any(IPv4Address(address).is_global for address in addresses)
        except ValueError:
            return None
        if is_external:
            raise UnknownLookup(f"traffic to {host}, which is outside the swarm")
        return next(iter(addresses), None)

    async def send(
        self, host: str, port: int | Literal["ping"], timeout: Duration
    ) -> RequestOutcome:
        """Send one request or ping, and return its outcome."""
        session = self.request.session
        node = self.invocation.node
        address = self.resolve(host)
        if address and (container := self._find_unrouted_container(address)):
            config = container.config
            name = f"{config.service}.{config.slot or node}" if config.task else config.name
            return (
                RequestOutcome(node)
                if port == "ping"
                else _connect_directly(node, container, name, port)
            )
        if address and session.addresses.find_node(address):
            if port == "ping":
                raise UnknownLookup(f"a ping of the node {host}")
            return await NodeSender(self.invocation).send(address, port, timeout)
        # The event resolves the names of services, but not those of containers or in /etc/hosts.
        is_service = session.runner.state.committed.resolve_dns_name(host, None)
        if address and not (is_service and address in self.shell.resolver.resolve(host)):
            host = address
        return await session.send_request(
            actions.Request.model_construct(
                source=self._name_task(), to=host, port=port, timeout=timeout
            )
        )

    def _find_unrouted_container(self, address: str) -> Container | None:
        """Return this container for the loopback address, or a local one of `docker run`."""
        if address.startswith("127."):
            return self.container
        for other in self.request.daemon.containers.values():
            if other.state.running and not other.state.config.task:
                for network, endpoint in get_endpoints(self.request, other).items():
                    is_shared = network in self.container.config.networks
                    if is_shared and endpoint["IPAddress"] == address:
                        return other.state
        return None

    def save(self, path: str, text: str) -> None:
        """Write a file, which exists until the shell exits."""
        path = posixpath.normpath(posixpath.join(self.shell.directory, path))
        self.shell.files = {
            **self.shell.files,
            path: ContainerFile(path, text.encode(), mode=0o644),
        }

    def _name_task(self) -> str:
        """Name the task by its slot or node, or by its id if another running task shares those."""
        config = self.container.config
        node = self.invocation.node
        twins = [
            other
            for host in self.request.engines.hosts.values()
            for other in host.engine.containers.values()
            if other.running
            and (other.config.service, other.config.slot) == (config.service, config.slot)
            and (config.slot or host.name == node)
        ]
        return f"{config.service}.{config.task if len(twins) > 1 else config.slot or node}"


def _find_publishing_container(
    invocation: Invocation, node: str, port: int
) -> tuple[Container, int] | None:
    """Return the running container that publishes a TCP port on a node and belongs to no task.

    The second value is the container's own port. Return None if there is no such container, or if
    the current node can't reach `node`.
    """
    playground = invocation.playground
    view = playground.session.runner.state
    is_reachable = node == invocation.node or view.can_containers_communicate(invocation.node, node)
    if not is_reachable or not playground.engines.hosts[node].up:
        return None
    for container in playground.engines.state.daemons[node].containers.values():
        state = container.state
        for bound in list_bound_ports(container) if state.running and not state.config.task else ():
            if (bound.published, bound.protocol) == (port, "tcp"):
                return state, bound.target
    return None


def _connect_directly(node: str, container: Container, name: str, port: int) -> RequestOutcome:
    """Return the outcome of a request that passes through none of the swarm's networks."""
    config = container.config
    if not container.forecast.is_server or (config.task and not container.listening):
        return RequestOutcome(node, error=REFUSED, cause=f"{name} runs no server")
    if not container.forecast.listens_on(port):
        return RequestOutcome(node, error=REFUSED, cause=f"{name} doesn't listen on port {port}")
    return RequestOutcome(
        node, Route(node=node), callee=config.service, task=name, image=config.image
    )


def format_body(invocation: Invocation, outcome: RequestOutcome) -> str:
    """Return the body of a response, which names the task, its node and its image."""
    traffic = invocation.playground.session.runner.simulation.traffic
    if outcome.calls and not outcome.error and traffic.find_upstream(outcome.callee):
        outcome = outcome.calls[-1]  # A proxy passes on the response of its backend.
    task = outcome.task
    node = outcome.route.node
    committed = invocation.playground.session.runner.state.committed
    # The model names a task without a slot after its node, but `docker service ps` shows the id.
    if task == f"{outcome.callee}.{node}" and (facts := committed.find_node(node)):
        task = f"{outcome.callee}.{facts.node.id}"
    image = normalize_image_reference(outcome.image)
    name = image.partition("@")[0]
    version = name if ":" in posixpath.basename(name) else shorten_digest(image)
    if outcome.error:
        return f"Error from {task} on {node} ({version}): {outcome.root_cause_outcome.cause}\n"
    return f"Hello from {task} on {node} ({version})\n"
