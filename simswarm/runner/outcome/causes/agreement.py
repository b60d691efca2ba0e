"""Checks that each node comes to have exactly what the managers take it to have.

A difference is normal for a moment. It must end within `PROMPT` while nothing is wrong, and in any
case while the swarm settles. Its text names its task, so the same difference never comes back, and
a service whose containers keep exiting doesn't look like one that is stuck.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.causes.calm import CALM_KINDS, Calm
from simswarm.runner.outcome.causes.containers import description_of
from simswarm.runner.outcome.causes.followed_tasks import FollowedTask, TaskCheck
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.agent import Agent
from simswarm.swarm.base.time import SECOND, Duration, Instant, format_duration
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    NodeState,
    Task,
    TaskState,
    TLSInfo,
    Volume,
    is_terminal,
    secrets_and_configs_of,
)
from simswarm.swarm.node.node import Node
from simswarm.swarm.pki.verify import issuer_of
from simswarm.swarm.store import Change
from simswarm.worlds.sim.machine.containers import Container

PROMPT: Duration = 15 * SECOND
"""The dispatcher may gather changes for 10 s, and a node waits 3 s before it stops a container."""
LOOK_PERIOD: Duration = 4 * SECOND
"""The shortest time between two comparisons during a run."""
ROUNDS = 3
"""The number of times that the settling phase waits for a node's differences. One follows from
another: a container stops, its task ends, its secret goes."""
_PREDEFINED_NETWORKS = ("bridge", "host")


class Difference(NamedTuple):
    """A way in which a node differs from the managers' picture of it."""

    text: str
    limit: Duration | None = PROMPT
    """The time that it may last while nothing is wrong; None if that depends on the engine."""


