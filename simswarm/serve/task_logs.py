"""Reads task logs for `docker service logs` without advancing the simulation."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.serve.daemons import Engines
from simswarm.swarm.base.engine import LogLine
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.dispatcher.logbroker import INCOMPLETE_TEXT, STOPPED_TEXT
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.wire.control import CallFailed, ListTasks, Result, TaskList
from simswarm.swarm.wire.logs import LogLines, LogsEnded, SubscribeLogs


class TaskLogs:
    """A client's subscription to the logs of swarm tasks, as used by `docker service logs`."""

    def __init__(self, engines: Engines, leader: str, subscription: SubscribeLogs) -> None:
        self._engines = engines
        self._leader = leader
        self._selector = subscription.selector
        self._options = subscription.options
        self._api = self._get_control_api()
        self._lines_read: dict[str, int] = {}
        """The number of log lines that have already been read, by container id."""
        self._tail = self._options.tail

    def read(self) -> Iterator[Result]:
        """Yield the lines logged since the last call, then a final result if the stream ends."""
        if self._api is None or self._api is not self._get_control_api():
            yield CallFailed("canceled", STOPPED_TEXT)
            return
        listed = self._api.read(ListTasks())
        assert isinstance(listed, TaskList)
        names = {daemon.node_id: name for name, daemon in self._engines.state.daemons.items()}
        missing: dict[str, None] = {}
        for task in filter(self._is_task_selected, listed.tasks):
            if not task.node_id:
                missing[f"task {task.id} has not been scheduled"] = None
            elif not self._is_node_available(name := names.get(task.node_id, "")):
                missing[f"node {task.node_id} is not available"] = None
            elif lines := self._read_new_lines(name, task):
                yield LogLines(task.node_id, task.service_id, task.id, task.slot, lines)
        self._tail = None
        if not self._options.follow:
            error = CallFailed("unknown", INCOMPLETE_TEXT + ", ".join(missing))
            yield error if missing else LogsEnded()

    def _get_control_api(self) -> ControlApi | None:
        node = self._engines.node(self._leader)
        return None if node is None or node.manager is None else node.manager.control_api

    def _is_task_selected(self, task: Task) -> bool:
        has_log = self._options.follow or task.status.state >= TaskState.RUNNING
        return task.id in self._selector.tasks or (has_log and self._selector.matches(task))

    def _is_node_available(self, name: str) -> bool:
        node = self._engines.node(name)
        view = self._engines.session.runner.state
        if node is None or node.agent is None or not node.agent.is_registered:
            return False
        return name == self._leader or view.can_communicate(name, self._leader)

    def _read_new_lines(self, name: str, task: Task) -> tuple[LogLine, ...]:
        host = self._engines.hosts[name]
        status = task.status.container
        container = None if status is None else host.engine.containers.get(status.id)
        if container is None:
            return ()
        log = container.log()
        to_client_time = self._engines.session.timestamps.to_client_time
        new = log[self._lines_read.get(container.id, 0) :]
        self._lines_read[container.id] = len(log)
        lines = [LogLine(host.wall(at), text, is_error) for at, text, is_error in new]
        lines = [line for line in lines if to_client_time(line.at) >= self._options.since]
        return tuple(lines if self._tail is None else lines[max(0, len(lines) - self._tail) :])
