"""Checks rolling updates: their states, parallelism and order, and the failures that they tolerate.

    none ──> updating ──> completed           a rollback is never rolled back
                 │  └───> paused              a new spec, or a manual rollback, starts a new update
                 └──> rollback_started ──> rollback_completed | rollback_paused (──> completed)

A slot is under update from the entry that replaces its task (or adds a new one) until the new task
runs or has ended, and the update delay is over. At most `parallelism` slots are under update. An
update is complete only when no slot is left, the last task has been monitored for the configured
time, and no more tasks have failed than `max_failure_ratio` allows. An automatic rollback requires
the failure action `rollback`, and restores the previous spec.

Invariants:
    I1. Work is O(changed objects), plus one slot for each new task, and a service's tasks when its
        update starts or completes.

Source: swarmkit manager/orchestrator/update/updater.go.
Not here: reasons to replace a task (`replacement.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    is_desired,
    is_up_and_undrained,
    slot_of,
    wait_of_fast_clock,
)
from simswarm.check.swarm.replacement import is_updating
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import FailureAction, Replicated, UpdateConfig, UpdateOrder
from simswarm.swarm.store import Change, Created, Updated

DEFAULT_MONITOR: Duration = 5 * SECOND
_NEXT = {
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


_BY_FAILURE = {
    UpdateState.PAUSED: FailureAction.PAUSE,
    UpdateState.ROLLBACK_STARTED: FailureAction.ROLLBACK,
}
"""State → the failure action that leads to it. A manual rollback needs no failure action."""


@dataclass(slots=True)
class _Run:
    """An update in progress: one version of a service under one leader."""

    key: tuple[object, ...]
    """The spec version, the number of leader changes, and the update state."""
    under_way: dict[str, None] = field(default_factory=dict)
    """New tasks that don't run yet."""
    last: Instant | None = None
    """The last time at which a new task started running or ended."""
    delayed: list[Instant] = field(default_factory=list)
    """The start times of update delays that may not be over. Each counts as a slot under update."""
    running: dict[str, Instant] = field(default_factory=dict)
    """Task id → when it started running."""
    failed: list[tuple[Instant, Instant]] = field(default_factory=list)
    """For each failed task, when it started running and when it failed; the same time if it never
    ran."""


