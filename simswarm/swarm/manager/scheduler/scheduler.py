"""Assigns each pending task to a node, or writes into its status why there is none.

Every commit starts a debounce of 50 ms; further commits extend it, up to 1 s in total. Then tasks
that were created for a certain node are checked against it. If something relevant has changed,
waiting tasks are placed group by group (same service and spec version). A task without a suitable
node stays PENDING, with the reason in its status, and is tried again.

    commit → [debounce 50 ms, at most 1 s] → stage `place` (≤ 200 tasks) → stage `place` → …
                                                           → stage `free`, if volumes are unused

Invariants:
    I1. Decisions are made inside the write that contains them, on up-to-date data.
    I2. A reason that is already in the task's status is not written again.
    I3. A task created for a node is confirmed there or waits; it never moves.

Source: swarmkit manager/scheduler/scheduler.go (Run, tick, processPreassignedTasks, noSuitableNode,
applySchedulingDecisions). Docker 20.10 plans a whole tick and then writes it in batches. Here each
batch is planned when it is written, so that no decision is outdated.
Not here: filters and ranking (`filters`, `spread`), tracking (`tracker`), which cluster volumes a
task gets (`nodeinfo`).
"""

from __future__ import annotations

from collections.abc import Sequence
from heapq import nsmallest

from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.scheduler.explain import Decision, explain
from simswarm.swarm.manager.scheduler.filters import Pipeline
from simswarm.swarm.manager.scheduler.nodeinfo import NodeInfo
from simswarm.swarm.manager.scheduler.spread import GroupPlacement
from simswarm.swarm.manager.scheduler.tracker import GroupKey, Tracker, by_slot, newest_first
from simswarm.swarm.manager.work_queue import Batch, Leadership, StagedLoop
from simswarm.swarm.model.defaults import SCHEDULER_DEBOUNCE, SCHEDULER_MAX_LATENCY
from simswarm.swarm.model.objects import Service, Task, TaskState, TaskStatus, Volume
from simswarm.swarm.model.volumes import Publication, PublishState
from simswarm.swarm.store import Change, Tx

ASSIGNED = "scheduler assigned task to node"
CONFIRMED = "scheduler confirmed task can run on preassigned node"
PLACE = "place"
FREE = "free"
DEBOUNCE = "debounce"


