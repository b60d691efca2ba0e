"""Send control API requests to a simulated node, and answer reads without changing the run."""

from __future__ import annotations

from dataclasses import dataclass

from simswarm.docker.api.errors import ApiError
from simswarm.serve.daemons import Engines
from simswarm.serve.task_logs import TaskLogs
from simswarm.swarm.base.errors import DeadlineExceeded, NoQuorum, SimswarmError
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.forwarding import NO_LEADER_TEXT
from simswarm.swarm.node.node import Node
from simswarm.swarm.store import Store
from simswarm.swarm.wire import control
from simswarm.swarm.wire.logs import SubscribeLogs

RETURN_TIME: Duration = 30 * MILLISECOND
"""The simulated delay between a commit and its response.

It models the time that a real client needs before its next request, during which the allocator
finishes processing a new object.
"""


@dataclass(frozen=True)
class NodeControl:
    """The control API of one node. Methods raise `ApiError` if the node is down or paused."""

    engines: Engines
    name: str

    @property
    def node(self) -> Node:
        """The node's running process."""
        node = self.engines.node(self.name)
        if node is None:
            raise self.build_unavailable_error()
        return node

    @property
    def store(self) -> Store | None:
        """The Raft store of any running manager, or None if no manager is running.

        It is used to look up data that a real node would have received with its task assignments.
        """
        peers = map(self._find_running_peer, (self.name, *self.node.lifecycle.config.managers))
        return next((peer.manager.store for peer in peers if peer and peer.manager), None)

    def build_unavailable_error(self) -> ApiError:
        """Return the HTTP 503 error for a node that is down or paused."""
        return ApiError(503, f"The simulated node {self.name} is down or paused.")

    def require_manager(self) -> None:
        """Raise `ApiError` unless the node is a manager."""
        if self.node.manager is None:
            raise ApiError(503, self.node.lifecycle.refusal)

    def subscribe_to_logs(self, subscription: SubscribeLogs) -> TaskLogs:
        """Return a reader for the logs of swarm tasks."""
        self.require_manager()
        return TaskLogs(self.engines, self._get_leader_name(), subscription)

    async def send(
        self, message: control.Request | control.LocalRequest, text: str, *, may_take_time: bool
    ) -> control.Result:
        """Send a control request to the node, and return its response.

        If the node can reach the leader, reads are served directly from the leader's store. As a
        result, polling clients neither change the run's digest (a hash of its steps) nor fill the
        recording.

        Args:
            message: The request.
            text: The description of the request in the recording and in the trace.
            may_take_time: False to fail at once if the request would have to wait for a leader.
        """
        if isinstance(message, control.GetInfo):
            return self.node.lifecycle.info
        if isinstance(message, control.Request) and not isinstance(message, control.UnlockSwarm):
            self.require_manager()
            leader = self._find_leader()
            try:
                if leader is not None and (response := leader.read(message)) is not None:
                    return response
            except SimswarmError as error:
                return control.CallFailed(error.code, error.message)
            if not may_take_time:
                return self._build_no_leader_error()
        session = self.engines.session
        result = await session.call(self.name, message, text)
        if result is None:
            raise self.build_unavailable_error()
        await session.simulate_latency(RETURN_TIME)
        return result

    def _build_no_leader_error(self) -> control.CallFailed:
        """Return the error for a read that can't reach a leader in time."""
        if self._get_leader_name() == self.name:
            return control.CallFailed(NoQuorum.code, NO_LEADER_TEXT)
        return control.CallFailed(DeadlineExceeded.code, "context deadline exceeded")

    def _get_leader_name(self) -> str:
        """Return the leader's name as known to this manager, falling back to the manager's name."""
        assert self.node.manager is not None
        return self.node.manager.replica.consensus.remote_leader or self.name

    def _find_leader(self) -> ControlApi | None:
        name = self._get_leader_name()
        leader = self._find_running_peer(name)
        view = self.engines.session.runner.state
        if leader is None or leader.manager is None:
            return None
        is_reachable = name == self.name or view.can_communicate(self.name, name)
        return leader.manager.control_api if is_reachable else None

    def _find_running_peer(self, name: str) -> Node | None:
        """Return the named node if it is running and in the same swarm; otherwise None."""
        own = self.node.credentials
        other = self.engines.node(name)
        if own is None or other is None or other.credentials is None:
            return None
        return other if other.credentials.cluster_id == own.cluster_id else None
