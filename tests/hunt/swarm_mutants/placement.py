"""Planted bugs of scheduler, allocator and dispatcher (group O, with `orchestration.py`).

`bug` replaces the functions named under `changes` by the one that it decorates, whose first
argument is the original. `caught_by` lists invariants; at least one should be violated.

Source: the reports named with each; swarmkit manager/scheduler, allocator, dispatcher.
"""

from __future__ import annotations

from typing import Any

from simswarm.hunt.mutants.patch import Patch, bug, patched_bug
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.manager.dispatcher import sessions
from simswarm.swarm.manager.dispatcher.status import StatusUpdatesWrite
from simswarm.swarm.manager.orchestrator.tasks import can_node_keep_tasks
from simswarm.swarm.manager.scheduler.nodeinfo import NodeInfo
from simswarm.swarm.manager.scheduler.spread import GroupPlacement, Rank
from simswarm.swarm.manager.scheduler.tracker import Tracker
from simswarm.swarm.model.objects import Node, Task, TaskStatus
from simswarm.swarm.store import Store, Tx
from tests.hunt.swarm_mutants.orchestration import MOBY, SWARMKIT

patched_bug(
    "O04",
    "a new leader marks every node down that has not registered at once",
    caught_by=("down nodes missed their heartbeats",),
    changes="swarm.manager.dispatcher.sessions.UNKNOWN_GRACE_MULTIPLIER",
    rule="after a change of leader, nodes get a grace period to register",
    report=f"{SWARMKIT}/issues/881",
)(lambda patch: patch.attribute(sessions, "UNKNOWN_GRACE_MULTIPLIER", 0))


patched_bug(
    "O59",
    "a node is marked down when a single heartbeat is late",
    caught_by=("down nodes missed their heartbeats",),
    changes="swarm.manager.dispatcher.sessions.GRACE_MULTIPLIER",
    rule="three heartbeats must be missed",
)(lambda patch: patch.attribute(sessions, "GRACE_MULTIPLIER", 1))


bug(
    "O05",
    "a new leader ignores tasks that were NEW at its election",
    caught_by=("converged",),
    changes="swarm.manager.allocator.allocator.Allocator.start",
    rule="a new leader continues with the tasks that the last one created",
    report=f"{SWARMKIT}/pull/1938",
)(lambda *_: None)


bug(
    "O06",
    "a failed allocation is never tried again",
    caught_by=("converged",),
    changes="swarm.manager.allocator.allocator.Allocator._retry_failed_allocations",
    rule="a task that waits for an address gets the next free one",
    report=f"{MOBY}/issues/37338",
)(lambda *_: None)


bug(
    "O08",
    "addresses of ended tasks are kept for ever",
    caught_by=("addresses and ports are released",),
    changes="swarm.manager.allocator.allocator.TaskAddresses.release",
    rule="an ended task releases its addresses",
    report=f"{SWARMKIT}/pull/2806",
)(lambda *_: False)


bug(
    "O09",
    "a new leader does not ask which addresses are taken",
    caught_by=("addresses and ports are unique",),
    changes="swarm.manager.allocator.allocator.TaskAddresses.restore",
    rule="an address belongs to one task",
    report=f"{MOBY}/issues/33795",
)(lambda *_: None)


bug(
    "O53",
    "a node keeps secrets whose last task has ended",
    caught_by=("secrets only where needed",),
    changes="swarm.manager.dispatcher.assignments.Dependencies.release",
    rule="only nodes whose tasks use a secret have it",
)(lambda *_: [])


@bug(
    "O14",
    "a change of a node makes the scheduler forget what runs there",
    caught_by=("node resources are not exceeded",),
    changes="swarm.manager.scheduler.nodeinfo.NodeInfo.update",
    rule="reservations outlast changes of the node",
    report=f"{SWARMKIT}/pull/903",
)
def _node_is_empty_again(original: Any, info: NodeInfo, node: Node) -> None:
    tasks, info.tasks = info.tasks, {}
    original(info, node)
    info.tasks = tasks


bug(
    "O32",
    "two tasks share a port of their node",
    caught_by=("tasks go only to eligible nodes",),
    changes="swarm.manager.scheduler.filters.HostPortFilter.passes",
    rule="a host port belongs to one task",
    report=f"{MOBY}/issues/31249",
)(lambda *_: True)


