"""Checks the output of `docker service logs` against the lines that containers printed."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.runner.events.client import Exchange
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.nodes import ManagerSwitched, NodeLeft
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.store import Change
from simswarm.swarm.wire.logs import LogLines, LogOptions, LogsEnded, SubscribeLogs
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.responses.history import HISTORY_KINDS, History


class LogsAreComplete(OutcomeCheck):
    """Checks that `service logs` returns each line of each running task once, in order."""

    rule = "logs are complete"
    record_kinds = HISTORY_KINDS

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._history = History(run)
        self._running_since: dict[str, Instant] = {}
        """Task id → the time at which the task was first committed as running."""
        self._received: dict[int, dict[str, list[str]]] = {}
        """Number of the request → task → lines."""
        self._restarted: set[str] = set()
        """The nodes that restarted or changed membership, and may have lost track of containers."""

    def on_record(self, record: TraceRecord) -> None:
        self._history.on_record(record)
        if isinstance(record, ProcessCrashed | NodeLeft | ManagerSwitched) and self.clock() > 0:
            self._restarted.add(record.node)

    def on_committed(self, changes: Sequence[Change]) -> None:
        self._history.on_committed(changes)
        for change in changes:
            if isinstance(task := change.object, Task) and task.status.state is TaskState.RUNNING:
                self._running_since.setdefault(task.id, self.run.world.now)

    def on_response(self, exchange: Exchange) -> None:
        request, result = exchange.request, exchange.result
        if not isinstance(request, SubscribeLogs) or request.options != LogOptions():
            return
        if isinstance(result, LogLines):
            lines = self._received.setdefault(exchange.number, {}).setdefault(result.task_id, [])
            lines += [line.text for line in result.lines]
            return
        received, history = self._received.pop(exchange.number, {}), self._history
        if (
            isinstance(result, LogsEnded)
            and history.is_target_tracked(exchange)
            and history.is_current(exchange)
        ):
            for task in history.find_objects_existing_since(Task, exchange.asked_at):
                if request.selector.matches(task):
                    self._compare_log_lines(exchange, task, received.get(task.id, []))

    def _compare_log_lines(self, exchange: Exchange, task: Task, received: list[str]) -> None:
        asked_at, committed = exchange.asked_at, self.view.committed
        node = committed.node_name(task.node_id)
        host, status = self.run.world.hosts.get(node), task.status.container
        if host is None or status is None or node in self._restarted:
            return
        container = host.engine.containers.get(status.id)
        has_run = self._running_since.get(task.id, asked_at) < asked_at
        if container is None or not container.running or not has_run:
            return
        self.checked += 1
        log = container.log()
        printed, early = [line.text for line in log], sum(line.at < asked_at for line in log)
        if len(received) < early or received != printed[: len(received)]:
            slot = committed.slot_name(task)
            self.fail(f"'{exchange.method}' returned {received} for {slot}; expected {printed}")
