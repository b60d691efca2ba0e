"""Docker's own swarm as a world: each node is the dockerd of a host.

    DockerWorld ──orders──> hosts ──> dockerd <──requests of commands, polls── DockerNode

Invariant: an engine that ends although the scenario didn't stop it ends the observation.

Not here: the passing of time (`live/supervisor/real_time.py`), what is observed
(`polling.py`).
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
from simswarm.live.supervisor.following import Unobserved
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.supervisor.state import NodeRecord, StateFolder
from simswarm.swarm.base.effects import Call, Reply
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.wire import codec, control
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import orders

if TYPE_CHECKING:  # It needs the extra `live`.
    from simswarm.live.hosts.fleet import Fleet

OnAnswer = Callable[[str, int, Value, Sequence[control.Result]], None]
"""Called with a node's name, the id of a call, its request, and its results; none: no answer."""
REJOIN_SECONDS = 1.0


class DockerNode:
    """The dockerd of one host."""

    def __init__(
        self, config: NodeConfig, fleet: Fleet, directory: Directory, on_answer: OnAnswer
    ) -> None:
        self.name, self.config = config.name, config
        self.up = self.paused = False
        self.boot_number = 0
        self.last_end: Instant = 0
        self.is_starting = False
        """True from `start` until dockerd has logged its start, unless it was running already."""
        self.has_empty_disk = False
        self.started: Future[str] | None = None
        """Done when the engine of this boot answers; None if another supervisor started it."""
        self._fleet, self._host = fleet, fleet.hosts[self.name]
        self.api = EngineAPI(partial(self._host.open_channel, "engine"))
        self._translator = Translator(self.api, self.name, directory, config.cluster)
        self._on_answer = on_answer
        self._calls: dict[int, asyncio.Task[None]] = {}
        self._log_position = 0

    def start(self) -> None:
        """Switch the host on if it is off, and start dockerd."""
        self.up, self.is_starting = True, self.boot_number > 0
        self.boot_number += 1
        self.started = self._host.ask(orders.StartEngine(), str)

    def on_ended(self) -> None:
        """Note that dockerd has ended."""
        self.up = self.paused = self.is_starting = False
        self.started, self.last_end = None, time.monotonic_ns()
        for id in list(self._calls):
            self.cancel_call(id)

    def pause(self) -> None:
        """Send SIGSTOP."""
        self.paused = True
        self._fleet.tell(self.name, orders.Signal("engine", "SIGSTOP"))

    def resume(self) -> None:
        """Send SIGCONT."""
        self.paused = False
        self._fleet.tell(self.name, orders.Signal("engine", "SIGCONT"))

    def call(self, call: Call) -> None:
        """Carry out a client's request, once the engine has started."""
        self._calls[call.id] = spawn(self._answer(call.id, codec.decode(call.frame)))

    def cancel_call(self, id: int) -> None:
        if id in self._calls:
            self._calls.pop(id).cancel()

    async def _answer(self, id: int, request: Value) -> None:
        results = await self._execute(request)
        del self._calls[id]
        self._on_answer(self.name, id, request, results)

    async def _execute(self, request: Value) -> Sequence[control.Result]:
        with contextlib.suppress(Unavailable, OSError):
            if self.started is not None:
                await asyncio.wrap_future(self.started)
            return await self._translator.execute(request)
        return ()

    async def rejoin(self) -> None:
        """Join the swarm as a new node, as its operator would after the loss of the disk."""
        boot, join = (
            self.boot_number,
            control.JoinSwarm(self.config.managers, self.config.join_token),
        )
        while self.up and self.boot_number == boot:
            match await self._execute(control.GetInfo()):
                case [control.Info(bound=True)]:
                    self.has_empty_disk = False
                    return
            await self._execute(join)
            await asyncio.sleep(REJOIN_SECONDS)

    async def read_roles(self) -> tuple[orders.LoggedRole, ...]:
        """Return the roles that it has logged since the last call.

        Raises:
            Unavailable: the stream to the host is lost.
        """
        order = orders.ReadRoles(self._log_position)
        logged = await asyncio.wrap_future(self._host.ask(order, orders.LoggedRoles))
        self._log_position = logged.position
        return logged.roles

    def from_wall(self, at: Instant) -> Instant:
        """Translate a time of its wall clock into one of the supervisor's monotonic clock."""
        return self._host.machine.clock.from_wall(at)


