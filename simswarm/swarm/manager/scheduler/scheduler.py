"""Assigns each pending task to a node, or records in its status why no node is suitable.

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
Filtering and ranking are implemented in `filters.py` and `spread.py`, state tracking in
`tracker.py`, and the choice of cluster volumes in `nodeinfo.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from heapq import nsmallest

from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.nodes import NodeChosen
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.scheduler.explain import Decision, explain, explain_placement
from simswarm.swarm.manager.scheduler.filters import FilterPipeline
from simswarm.swarm.manager.scheduler.nodeinfo import NodeInfo
from simswarm.swarm.manager.scheduler.placement import place_group
from simswarm.swarm.manager.scheduler.tracker import (
    GroupKey,
    Tracker,
    group_sort_key,
    slot_sort_key,
)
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
MAX_COMPARED_NODES = 20
"""In larger swarms, `spread` records no `scheduler.choice`, which requires checking every node."""


class Scheduler(StagedLoop):
    """Assigns pending tasks to nodes; a control loop of the leader."""

    owner = "scheduler"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._strategy = leadership.strategy
        self._tracker = Tracker()
        self._pipeline = FilterPipeline(self._tracker.volumes)
        self._tick_required = False
        """True if a change may have made pending tasks schedulable."""
        self._tick_due = False
        """True if the next write should begin a new scheduling pass (a tick)."""
        self._tick: dict[GroupKey, None] = {}
        """Groups that the current tick still has to place."""
        self._preassigned: dict[str, None] = {}
        """Preassigned tasks that still have to be checked."""
        self._to_publish: dict[str, dict[str, None]] = {}
        """Volume id → nodes to which the current batch has to publish it."""
        self._armed_at: Instant | None = None
        self._deadline: Instant = 0
        self._tx: Tx
        """The current write."""

    def start(self) -> None:
        self._tracker.load(self._store, self._out.now.mono)
        self._tick_required = True
        self._queue_placement()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        now = self._out.now.mono
        for change in changes:
            if self._tracker.on_change(change, now):
                self._tick_required = True
        self._debounce_scheduling_pass(now)

    def on_timer(self, name: str) -> None:
        assert name == DEBOUNCE
        self._armed_at = None
        self._queue_placement()

    def stop(self) -> None:
        super().stop()
        self._out.cancel_timer(self._make_timer_key(DEBOUNCE))

    def perform(self, stage: str, batch: Batch) -> None:
        """Confirm preassigned tasks, then schedule pending task groups, until the batch is full."""
        if stage == FREE:
            self._unpublish_unused_volumes(batch)
            return
        self._tx = batch.tx
        for id in batch.take(self._preassigned):
            task = self._tracker.pending.get(id)
            if task is not None:
                self._confirm_preassigned_task(task)
        if self._tick_due and not self._preassigned:
            self._tick_due = False
            self._tick = dict.fromkeys(sorted(self._tracker.groups, key=group_sort_key))
        while self._tick and batch.remaining_capacity():
            key = next(iter(self._tick))
            if self._place_group(key, batch):
                del self._tick[key]
        self._publish_volumes(batch.tx)

    def on_stage_finished(self, stage: str) -> None:
        if self._preassigned or self._tick or self._tick_due:
            self.add(PLACE)
        elif self._tracker.volumes.find_unused_publications():
            self.add(FREE)

    def assign(self, task: Task, info: NodeInfo) -> None:
        """Assign a task to a node in the current transaction."""
        if self._tracker.node_count <= MAX_COMPARED_NODES or not self._strategy.is_spread:
            decision = explain_placement(
                self._tracker, task, info, self._out.now.mono, self._strategy
            )
            self._out.observe(
                NodeChosen(
                    task=task.id,
                    subject=info.node.name,
                    filters=decision.filters,
                    message=decision.describe(),
                )
            )
        now = self._tx.now.wall
        status = TaskStatus(TaskState.ASSIGNED, now, ASSIGNED)
        placed = replace(task, node_id=info.node.id, status=status)
        self._assign_node(self._tracker.assign_volumes(placed, info), info)

    def explain(self, task: Task) -> Decision:
        """Return the decision that the scheduler would make for a pending task now."""
        return explain(self._store, task, self._out.now.mono, self._tracker, self._strategy)

    def _debounce_scheduling_pass(self, now: Instant) -> None:
        """Start or extend the debounce delay that precedes the next scheduling pass."""
        if self._armed_at is not None and now >= self._deadline and not self._has_pending_work():
            self._armed_at = None  # it has expired meanwhile, with nothing to do
        if self._armed_at is None:
            self._armed_at = now
        elif now - self._armed_at > SCHEDULER_MAX_LATENCY:
            self._armed_at = None
            self._out.cancel_timer(self._make_timer_key(DEBOUNCE))
            self._queue_placement()
            return
        self._deadline = now + SCHEDULER_DEBOUNCE
        if self._has_pending_work():
            self._out.set_timer(self._make_timer_key(DEBOUNCE), SCHEDULER_DEBOUNCE)

    def _has_pending_work(self) -> bool:
        return self._tick_required or bool(self._tracker.pending)

    def _queue_placement(self) -> None:
        self._preassigned = dict.fromkeys(self._tracker.pending)
        self._tick_due = self._tick_due or self._tick_required
        self._tick_required = False
        if self._preassigned or self._tick_due:
            self.add(PLACE)

    def _confirm_preassigned_task(self, task: Task) -> None:
        """Assign a preassigned task if it can run on its node."""
        info = self._tracker.node(task.node_id)
        if info is None:
            return
        now = self._tx.now.wall
        self._pipeline.prepare(task)
        if not self._pipeline.passes(info):
            self._write_task_error(task, self._pipeline.explain())
            return
        try:
            volumes = self._tracker.volumes.choose(task, info.node)
        except NotFound as error:
            self._write_task_error(task, error.message)
            return
        status = TaskStatus(TaskState.ASSIGNED, now, CONFIRMED)
        self._assign_node(replace(task, status=status, volumes=volumes), info)

    def _assign_node(self, task: Task, info: NodeInfo) -> None:
        """Store a task's node assignment, and queue its volumes for publishing to the node."""
        self._tx.update(self._tracker.record_placement(task, info))
        for volume in task.volumes:
            self._to_publish.setdefault(volume.id, {})[info.node.id] = None

    def _publish_volumes(self, tx: Tx) -> None:
        """Request that the volumes of newly assigned tasks be published to their nodes.

        If a volume is currently being unpublished from the node, no new request is made. The task
        then waits indefinitely, as in Swarm.
        """
        to_publish = self._to_publish
        self._to_publish = {}
        for id, node_ids in to_publish.items():
            volume = tx.get(Volume, id)
            assert volume is not None, "a volume to be published is missing from the store"
            new = tuple(Publication(id) for id in node_ids if volume.find_publication(id) is None)
            if new:
                tx.update(replace(volume, publications=(*volume.publications, *new)))

    def _unpublish_unused_volumes(self, batch: Batch) -> None:
        """Request that volumes be unpublished from the nodes where no task uses them."""
        for id, node_ids in self._tracker.volumes.find_unused_publications():
            volume = batch.tx.get(Volume, id)
            if volume is not None and batch.remaining_capacity():
                publications = tuple(
                    replace(publication, state=PublishState.PENDING_NODE_UNPUBLISH)
                    if publication.node_id in node_ids
                    else publication
                    for publication in volume.publications
                )
                batch.tx.update(replace(volume, publications=publications))

    def _place_group(self, key: GroupKey, batch: Batch) -> bool:
        """Place a group's tasks until the batch is full. Return True if the group is finished."""
        group = self._tracker.groups.get(key)
        if group is None:
            return True
        capacity = batch.capacity_for(next(iter(group.values())))
        chosen = nsmallest(capacity, group.values(), key=slot_sort_key)
        unplaced = place_group(
            self._strategy, self._tracker, self._pipeline, chosen, self.assign, self._out.now.mono
        )
        if not unplaced:
            return key not in self._tracker.groups
        explanation = self._pipeline.explain()
        for task in sorted(group.values(), key=slot_sort_key):
            if not batch.remaining_capacity():
                return False
            self._handle_unschedulable_task(task, explanation)
        return True

    def _handle_unschedulable_task(self, task: Task, explanation: str) -> None:
        """Record why a task can't be placed, or stop scheduling it if its spec is outdated."""
        service = self._tx.get(Service, task.service_id)
        if service is None:
            self._tracker.stop_scheduling_task(task)
            return
        service_version = service.spec_version
        task_version = task.spec_version
        if (
            service_version is not None
            and task_version is not None
            and service_version > task_version
        ):
            self._tracker.stop_scheduling_task(task)
            if task.status.state == TaskState.PENDING and task.desired_state >= TaskState.SHUTDOWN:
                now = self._tx.now.wall
                status = replace(task.status, state=TaskState.SHUTDOWN, error="", timestamp=now)
                self._tx.update(replace(task, status=status))
            return
        reason = f"no suitable node ({explanation})" if explanation else "no suitable node"
        self._write_task_error(task, reason)

    def _write_task_error(self, task: Task, reason: str) -> None:
        if task.status.error != reason:
            status = replace(task.status, error=reason, timestamp=self._tx.now.wall)
            self._tx.update(replace(task, status=status))