class UpdateStatesChangeInOrder(HistoryInvariant):
    """The states of an update follow one another in a valid order."""

    rule = "update states change in a valid order"
    watched_kinds = (Service,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for change in self._history.other_changes:
            if isinstance(change, Updated) and isinstance(change.object, Service):
                assert isinstance(change.old, Service)
                self._check(change.object, change.old)

    def _check(self, service: Service, old: Service) -> None:
        was, now = update_state(old), update_state(service)
        if was == now or now == UpdateState.UNKNOWN:
            return
        self.checked += 1
        # an automatic rollback clears the previous spec; a manual one sets it
        by_hand = service.previous_spec is not None and now == UpdateState.ROLLBACK_STARTED
        if now not in _NEXT.get(was, ()) and not by_hand:
            self.fail(f"update of {service.spec.name} went from {was.name} to {now.name}".lower())
        if not by_hand and now in _BY_FAILURE:
            self._check_failure_action(service, old, now)

    def _check_failure_action(self, service: Service, old: Service, now: UpdateState) -> None:
        """Check that a failure leads to the configured action, and a rollback to the previous
        spec."""
        action = update_config(old).failure_action
        if action != _BY_FAILURE[now]:
            message = f"update of {service.spec.name} is {now.name}"
            message += f", but its failure action is {action.name}"
            self.fail(message.lower())
        elif now == UpdateState.ROLLBACK_STARTED and service.spec != old.previous_spec:
            message = (
                f"update of {service.spec.name} rolls back to a spec other than the previous one"
            )
            self.fail(message)


class _Tally(NamedTuple):
    """The number of slots that an update has to change, and its tasks that have ended."""

    slots: int
    leadership: int
    ended: dict[str, None]
    follows_failure: bool
    """True if a manual rollback has overtaken the write with which a failed update stops. That
    write still takes effect (swarmkit updater.go, pauseUpdate and rollbackUpdate)."""

    def exceeds(self, ratio: float) -> bool:
        return len(self.ended) > self.slots * ratio + 1e-9


class UpdatesTolerateFailures(HistoryInvariant):
    """An update is paused or rolled back only after more failures than it tolerates.

    Every ended task of the new version counts as a failure, and only slots that surely had to
    change are counted. So the failure ratio is never underestimated.
    """

    rule = "updates tolerate the allowed failures"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._tallies: dict[str, _Tally] = {}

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

    def _on_service_changed(self, service: Service, old: Service) -> None:
        if update_state(service) == update_state(old) and service.spec_version == old.spec_version:
            return
        tally = self._tallies.pop(service.id, None)
        by_hand = service.previous_spec is not None and update_state(service) != UpdateState.PAUSED
        stops = (
            update_state(service) in _BY_FAILURE
            or update_state(service) == UpdateState.ROLLBACK_PAUSED
        )
        if tally is not None and stops and not by_hand:
            self._check(service, old, tally)
        if is_updating(service) and isinstance(service.spec.mode, Replicated):
            slots = min(self._outdated(service), service.spec.mode.replicas)
            config = update_config(old)
            had_failed = tally is not None and tally.exceeds(config.max_failure_ratio)
            overtakes = by_hand and had_failed and config.failure_action != FailureAction.CONTINUE
            self._tallies[service.id] = _Tally(slots, self._history.leadership, {}, overtakes)

    def _check(self, service: Service, old: Service, tally: _Tally) -> None:
        if tally.leadership != self._history.leadership:
            return  # a new leader starts with the remaining slots
        self.checked += 1
        ratio, failed = update_config(old).max_failure_ratio, len(tally.ended)
        if not tally.exceeds(ratio) and not tally.follows_failure:
            state = update_state(service).name.lower()
            message = f"is {state} after {failed} failures in {tally.slots} slots"
            message += f" (max_failure_ratio {ratio:g})"
            self.fail(f"update of {service.spec.name} {message}")

    def _outdated(self, service: Service) -> int:
        """Return the number of slots that had a live task with another container spec before this
        entry."""
        history, wanted = self._history, service.spec.task
        tasks = [history.before(task) for task in history.tasks_of(service.id)]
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
    """An update changes no more slots at once than `parallelism` allows, respects its order, and
    monitors all new tasks."""

    rule = "updates respect parallelism and order"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._runs: dict[str, _Run] = {}

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Follow the slots under update; check new ones, and updates that complete."""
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

    def _run(self, service: Service) -> _Run:
        key = (service.spec_version, self._history.leadership, update_state(service))
        run = self._runs.get(service.id)
        if run is None or run.key != key:
            run = self._runs[service.id] = _Run(key)
        return run

    def _on_task_created(self, task: Task, service: Service | None) -> None:
        if service is None or service.job is not None or not self._replaces_healthy(task):
            return  # a changed job starts a new iteration with all tasks that may run at once
        if update_state(service) in _PAUSED:
            self.fail(f"{describe(task)} is updated while the update is paused")
        if not is_updating(service) or task.spec_version != service.spec_version:
            return  # a task of another version is the last of an update that a new spec just ended
        run, config = self._run(service), update_config(service)
        self._check_order(task, service, config)
        run.under_way[task.id] = None
        self.checked += 1
        since = self._history.now - wait_of_fast_clock(config.delay)
        run.delayed = [at for at in run.delayed if at > since]
        at_once = len(run.under_way) + len(run.delayed)
        if config.parallelism and at_once > config.parallelism:
            message = f"{at_once} slots are under update at once (parallelism {config.parallelism})"
            self.fail(f"{describe(task)}: {message}")

    def _check_order(self, new: Task, service: Service, config: UpdateConfig) -> None:
        """Check that the old task is shut down in the same entry (stop-first), or after the new one
        runs (start-first)."""
        others = self._history.tasks_in(slot_of(new))
        overlaps = any(other.id != new.id and is_desired(other) for other in others)
        start_first = config.order == UpdateOrder.START_FIRST
        if overlaps != start_first:
            position = "beside a running task" if overlaps else "after a running task was stopped"
            message = f"{describe(new)} is created {position}, but the order is {config.order.name}"
            self.fail(message.lower())

    def _replaces_healthy(self, new: Task) -> bool:
        """Return True if the slot had a task that ran or was starting, and that only an update
        replaces."""
        history = self._history
        old_tasks = [task for task in history.slot_siblings(new) if is_desired(task)]
        return (
            len(old_tasks) == 1
            and old_tasks[0].status.state <= TaskState.RUNNING
            and old_tasks[0].spec_version != new.spec_version
            and history.was_up_for_a_while(old_tasks[0].node_id)
            and history.has_stayed(old_tasks[0])
            # when its node changes, a global service's outdated task is replaced at once
            and (new.slot > 0 or not history.has_just_changed(old_tasks[0].node_id))
        )

    def _on_task_changed(self, task: Task) -> None:
        run = self._runs.get(task.service_id)
        if run is None:
            return
        state = task.status.state
        if state > TaskState.RUNNING and task.id in run.running:
            self._failed(run, task, run.running.pop(task.id))
        if task.id not in run.under_way:
            return
        if state == TaskState.RUNNING:
            run.running[task.id] = self._history.now
        elif state > TaskState.RUNNING:
            self._failed(run, task, self._history.now)
        if state >= TaskState.RUNNING or not is_desired(task):
            del run.under_way[task.id]
            run.last = self._history.now
            if state >= TaskState.RUNNING:
                run.delayed.append(run.last)

    def _failed(self, run: _Run, task: Task, since: Instant) -> None:
        if task.status.state in (TaskState.FAILED, TaskState.REJECTED):
            run.failed.append((since, self._history.now))

    def _on_service_changed(self, service: Service, old: Service) -> None:
        run = self._runs.get(service.id)
        if run is None or update_state(service) == update_state(old):
            return
        same_run = run.key == (old.spec_version, self._history.leadership, update_state(old))
        if (
            same_run
            and is_updating(old)
            and update_state(service) in _COMPLETE
            and run.last is not None
        ):
            monitor = update_config(old).monitor
            period = DEFAULT_MONITOR if monitor is None else monitor
            self.checked += 1
            watched = self._history.now - run.last
            if watched < wait_of_fast_clock(period):
                message = f"is complete after {watched / 1e9:.1f} s of monitoring"
                message += f" instead of {period / 1e9:g} s"
                self.fail(f"update of {service.spec.name} {message}")
            # A start-first update keeps the old task of one that fails to start. Whether it had
            # to stop for that failure is the subject of `_check_failure_ratio`.
            if not (run.failed and update_config(old).order == UpdateOrder.START_FIRST):
                self._check_none_outdated(service, update_config(old))
            if update_state(service) == UpdateState.COMPLETED:
                self._check_failure_ratio(service, update_config(old), run.failed)
        if not is_updating(service):
            del self._runs[service.id]

    def _check_failure_ratio(
        self, service: Service, config: UpdateConfig, failed: Sequence[tuple[Instant, Instant]]
    ) -> None:
        """Report a completed update with too many failures. As in Swarm, a failure counts if it is
        noticed within `monitor` of the task's start; it is noticed only once monitoring begins."""
        if config.failure_action == FailureAction.CONTINUE:
            return
        now, mode = self._history.now, service.spec.mode
        monitor = DEFAULT_MONITOR if config.monitor is None else config.monitor
        begun = now - wait_of_fast_clock(
            monitor if config.delay < monitor else config.delay + SECOND
        )
        counted = [
            ended
            for since, ended in failed
            if max(ended, begun) - since < wait_of_fast_clock(monitor) and now - ended > SECOND
        ]
        slots = mode.replicas if isinstance(mode, Replicated) else len(self._history.nodes)
        if len(counted) > slots * (config.max_failure_ratio + 0.001):
            message = f"is complete though {len(counted)} of {slots} tasks failed"
            self.fail(f"update of {service.spec.name} {message}")

    def _check_none_outdated(self, service: Service, config: UpdateConfig) -> None:
        """Report an outdated task after an update that tolerates no failure."""
        tolerates_failures = (
            config.failure_action == FailureAction.CONTINUE or config.max_failure_ratio
        )
        if tolerates_failures or not isinstance(service.spec.mode, Replicated):
            return
        for task in self._history.tasks_of(service.id):
            wanted = is_desired(task)
            if wanted and task.spec.container != service.spec.task.container:
                message = (
                    f"update of {service.spec.name} is complete, but {describe(task)} is outdated"
                )
                self.fail(message)


_PAUSED = (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)
_COMPLETE = (UpdateState.COMPLETED, UpdateState.ROLLBACK_COMPLETED)


def update_state(service: Service) -> UpdateState:
    """Return the state of a service's last update; `UNKNOWN` if it had none."""
    return UpdateState.UNKNOWN if service.update_status is None else service.update_status.state


def update_config(service: Service) -> UpdateConfig:
    """Return the settings of the update in progress. Source: defaults of swarmkit's updater."""
    is_rollback = update_state(service) == UpdateState.ROLLBACK_STARTED
    config = service.spec.rollback if is_rollback else service.spec.update
    return UpdateConfig(parallelism=1) if config is None else config
