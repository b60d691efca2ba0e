"""Checks what nodes do, by looking at the nodes themselves.

    containers start only once             a task that has ended is never started again
    nodes forget deleted tasks             after a while
    secrets only where needed              a node has a secret or config only while one of its tasks
                                           uses it
    nodes refuse only damaged disks        a node can read what it wrote, also after a crash
    only the leader runs control loops     else a service gets twice its tasks, at the latest when
                                           that manager leads again

Managers can't notice these mistakes: they ignore states that go back, and never read a node's
database. Secrets of cluster volumes may stay on every node that has had the volume; their removal
isn't checked.

Invariants:
    I1. A started container costs O(1); a message with assignments at most a look at the tasks and
        secrets of its node.

Source: swarmkit agent/task.go, agent/worker.go, agent/storage.go, dispatcher/assignments.go;
swarmkit PR 639, PR 2938; moby/moby#53632: the orchestrator of jobs outlived its leadership.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.swarm.committed_history import CommittedHistory, HistoryInvariant
from simswarm.swarm.agent import Agent
from simswarm.swarm.base.time import MINUTE, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.objects import (
    SecretOrConfigKey,
    Task,
    TaskState,
    Volume,
    secrets_and_configs_of,
)
from simswarm.swarm.store import Change, Store

TIME_LIMIT: Duration = MINUTE
"""Longer than a session survives a broken network; a new session sends a node all its tasks. On a
link with a delay of 14 s, the news of a removal takes half a minute, because it waits behind other
messages."""


class ContainersStartOnce(HistoryInvariant):
    """A task's container is started at most once.

    As in Docker, a node that shuts down in good order forgets its tasks. It runs one again if the
    managers never heard of its start (swarmkit node/node.go, Stop; agent/agent.go, Leave).
    """

    rule = "containers start only once"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._started: dict[str, str] = {}
        """Task id → the node on which its container was started."""
        self._stopping: set[str] = set()

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Forget deleted tasks: ids are never used again."""
        for task in self._history.deleted:
            self._started.pop(task.id, None)

    def on_stopping(self, name: str) -> None:
        """Note a node that begins to shut down in good order."""
        self._stopping.add(name)

    def on_down(self, name: str) -> None:
        """Forget the starts that nobody remembers once this node has ended."""
        if name not in self._stopping:
            return
        self._stopping.remove(name)
        for id, node in tuple(self._started.items()):
            task = self._history.tasks.get(id)
            if node == name and task is not None and task.status.state < TaskState.STARTING:
                del self._started[id]

    def on_container(self, record: TraceRecord) -> None:
        """Check a container event of an engine."""
        if record.get("action") != "start":
            return
        self.checked += 1
        task = record.get("task")
        if task in self._started:
            name = f"{record.get('service')}.{record.get('slot')}"
            self.fail(f"task {task} of {name} is started on {record.node} again")
        self._started[task] = record.node


class NodesRefuseOnlyDamagedDisks(HistoryInvariant):
    """A node refuses its disk only after a fault has damaged it."""

    rule = "nodes refuse only damaged disks"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._damaged: set[str] = set()

    def booted(self, *, is_restart: bool) -> None:
        """Count a boot. The node may refuse its disk at once, or later, when it is unlocked."""
        self.checked += is_restart

    def on_disk_fault(self, record: TraceRecord) -> None:
        """Note a disk that a fault has damaged."""
        if record.get("corrupt"):
            self._damaged.add(record.node)

    def on_refusal(self, record: TraceRecord) -> None:
        """Check a node that refuses its disk."""
        if (name := record.node) not in self._damaged:
            self.fail(f"{name} refuses its disk, which no fault damaged: {record.get('message')}")

    def on_emptied(self, name: str) -> None:
        """Note a disk that was lost, or whose node has left the swarm."""
        self._damaged.discard(name)


class NodesForgetDeletedTasks(HistoryInvariant):
    """A node soon forgets deleted tasks."""

    rule = "nodes forget deleted tasks"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._stale: dict[str, dict[str, Instant]] = {}
        """Node id → deleted tasks that it still remembered, and when that was first seen."""

    def assigned(self, name: str, agent: Agent) -> None:
        """Check a node that has received new assignments."""
        self.checked += 1
        history = self._history
        if len(agent.tasks) <= history.count_on(agent.node_id):
            self._stale.pop(agent.node_id, None)
            return
        before, now = self._stale.get(agent.node_id, {}), history.now
        stale = {
            task.id: before.get(task.id, now)
            for task in agent.tasks
            if task.id not in history.tasks
        }
        self._stale[agent.node_id] = stale
        since = min(stale.values(), default=now)
        if now - since > TIME_LIMIT:
            self.fail(f"{name} still remembers {len(stale)} tasks that were deleted long ago")


class SecretsOnlyWhereNeeded(HistoryInvariant):
    """Nodes hold only secrets and configs that their tasks use."""

    rule = "secrets only where needed"
    watched_kinds = (Task, Volume)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._entitled: dict[str, dict[SecretOrConfigKey, None]] = {}
        """Node id → everything that tasks there have ever used. A message may still be under way,
        even to a removed node."""
        self._for_volumes: dict[str, dict[SecretOrConfigKey, None]] = {}
        """Node id → everything that cluster volumes there have ever used."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for task, _, _ in self._history.task_changes:
            if task.node_id and (needed := secrets_and_configs_of(task.spec)):
                self._entitled.setdefault(task.node_id, {}).update(dict.fromkeys(needed))
        for change in self._history.other_changes:
            if isinstance(change.object, Volume):
                for secret in change.object.spec.secrets:
                    for publication in change.object.publications:
                        self._for_volumes.setdefault(publication.node_id, {})[
                            "secret", secret.secret_id
                        ] = None

    def assigned(self, name: str, agent: Agent) -> None:
        """Check a node that has received new assignments."""
        held = agent.secrets_and_configs
        if not held:
            return
        self.checked += 1
        entitled = self._entitled.get(agent.node_id, {})
        for_volumes = self._for_volumes.get(agent.node_id, {})
        used = {key: None for task in agent.tasks for key in secrets_and_configs_of(task.spec)}
        for (kind, held_as), item in held.items():
            id = held_as.partition(".")[0]  # SECRET.TASK: a driver provides it for one task only
            if (kind, id) in for_volumes:
                continue
            shown = f"{kind} '{item.spec.name}'"
            if (kind, id) not in entitled:
                self.fail(f"{name} got {shown}: no task there ever needed it")
            elif (kind, id) not in used:
                self.fail(f"{name} still has {shown}: no task there needs it")


class OnlyLeaderRunsControlLoops(HistoryInvariant):
    """After a manager has lost leadership, no control loop watches its store."""

    rule = "only the leader runs control loops"

    def stepped_down(self, manager: str, store: Store) -> None:
        """Check a manager that has just lost leadership."""
        self.checked += 1
        left = [
            str(getattr(watcher, "owner", ""))
            for watcher in store.watchers
            if hasattr(watcher, "on_timer")
        ]
        if left:
            self.fail(f"{manager} is no longer the leader but still runs {', '.join(left)}")