class DockerWorld(RealTimeWorld[DockerNode]):
    """All nodes of a live swarm of Docker's own."""

    fleet: Fleet

    def __init__(self, state: StateFolder) -> None:
        """Connect to a swarm that has hosts."""
        super().__init__(state)
        self._directory = Directory({name: one.address for name, one in self.fleet.hosts.items()})
        self._history = History(self._directory)
        self._poller = Poller(
            self.hosts, self._history, self.add_entry, self._on_started, self._record_host_fault
        )
        for node in self.record.nodes:
            self._adopt(node.node)

    def configure_containers(self, *, allow_privileges: bool) -> None:
        """Set whether services may have privileges on their hosts."""
        self._directory.allow_privileges = allow_privileges

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def describe_hosts(self, configs: Sequence[NodeConfig]) -> None:
        """Give hosts their host names, engine labels and generic resources, before they start."""
        for config in configs:
            self.fleet.ask(config.name, _describe(config.description), NoneType)

    def add(self, config: NodeConfig) -> DockerNode:
        """Add a new node that isn't booted yet."""
        config = replace(config, gossip=True)
        self._save(nodes=(*self.record.nodes, NodeRecord(config)))
        return self._adopt(config)

    def _adopt(self, config: NodeConfig) -> DockerNode:
        if config.description.machine:
            self._directory.names[config.description.hostname] = config.name
        self.hosts[config.name] = DockerNode(config, self.fleet, self._directory, self._on_answer)
        return self.hosts[config.name]

    def _use(self, config: NodeConfig) -> None:
        self.host(config.name).config = replace(config, gossip=True)
        self._save(nodes=tuple(NodeRecord(node.config) for node in self.hosts.values()))

    def attach(self) -> list[str]:
        """Take over the running engines, and observe the swarm; returns the nodes that are down."""
        programs = self.fleet.ask_all(lambda host: orders.ListPrograms(), list[orders.Program])
        for name, node in self.hosts.items():
            node.boot_number, node.up = 1, "engine" in programs[name]
        self.run(time.monotonic_ns())
        return [name for name, node in self.hosts.items() if not node.up]

    def boot(self, name: str) -> bool:
        """Start a node's dockerd; False if it is up already."""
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

    def crash(
        self,
        name: str,
        lose: str = "nothing",
        *,
        silent: bool | None = None,
        containers: str = "die",
    ) -> bool:
        """Switch a host off, or with `containers` kill only its dockerd. False: it is down."""
        node = self.host(name)
        if not node.up:
            return False
        self._record_crash(name, lose, containers=containers)
        node.has_empty_disk |= lose == "disk"
        self._end(node, orders.PowerOff(lose) if containers == "die" else orders.Kill("engine"))
        return True

    def shut_down(self, name: str) -> bool:
        """Ask a node's dockerd to stop gracefully. False: it is down."""
        node = self.host(name)
        if node.up:
            self._stopping.add(name)
            self.fleet.tell(name, orders.Signal("engine", "SIGTERM"))
        return node.up

    def _end(self, node: DockerNode, order: orders.PowerOff | orders.Kill) -> None:
        self.fleet.tell(node.name, order)
        node.on_ended()
        self._poller.stop_asking(node.name)
        self._calls.node_lost(node.name, time.monotonic_ns() - self.now)
        if isinstance(order, orders.PowerOff):
            self._without_power.add(node.name)

    def pause(self, name: str) -> bool:
        """Suspend a node's dockerd; its containers keep running. False if it is down or paused."""
        self._poller.stop_asking(name)
        return super().pause(name)

    def is_registered(self, name: str) -> bool:
        """True if a node's dockerd answers, which it does once the node has its session."""
        started = self.host(name).started
        return started is None or started.done()

    def missing(self) -> list[str]:
        """Return no node: one that ends by itself ends the run."""
        return []

    # ── observing ────────────────────────────────────────────────────────────────────────────

    def _on_started(self, name: str, at: Instant) -> None:
        """End a boot. Unlike simswarm's node, a dockerd that is early can't be made to wait."""
        node = self.hosts[name]
        if at > node.last_end:
            node.is_starting = False
            if self.is_booting(name):
                self._on_ready(name)
                self._record_start(name, at)

    def _on_answer(
        self, name: str, id: int, request: Value, results: Sequence[control.Result]
    ) -> None:
        match request, results:
            case control.LeaveSwarm(), [control.Left()]:
                self.observe(name, "node.left")
            case control.InitSwarm(), [control.Info()]:
                self._poller.begin_anew()
            case control.ForceNewCluster(), [control.Info()]:
                self._poller.begin_anew()
                index = self._history.index
                self.observe(name, FORCED_NEW_CLUSTER, index=index, term=None, dropped=None)
        # The answer comes after the changes that led to it.
        now = time.monotonic_ns()
        for number, result in enumerate(results, 1):
            reply = Reply(id, codec.encode(result), last=number == len(results))
            self.env.call_at(now, self._calls.replied, reply)
        if not results:
            self.env.call_at(now, self._calls.fail, id)
        self._poller.hurry(after_write=not type(request).__name__.startswith(("List", "Get")))

    def _collect(self, now: Instant, due: float) -> Instant:
        for name, node in self.hosts.items():
            if node.started is not None and node.started.done() and node.started.exception():
                raise Unobserved(
                    f"the Docker engine of {name} didn't start: {node.started.exception()}"
                )
        self._poller.step(now, due)
        return self._poller.observed_until

    def _on_exited(self, name: str, exit: orders.Exited) -> None:
        node = self.hosts.get(name)
        if node is None or not self.is_stopping(name):
            log = self.fleet.ask(name, orders.ReadLog("engine"), str)
            raise Unobserved(f"the Docker engine of {name} has ended:\n{log}")
        self._record_crash(name, "nothing", reason="shutdown")
        self._end(node, orders.PowerOff("nothing"))


def _describe(description: NodeDescription) -> orders.Describe:
    labels = tuple(f"{key}={value}" for key, value in description.engine_labels)
    generic = tuple(f"{one.kind}={one.value or one.count}" for one in description.resources.generic)
    return orders.Describe(description.hostname, labels, generic)
