"""The state that dockerd has and the simulation lacks: addresses, local objects, specs as sent.

None of it influences the simulation, so none of it is in a recording.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping, MutableSequence
from dataclasses import dataclass, field
from functools import partial
from hashlib import sha256
from ipaddress import IPv4Address
from typing import NamedTuple

from simswarm.docker.api.object_json import SWARM_PORT, Json, omit_empty
from simswarm.runner.serve.api_faults import ApiFaults, ToolRequest
from simswarm.runner.serve.local_volumes import LocalVolume, mounted_volumes, volume_for
from simswarm.runner.serve.session import Session
from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.networks import OVERLAY
from simswarm.swarm.model.secrets_configs import fingerprint, stand_in
from simswarm.swarm.node.events import HISTORY_LIMIT
from simswarm.swarm.node.node import Node
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.containers import Container

FIRST_ADDRESS = IPv4Address("10.20.0.11")
REQUESTS_KEPT = 1000


def long_id(*parts: object) -> str:
    """Derive 64 hexadecimal digits, the form of the ids of local objects."""
    return sha256(repr(parts).encode()).hexdigest()


def event_json(kind: str, action: str, id: str, attributes: Json, scope: str, at: Instant) -> Json:
    """Return an entry of `GET /events`."""
    old_fields = {"status": action, "id": id, "from": attributes.get("image", "")}
    return {
        **(omit_empty(**old_fields) if kind in ("container", "image") else {}),
        "Type": kind,
        "Action": action,
        "Actor": {"ID": id, "Attributes": attributes},
        "scope": scope,
        "time": at // SECOND,
        "timeNano": at,
    }


class NetworkSummary(NamedTuple):
    """A network as its events describe it."""

    id: str
    name: str
    driver: str


@dataclass(eq=False)
class LocalContainer:
    """A container of a task, or one that a client has created."""

    state: Container
    created: Instant
    """By the kernel's clock, as all times of `state`."""
    endpoints: dict[str, Json] = field(default_factory=dict)
    """By network name; without the networks of its task."""
    network_mode: str = "default"
    auto_remove: bool = False
    settings: Json = field(default_factory=dict)
    """Its `HostConfig`, as a client has sent it."""
    connected: list[NetworkSummary] = field(default_factory=list)
    """Its networks while it runs."""


