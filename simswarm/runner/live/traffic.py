"""The `traffic` of a live run: real HTTP requests from this process.

ingress, host   to the entry node's own address, which passes them on (`live/published_ports.py`)
vip, dnsrr      straight to the container of a task that the entry node's tables list

A flow is one entry of `traffic`. The entry node is the node at which a request enters the swarm.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import cast

from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic import FlowState, TrafficRunner
from simswarm.scenario.inference import Inferred
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.node.networks import INGRESS
from simswarm.worlds.live.docker import SwarmContainers, connect
from simswarm.worlds.live.published_ports import node_address
from simswarm.worlds.live.supervisor.http_client import HTTPClient, Response
from simswarm.worlds.live.supervisor.world import LiveWorld
from simswarm.worlds.sim.traffic.requests import (
    BY_PORT,
    NO_ENTRY,
    TIMED_OUT,
    UNKNOWN_HOST,
    Break,
    Client,
    Outcome,
    Request,
    Route,
)
from simswarm.worlds.sim.world import World


class KnownTasks:
    """Rebuilds each node's service discovery table from trace records."""

    def __init__(self) -> None:
        self._tables: defaultdict[str, dict[str, str]] = defaultdict(dict)
        """By node: the service of each task that gets requests."""
        self.nodes: dict[str, str] = {}
        """The node of each task."""

    def on_record(self, record: TraceRecord) -> None:
        """Apply a record."""
        match record.kind:
            case "overlay.record" if record.get("action") != "add":
                self._tables[record.node].pop(record.get("task"), None)
            case "overlay.record" if record.get("network") != INGRESS:
                self._tables[record.node][record.get("task")] = record.get("service")
            case "engine.container":
                self.nodes[record.get("task")] = record.node
            case "process.crash":
                self._tables.pop(record.node, None)

    def tasks_of(self, node: str, service: str) -> list[str]:
        """Return the tasks of a service to which a node sends requests."""
        return [task for task, name in self._tables[node].items() if name == service]


@dataclass(eq=False, repr=False)
class LiveClient:
    """The client of one flow."""

    world: LiveWorld
    tasks: KnownTasks
    containers: SwarmContainers
    http: HTTPClient
    entropy: Entropy
    on_break: Callable[[Break], None] | None

    def send(self, request: Request, on_outcome: Callable[[Outcome], None]) -> None:
        """Send a request; its outcome is reported when it has ended."""
        world, swarm, entry = self.world, self.world.record.label, self._entry(request)
        if not entry:
            on_outcome(Outcome(error=NO_ENTRY))
            return
        find_host: Callable[[], str | None] = partial(node_address, swarm, entry)
        if request.via not in BY_PORT:
            tasks = self.tasks.tasks_of(entry, request.service)
            task = self.entropy.choice(tasks) if tasks else ""
            node = self.tasks.nodes.get(task, entry)
            if not task or world.is_cut(entry, node) or world.is_cut(node, entry):
                on_outcome(Outcome(entry, error=TIMED_OUT if task else UNKNOWN_HOST))
                return
            find_host = partial(self.containers.address_of, swarm, task)

        def on_answer(answer: Response) -> None:
            if answer.broken and self.on_break is not None:
                self.on_break(Break(request.service, entry, Route(), answer.broken))
            on_outcome(Outcome(entry, Route(), answer.error, answer.latency))

        key, now = f"{request.service}/{entry}", time.monotonic_ns()
        world.when_done(
            self.http.pool.submit(self.http.get, key, find_host, request.port, now), on_answer
        )

    def expect(self, request: Request) -> None:
        """Do nothing: there is no load balancer, and the client knows which nodes are up."""

    def misjudged_node(self, request: Request) -> str:
        """Return an empty text, for the same reason."""
        return ""

    def _entry(self, request: Request) -> str:
        """Choose a random running node as the request's entry node; empty if there is none."""
        hosts = self.world.hosts
        names = hosts if request.nodes is None else request.nodes
        live = [name for name in names if hosts[name].booted and not hosts[name].paused]
        if request.nodes is None and request.via not in BY_PORT:
            live = [name for name in live if self.tasks.tasks_of(name, request.service)] or live
        return self.entropy.choice(live) if live else ""


class LiveTraffic(TrafficRunner):
    """All requests of one live run."""

    def __init__(
        self,
        world: LiveWorld,
        view: ClusterView,
        inferred: Inferred,
        names: Sequence[str],
        entropy: Entropy,
    ) -> None:
        super().__init__(cast("World", world), view, inferred, names, entropy)
        self._live, self._tasks = world, KnownTasks()
        self._containers = SwarmContainers(world.resources.enter_context(closing(connect())))
        world.observers.append(self._tasks)

    def _start_applications(self) -> None:
        """Do nothing: the real containers answer."""

    def _new_client(
        self, state: FlowState, entropy: Entropy, on_break: Callable[[Break], None] | None
    ) -> Client:
        http = HTTPClient(state.flow.timeout, keeps_connections=on_break is not None)
        self._live.resources.callback(http.close)
        return LiveClient(self._live, self._tasks, self._containers, http, entropy, on_break)
