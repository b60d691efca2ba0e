"""Checks rolling updates: their states, parallelism and order, and the failures that they tolerate.

    none ──> updating ──> completed           a rollback is never rolled back
                 │  └───> paused              a new spec, or a manual rollback, starts a new update
                 └──> rollback_started ──> rollback_completed | rollback_paused (──> completed)

A slot is under update from the entry that replaces its task (or adds a new one) until the new task
runs or has ended, and the update delay has passed. At most `parallelism` slots are under update.
An update is complete only when no slot is left, the last task has been monitored for the configured
time, and no more tasks have failed than `max_failure_ratio` allows. An automatic rollback requires
the failure action `rollback`, and restores the previous spec.

Invariants:
    I1. Work is O(changed objects), plus one slot for each new task, and a service's tasks when its
        update starts or completes.

Source: swarmkit manager/orchestrator/update/updater.go.
The reasons for replacing a task are checked in `replacement.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    compute_min_timer_delay,
    get_slot_key,
    is_desired,
    is_up_and_undrained,
)
from simswarm.check.swarm.replacement import is_updating
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import FailureAction, Replicated, UpdateConfig, UpdateOrder
from simswarm.swarm.store import Change, Created, Updated

DEFAULT_MONITOR: Duration = 5 * SECOND
_VALID_TRANSITIONS = {
    UpdateState.UNKNOWN: {UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED},
    UpdateState.UPDATING: {
        UpdateState.PAUSED,
        UpdateState.COMPLETED,
        UpdateState.ROLLBACK_STARTED,
    },
    UpdateState.ROLLBACK_STARTED: {UpdateState.ROLLBACK_PAUSED, UpdateState.ROLLBACK_COMPLETED},
    # the updater doesn't notice that it was paused, and finishes
    UpdateState.ROLLBACK_PAUSED: {UpdateState.COMPLETED},
    # remaining differences (such as a slot with two tasks) are fixed without a new start
    UpdateState.COMPLETED: {UpdateState.PAUSED, UpdateState.ROLLBACK_STARTED},
    UpdateState.ROLLBACK_COMPLETED: {
        UpdateState.PAUSED,
        UpdateState.COMPLETED,
        UpdateState.ROLLBACK_STARTED,
    },
}


_FAILURE_ACTIONS = {
    UpdateState.PAUSED: FailureAction.PAUSE,
    UpdateState.ROLLBACK_STARTED: FailureAction.ROLLBACK,
}
"""State → the failure action that leads to it. A manual rollback needs no failure action."""


@dataclass(slots=True)
class _TrackedUpdate:
    """The progress of a rolling update, tracked per spec version and Raft leader."""

    key: tuple[object, ...]
    """The spec version, the number of leader changes, and the update state."""
    starting: dict[str, None] = field(default_factory=dict)
    """The ids of new tasks that are not running yet."""
    last: Instant | None = None
    """The last time at which a new task started running or ended."""
    delayed: list[Instant] = field(default_factory=list)
    """The start times of update delays that may still be active. Each occupies one slot."""
    running: dict[str, Instant] = field(default_factory=dict)
    """Task id → when it started running."""
    failed: list[tuple[Instant, Instant]] = field(default_factory=list)
    """The (start time, failure time) of each failed task. Both are equal if the task never ran."""
    has_unstarted_task: bool = False
    """True if a new task ended or was shut down before it ran, as on a node that is lost."""


class UpdateStatesChangeInOrder(HistoryInvariant):
    """A service's update state makes only valid transitions."""

    rule = "update states change in a valid order"
    watched_kinds = (Service,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for change in self._history.other_changes:
            if isinstance(change, Updated) and isinstance(change.object, Service):
                assert isinstance(change.old, Service)
                self._check_state_transition(change.object, change.old)

    def _check_state_transition(self, service: Service, old_service: Service) -> None:
        previous = get_update_state(old_service)
        now = get_update_state(service)
        if previous == now or now == UpdateState.UNKNOWN:
            return
        self.checked += 1
        # an automatic rollback clears the previous spec; a manual one sets it
        is_manual_rollback = (
            service.previous_spec is not None and now == UpdateState.ROLLBACK_STARTED
        )
        if now not in _VALID_TRANSITIONS.get(previous, ()) and not is_manual_rollback:
            self.fail(
                f"update of {service.spec.name} made an invalid transition "
                f"from {previous.name} to {now.name}".lower()
            )
        if not is_manual_rollback and now in _FAILURE_ACTIONS:
            self._check_failure_action(service, old_service, now)

    def _check_failure_action(
        self, service: Service, old_service: Service, new_state: UpdateState
    ) -> None:
        """Check that a failed update was paused or rolled back as `failure_action` specifies.

        A rollback must also restore the previous spec.
        """
        action = get_update_config(old_service).failure_action
        if action != _FAILURE_ACTIONS[new_state]:
            message = f"update of {service.spec.name} is {new_state.name}"
            message += f", but its failure action is {action.name}"
            self.fail(message.lower())
        elif (
            new_state == UpdateState.ROLLBACK_STARTED and service.spec != old_service.previous_spec
        ):
            message = (
                f"update of {service.spec.name} rolled back to a spec other than the previous one"
            )
            self.fail(message)


class _FailureTally(NamedTuple):
    """The counts from which a rolling update's failure ratio is computed."""

    slots: int
    leadership: int
    ended: dict[str, None]
    follows_failure: bool
    """True if a manual rollback raced ahead of the write that pauses or reverts a failed update.

    That write still takes effect (swarmkit updater.go, pauseUpdate and rollbackUpdate).
    """

    def exceeds_ratio(self, ratio: float) -> bool:
        """Return True if the fraction of failed tasks is greater than `ratio`."""
        return len(self.ended) > self.slots * ratio + 1e-9


class UpdatesTolerateFailures(HistoryInvariant):
    """An update is paused or rolled back only if its failures exceed `max_failure_ratio`.

    Every ended task of the new version counts as a failure, and only slots that certainly had to
    change are counted, so the failure ratio is never underestimated.
    """

    rule = "updates tolerate the allowed failures"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._tallies: dict[str, _FailureTally] = {}

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            item = change.object
            if isinstance(item, Task):
                tally = self._tallies.get(item.service_id)
                if tally is not None and item.status.state > TaskState.RUNNING:
                    service = self._history.services.get(item.service_id)
                    if service is not None and service.spec_version == item.spec_version:
                        tally.ended[item.id] = None
            elif isinstance(item, Service):
                if isinstance(change, Updated):
                    assert isinstance(change.old, Service)
                    self._on_service_changed(item, change.old)
                else:
                    self._tallies.pop(item.id, None)

    def _on_service_changed(self, service: Service, old_service: Service) -> None:
        state = get_update_state(service)
        if (
            state == get_update_state(old_service)
            and service.spec_version == old_service.spec_version
        ):
            return
        tally = self._tallies.pop(service.id, None)
        is_manual_rollback = service.previous_spec is not None and state != UpdateState.PAUSED
        stops = state in _FAILURE_ACTIONS or state == UpdateState.ROLLBACK_PAUSED
        if tally is not None and stops and not is_manual_rollback:
            self._check_ratio_exceeded(service, old_service, tally)
        if is_updating(service) and isinstance(service.spec.mode, Replicated):
            slots = min(self._count_outdated_slots(service), service.spec.mode.replicas)
            config = get_update_config(old_service)
            had_failed = tally is not None and tally.exceeds_ratio(config.max_failure_ratio)
            overtakes = (
                is_manual_rollback
                and had_failed
                and config.failure_action != FailureAction.CONTINUE
            )
            self._tallies[service.id] = _FailureTally(
                slots, self._history.leadership, {}, overtakes
            )

    def _check_ratio_exceeded(
        self, service: Service, old_service: Service, tally: _FailureTally
    ) -> None:
        if tally.leadership != self._history.leadership:
            return  # a new leader starts with the remaining slots
        self.checked += 1
        ratio = get_update_config(old_service).max_failure_ratio
        failed = len(tally.ended)
        if not tally.exceeds_ratio(ratio) and not tally.follows_failure:
            state = get_update_state(service).name.lower()
            message = f"is {state} after {failed} failures in {tally.slots} slots"
            message += f", although max_failure_ratio is {ratio:g}"
            self.fail(f"update of {service.spec.name} {message}")

    def _count_outdated_slots(self, service: Service) -> int:
        """Return the number of slots that had a live task with an outdated container spec.

        The tasks are examined as they were before this entry.
        """
        history = self._history
        wanted = service.spec.task
        tasks = [
            history.get_previous_version(task) for task in history.get_service_tasks(service.id)
        ]
        return len(
            {
                task.slot
                for task in tasks
                if task.desired_state <= TaskState.RUNNING
                and task.status.state <= TaskState.RUNNING
                and (not task.node_id or is_up_and_undrained(history.nodes.get(task.node_id)))
                and task.spec.container != wanted.container
            }
        )


class UpdatesRespectParallelism(HistoryInvariant):
    """An update respects its `parallelism` and `order`, and monitors all new tasks."""

    rule = "updates respect parallelism and order"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._runs: dict[str, _TrackedUpdate] = {}

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Track the slots being updated, and check each new task and each completed update."""
        # the entry that pauses an update or rolls it back may contain its last task
        before = {
            change.object.id: change.old
            for change in reversed(self._history.other_changes)
            if type(change.object) is Service and isinstance(change, Updated)
        }
        for change in changes:
            item = change.object
            if type(change) is Created and type(item) is Task:
                service = before.get(item.service_id, self._history.services.get(item.service_id))
                assert service is None or isinstance(service, Service)
                self._on_task_created(item, service)
            elif isinstance(item, Task):
                self._on_task_changed(item)
            elif isinstance(item, Service) and isinstance(change, Updated):
                assert isinstance(change.old, Service)
                before[item.id] = item
                self._on_service_changed(item, change.old)

    def _get_update_key(self, service: Service) -> tuple[object, ...]:
        return service.spec_version, self._history.leadership, get_update_state(service)

    def _get_tracked_update(self, service: Service) -> _TrackedUpdate:
        key = self._get_update_key(service)
        run = self._runs.get(service.id)
        if run is None or run.key != key:
            run = self._runs[service.id] = _TrackedUpdate(key)
        return run

    def _on_task_created(self, task: Task, service: Service | None) -> None:
        if service is None or service.job is not None or not self._replaces_healthy_task(task):
            return  # a changed job starts a new iteration with all tasks that may run at once
        if get_update_state(service) in _PAUSED:
            self.fail(f"{describe(task)} was created by an update that is paused")
        if not is_updating(service) or task.spec_version != service.spec_version:
            return  # a task of another version is the last of an update that a new spec just ended
        run = self._get_tracked_update(service)
        config = get_update_config(service)
        self._check_update_order(task, config)
        run.starting[task.id] = None
        self.checked += 1
        since = self._history.now - compute_min_timer_delay(config.delay)
        run.delayed = [at for at in run.delayed if at > since]
        concurrent = len(run.starting) + len(run.delayed)
        if config.parallelism and concurrent > config.parallelism:
            message = (
                f"{concurrent} slots are being updated, but parallelism is {config.parallelism}"
            )
            self.fail(f"{describe(task)}: {message}")

    def _check_update_order(self, new_task: Task, config: UpdateConfig) -> None:
        """Check that a new task follows the update order.

        With stop-first, the same entry must shut the old task down. With start-first, the old task
        must still be live.
        """
        others = self._history.get_slot_tasks(get_slot_key(new_task))
        overlaps = any(other.id != new_task.id and is_desired(other) for other in others)
        start_first = config.order == UpdateOrder.START_FIRST
        if overlaps != start_first:
            position = "beside a running task" if overlaps else "after a running task was stopped"
            message = (
                f"{describe(new_task)} was created {position}, but the order is {config.order.name}"
            )
            self.fail(message.lower())

    def _replaces_healthy_task(self, new_task: Task) -> bool:
        """Return True if the new task replaces a healthy task, which only an update would do."""
        history = self._history
        old_tasks = [task for task in history.get_slot_siblings(new_task) if is_desired(task)]
        return (
            len(old_tasks) == 1
            and old_tasks[0].status.state <= TaskState.RUNNING
            and old_tasks[0].spec_version != new_task.spec_version
            and history.is_stably_available(old_tasks[0].node_id)
            and history.has_node_stayed_available(old_tasks[0])
            # when its node changes, a global service's outdated task is replaced at once
            and (new_task.slot > 0 or not history.has_node_changed_recently(old_tasks[0].node_id))
        )

    def _on_task_changed(self, task: Task) -> None:
        run = self._runs.get(task.service_id)
        if run is None:
            return
        state = task.status.state
        if state > TaskState.RUNNING and task.id in run.running:
            self._record_failure(run, task, run.running.pop(task.id))
        if task.id not in run.starting:
            return
        if state == TaskState.RUNNING:
            run.running[task.id] = self._history.now
        elif state > TaskState.RUNNING:
            self._record_failure(run, task, self._history.now)
        if state >= TaskState.RUNNING or not is_desired(task):
            del run.starting[task.id]
            run.has_unstarted_task |= state != TaskState.RUNNING
            run.last = self._history.now
            if state >= TaskState.RUNNING:
                run.delayed.append(run.last)

    def _record_failure(self, update: _TrackedUpdate, task: Task, started_at: Instant) -> None:
        if task.status.state in (TaskState.FAILED, TaskState.REJECTED):
            update.failed.append((started_at, self._history.now))

    def _on_service_changed(self, service: Service, old_service: Service) -> None:
        run = self._runs.get(service.id)
        if run is None or get_update_state(service) == get_update_state(old_service):
            return
        same_run = run.key == self._get_update_key(old_service)
        if (
            same_run
            and is_updating(old_service)
            and get_update_state(service) in _COMPLETE
            and run.last is not None
        ):
            monitor = get_update_config(old_service).monitor
            period = DEFAULT_MONITOR if monitor is None else monitor
            self.checked += 1
            monitored = self._history.now - run.last
            if monitored < compute_min_timer_delay(period):
                message = f"completed after {monitored / 1e9:.1f} s of monitoring"
                message += f"; expected {period / 1e9:g} s"
                self.fail(f"update of {service.spec.name} {message}")
            # A start-first update keeps the old task if the new task fails to start.
            # `_check_failure_ratio` checks whether that failure should have stopped the update.
            starts_first = get_update_config(old_service).order == UpdateOrder.START_FIRST
            if not (starts_first and (run.failed or run.has_unstarted_task)):
                self._check_no_outdated_tasks(service, get_update_config(old_service))
            if get_update_state(service) == UpdateState.COMPLETED:
                self._check_failure_ratio(service, get_update_config(old_service), run.failed)
        if not is_updating(service):
            del self._runs[service.id]

    def _check_failure_ratio(
        self, service: Service, config: UpdateConfig, failures: Sequence[tuple[Instant, Instant]]
    ) -> None:
        """Report an update that completed although its failures exceeded `max_failure_ratio`.

        As in Swarm, a failure counts if it is detected within `monitor` of the task's start.
        Failures are detected only once monitoring begins.
        """
        if config.failure_action == FailureAction.CONTINUE:
            return
        now = self._history.now
        mode = service.spec.mode
        monitor = DEFAULT_MONITOR if config.monitor is None else config.monitor
        monitoring_start = now - compute_min_timer_delay(
            monitor if config.delay < monitor else config.delay + SECOND
        )
        counted = [
            ended
            for since, ended in failures
            if max(ended, monitoring_start) - since < compute_min_timer_delay(monitor)
            and now - ended > SECOND
        ]
        slots = mode.replicas if isinstance(mode, Replicated) else len(self._history.nodes)
        if len(counted) > slots * (config.max_failure_ratio + 0.001):
            message = f"completed although {len(counted)} of {slots} tasks failed"
            message += f" and max_failure_ratio is {config.max_failure_ratio:g}"
            self.fail(f"update of {service.spec.name} {message}")

    def _check_no_outdated_tasks(self, service: Service, config: UpdateConfig) -> None:
        """Check that no task has an outdated spec after an update has completed.

        Updates that are configured to tolerate failures are not checked.
        """
        tolerates_failures = (
            config.failure_action == FailureAction.CONTINUE or config.max_failure_ratio
        )
        if tolerates_failures or not isinstance(service.spec.mode, Replicated):
            return
        for task in self._history.get_service_tasks(service.id):
            wanted = is_desired(task)
            if wanted and task.spec.container != service.spec.task.container:
                message = (
                    f"update of {service.spec.name} is complete, but {describe(task)} is outdated"
                )
                self.fail(message)


_PAUSED = (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)
_COMPLETE = (UpdateState.COMPLETED, UpdateState.ROLLBACK_COMPLETED)


def get_update_state(service: Service) -> UpdateState:
    """Return the state of a service's last update, or `UNKNOWN` if it was never updated."""
    return UpdateState.UNKNOWN if service.update_status is None else service.update_status.state


def get_update_config(service: Service) -> UpdateConfig:
    """Return a service's rollback config during a rollback, and otherwise its update config.

    Source: defaults of swarmkit's updater.
    """
    is_rollback = get_update_state(service) == UpdateState.ROLLBACK_STARTED
    config = service.spec.rollback if is_rollback else service.spec.update
    return UpdateConfig(parallelism=1) if config is None else config
