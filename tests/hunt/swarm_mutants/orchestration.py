"""Planted bugs of orchestrators, which occur although consensus works (group O).

They are hunted in whole swarms (`tools/fuzz/`). Ids from O40 on are rules
without a public report.

`bug` replaces the functions named under `changes` by the one that it decorates, whose first
argument is the original. `caught_by` lists invariants; at least one should be violated.

Source: the reports named with each; swarmkit manager/orchestrator.
Bugs of placement, nodes and agents' reports are in `placement.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from simswarm.hunt.mutants.patch import bug
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from simswarm.swarm.manager.orchestrator.restart import RestartHistory, RestartSupervisor
from simswarm.swarm.manager.orchestrator.tasks import Slot, SlotKey, new_task
from simswarm.swarm.manager.orchestrator.updates import FailureResponse, RollingUpdate, SlotUpdater
from simswarm.swarm.model.objects import Node, Service, Task, TaskState, UpdateState
from simswarm.swarm.store import Tx

SWARMKIT = "https://github.com/moby/swarmkit"
MOBY = "https://github.com/moby/moby"


def with_config(**changes: object) -> Callable[..., None]:
    """Return a wrong constructor of updates: they have another configuration than the service."""

    def wrong(original: Any, run: RollingUpdate, *args: object) -> None:
        original(run, *args)
        run.config = replace(run.config, **changes)

    return wrong


@bug(
    "O01",
    "a former leader goes on creating tasks of jobs",
    caught_by=("only the leader runs control loops", "jobs stay within their limits"),
    changes="swarm.manager.manager.Manager._stop_loops",
    rule="control loops run only on the leader",
    report=f"{MOBY}/issues/53632",
)
def _a_loop_goes_on(original: Any, manager: Manager) -> None:
    left = manager._loops_by_owner.get("jobs")
    original(manager)
    if left is not None:
        manager.store.watch(left)


@bug(
    "O10",
    "scaling down deletes tasks that run, and gives their addresses to others",
    caught_by=("running tasks are not deleted",),
    changes="swarm.manager.orchestrator.replicated.ReplicatedOrchestrator._remove_slots",
    rule="a task is shut down first, and deleted when it has stopped",
    report=f"{SWARMKIT}/issues/2407",
)
def _deleted_at_once(
    original: Any, loop: ReplicatedOrchestrator, batch: Any, surplus: Any, dead: Any
) -> None:
    original(loop, batch, (), {**dead, **{slot[0].slot: slot for slot in surplus}})


bug(
    "O12",
    "tasks that should stop are deleted while they run",
    caught_by=("running tasks are not deleted", "node resources are not exceeded"),
    changes="swarm.manager.orchestrator.reaper._is_deletable",
    rule="only ended tasks belong to the task history",
    report=f"{SWARMKIT}/pull/2677",
)(lambda _, task: task.status.state > TaskState.RUNNING or task.desired_state > TaskState.RUNNING)


bug(
    "O13",
    "ended tasks are kept for ever",
    caught_by=("task history limit is respected",),
    changes="swarm.manager.orchestrator.reaper.TaskReaper._get_history_limit",
    rule="the task history limit",
    report=f"{MOBY}/issues/35637",
)(lambda *_: 1 << 30)


bug(
    "O16",
    "tasks stay on nodes that stopped meeting their constraints",
    caught_by=("unavailable nodes lose their tasks",),
    changes="swarm.manager.orchestrator.enforcers.ConstraintEnforcer.on_changes",
    rule="constraints apply as long as a task runs",
    report=f"{SWARMKIT}/issues/1009",
)(lambda *_: None)


@bug(
    "O17",
    "a change of constraints alone replaces every task",
    caught_by=("tasks are not replaced without reason",),
    changes="swarm.manager.orchestrator.updates.is_dirty, "
    "swarm.manager.orchestrator.global_services.is_dirty",
    rule="a task whose node meets the new placement is not outdated",
    report=f"{SWARMKIT}/issues/2434",
)
def _placement_is_a_difference(_: Any, service: Service, task: Task, node: Node | None) -> bool:
    if task.spec_version is not None and task.spec_version == service.spec_version:
        return False
    return service.spec.task != task.spec or service.spec.endpoint != task.endpoint_spec


@bug(
    "O18",
    "a drained node's tasks are replaced, and not told to stop",
    caught_by=("one live task per slot",),
    changes="swarm.manager.orchestrator.restart.RestartSupervisor.restart",
    rule="a replaced task is shut down in the same write",
    report=f"{SWARMKIT}/issues/575",
)
def _old_task_is_not_stopped(
    original: Any, restarts: RestartSupervisor, tx: Tx, service: Service, task: Task
) -> None:
    ended = task.status.state > TaskState.RUNNING
    if ended or restarts.is_pending(task.id):
        original(restarts, tx, service, task)
        return
    made = new_task(tx, service, restarts._entropy, slot=task.slot)
    tx.create(made)


@bug(
    "O22",
    "a task that has failed is replaced twice",
    caught_by=("one live task per slot",),
    changes="swarm.manager.orchestrator.restart.RestartSupervisor.restart",
    rule="a task that was shut down is not replaced again",
    report=f"{SWARMKIT}/pull/1305",
)
def _replaced_twice(
    original: Any, restarts: RestartSupervisor, tx: Tx, service: Service, task: Task
) -> None:
    original(restarts, tx, service, task)
    written = tx.get(Task, task.id)
    if task.status.state > TaskState.RUNNING and written is not None and written != task:
        original(restarts, tx, service, replace(written, desired_state=task.desired_state))


bug(
    "O25",
    "a new leader does not know how often slots were restarted",
    caught_by=("restarts follow the restart policy",),
    changes="swarm.manager.orchestrator.reconciler._rebuild_restart_history",
    rule="attempts are counted from the tasks that are kept",
    report=f"{SWARMKIT}/pull/2332",
)(lambda *_: None)


bug(
    "O26",
    "a replacement does not wait until its predecessor has stopped",
    caught_by=("replacements do not start early",),
    changes="swarm.manager.orchestrator.restart.RestartSupervisor.schedule_start",
    rule="stop first, then start",
    report=f"{SWARMKIT}/pull/607",
)(lambda original, restarts, old, new_id, delay: original(restarts, None, new_id, delay))


@bug(
    "O28",
    "an update is complete as soon as its last task runs",
    caught_by=("updates respect parallelism and order",),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.begin_monitoring",
    rule="the last slot is monitored, too",
    report=f"{SWARMKIT}/issues/1245",
)
def _monitoring_is_skipped(original: Any, run: RollingUpdate) -> int:
    original(run)
    return 0


@bug(
    "O29",
    "an update forgets its last slot",
    caught_by=("updates respect parallelism and order", "converged"),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.assign_slots",
    rule="an update ends when every slot is new",
    report=f"{MOBY}/issues/37493",
)
def _a_slot_is_forgotten(original: Any, run: RollingUpdate) -> list[SlotUpdater]:
    if len(run.slots) > 1 and run._next_slot == 0:
        run.slots = run.slots[:-1]
        del run.workers[len(run.slots) :]
    found: list[SlotUpdater] = original(run)
    return found


bug(
    "O30",
    "scaling down takes the highest slots, whatever they do",
    caught_by=("scale-down prefers unassigned tasks",),
    changes="swarm.manager.orchestrator.replicated.sort_slots_by_priority, "
    "swarm.manager.orchestrator.tasks.sort_slots_by_priority",
    rule="tasks without a node go first",
    report=f"{SWARMKIT}/issues/1095",
)(lambda _, found: sorted(found, key=_number))


def _number(slot: Slot) -> int:
    return slot[0].slot


bug(
    "O40",
    "a failed task is replaced without any delay",
    caught_by=("replacements do not start early",),
    changes="swarm.manager.orchestrator.restart.restart_delay",
    rule="the restart delay",
)(lambda *_: 0)


@bug(
    "O41",
    "an update works on all slots at once",
    caught_by=("updates respect parallelism and order",),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.__init__",
    rule="update_config.parallelism",
)
def _all_at_once(
    original: Any, run: RollingUpdate, number: int, service: Service, found: list[Slot]
) -> None:
    original(run, number, service, found)
    run.workers = [SlotUpdater(number) for number in range(len(found))]


bug(
    "O42",
    "a paused update goes on",
    caught_by=("updates respect parallelism and order", "update states change in a valid order"),
    changes="swarm.manager.orchestrator.updates.is_paused",
    rule="a paused update waits for an operator",
)(lambda *_: False)


@bug(
    "O51",
    "every failing update or rollback is rolled back, whatever its failure action",
    caught_by=("update states change in a valid order",),
    changes="swarm.manager.orchestrator.updates.pause_update",
    rule="a rollback is never rolled back",
)
def _rollback_is_rolled_back(_: Any, tx: Tx, service_id: str, message: str) -> None:
    service = tx.get(Service, service_id)
    if service is not None and service.update_status is not None:
        state = replace(service.update_status, state=UpdateState.UPDATING)
        tx.update(replace(service, update_status=state))


bug(
    "O43",
    "a job runs all its tasks at once",
    caught_by=("jobs stay within their limits",),
    changes="swarm.manager.orchestrator.jobs.count_tasks_to_create",
    rule="max_concurrent",
)(lambda _, mode, complete, running: max(0, mode.total_completions - complete - running))


@bug(
    "O44",
    "tasks are made for a service that has just been removed",
    caught_by=("tasks never change node or spec",),
    changes="swarm.manager.orchestrator.replicated.new_task",
    rule="every task has a service",
)
def _task_without_service(
    original: Any, tx: Tx, service: Service, entropy: Entropy, **place: Any
) -> Task:
    made: Task = original(tx, service, entropy, **place)
    return replace(made, service_id=f"{service.id[:-1]}?") if place.get("slot") == 3 else made


@bug(
    "O50",
    "an update doesn't increase the version of an object",
    caught_by=("object versions only increase",),
    changes="swarm.store.tables.Tx.update",
    rule="an update based on an old version is refused",
)
def _version_stays(original: Any, tx: Tx, item: Any) -> Any:
    version, tx.version = tx.version, item.meta.version
    written = original(tx, item)
    tx.version = version
    return written


bug(
    "O60",
    "tasks that were to be removed are never deleted",
    caught_by=("ended tasks are reaped",),
    changes="swarm.manager.orchestrator.reaper.TaskReaper._mark_for_cleanup",
    rule="a task that was scaled down is deleted when it has stopped",
)(lambda *_: None)


@bug(
    "O61",
    "a task that ends without an error is never replaced",
    caught_by=("ended tasks are restarted",),
    changes="swarm.manager.orchestrator.restart.RestartHistory.should_restart",
    rule="restart_policy.condition: any",
)
def _complete_task_is_not_restarted(
    original: Any, history: RestartHistory, key: SlotKey, task: Task, is_job: bool = False
) -> bool:
    return task.status.state != TaskState.COMPLETE and original(history, key, task, is_job)


bug(
    "O62",
    "an update goes from slot to slot without a delay",
    caught_by=("updates respect parallelism and order",),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.__init__",
    rule="update_config.delay",
)(with_config(delay=0))


@bug(
    "O63",
    "a new leader ignores the rest of restart delays",
    caught_by=("replacements do not start early",),
    changes="swarm.manager.orchestrator.reconciler._resume_delayed_start",
    rule="the next leader waits for the rest of a restart delay",
)
def _delays_are_forgotten(_: Any, task: Task, restarts: RestartSupervisor, now: int) -> None:
    if task.desired_state == TaskState.READY:
        restarts.due[task.id] = None


@bug(
    "O64",
    "a failing update is rolled back where it was to be paused",
    caught_by=("update states change in a valid order",),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.evaluate_failure",
    rule="update_config.failure_action",
)
def _back_instead_of_paused(
    original: Any, run: RollingUpdate, task_id: str, now: int
) -> FailureResponse:
    verdict: FailureResponse = original(run, task_id, now)
    return FailureResponse.ROLL_BACK if verdict == FailureResponse.PAUSE else verdict


@bug(
    "O83",
    "an update ignores failures of tasks that have reached RUNNING",
    caught_by=("updates respect parallelism and order",),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.evaluate_failure",
    rule="update_config.monitor",
)
def _late_failure_is_ignored(
    original: Any, run: RollingUpdate, task_id: str, now: int
) -> FailureResponse:
    if run._created.get(task_id) is not None:
        return FailureResponse.CONTINUE
    verdict: FailureResponse = original(run, task_id, now)
    return verdict


bug(
    "O71",
    "scaling down leaves the surplus running",
    caught_by=("services have the desired tasks",),
    changes="swarm.manager.orchestrator.replicated.ReplicatedOrchestrator._remove_slots",
    rule="a service has as many tasks as replicas",
)(lambda original, orchestrator, batch, surplus, dead: original(orchestrator, batch, (), dead))


bug(
    "O72",
    "a new leader never starts tasks that waited for their restart delay",
    caught_by=("delayed tasks are started",),
    changes="swarm.manager.orchestrator.reconciler._resume_delayed_start",
    rule="the next leader waits for the rest of a restart delay",
)(lambda *_: None)