class Scheduler(StagedLoop):
    """Assigns pending tasks to nodes; a control loop of the leader."""

    owner = "scheduler"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._tracker = Tracker()
        self._pipeline = Pipeline(self._tracker.volumes)
        self._tick_required = False
        """A change may have made room for waiting tasks."""
        self._tick_due = False
        """The next write begins a new tick."""
        self._tick: dict[GroupKey, None] = {}
        """Groups that the current tick still has to place."""
        self._preassigned: dict[str, None] = {}
        """Preassigned tasks that still have to be checked."""
        self._wanted: dict[str, dict[str, None]] = {}
        """Volume id → nodes to which the current batch has to publish it."""
        self._armed_at: Instant | None = None
        self._deadline: Instant = 0
        self._tx: Tx
        """The current write."""

    def start(self) -> None:
        self._tracker.load(self._store, self._out.now.mono)
        self._tick_required = True
        self._schedule()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        now = self._out.now.mono
        for change in changes:
            if self._tracker.on_change(change, now):
                self._tick_required = True
        self._on_commit(now)

    def on_timer(self, name: str) -> None:
        assert name == DEBOUNCE
        self._armed_at = None
        self._schedule()

    def stop(self) -> None:
        super().stop()
        self._out.cancel_timer(self._key(DEBOUNCE))

    def perform(self, stage: str, batch: Batch) -> None:
        """Confirm preassigned tasks, then place groups, until the batch is full."""
        if stage == FREE:
            self._free(batch)
            return
        self._tx = batch.tx
        for id in batch.take(self._preassigned):
            task = self._tracker.pending.get(id)
            if task is not None:
                self._confirm(task)
        if self._tick_due and not self._preassigned:
            self._tick_due = False
            self._tick = dict.fromkeys(sorted(self._tracker.groups, key=newest_first))
        while self._tick and batch.room():
            key = next(iter(self._tick))
            if self._place_group(key, batch):
                del self._tick[key]
        self._publish(batch.tx)

    def finished(self, stage: str) -> None:
        if self._preassigned or self._tick or self._tick_due:
            self.add(PLACE)
        elif self._tracker.volumes.unused():
            self.add(FREE)

    def assign(self, task: Task, info: NodeInfo) -> None:
        """Write a placement."""
        now = self._tx.now.wall
        status = TaskStatus(TaskState.ASSIGNED, now, ASSIGNED)
        placed = replace(task, node_id=info.node.id, status=status)
        self._assign_node(self._tracker.with_volumes(placed, info), info)

    def explain(self, task: Task) -> Decision:
        """Return the decision that would be made now about a waiting task, with all reasons."""
        return explain(self._store, task, self._out.now.mono, self._tracker)

    def check_invariants(self) -> None:
        """Check the counters of all nodes."""
        for info in self._tracker.nodes():
            info.check_invariants()
        self._tracker.nodes_by_load.check_invariants(self._tracker.nodes())

    def _on_commit(self, now: Instant) -> None:
        """Start or extend the debounce.

        Swarm sets a timer on every commit. Here two instants describe its state, and a timer is set
        only if there is something to do.
        """
        if self._armed_at is not None and now >= self._deadline and not self._has_work():
            self._armed_at = None  # it has expired meanwhile, with nothing to do
        if self._armed_at is None:
            self._armed_at = now
        elif now - self._armed_at > SCHEDULER_MAX_LATENCY:
            self._armed_at = None
            self._out.cancel_timer(self._key(DEBOUNCE))
            self._schedule()
            return
        self._deadline = now + SCHEDULER_DEBOUNCE
        if self._has_work():
            self._out.set_timer(self._key(DEBOUNCE), SCHEDULER_DEBOUNCE)

    def _has_work(self) -> bool:
        return self._tick_required or bool(self._tracker.pending)

    def _schedule(self) -> None:
        self._preassigned = dict.fromkeys(self._tracker.pending)
        self._tick_due = self._tick_due or self._tick_required
        self._tick_required = False
        if self._preassigned or self._tick_due:
            self.add(PLACE)

    def _confirm(self, task: Task) -> None:
        """Assign a preassigned task if it can run on its node."""
        info = self._tracker.node(task.node_id)
        if info is None:
            return
        now = self._tx.now.wall
        self._pipeline.prepare(task)
        if not self._pipeline.passes(info):
            self._explain(task, self._pipeline.explain())
            return
        try:
            volumes = self._tracker.volumes.choose(task, info.node)
        except NotFound as error:
            self._explain(task, error.message)
            return
        status = TaskStatus(TaskState.ASSIGNED, now, CONFIRMED)
        self._assign_node(replace(task, status=status, volumes=volumes), info)

    def _assign_node(self, task: Task, info: NodeInfo) -> None:
        """Write the task, and note that its volumes must be published to the node."""
        self._tx.update(self._tracker.put_on_node(task, info))
        for volume in task.volumes:
            self._wanted.setdefault(volume.id, {})[info.node.id] = None

    def _publish(self, tx: Tx) -> None:
        """Ask for volumes to be published.

        If a volume is just being unpublished from the node, this is not asked again: the task then
        waits forever, as in Swarm.
        """
        wanted, self._wanted = self._wanted, {}
        for id, node_ids in wanted.items():
            volume = tx.get(Volume, id)
            assert volume is not None, "the tracker agrees with the store"
            new = tuple(Publication(id) for id in node_ids if volume.publication_on(id) is None)
            if new:
                tx.update(replace(volume, publications=(*volume.publications, *new)))

    def _free(self, batch: Batch) -> None:
        """Ask for unused volumes to be unpublished."""
        for id, node_ids in self._tracker.volumes.unused():
            volume = batch.tx.get(Volume, id)
            if volume is not None and batch.room():
                publications = tuple(
                    replace(publication, state=PublishState.PENDING_NODE_UNPUBLISH)
                    if publication.node_id in node_ids
                    else publication
                    for publication in volume.publications
                )
                batch.tx.update(replace(volume, publications=publications))

    def _place_group(self, key: GroupKey, batch: Batch) -> bool:
        """Place tasks of a group, as far as the batch has room. True: the group is finished."""
        group = self._tracker.groups.get(key)
        if group is None:
            return True
        room = batch.room_for(next(iter(group.values())))
        chosen = nsmallest(room, group.values(), key=by_slot)
        placement = GroupPlacement(self._pipeline, chosen, self.assign, self._out.now.mono)
        rest = placement.place(self._tracker)
        if not rest:
            return key not in self._tracker.groups
        explanation = self._pipeline.explain()
        for task in sorted(group.values(), key=by_slot):
            if not batch.room():
                return False
            self._no_suitable_node(task, explanation)
        return True

    def _no_suitable_node(self, task: Task, explanation: str) -> None:
        """Write the reason into a task's status, or give up a task of an outdated spec."""
        service = self._tx.get(Service, task.service_id)
        if service is None:
            self._tracker.stop_waiting(task)
            return
        current, own = service.spec_version, task.spec_version
        if current is not None and own is not None and current > own:
            self._tracker.stop_waiting(task)
            if task.status.state == TaskState.PENDING and task.desired_state >= TaskState.SHUTDOWN:
                now = self._tx.now.wall
                status = replace(task.status, state=TaskState.SHUTDOWN, error="", timestamp=now)
                self._tx.update(replace(task, status=status))
            return
        reason = f"no suitable node ({explanation})" if explanation else "no suitable node"
        self._explain(task, reason)

    def _explain(self, task: Task, reason: str) -> None:
        if task.status.error != reason:
            status = replace(task.status, error=reason, timestamp=self._tx.now.wall)
            self._tx.update(replace(task, status=status))
