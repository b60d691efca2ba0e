"""Checks that managers do enough, and soon enough, where invariants forbid too much or too early.

    jobs use their concurrency          a completed task is followed by the next one at once
    task history is kept                the limit's number of tasks, and the newest ones
    silent nodes are marked down        after three heartbeat periods, six under a new leader; their
                                        tasks are orphaned a day later
    snapshots are made in time          at their interval, and the log is then compacted
    root rotations keep their pace      30 more nodes are told to renew every 3 s

Source: swarmkit manager/orchestrator/jobs, orchestrator/taskreaper, dispatcher/nodes.go,
state/raft/storage.go, ca/reconciler.go.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.swarm.committed_history import is_desired, slot_of
from simswarm.check.swarm.orchestration import EPSILON, MAX_RENEWALS, MISSED_HEARTBEATS
from simswarm.check.swarm.tasks import describe
from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.work.timed import REACTION, TimedCheck
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.objects import (
    Cluster,
    Issuance,
    Node,
    NodeState,
    Service,
    Task,
    TaskState,
)
from simswarm.swarm.model.specs import ReplicatedJob
from simswarm.swarm.node import Node as RunningNode
from simswarm.swarm.pki.certificates import key_id
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.store import Change, Updated

SHORTEST_HEARTBEAT: Duration = 100 * MILLISECOND
"""A shorter period in the swarm's settings isn't used."""
ORPHAN_AFTER: Duration = 24 * HOUR
ROTATION_PERIOD: Duration = 3 * SECOND
"""Source: swarmkit ca/server.go (defaultRootReconciliationInterval)."""


def heartbeat_range(cluster: Cluster) -> tuple[Duration, Duration]:
    """Return the shortest and the longest period that the dispatcher may ask of a node."""
    period = max(cluster.spec.dispatcher_heartbeat or 5 * SECOND, SHORTEST_HEARTBEAT)
    epsilon = min(EPSILON, period // 2)
    return period - epsilon, period + epsilon


class JobsUseTheirConcurrency(TimedCheck):
    """After a task of a job has completed, as many run as the job allows and still needs."""

    rule = "jobs use their concurrency"

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in self.history.other_changes:
            if isinstance(change.object, Service) and change.object.job is not None:
                self.look_again(change.object.id, REACTION)
        for task, old, is_deleted in self.history.task_changes:
            job = self.history.services.get(task.service_id)
            if job is None or job.job is None or job.job.iteration != task.job_iteration:
                continue
            if is_deleted or not is_desired(task):
                # a slot that is given up is filled only when the next task ends
                self.history.deadlines.cancel(self, job.id)
            elif old is not None and task.status.state == TaskState.COMPLETE != old.status.state:
                self.look_again(job.id, REACTION)

    def on_deadline(self, key: str) -> None:
        """Count the tasks of a replicated job."""
        job = self.history.services.get(key)
        if job is None or job.job is None or not isinstance(mode := job.spec.mode, ReplicatedJob):
            return
        if self.calm_since() > self.clock() - 2 * REACTION:
            return
        self.checked += 1
        states = [
            task.status.state
            for task in self.history.tasks_of(key)
            if task.job_iteration == job.job.iteration
            and (is_desired(task) or task.status.state == TaskState.COMPLETE)
        ]
        complete = states.count(TaskState.COMPLETE)
        wanted = min(mode.max_concurrent, mode.total_completions - complete)
        if (running := len(states) - complete) < wanted:
            self.fail(f"job {job.spec.name} runs {running} tasks at once instead of {wanted}")


class TaskHistoryIsKept(OutcomeCheck):
    """A slot in use loses only tasks beyond the history limit, the oldest first."""

    rule = "task history is kept"

    def on_committed(self, changes: Sequence[Change]) -> None:
        history = self.run.monitor.history
        if history.cluster is None or self.run.disturbances.is_forced_cluster:
            return
        for task in history.deleted:
            service = history.services.get(task.service_id)
            if service is None or service.job is not None or task.desired_state == TaskState.REMOVE:
                continue
            left = list(history.tasks_in(slot_of(task)))
            is_in_use = any(is_desired(other) and other not in history.created for other in left)
            if not is_in_use or not (task.slot or task.node_id in history.nodes):
                continue
            policy = service.spec.task.restart
            limit = history.cluster.spec.task_history_limit
            self._check(
                task, left, policy.max_attempts + 1 if policy and policy.max_attempts else limit
            )

    def _check(self, task: Task, left: Sequence[Task], limit: int) -> None:
        self.checked += 1
        # tasks of a slot that was scaled away count until they are deleted, in the same entry
        kept = len(left) + sum(
            other.desired_state == TaskState.REMOVE and slot_of(other) == slot_of(task)
            for other in self.run.monitor.history.deleted
        )
        if limit < 0 or kept < limit:
            self.fail(f"{describe(task)} is deleted, which leaves {kept} tasks (limit {limit})")
        for other in left:
            if other.status.state > TaskState.RUNNING and _reported(other) < _reported(task):
                self.fail(f"{describe(task)} is deleted before the older {describe(other)}")


def _reported(task: Task) -> Instant:
    return task.status.applied_at or task.status.timestamp


class SilentNodesAreMarkedDown(TimedCheck):
    """A node is marked down as soon as the leader has missed enough of its heartbeats."""

    rule = "silent nodes are marked down"

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._period: Duration = 0
        """The longest heartbeat period so far."""
        self._changed: dict[str, Instant] = {}
        """Node id → the last change of its status."""

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in self.history.other_changes:
            item = change.object
            if isinstance(item, Cluster):
                self._period = max(self._period, heartbeat_range(item)[1])
            elif isinstance(item, Node) and isinstance(change, Updated):
                assert isinstance(change.old, Node)
                if item.status != change.old.status:
                    self._changed[item.id] = self.clock()
                    self.look_again(item.id, MISSED_HEARTBEATS * self._period)

    def on_deadline(self, key: str) -> None:
        """Check a node whose time may be up."""
        node, now = self.history.nodes.get(key), self.clock()
        if node is not None and node.status.state == NodeState.DOWN:
            self._check_orphaned(node)
        if node is None or node.status.state not in (NodeState.READY, NodeState.UNKNOWN):
            return
        periods = MISSED_HEARTBEATS * (1 if node.status.state == NodeState.READY else 2)
        since = max(self._changed[key], self.disturbances.heard.get(key, 0), self.calm_since())
        left = min(since, now) + periods * self._period + REACTION - now
        self.checked += 1
        if left > 0:
            self.look_again(key, min(left, SECOND))
        else:
            silence = f"{(now - since) / SECOND:.1f} s without a heartbeat"
            self.fail(f"{node.name} isn't marked down after {silence}")

    def _check_orphaned(self, node: Node) -> None:
        since, now = max(self._changed[node.id], self.calm_since()), self.clock()
        timers = self.run.scenario.cluster.long_timers
        left = min(since, now) + ORPHAN_AFTER // (timers.speedup if timers else 1) + REACTION - now
        if left > 0:
            self.look_again(node.id, left)
            return
        self.checked += 1
        for task in self.history.tasks_on(node.id):
            self.fail(f"{describe(task)} isn't orphaned, though {node.name} is down for a day")


class SnapshotsAreMadeInTime(TimedCheck):
    """A manager makes a snapshot when its interval is over, and keeps only the configured number
    of entries before it."""

    rule = "snapshots are made in time"
    record_kinds = ("raft.snapshot",)

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._settings = (0, 0)
        """The interval, and the number of entries to keep."""
        self._unlock_version = 0
        self._tuned: Instant = 0
        self._due: dict[str, tuple[int, int, Instant]] = {}
        """Manager → its last snapshot, an entry at which the next one is due, and its time."""
        self._made: dict[str, tuple[int, Instant]] = {}
        """Manager → the last snapshot that it made, and when."""

    def _raft_of(self, name: str) -> Raft | None:
        node = self.run.world.hosts[name].node
        manager = node.manager if isinstance(node, RunningNode) else None
        return None if manager is None else manager.replica.consensus.raw.raft

    def _is_settled(self, since: Instant) -> bool:
        """Return True if managers have been calm, with the same settings, from before this time."""
        return max(self.calm_since(), self._tuned) + REACTION < since

    def on_record(self, record: TraceRecord) -> None:
        name, index, now = record.node, record.get("index"), self.clock()
        (interval, keep), raft = self._settings, self._raft_of(name)
        previous, made_at = self._made.get(name, (0, 0))
        self._made[name] = index, now
        if raft is None or record.get("action") != "made" or not self._is_settled(now):
            return
        self.checked += 1
        kept = index - raft.log.compacted_index
        is_second = self._is_settled(made_at)
        if is_second and index - previous < interval:
            self.fail(f"{name} makes a snapshot after {index - previous} entries of {interval}")
        elif kept > keep or (is_second and kept < min(keep, index - previous)):
            self.fail(f"{name} keeps {kept} entries before its snapshot instead of {keep}")

    def on_committed(self, changes: Sequence[Change]) -> None:
        cluster, index = self.history.cluster, self.run.monitor.stream.index
        if cluster is None:
            return
        if self._settings != (new := (cluster.spec.snapshot_interval, cluster.spec.snapshot_keep)):
            self._settings, self._tuned = new, self.clock()
        if self._unlock_version != cluster.unlock_version:  # snapshots are encrypted again
            self._unlock_version, self._tuned = cluster.unlock_version, self.clock()
        interval = self._settings[0]
        for name in self.view.truth.roles if 0 < interval <= index else ():
            raft = None if name in self._due else self._raft_of(name)
            if raft is not None and index >= (last := _last_snapshot(raft)) + interval:
                self._due[name] = last, index, self.clock()
                self.look_again(name, REACTION)

    def on_deadline(self, key: str) -> None:
        """Check a manager whose snapshot was due."""
        (last, index, since), raft = self._due.pop(key), self._raft_of(key)
        if raft is None or raft.log.applied < index or not self._is_settled(since):
            return
        self.checked += 1
        if _last_snapshot(raft) == last:
            self.fail(f"{key} has no snapshot of {index - last} entries ({self._settings[0]} due)")


def _last_snapshot(raft: Raft) -> int:
    return 0 if raft.snapshot is None else raft.snapshot.index


class RootRotationsKeepTheirPace(TimedCheck):
    """A root rotation tells one batch of nodes after another to renew their certificates."""

    rule = "root rotations keep their pace"

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._root = b""
        """The new root of the rotation under way."""
        self._untold: dict[str, None] = {}
        """Nodes whose certificate hasn't changed since it began."""
        self._since: Instant = 0
        self._limit: Duration = 0

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in self.history.other_changes:
            item = change.object
            if isinstance(item, Cluster):
                rotation = None if item.root_ca is None else item.root_ca.rotation
                self._on_root(b"" if rotation is None else rotation.certificate)
            elif item.id in self._untold and not self._needs_telling(item.id):
                del self._untold[item.id]

    def _on_root(self, root: bytes) -> None:
        if root == self._root:
            return
        self._root, self._since = root, self.clock()
        self._untold = dict.fromkeys(
            filter(self._needs_telling, self.history.nodes if root else ())
        )
        # a node that is slow to answer may be told twice, and takes up a place in two batches
        self._limit = (2 * len(self.history.nodes) // MAX_RENEWALS + 1) * ROTATION_PERIOD + REACTION
        self.look_again("", self._limit)

    def _needs_telling(self, node_id: str) -> bool:
        node = self.history.nodes.get(node_id)
        if node is None or node.certificate is None or node.description is None:
            return False
        is_outdated = node.description.tls.issuer_key != key_id(self._root)
        return is_outdated and node.certificate.state is Issuance.ISSUED

    def on_deadline(self, key: str) -> None:
        """Report nodes that weren't told."""
        self.checked += 1
        if not self._untold:
            return
        if self.clock() - max(self._since, self.calm_since()) < self._limit:
            self.look_again(key, SECOND)
        else:
            name = self.history.nodes[next(iter(self._untold))].name
            self.fail(f"{name} isn't told to renew its certificate for the new root")
