"""Run and control a real Docker swarm, in which each node is a Docker-in-Docker container.

    DockerWorld ──commands──> hosts ──> dockerd <──requests of commands, polls── DockerNode

Invariant: an engine that ends although the scenario didn't stop it ends the observation.

Time is advanced by `live/supervisor/real_time.py`, and `polling.py` observes the swarm.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from functools import partial
from types import NoneType
from typing import TYPE_CHECKING

from simswarm.live.docker_swarm.history import History
from simswarm.live.docker_swarm.polling import Poller
from simswarm.live.docker_swarm.translation import Directory, Translator
from simswarm.live.hosts.engine_api import EngineAPI
from simswarm.live.supervisor.following import ObservationLostError
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.supervisor.state import NodeRecord, StateFolder
from simswarm.swarm.base.effects import Call, Reply
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.consensus import NewClusterForced
from simswarm.swarm.base.trace.faults import Fate, Lose
from simswarm.swarm.base.trace.nodes import NodeLeft, NodeStopping
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.wire import codec, control
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import commands
from simswarm.worlds.world import get_host

if TYPE_CHECKING:  # It needs the extra `live`.
    from simswarm.live.hosts.fleet import Fleet

OnResponse = Callable[[str, int, Value, Sequence[control.Result]], None]
"""Callback for a response: node name, call id, request, and results (empty if none came)."""
REJOIN_SECONDS = 1.0


class DockerNode:
    """The dockerd of one host."""

    def __init__(
        self, config: NodeConfig, fleet: Fleet, directory: Directory, on_response: OnResponse
    ) -> None:
        self.name = config.name
        self.config = config
        self.up = self.paused = False
        self.boot_number = 0
        self.last_end: Instant = 0
        self.is_starting = False
        """True from `start` until dockerd has logged its start, unless it was running already."""
        self.has_empty_disk = False
        self.started: Future[str] | None = None
        """Completes when this boot's engine responds; return None if another supervisor started it.
        """
        self._fleet = fleet
        self._host = fleet.hosts[self.name]
        self.api = EngineAPI(partial(self._host.open_channel, "engine"))
        self._translator = Translator(self.api, self.name, directory, config.cluster)
        self._on_response = on_response
        self._calls: dict[int, asyncio.Task[None]] = {}
        self._log_position = 0

    def start(self) -> None:
        """Switch the host on if it is off, and start dockerd."""
        self.up = True
        self.is_starting = self.boot_number > 0
        self.boot_number += 1
        self.started = self._host.ask(commands.StartEngine(), str)

    def on_ended(self) -> None:
        """Update the node's state after its dockerd has exited."""
        self.up = self.paused = self.is_starting = False
        self.started = None
        self.last_end = time.monotonic_ns()
        for id in list(self._calls):
            self.cancel_call(id)

    def pause(self) -> None:
        """Suspend the node's dockerd with SIGSTOP."""
        self.paused = True
        self._fleet.tell(self.name, commands.Signal("engine", "SIGSTOP"))

    def freeze(self) -> None:
        """Stop all processes of the host, and silence its links."""
        self.paused = True
        self._fleet.tell(self.name, commands.Freeze())

    def resume(self) -> None:
        """Resume the node's dockerd with SIGCONT, or its whole host after a freeze."""
        self.paused = False
        self._fleet.tell(self.name, commands.Signal("engine", "SIGCONT"))

    def call(self, call: Call) -> None:
        """Carry out a client's request, once the engine has started."""
        self._calls[call.id] = spawn(self._respond(call.id, codec.decode(call.frame)))

    def cancel_call(self, id: int) -> None:
        if id in self._calls:
            self._calls.pop(id).cancel()

    async def _respond(self, id: int, request: Value) -> None:
        results = await self._execute_request(request)
        del self._calls[id]
        self._on_response(self.name, id, request, results)

    async def _execute_request(self, request: Value) -> Sequence[control.Result]:
        with contextlib.suppress(Unavailable, OSError):
            if self.started is not None:
                await asyncio.wrap_future(self.started)
            return await self._translator.execute(request)
        return ()

    async def rejoin(self) -> None:
        """Rejoin the swarm as a new node, as an operator would do after a disk loss."""
        boot = self.boot_number
        join = control.JoinSwarm(self.config.managers, self.config.join_token)
        while self.up and self.boot_number == boot:
            match await self._execute_request(control.GetInfo()):
                case [control.Info(bound=True)]:
                    self.has_empty_disk = False
                    return
            await self._execute_request(join)
            await asyncio.sleep(REJOIN_SECONDS)

    async def read_raft_role_changes(self) -> tuple[commands.LoggedRole, ...]:
        """Return the Raft role changes that the node's dockerd has logged since the last call.

        Raises:
            Unavailable: the stream to the host is lost.
        """
        command = commands.ReadRoles(self._log_position)
        logged = await asyncio.wrap_future(self._host.ask(command, commands.LoggedRoles))
        self._log_position = logged.position
        return logged.roles

    def convert_wall_time(self, at: Instant) -> Instant:
        """Convert a time on the node's wall clock to the supervisor's monotonic clock."""
        return self._host.machine.clock.convert_wall_time(at)