@dataclass(eq=False)
class Daemon:
    """The local state of one node's engine."""

    address: str
    port: int = SWARM_PORT
    node_id: str = ""
    """The last id that the node had. Its peers still know it while the node is down."""
    booted_at: Instant = 0
    """By the session's clock."""
    containers: dict[str, LocalContainer] = field(default_factory=dict)
    """By id."""
    networks: dict[str, Json] = field(default_factory=dict)
    volumes: dict[str, LocalVolume] = field(default_factory=dict)
    execs: dict[str, Json] = field(default_factory=dict)
    events: deque[tuple[int, Json]] = field(default_factory=lambda: deque(maxlen=HISTORY_LIMIT))
    """Local events, each with a serial number."""
    serial: int = 0
    last_read: str = ""
    """The URL of the last GET request."""

    def new_id(self) -> str:
        """Return an id for a new local object."""
        self.serial += 1
        return long_id(self.address, self.serial)

    def report(self, action: str, container: Container, at: Instant, **more: str) -> None:
        """Add an event of a container; `at` is the node's wall clock."""
        config = container.config
        attributes = {**dict(config.labels), "image": config.image, "name": config.name, **more}
        if action == "die":
            attributes["exitCode"] = str(container.exit_code)
        self._follow_volumes(action, container, at)
        self.report_object("container", action, container.id, at, attributes)

    def report_object(self, kind: str, action: str, id: str, at: Instant, attributes: Json) -> None:
        """Add an event of any local object."""
        self.serial += 1
        self.events.append((self.serial, event_json(kind, action, id, attributes, "local", at)))

    def _follow_volumes(self, action: str, container: Container, at: Instant) -> None:
        """Create, mount or unmount a container's volumes."""
        for name, mount in mounted_volumes(container).items():
            if action == "create":
                self.add_volume(volume_for(name, mount, at))
            elif action in ("start", "die") and name in self.volumes:
                about = {"container": container.id, "driver": self.volumes[name].driver}
                if action == "start":
                    about |= {"destination": mount.target, "propagation": ""}
                    about["read/write"] = str(not mount.read_only).lower()
                verb = "mount" if action == "start" else "unmount"
                self.report_object("volume", verb, name, at, about)

    def add_volume(self, volume: LocalVolume) -> None:
        """Create a volume, unless one of its name exists."""
        if volume.name not in self.volumes:
            self.volumes[volume.name] = volume
            attributes = {"driver": volume.driver}
            self.report_object("volume", "create", volume.name, volume.created, attributes)

    def remove_volume(self, name: str, at: Instant) -> None:
        """Remove a volume that exists."""
        self.report_object("volume", "destroy", name, at, {"driver": self.volumes.pop(name).driver})

    def remove_anonymous_volumes(self, container: Container, at: Instant) -> None:
        """Remove the volumes without a name that a removed container had."""
        for name, mount in mounted_volumes(container).items():
            if not mount.source and name in self.volumes:
                self.remove_volume(name, at)

    def report_network(
        self, action: str, network: NetworkSummary, at: Instant, **more: str
    ) -> None:
        """Add an event of a network on this node."""
        attributes = {**more, "name": network.name, "type": network.driver}
        self.report_object("network", action, network.id, at, attributes)

    def connect(self, container: LocalContainer, network: NetworkSummary, at: Instant) -> None:
        """Report that a running container has joined a network."""
        container.connected.append(network)
        self.report_network("connect", network, at, container=container.state.id)

    def disconnect(
        self, container: LocalContainer, networks: Iterable[NetworkSummary], at: Instant
    ) -> None:
        """Report that a container has left some of its networks."""
        for network in networks:
            container.connected.remove(network)
            self.report_network("disconnect", network, at, container=container.state.id)


@dataclass(eq=False)
class ApiState:
    """The state of all engines, as plain data that a fork can copy."""

    daemons: dict[str, Daemon] = field(default_factory=dict)
    specs: dict[tuple[str, int | None], Json] = field(default_factory=dict)
    """By service id and spec version. Unlike the model, they tell empty from absent fields."""
    prune_specs_at: int = 0
    extras: dict[str, Json] = field(default_factory=dict)
    """Fields of swarms and networks that have no effect in the simulation, by id."""
    payloads: dict[bytes, bytes] = field(default_factory=dict)
    """The contents of secrets and configs, by stand-in."""

    def hide(self, payload: bytes) -> bytes:
        """Return the stand-in that the simulation and the recording get in place of a payload."""
        name = fingerprint(payload)
        while payload:
            hidden = stand_in(name, len(payload))
            if self.payloads.setdefault(hidden, payload) == payload:
                return hidden
            name += "+"
        return b""

    def reveal(self, data: bytes) -> bytes:
        """Return the payload behind a stand-in, if a client has sent it."""
        return self.payloads.get(data, data)


