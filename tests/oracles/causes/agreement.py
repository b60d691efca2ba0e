"""Checks that each node's local state converges to the state in the managers' store.

Brief differences are normal. Each must disappear within `CONVERGENCE_LIMIT` while the node is
quiescent, and in any case during the settling phase. A difference is identified by its message,
which names the task. The same difference therefore never recurs, and a crash-looping service is not
mistaken for a stuck service.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.agent import Agent
from simswarm.swarm.base.time import SECOND, Duration, Instant, format_duration
from simswarm.swarm.base.trace.containers import NetworkCopyChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.nodes import ConfigRemoved, NodeLeft, SecretRemoved
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    NodeState,
    Task,
    TaskState,
    TLSInfo,
    Volume,
    is_terminal,
    list_secrets_and_configs,
)
from simswarm.swarm.node.node import Node
from simswarm.swarm.pki.verify import get_issuer_key_id
from simswarm.swarm.store import Change
from simswarm.worlds.sim.machine.containers import Container
from tests.oracles.base import RunContext
from tests.oracles.causes.containers import describe_machine
from tests.oracles.causes.quiescence import QUIESCENCE_KINDS, QuiescenceTracker
from tests.oracles.causes.tracked_tasks import TaskTrackingCheck, TrackedTask

CONVERGENCE_LIMIT: Duration = 15 * SECOND
"""The maximum time for which a node's state may differ from the managers' store.

The dispatcher may batch changes for 10 s, and a node waits 3 s before it stops a container.
"""
COMPARISON_INTERVAL: Duration = 4 * SECOND
"""The minimum interval between comparisons of the nodes' state with the managers' store."""
MAX_ROUNDS = 3
"""The maximum number of times that the check waits for a node's new mismatches to be resolved.