class DockerWorld(RealTimeWorld):
    """The nodes of a live swarm that runs Docker's own swarm mode."""

    hosts: dict[str, DockerNode]
    fleet: Fleet

    def __init__(self, state: StateFolder) -> None:
        """Connect to a live swarm whose nodes run in Docker containers."""
        super().__init__(state)
        self._directory = Directory({name: host.address for name, host in self.fleet.hosts.items()})
        self._history = History(self._directory)
        self._poller = Poller(
            self.hosts, self._history, self.add_entry, self._on_started, self._record_host_fault
        )
        for node in self.record.nodes:
            self._register_node(node.node)

    def configure_containers(self, *, allow_privileges: bool) -> None:
        """Set whether services are allowed privileged access to their hosts."""
        self._directory.allow_privileges = allow_privileges

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def host(self, name: str) -> DockerNode:
        return get_host(self.hosts, name)

    def describe_hosts(self, configs: Sequence[NodeConfig]) -> None:
        """Configure each host's hostname, engine labels and generic resources before it starts."""
        for config in configs:
            self.fleet.ask(
                config.name, _build_node_description_command(config.description), NoneType
            )

    def add(self, config: NodeConfig) -> DockerNode:
        """Add a new node that isn't booted yet."""
        config = replace(config, gossip=True)
        self._update_swarm_record(nodes=(*self.record.nodes, NodeRecord(config)))
        return self._register_node(config)

    def _register_node(self, config: NodeConfig) -> DockerNode:
        if config.description.machine:
            self._directory.names[config.description.hostname] = config.name
        self.hosts[config.name] = DockerNode(config, self.fleet, self._directory, self._on_response)
        return self.hosts[config.name]

    def _set_config(self, config: NodeConfig) -> None:
        self.host(config.name).config = replace(config, gossip=True)
        self._update_swarm_record(
            nodes=tuple(NodeRecord(node.config) for node in self.hosts.values())
        )

    def attach(self) -> list[str]:
        """Attach to the running engines, start observing, and return the nodes that are down."""
        self._find_running_engines()
        self.run(time.monotonic_ns())
        return [name for name, node in self.hosts.items() if not node.up]

    def load_backlog(self) -> None:
        self._find_running_engines()
        self._loop.run_until_complete(self._poller.wait_for_first_poll())

    def _find_running_engines(self) -> None:
        programs = self.fleet.ask_all_hosts(
            lambda host: commands.ListPrograms(), list[commands.Program]
        )
        for name, node in self.hosts.items():
            node.boot_number = 1
            node.up = "engine" in programs[name]

    def boot(self, name: str) -> bool:
        """Start a node's dockerd; return False if it is up already."""
        node = self.host(name)
        if node.up:
            return False
        self._without_power.discard(name)
        node.start()
        if not self.is_booting(name):
            self._record_start(name)
        if node.has_empty_disk and node.config.join_token:
            self._loop.call_soon(spawn, node.rejoin())
        return True

    def crash(self, name: str, lose: Lose = "nothing", *, containers: Fate = "die") -> bool:
        """Power off a host, or kill only its dockerd if `containers` is not `die`.

        Return False if the node is already down.
        """
        node = self.host(name)
        if not node.up:
            return False
        self._record_crash(name, lose, containers=containers)
        node.has_empty_disk |= lose == "disk"
        self._stop_dockerd(
            node, commands.PowerOff(lose) if containers == "die" else commands.Kill("engine")
        )
        return True

    def shut_down(self, name: str) -> None:
        """Ask a node's dockerd to stop gracefully, unless it is down or stopping."""
        if self.host(name).up and not self.is_stopping(name):
            self._stopping.add(name)
            self.observe(name, NodeStopping(containers=self._containers.count_running(name)))
            self.fleet.tell(name, commands.Signal("engine", "SIGTERM"))

    def _stop_dockerd(self, node: DockerNode, command: commands.PowerOff | commands.Kill) -> None:
        self.fleet.tell(node.name, command)
        node.on_ended()
        self._poller.cancel_snapshot(node.name)
        self._calls.on_node_lost(node.name, time.monotonic_ns() - self.now)
        if isinstance(command, commands.PowerOff):
            self._without_power.add(node.name)

    def pause(self, name: str) -> bool:
        """Suspend a node's dockerd; its containers keep running. False if it is down or paused."""
        self._poller.cancel_snapshot(name)
        return super().pause(name)

    def freeze(self, name: str) -> bool:
        """Stop a whole host. Return False if it is down or paused."""
        self._poller.cancel_snapshot(name)
        return super().freeze(name)

    def is_registered(self, name: str) -> bool:
        """Return True if a node's dockerd responds, which implies it has a dispatcher session."""
        started = self.host(name).started
        return started is None or started.done()

    def list_delayed_connections(self) -> list[tuple[str, str]]:
        """Return the leader with each manager that is back, but is still listed as unreachable."""
        names = {host.address: name for name, host in self.fleet.hosts.items()}
        pairs = [(leader, names[address]) for leader, address in self._poller.unreachable]
        return [pair for pair in pairs if self.host(pair[1]).up and not self.is_cut(*pair)]

    def missing(self) -> list[str]:
        """Return the nodes that are unexpectedly down.

        The list is always empty, because an unexpected dockerd exit aborts the run.
        """
        return []

    # ── observing ────────────────────────────────────────────────────────────────────────────

    def _on_started(self, name: str, at: Instant) -> None:
        """Record that a node has finished booting.

        Unlike a simswarm node, a dockerd that starts early can't be delayed to its scheduled boot
        time.
        """
        node = self.hosts[name]
        if at > node.last_end:
            node.is_starting = False
            if self.is_booting(name):
                self._on_ready(name)
                self._record_start(name, at)

    def _on_response(
        self, name: str, id: int, request: Value, results: Sequence[control.Result]
    ) -> None:
        match request, results:
            case control.LeaveSwarm(), [control.Left()]:
                self.observe(name, NodeLeft())
            case control.InitSwarm(), [control.Info()]:
                self._poller.reset_term()
            case control.ForceNewCluster(), [control.Info()]:
                self._poller.reset_term()
                index = self._history.index
                self.observe(name, NewClusterForced(index=index, term=None, dropped=None))
        # The response comes after the changes that led to it.
        now = time.monotonic_ns()
        for number, result in enumerate(results, 1):
            reply = Reply(id, codec.encode(result), last=number == len(results))
            self.env.call_at(now, self._calls.replied, reply)
        if not results:
            self.env.call_at(now, self._calls.fail, id)
        self._poller.request_poll(
            after_write=not type(request).__name__.startswith(("List", "Get"))
        )

    def _collect_trace_entries(self, now: Instant, due: float) -> Instant:
        for name, node in self.hosts.items():
            if node.started is not None and node.started.done() and node.started.exception():
                raise ObservationLostError(
                    f"the Docker engine of {name} didn't start: {node.started.exception()}"
                )
        self._poller.step(now, due)
        return self._poller.observed_until

    def _on_exited(self, name: str, exit: commands.Exited) -> None:
        node = self.hosts.get(name)
        if node is None or not self.is_stopping(name):
            log = self.fleet.read_log(name, "engine")
            raise ObservationLostError(f"the Docker engine of {name} has exited:\n{log}")
        self._record_crash(name, "nothing", reason="shutdown")
        self._stop_dockerd(node, commands.PowerOff("nothing"))


def _build_node_description_command(description: NodeDescription) -> commands.SetDescription:
    labels = tuple(f"{key}={value}" for key, value in description.engine_labels)
    generic = tuple(
        f"{resource.kind}={resource.value or resource.count}"
        for resource in description.resources.generic
    )
    return commands.SetDescription(description.hostname, labels, generic)
