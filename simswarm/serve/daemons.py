"""The state that dockerd has and the simulation lacks: addresses, local objects, specs as sent.

None of it influences the simulation, so none of it is in a recording.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping, MutableSequence, Sequence
from dataclasses import dataclass, field
from functools import partial
from hashlib import sha256
from ipaddress import IPv4Address
from typing import NamedTuple

from simswarm.docker.api.event_json import event_json
from simswarm.docker.api.object_json import SWARM_PORT, Json
from simswarm.docker.api.versions import Api, api_of
from simswarm.serve.api_faults import ApiFaults, ToolRequest
from simswarm.serve.local_volumes import LocalVolume, mounted_volumes, volume_for
from simswarm.serve.probes import Probes
from simswarm.serve.session import Session
from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.networks import OVERLAY
from simswarm.swarm.model.secrets_configs import fingerprint, stand_in
from simswarm.swarm.model.versions import rules_of
from simswarm.swarm.node.events import HISTORY_LIMIT
from simswarm.swarm.node.node import Node
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.containers import Container

FIRST_ADDRESS = IPv4Address("10.20.0.11")
REQUESTS_KEPT = 1000


def long_id(*parts: object) -> str:
    """Derive 64 hexadecimal digits, the form of the ids of local objects."""
    return sha256(repr(parts).encode()).hexdigest()


def _exec_action(step: str, words: Sequence[str]) -> str:
    return f"exec_{step}: {words[0]} {' '.join(words[1:])}"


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
    stdin_once: bool = False
    """True if its input ends with that of the first attached client."""
    is_signalled: bool = False
    """True once its SIGTERM has been reported."""
    probes: Probes = field(default_factory=Probes)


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
    probe_events: deque[tuple[int, Json]] = field(
        default_factory=lambda: deque(maxlen=HISTORY_LIMIT)
    )
    """Events of health checks. They are kept apart, so that they don't displace the others."""
    serial: int = 0
    last_read: str = ""
    """The URL of the last GET request."""

    def new_id(self) -> str:
        """Return an id for a new local object."""
        self.serial += 1
        return long_id(self.address, self.serial)

    def report(self, action: str, container: Container, at: Instant, **more: str) -> None:
        """Add an event of a container; `at` is the node's wall clock."""
        self._follow_volumes(action, container, at)
        self.events.append(self._event(action, container, at, more))

    def _event(
        self, action: str, container: Container, at: Instant, more: Json
    ) -> tuple[int, Json]:
        config = container.config
        attributes = {**dict(config.labels), "image": config.image, "name": config.name, **more}
        self.serial += 1
        return self.serial, event_json("container", action, container.id, attributes, "local", at)

    def report_exec(
        self, step: str, container: Container, at: Instant, id: str, words: Sequence[str]
    ) -> None:
        """Report that a command in a container was created or started."""
        self.report(_exec_action(step, words), container, at, execID=id)

    def report_exit(
        self, container: LocalContainer, at: Instant, api: Api, *, is_stop: bool
    ) -> None:
        """Report that a container has ended. Newer engines do so last, after they cleaned up."""
        state, is_last = container.state, api.newest >= 42
        result = {"exitCode": str(state.exit_code)}
        if api.newest >= 43:
            result["execDuration"] = str(((state.ended or 0) - (state.started or 0)) // SECOND)
        if not is_last:
            self.report("die", state, at, **result)
        self.disconnect(container, list(container.connected), at)
        if is_stop:
            self.report("stop", state, at)
        if is_last:
            self.report("die", state, at, **result)

    def follow_probes(self, host: Host, container: LocalContainer, now: Instant) -> None:
        """Report the probes of a container's health check up to a time of the kernel's clock."""
        state, rules = container.state, rules_of(host.config.description.engine_version)
        for probe in container.probes.catch_up(state, rules, now):
            run = {"execID": long_id(state.id, probe.at)}
            for action, more in (
                (_exec_action("create", probe.command), run),
                (_exec_action("start", probe.command), run),
                ("exec_die", run | {"exitCode": str(probe.exit_code)}),
            ):
                self.probe_events.append(self._event(action, state, host.wall(probe.at), more))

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
        if record.kind not in ("engine.container", "engine.health"):
            return
        host, daemon = self.hosts[record.node], self.state.daemons[record.node]
        action, task, now = record.get("action", None), record.get("task"), self.session.world.now
        if action == "create":
            newest = next(reversed(host.engine.containers.values()))
            daemon.containers[newest.id] = LocalContainer(newest, now)
        known = reversed(daemon.containers.values())
        container = next((item for item in known if item.state.config.task == task), None)
        if container is None:
            return  # a client has removed it
        daemon.follow_probes(host, container, now)
        state, at = container.state, host.wall(now)
        match action:
            case None:
                daemon.report(f"health_status: {'un' * (not state.healthy)}healthy", state, at)
            case "start":
                for network in _networks_of(host, state):
                    daemon.connect(container, network, at)
                daemon.report("start", state, at)
            case "kill" | "die":
                is_stop = state.sigterm_at is not None
                if state.sigterm_at is not None and not container.is_signalled:
                    daemon.report("kill", state, host.wall(state.sigterm_at), signal="15")
                container.is_signalled = True
                if action == "kill":
                    daemon.report("kill", state, at, signal="9")
                else:
                    api = api_of(host.config.description.engine_version)
                    daemon.report_exit(container, at, api, is_stop=is_stop)
            case "create":
                daemon.report("create", state, at)
            case "remove":
                daemon.report("destroy", state, at)
                del daemon.containers[state.id]
                daemon.remove_anonymous_volumes(state, at)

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
        daemon.probe_events.clear()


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