@patched_bug(
    "O33",
    "waiting tasks are not tried again when a task makes room",
    caught_by=("pending tasks are scheduled", "converged"),
    changes="swarm.manager.scheduler.tracker.Tracker.forget",
    rule="released resources are available again",
    report=f"{MOBY}/issues/23709",
)
def _pending_tasks_are_not_retried(patch: Patch) -> None:
    original: Any = Tracker.forget
    follow: Any = Tracker.on_change

    def forget(tracker: Tracker, task: Task) -> bool:
        original(tracker, task)
        return False

    def on_change(tracker: Tracker, change: Any, now: int) -> bool:
        found = bool(follow(tracker, change, now))
        return found and isinstance(change.object, Task) and not change.object.node_id

    patch.attribute(Tracker, "forget", forget)
    patch.attribute(Tracker, "on_change", on_change)


bug(
    "O45",
    "tasks go to nodes that are drained, or not ready",
    caught_by=("tasks go only to eligible nodes",),
    changes="swarm.manager.scheduler.filters.ReadyFilter.passes",
    rule="only ready and active nodes get tasks",
)(lambda *_: True)


bug(
    "O46",
    "placement constraints are ignored",
    caught_by=("placement constraints are met",),
    changes="swarm.manager.scheduler.filters.ConstraintFilter.passes",
    rule="placement constraints are met",
)(lambda *_: True)


bug(
    "O47",
    "a node gets more replicas than its limit",
    caught_by=("tasks go only to eligible nodes",),
    changes="swarm.manager.scheduler.filters.MaxReplicasFilter.passes",
    rule="max_replicas_per_node",
)(lambda *_: True)


@bug(
    "O48",
    "whatever an agent reports is written, older states too",
    caught_by=("task states only move forward",),
    changes="swarm.manager.dispatcher.status.StatusUpdatesWrite._write_task_status",
    rule="a task's state never goes back",
)
def _states_fall(
    _: Any, update: StatusUpdatesWrite, tx: Tx, task_id: str, status: TaskStatus
) -> None:
    from simswarm.swarm.base.values import replace
    from simswarm.swarm.model.objects import TaskState

    task = tx.get(Task, task_id)
    if task is not None and status != task.status:
        old = status.state
        state = TaskState.STARTING if task.status.state == TaskState.RUNNING < old else old
        applied = replace(status, state=state, applied_by=update.applied_by)
        tx.update(replace(task, status=replace(applied, applied_at=tx.now.wall)))


bug(
    "O49",
    "a node that joins or comes back gets no tasks of global services",
    caught_by=("services have the desired tasks", "converged"),
    changes="swarm.manager.orchestrator.global_services.GlobalOrchestrator._reconcile_node",
    rule="a global service has a task on every node",
    report=f"{SWARMKIT}/issues/2321",
)(lambda original, loop, batch, node: can_node_keep_tasks(node) or original(loop, batch, node))


bug(
    "O52",
    "a drained node keeps its tasks of global services",
    caught_by=("unavailable nodes lose their tasks",),
    changes="swarm.manager.orchestrator.global_services.GlobalOrchestrator._reconcile_node",
    rule="a drained node runs nothing",
)(lambda original, loop, batch, node: not can_node_keep_tasks(node) or original(loop, batch, node))


@bug(
    "O34",
    "a leader waits for ever for a write of its earlier leadership",
    caught_by=("converged",),
    changes="swarm.store.store.Store.refuse",
    rule="losing the leadership cancels pending writes",
    report=f"{SWARMKIT}/issues/1658",
)
def _the_store_is_stuck(original: Any, store: Store, error: SimswarmError) -> None:
    under_way = store._in_flight
    original(store, error)
    store._in_flight = under_way


bug(
    "O73",
    "tasks that are placed together all go to the same node",
    caught_by=("tasks are spread evenly",),
    changes="swarm.manager.scheduler.spread.GroupPlacement._place_on_nodes",
    rule="a service's tasks are spread evenly",
)(lambda original, placement, wanted, nodes: original(placement, wanted, nodes[:1]))


@patched_bug(
    "O80",
    "the nodes with the most tasks get the next ones",
    caught_by=("tasks are spread evenly",),
    changes="swarm.manager.scheduler.spread.GroupPlacement._rank_node",
    rule="the emptiest node is taken",
)
def _fullest_first(patch: Patch) -> None:
    original: Any = GroupPlacement._rank_node

    def mutant(placement: GroupPlacement, info: NodeInfo) -> Rank:
        failures, of_service, in_all = original(placement, info)
        return failures, -of_service, -in_all

    patch.attribute(GroupPlacement, "_rank_node", mutant)
    patch.attribute(GroupPlacement, "_find_least_loaded_nodes", lambda *_: None)


bug(
    "O81",
    "placement preferences are ignored",
    caught_by=("tasks are spread evenly",),
    changes="swarm.manager.scheduler.spread.parse_preference_levels",
    rule="placement preferences",
)(lambda *_: ())