Several rounds are needed because mismatches cascade: a container stops, then its task ends, then
its secret is removed.
"""
_PREDEFINED_NETWORKS = ("bridge", "host")


class Difference(NamedTuple):
    """A mismatch between a node's actual state and its state in the managers' store."""

    text: str
    limit: Duration | None = CONVERGENCE_LIMIT
    """The time for which the mismatch may persist without a fault; None if it depends on the
    engine.
    """


class NodesAgreeWithManagers(TaskTrackingCheck):
    """Checks that every node has a dispatcher session and that its state matches the store.

    This covers tasks, containers, secrets, configs, networks and the node description.
    """

    rule = "nodes and managers agree"
    record_kinds = (
        *TaskTrackingCheck.record_kinds,
        *QUIESCENCE_KINDS,
        *(NetworkCopyChanged, SecretRemoved, ConfigRemoved),
    )

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._quiescence = QuiescenceTracker(run)
        self._network_copies: dict[str, dict[str, str]] = {}
        """Node → id → name of the networks that its engine has."""
        self._last_users: dict[tuple[str, str], TrackedTask] = {}
        """(Node, id of a secret, config or network) → the most recently changed task that uses it.
        """
        self._volume_secrets: set[str] = set()
        self._compared_at: Instant = 0
        self._first_seen: dict[str, dict[str, Instant]] = {}
        """Node → difference → the time at which it was first seen."""
        self._awaited: dict[str, list[str]] = {}
        """Node → the differences that remain from the current round of the settling phase."""
        self._rounds: Counter[str] = Counter()

    def on_record(self, record: TraceRecord) -> None:
        super().on_record(record)
        self._quiescence.on_record(record)
        match record:
            case NetworkCopyChanged(action="create"):
                self._network_copies.setdefault(record.node, {})[record.id] = record.network
            case NetworkCopyChanged():
                self._network_copies.get(record.node, {}).pop(record.id, None)
            case ProcessCrashed() | NodeLeft():
                self._network_copies.pop(record.node, None)
            case SecretRemoved() | ConfigRemoved():
                self._on_file_removed(record.node)

    def _on_file_removed(self, name: str) -> None:
        node = self.run.world.hosts[name].node
        if isinstance(node, Node) and node.agent is not None:
            self.checked += 1
            tasks = [self.tasks[task.id] for task in node.agent.tasks if task.id in self.tasks]
            if difference := next(self._find_missing_files(node.agent, tasks), None):
                self.fail(f"{difference.text}, which the managers revoked too early")

    def on_task(self, tracked: TrackedTask, before: Task) -> None:
        for _, id in list_secrets_and_configs(tracked.task.spec):
            self._last_users[tracked.node, id] = tracked
        for network in tracked.task.networks:
            self._last_users[tracked.node, network.network_id] = tracked

    def on_committed(self, changes: Sequence[Change]) -> None:
        super().on_committed(changes)
        for change in changes:
            if type(change.object) is Volume:
                self._volume_secrets.update(
                    secret.secret_id for secret in change.object.spec.secrets
                )
        # A slow secret driver delays all of a node's assignments, so no time limit applies.
        has_drivers = bool(self.run.scenario.cluster.secret_drivers)
        if self.clock() >= self._compared_at + COMPARISON_INTERVAL and not has_drivers:
            self._compared_at = self.clock()
            for name in self.view.nodes:
                self._check_node(name)

    def _check_node(self, name: str) -> None:
        before, now = self._first_seen.pop(name, {}), self.clock()
        since = self._quiescence.quiescent_since(name)
        if since is None or (node := self._get_connected_node(name)) is None:
            return
        seen = self._first_seen[name] = {}
        for text, limit in self._find_differences(name, node):
            seen[text] = before.get(text, now)
            if limit is not None and now - max(since, seen[text]) > limit:
                self.fail(f"for more than {format_duration(limit)} without a fault, {text}")

    def find_unmet_condition(self) -> str:
        found = [
            self._find_unmet_condition_on_node(name) for name in self.view.nodes if not self.muted
        ]
        return next(filter(None, found), "")

    def _find_unmet_condition_on_node(self, name: str) -> str:
        if self._rounds[name] == MAX_ROUNDS and not self._awaited[name]:
            return ""
        if not self.view.has_working_leader():
            return "there is no leader"
        node = self._get_connected_node(name)
        if node is None:
            return f"{name} is not ready" if self._can_reach_working_manager(name) else ""
        texts = [difference.text for difference in self._find_differences(name, node)]
        left = [text for text in self._awaited.get(name, ()) if text in texts]
        if texts and not left and self._rounds[name] < MAX_ROUNDS:
            self._rounds[name] += 1
            left = texts
        self._awaited[name] = left
        return left[0] if left else ""

    def _get_connected_node(self, name: str) -> Node | None:
        node = self._quiescence.get_running_member(name)
        if node is None or not self.run.world.is_registered(name):
            return None
        state = self.view.committed.nodes[node.node_id].node.status.state
        return node if state is NodeState.READY else None

    def _can_reach_working_manager(self, name: str) -> bool:
        """Return True if the node has the address of a manager that can reach a quorum."""
        node = self._quiescence.get_running_member(name)
        known = () if node is None else (name, *node.lifecycle.config.managers)
        return any(map(self.view.reaches_quorum, known))

    # ── differences ──────────────────────────────────────────────────────────────────────────

    def _find_differences(self, name: str, node: Node) -> Iterator[Difference]:
        agent, own, host = node.agent, node.credentials, self.run.world.hosts[name]
        assert agent is not None, "expected a node with a dispatcher session"
        assert own is not None, "expected a node with a dispatcher session"
        self.checked += 1
        facts = self.view.committed.nodes[node.node_id]
        tasks = [self.tasks[id] for id in facts.tasks if id in self.tasks]
        for container in host.engine.containers.values():
            tracked = self.tasks.get(container.config.task)
            if tracked is not None and tracked.task.id not in agent.unstored_tasks:
                yield from self._compare_container(tracked, container)
        yield from self._compare_tasks(agent, tasks)
        yield from self._find_missing_files(agent, tasks)
        yield from self._find_unused_files(name, agent, tasks)
        yield from self._compare_networks(name, agent, tasks)
        real = replace(describe_machine(host), tls=TLSInfo(own.trust, get_issuer_key_id(own.chain)))
        if facts.node.description != real:
            yield Difference(f"the description of {name} in the store is out of date", None)

    def _compare_container(
        self, tracked: TrackedTask, container: Container
    ) -> Iterator[Difference]:
        stopping = CONVERGENCE_LIMIT + tracked.grace
        is_starting = tracked.task.status.state < TaskState.RUNNING
        if container.running and tracked.is_unwanted:
            yield Difference(
                f"the container of {tracked} should have stopped, but is running", stopping
            )
        elif tracked.is_deleted:
            text = f"the container of the deleted {tracked} hasn't been removed"
            yield Difference(text, stopping if container.ran else None)
        elif container.running and container.unhealthy_at is not None:
            if tracked.was_updated:
                self.exempt(Quirk.UNHEALTHY_GOES_UNNOTICED)
            else:
                yield Difference(
                    f"the container of {tracked} is unhealthy, but still running", stopping
                )
        elif container.running and container.healthy is not False and is_starting:
            yield Difference(f"{tracked} is running, but isn't reported as running")

    def _compare_tasks(self, agent: Agent, tasks: Sequence[TrackedTask]) -> Iterator[Difference]:
        agent_tasks = {task.id: task for task in agent.tasks}
        for tracked in tasks:
            task, container = tracked.task, tracked.container
            state, own = task.status.state, agent_tasks.pop(task.id, None)
            if task.id in agent.unstored_tasks:
                self.exempt(Quirk.UNSTORED_TASK_STAYS_ACCEPTED)
            elif own is None or own.desired_state != task.desired_state:
                wanted = STATE_NAMES[task.desired_state]
                yield Difference(f"the agent hasn't received desired state {wanted} for {tracked}")
            elif own.status.state > state:
                yield Difference(
                    f"{tracked} is still {STATE_NAMES[state]} in the store, "
                    "although its agent has reached a later state"
                )
            elif state == TaskState.RUNNING and not (container and container.running):
                yield Difference(f"{tracked} is reported as running, but has no running container")
            elif tracked.is_unwanted and not is_terminal(state):
                yield Difference(f"{tracked} should be shut down, but isn't", None)
        for id in agent_tasks:
            if id in self.tasks:
                yield Difference(f"the node still has the deleted {self.tasks[id]}")

    def _find_missing_files(
        self, agent: Agent, tasks: Sequence[TrackedTask]
    ) -> Iterator[Difference]:
        for tracked in filter(_is_task_active, tasks):
            for kind, id in list_secrets_and_configs(tracked.task.spec):
                item = self.secrets_and_configs.get(id)
                if item and not item.spec.driver and (kind, id) not in agent.secrets_and_configs:
                    yield Difference(f"{tracked} is missing the {kind} '{item.spec.name}'")

    def _find_unused_files(
        self, name: str, agent: Agent, tasks: Sequence[TrackedTask]
    ) -> Iterator[Difference]:
        live = filter(_is_task_active, tasks)
        needed = {id for task in live for _, id in list_secrets_and_configs(task.task.spec)}
        for (kind, stored_id), item in agent.secrets_and_configs.items():
            id = stored_id.partition(".")[0]  # SECRET.TASK: a driver provides it for one task only
            if id not in needed and id not in self._volume_secrets:
                user = self._last_users.get((name, id), "any task")
                yield Difference(f"the {kind} '{item.spec.name}' outlives {user}")

    def _compare_networks(
        self, name: str, agent: Agent, tasks: Sequence[TrackedTask]
    ) -> Iterator[Difference]:
        copies = self._network_copies.get(name, {})
        live = (task for task in agent.tasks if not is_terminal(task.status.state))
        needed = {network.network_id for task in live for network in task.networks}
        for id, network in copies.items():
            if id not in needed:
                user = self._last_users.get((name, id), "any task")
                yield Difference(
                    f"the node still has the network {network}, no longer used by {user}", None
                )
        for tracked in tasks:
            if _is_task_active(tracked) and tracked.container and tracked.container.running:
                for attachment in tracked.task.networks:
                    if (
                        attachment.network_id not in copies
                        and attachment.name not in _PREDEFINED_NETWORKS
                    ):
                        yield Difference(f"{tracked} runs without the network {attachment.name}")


def _is_task_active(tracked: TrackedTask) -> bool:
    return not tracked.is_deleted and not is_terminal(tracked.task.status.state)