class Engines:
    """The engines of a session. Observes the world to follow their containers."""

    def __init__(self, session: Session, state: ApiState | None = None) -> None:
        self.session, self.state = session, state or ApiState()
        self.hosts = session.world.hosts
        self.faults = ApiFaults()
        self.requests: MutableSequence[ToolRequest] = deque(maxlen=REQUESTS_KEPT)
        for host in self.hosts.values():
            self.on_boot(host, {}, [])
        session.world.observers.append(self)

    def node(self, name: str) -> Node | None:
        """Return a node's process; None if it is down or paused."""
        host = self.hosts.get(name)
        return host.node if host and isinstance(host.node, Node) and not host.paused else None

    def default_node(self) -> str:
        """Return the node of the main socket: m1, or another manager while m1 is down."""
        first = next(iter(self.hosts))
        running = (
            name
            for name in self.hosts
            if (node := self.node(name)) and (name == first or node.manager is not None)
        )
        return next(running, first)

    def address(self, name: str) -> str:
        """Return a node's IP address."""
        return self.state.daemons[name].address

    def manager_address(self, name: str) -> str:
        """Return the address and port at which a node accepts others."""
        address, port = self.address(name), self.state.daemons[name].port
        return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Give a new node its daemon, and match a known one's containers with the engine's."""
        daemons = self.state.daemons
        if host.name not in daemons:
            daemons[host.name] = Daemon(str(FIRST_ADDRESS + len(daemons)))
            self._adopt_containers(host)
        daemon = daemons[host.name]
        host.engine.images.on_event = partial(self._on_image_event, host)
        daemon.booted_at = self.session.world.now - self.session.world.origin
        self._follow(host)
        for id, container in list(daemon.containers.items()):
            if id in host.engine.containers:
                container.state = host.engine.containers[id]
            else:
                del daemon.containers[id]

    def _adopt_containers(self, host: Host) -> None:
        """Take over the containers from before the session, which `begin: converged` leaves."""
        daemon = self.state.daemons[host.name]
        for id, state in host.engine.containers.items():
            created = self.session.world.now if state.started is None else state.started
            daemon.containers[id] = LocalContainer(state, created)
            daemon.report("create", state, host.wall(created))

    def _on_image_event(self, host: Host, action: str, id: str, name: str) -> None:
        at = host.wall(self.session.world.now)
        self.state.daemons[host.name].report_object("image", action, id, at, {"name": name})

    def on_record(self, record: TraceRecord) -> None:
        """Turn the engine's actions on containers into events."""
        if record.kind != "engine.container":
            return
        host, daemon = self.hosts[record.node], self.state.daemons[record.node]
        action, task, now = record.get("action"), record.get("task"), self.session.world.now
        if action == "create":
            newest = next(reversed(host.engine.containers.values()))
            daemon.containers[newest.id] = LocalContainer(newest, now)
        known = reversed(daemon.containers.values())
        container = next((item for item in known if item.state.config.task == task), None)
        if container is None:
            return  # a client has removed it
        state = container.state
        if action == "start":
            for network in _networks_of(host, state):
                daemon.connect(container, network, host.wall(now))
        if action == "die" and state.sigterm_at is not None:
            daemon.report("kill", state, host.wall(state.sigterm_at), signal="15")
        more = {"signal": "9"} if action == "kill" else {}
        daemon.report("destroy" if action == "remove" else action, state, host.wall(now), **more)
        if action == "die":
            daemon.disconnect(container, list(container.connected), host.wall(now))
        if action == "remove":
            del daemon.containers[state.id]
            daemon.remove_anonymous_volumes(state, host.wall(now))

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """Follow the node as it joins and leaves."""
        self._follow(host)

    def _follow(self, host: Host) -> None:
        if isinstance(node := host.node, Node):
            daemon = self.state.daemons[host.name]
            daemon.node_id = node.node_id or daemon.node_id

    def on_crash(self, host: Host) -> None:
        """Forget a node's events, as dockerd does."""
        self.faults.cut_requests(host.name)
        daemon = self.state.daemons[host.name]
        daemon.events.clear()


def _networks_of(host: Host, container: Container) -> list[NetworkSummary]:
    """Return the networks of a task's container. One without any is in the default bridge."""
    agent = host.node.agent if isinstance(host.node, Node) else None
    return [
        _predefined(host, item.name)
        if item.name in ("bridge", "host")
        else NetworkSummary(item.network_id, item.name, OVERLAY)
        for task in (() if agent is None else agent.tasks)
        if task.id == container.config.task
        for item in task.networks
    ] or [_predefined(host, "bridge")]


def _predefined(host: Host, name: str) -> NetworkSummary:
    return NetworkSummary(long_id(host.name, name), name, name)