class NodesAgreeWithManagers(TaskCheck):
    """Every member has a session, and the tasks, containers, secrets, configs, networks and
    description that the store says."""

    rule = "nodes and managers agree"
    record_kinds = (
        *(*TaskCheck.record_kinds, *CALM_KINDS),
        *("engine.network", "secret.removed", "config.removed"),
    )

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm = Calm(run)
        self._copies: dict[str, dict[str, str]] = {}
        """Node → id → name of the networks that its engine has."""
        self._last_users: dict[tuple[str, str], FollowedTask] = {}
        """(Node, id of a secret, config or network) → the task with it that has changed last."""
        self._volume_secrets: set[str] = set()
        self._looked_at: Instant = 0
        self._seen: dict[str, dict[str, Instant]] = {}
        """Node → difference → the time at which it was first seen."""
        self._awaited: dict[str, list[str]] = {}
        """Node → what is left of the differences of this round of the settling phase."""
        self._rounds: Counter[str] = Counter()

    def on_record(self, record: TraceRecord) -> None:
        super().on_record(record)
        self._calm.on_record(record)
        match record.kind:
            case "engine.network" if record.get("action") == "create":
                self._copies.setdefault(record.node, {})[record.get("id")] = record.get("network")
            case "engine.network":
                self._copies.get(record.node, {}).pop(record.get("id"), None)
            case "process.crash" | "node.left":
                self._copies.pop(record.node, None)
            case "secret.removed" | "config.removed":
                self._on_file_removed(record.node)

    def _on_file_removed(self, name: str) -> None:
        node = self.run.world.hosts[name].node
        if isinstance(node, Node) and node.agent is not None:
            self.checked += 1
            tasks = [self.tasks[task.id] for task in node.agent.tasks if task.id in self.tasks]
            if lacking := next(self._lacking_files(node.agent, tasks), None):
                self.fail(f"{lacking.text}: the managers have taken it away")

    def on_task(self, followed: FollowedTask, before: Task) -> None:
        for _, id in secrets_and_configs_of(followed.task.spec):
            self._last_users[followed.node, id] = followed
        for network in followed.task.networks:
            self._last_users[followed.node, network.network_id] = followed

    def on_committed(self, changes: Sequence[Change]) -> None:
        super().on_committed(changes)
        for change in changes:
            if type(change.object) is Volume:
                self._volume_secrets.update(one.secret_id for one in change.object.spec.secrets)
        # A driver delays all assignments of a node for as long as it takes.
        has_drivers = bool(self.run.scenario.cluster.secret_drivers)
        if self.clock() >= self._looked_at + LOOK_PERIOD and not has_drivers:
            self._looked_at = self.clock()
            for name in self.view.nodes:
                self._look_at(name)

    def _look_at(self, name: str) -> None:
        before, now = self._seen.pop(name, {}), self.clock()
        since = self._calm.since(name)
        if since is None or (node := self._connected(name)) is None:
            return
        seen = self._seen[name] = {}
        for text, limit in self._differences(name, node):
            seen[text] = before.get(text, now)
            if limit is not None and now - max(since, seen[text]) > limit:
                self.fail(f"for more than {format_duration(limit)} without a fault, {text}")

    def missing(self) -> str:
        found = [self._missing_on(name) for name in self.view.nodes if not self.muted]
        return next(filter(None, found), "")

    def _missing_on(self, name: str) -> str:
        if self._rounds[name] == ROUNDS and not self._awaited[name]:
            return ""
        if not self.view.has_working_leader():
            return "there is no leader"
        node = self._connected(name)
        if node is None:
            return f"{name} is not ready" if self._can_connect(name) else ""
        texts = [difference.text for difference in self._differences(name, node)]
        left = [text for text in self._awaited.get(name, ()) if text in texts]
        if texts and not left and self._rounds[name] < ROUNDS:
            self._rounds[name] += 1
            left = texts
        self._awaited[name] = left
        return left[0] if left else ""

    def _connected(self, name: str) -> Node | None:
        node = self._calm.member(name)
        if node is None or not self.run.world.is_registered(name):
            return None
        state = self.view.committed.nodes[node.node_id].node.status.state
        return node if state is NodeState.READY else None

    def _can_connect(self, name: str) -> bool:
        """True if a member knows a manager that works."""
        node = self._calm.member(name)
        known = () if node is None else (name, *node.lifecycle.config.managers)
        return any(map(self.view.reaches_quorum, known))

    # ── differences ──────────────────────────────────────────────────────────────────────────

    def _differences(self, name: str, node: Node) -> Iterator[Difference]:
        agent, own, host = node.agent, node.credentials, self.run.world.hosts[name]
        assert agent is not None, "it has a session"
        assert own is not None, "it has a session"
        self.checked += 1
        facts = self.view.committed.nodes[node.node_id]
        tasks = [self.tasks[id] for id in facts.tasks if id in self.tasks]
        for container in host.engine.containers.values():
            if (followed := self.tasks.get(container.config.task)) is not None:
                yield from self._of_container(followed, container)
        yield from self._of_tasks(agent, tasks)
        yield from self._lacking_files(agent, tasks)
        yield from self._spare_files(name, agent, tasks)
        yield from self._of_networks(name, agent, tasks)
        real = replace(description_of(host), tls=TLSInfo(own.trust, issuer_of(own.chain)))
        if facts.node.description != real:
            yield Difference(f"the description of {name} in the store is not its real one", None)

    def _of_container(self, followed: FollowedTask, container: Container) -> Iterator[Difference]:
        stopping = PROMPT + followed.grace
        is_starting = followed.task.status.state < TaskState.RUNNING
        if container.running and followed.is_unwanted:
            yield Difference(f"the container of {followed} should stop, but runs", stopping)
        elif followed.is_deleted:
            text = f"the container of the deleted {followed} isn't removed"
            yield Difference(text, stopping if container.ran else None)
        elif container.running and container.unhealthy_at is not None:
            if followed.was_updated:
                self.excuse(Quirk.UNHEALTHY_GOES_UNNOTICED)
            else:
                yield Difference(f"the container of {followed} is unhealthy, but runs", stopping)
        elif container.running and container.healthy is not False and is_starting:
            yield Difference(f"{followed} runs, but isn't reported running")

    def _of_tasks(self, agent: Agent, tasks: Sequence[FollowedTask]) -> Iterator[Difference]:
        held = {task.id: task for task in agent.tasks}
        for followed in tasks:
            task, container = followed.task, followed.container
            state, own = task.status.state, held.pop(task.id, None)
            if own is None or own.desired_state != task.desired_state:
                wanted = STATE_NAMES[task.desired_state]
                yield Difference(f"the node doesn't know that {followed} should be {wanted}")
            elif own.status.state > state:
                yield Difference(f"{followed} is {STATE_NAMES[state]} only for the managers")
            elif state == TaskState.RUNNING and not (container and container.running):
                yield Difference(f"{followed} counts as running, but has no running container")
            elif followed.is_unwanted and not is_terminal(state):
                yield Difference(f"{followed} should be shut down, but isn't", None)
        for id in held:
            if id in self.tasks:
                yield Difference(f"the node still has the deleted {self.tasks[id]}")

    def _lacking_files(self, agent: Agent, tasks: Sequence[FollowedTask]) -> Iterator[Difference]:
        for followed in filter(_is_live, tasks):
            for kind, id in secrets_and_configs_of(followed.task.spec):
                item = self.secrets_and_configs.get(id)
                if item and not item.spec.driver and (kind, id) not in agent.secrets_and_configs:
                    yield Difference(f"{followed} lacks the {kind} '{item.spec.name}'")

    def _spare_files(
        self, name: str, agent: Agent, tasks: Sequence[FollowedTask]
    ) -> Iterator[Difference]:
        live = filter(_is_live, tasks)
        needed = {id for one in live for _, id in secrets_and_configs_of(one.task.spec)}
        for (kind, held_as), item in agent.secrets_and_configs.items():
            id = held_as.partition(".")[0]  # SECRET.TASK: a driver provides it for one task only
            if id not in needed and id not in self._volume_secrets:
                user = self._last_users.get((name, id), "any task")
                yield Difference(f"the {kind} '{item.spec.name}' outlives {user}")

    def _of_networks(
        self, name: str, agent: Agent, tasks: Sequence[FollowedTask]
    ) -> Iterator[Difference]:
        copies = self._copies.get(name, {})
        live = (task for task in agent.tasks if not is_terminal(task.status.state))
        needed = {network.network_id for task in live for network in task.networks}
        for id, network in copies.items():
            if id not in needed:
                user = self._last_users.get((name, id), "any task")
                yield Difference(f"the node's copy of the network {network} outlives {user}", None)
        for followed in tasks:
            if _is_live(followed) and followed.container and followed.container.running:
                for one in followed.task.networks:
                    if one.network_id not in copies and one.name not in _PREDEFINED_NETWORKS:
                        yield Difference(f"{followed} runs without the network {one.name}")


def _is_live(followed: FollowedTask) -> bool:
    return not followed.is_deleted and not is_terminal(followed.task.status.state)
