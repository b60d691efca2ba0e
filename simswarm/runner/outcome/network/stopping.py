"""Checks that a task is taken out of the tables before its container is told to stop.

Source: moby daemon/cluster/executor/container/controller.go (Shutdown).
"""

from __future__ import annotations

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import DISTURBANCES, CalmTime
from simswarm.runner.outcome.network.spread import SPREAD_TIME
from simswarm.swarm.base.time import Instant, format_duration
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.node import Node


class StoppingTasksGetNoRequests(OutcomeCheck):
    """A node disables a task 2 s before SIGTERM. Nodes that hear of it no longer route to it."""

    rule = "stopping tasks get no requests"
    record_kinds = (*DISTURBANCES, "overlay.record", "engine.container")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm = CalmTime(run)
        self._disabled: dict[tuple[NodeNetworks, str], Instant | None] = {}
        """By the tables of its own node and a published task: when it was disabled, if it was."""

    def on_record(self, record: TraceRecord) -> None:
        self._calm.on_record(record)
        tables, task = self.view.gossip_tables(record.node), record.get("task", None)
        if tables is None:
            return
        is_own = (record.node, task) in self.view.truth.containers
        match record.get("action", None):
            case "add" if is_own:
                self._disabled.setdefault((tables, task), None)
            case "disable":
                self._check_routes(record, tables)
                if is_own and self._disabled.get((tables, task)) is None:
                    self._disabled[tables, task] = self.run.world.now
            case "die" if (tables, task) in self._disabled:
                self._check_wait(record, self._disabled.pop((tables, task)))

    def _check_routes(self, record: TraceRecord, tables: NodeNetworks) -> None:
        task, address, discovery = record.get("task"), record.get("address"), tables.discovery
        for binding in discovery.services.values():
            for network, balancer in binding.balancers.items():
                is_meant = balancer.endpoints.get(task) == address
                if is_meant and discovery.endpoints_at(network, address) == [task]:
                    self.checked += 1
                    named = discovery.resolve(network, f"tasks.{record.get('service')}")
                    if address in balancer.servers or address in named:
                        self.fail(f"{record.node} has disabled {address}, but still routes to it")

    def _check_wait(self, record: TraceRecord, disabled: Instant | None) -> None:
        host, now = self.run.world.hosts[record.node], self.run.world.now
        agent = host.node.agent if isinstance(host.node, Node) else None
        if agent is None or agent.is_leaving:
            return
        for container in host.engine.containers.values():
            told = container.sigterm_at
            if container.config.task != record.get("task") or told is None:
                continue
            if self._calm.has_lasted(now - told + 2 * SPREAD_TIME):
                self.checked += 1
                waited = 0 if disabled is None else max(0, told - disabled)
                if waited < SPREAD_TIME:
                    self.fail(
                        f"a container of {record.get('service')} on {record.node} gets SIGTERM "
                        f"{format_duration(waited)} after it has left the tables, not 2 s"
                    )
