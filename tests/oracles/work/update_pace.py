"""Checks that updates and rollbacks progress as fast as their configuration specifies.

    a slot waits, and fewer than `parallelism` are updating      the next slot is started
    more tasks have failed than `max_failure_ratio` allows       the update pauses or rolls back
    the last slot is done, and the monitoring period has passed  the update completes

An update is tracked only while the swarm is quiescent and nothing else changes its slots. Updates
that are too fast are detected in `check/swarm/updates.py`.

Source: swarmkit manager/orchestrator/update/updater.go (Run, worker).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from simswarm.check.swarm.committed_history import SlotKey, get_slot_key, is_desired
from simswarm.check.swarm.deadlines import NEVER
from simswarm.check.swarm.placement import find_unmet_constraint
from simswarm.check.swarm.replacement import is_updating
from simswarm.check.swarm.replicas import has_unconditional_restart_policy
from simswarm.check.swarm.updates import DEFAULT_MONITOR, get_update_config, get_update_state
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import Availability, FailureAction, UpdateConfig
from simswarm.swarm.store import Change, Updated
from tests.oracles.base import RunContext
from tests.oracles.work.timed import REACTION_TIME, TimedCheck


@dataclass(slots=True)
class _NewTask:
    """Timestamps of a task that an update created; `NEVER` for events that have not happened."""

    started: Instant = NEVER
    """The time at which the task's desired state became running."""
    reached: Instant = NEVER
    """The time at which the task first ran, or terminated without running."""
    ended: Instant = NEVER
    is_counted_immediately: bool = False
    """True if the updater counts this task's failure at once, because slots remain to be updated.

    Otherwise, Swarm counts the failure only after the last slot.
    """


@dataclass(slots=True)
class _UpdateProgress:
    """The progress of an update or rollback that the check is tracking."""

    service: Service
    config: UpdateConfig
    since: Instant
    waiting: dict[SlotKey, str]
    """Slot → the id of its old task, for the slots that the update has not started yet."""
    slots: int
    new: dict[str, _NewTask] = field(default_factory=dict)

    @property
    def parallelism(self) -> int:
        return min(self.config.parallelism or self.slots, self.slots)

    @property
    def monitor(self) -> Duration:
        return DEFAULT_MONITOR if self.config.monitor is None else self.config.monitor

    @property
    def final_monitoring_period(self) -> Duration:
        """The time for which Swarm monitors tasks for failures after updating the last slot."""
        return self.monitor if self.config.delay < self.monitor else self.config.delay + SECOND

    def compute_slot_completion_time(self, task: _NewTask) -> Instant:
        """Return the time at which a new task's slot is updated, including the update delay."""
        return max(task.started, task.reached) + self.config.delay

    def count_updating_slots(self, at: Instant) -> int:
        return sum(self.compute_slot_completion_time(task) > at for task in self.new.values())

    def compute_completion_time(self) -> Instant:
        return (
            NEVER
            if self.waiting
            else max(map(self.compute_slot_completion_time, self.new.values()))
        )

    def count_failures(self, at: Instant) -> int:
        """Return the number of failures that Swarm must have counted by the time `at`."""
        count, all_done = 0, self.compute_completion_time()
        for task in self.new.values():
            counted_at, period = max(task.ended, all_done), self.final_monitoring_period
            if task.is_counted_immediately:
                counted_at, period = task.ended, self.monitor
            is_early = counted_at - task.reached < period - REACTION_TIME
            never_ran = task.is_counted_immediately and task.ended == task.reached
            # A failure just before the monitoring period ends may or may not be counted.
            is_noticed = counted_at <= min(
                at, all_done + self.final_monitoring_period - REACTION_TIME
            )
            if is_noticed and (is_early or never_ran):
                count += 1
        return count

    def has_failed(self, at: Instant) -> bool:
        stops_on_failure = self.config.failure_action != FailureAction.CONTINUE
        # Swarm compares the ratios in single precision
        return (
            stops_on_failure
            and self.count_failures(at) / self.slots > self.config.max_failure_ratio + 1e-6
        )


class UpdatesKeepTheirPace(TimedCheck):
    """Checks that an update uses its full parallelism and waits no longer than configured.

    The update must also stop as soon as too many tasks have failed.
    """

    rule = "updates keep their pace"

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._updates: dict[str, _UpdateProgress] = {}

    def on_committed(self, changes: Sequence[Change]) -> None:
        if self._updates:
            for task, old, is_deleted in self.history.task_changes:
                update = self._updates.get(task.service_id)
                if update is not None and not self._track_task(update, task, old, is_deleted):
                    del self._updates[task.service_id]
        for change in self.history.other_changes:
            if isinstance(change.object, Service):
                old_service = change.old if isinstance(change, Updated) else None
                assert old_service is None or isinstance(old_service, Service)
                self._on_service(change.object, old_service)

    def _on_service(self, service: Service, old: Service | None) -> None:
        is_same_spec = old is not None and old.spec_version == service.spec_version
        if old is not None and is_same_spec and get_update_state(old) == get_update_state(service):
            return
        ended = self._updates.pop(service.id, None)
        if (
            ended is not None
            and is_same_spec
            and get_update_state(service) == UpdateState.COMPLETED
        ):
            self._check_failures(ended, self.clock())
        if old is None or not is_updating(service) or service.job is not None:
            return
        is_rollback = get_update_state(service) == UpdateState.ROLLBACK_STARTED
        if is_rollback and old.spec == service.spec:
            return  # the update in progress continues
        config = get_update_config(service)
        if config.failure_action == FailureAction.ROLLBACK and not (
            is_rollback or service.previous_spec
        ):
            return
        if waiting := self._find_outdated_slots(service):
            self._updates[service.id] = _UpdateProgress(
                service, config, self.clock(), waiting, len(waiting)
            )
            self.reset_deadline(service.id, REACTION_TIME)

    def _find_outdated_slots(self, service: Service) -> dict[SlotKey, str]:
        """Return the slots that an update must change, or an empty dict if that is uncertain."""
        history, wanted = self.history, service.spec.task
        live: dict[SlotKey, Task] = {}
        for task in filter(is_desired, history.get_service_tasks(service.id)):
            if live.setdefault(get_slot_key(task), task) is not task:
                return {}
        for task in history.get_service_tasks(service.id):
            if get_slot_key(task) not in live and not has_unconditional_restart_policy(task.spec):
                return {}  # an ended task may keep its slot
        outdated = {}
        for slot, task in live.items():
            is_current = (task.spec, task.endpoint_spec) == (wanted, service.spec.endpoint)
            if is_current or task.spec_version == service.spec_version:
                continue
            is_placement_only = replace(task.spec, placement=wanted.placement) == wanted
            if (is_placement_only and task.spec != wanted) or not self._is_replaced_only_by_update(
                task, service
            ):
                return {}
            outdated[slot] = task.id
        return outdated

    def _is_replaced_only_by_update(self, task: Task, service: Service) -> bool:
        """Return True if only the update has a reason to replace a task."""
        history, node = self.history, self.history.nodes.get(task.node_id)
        if task.status.state > TaskState.RUNNING:
            return False
        if (
            node is None
            or not history.is_stably_available(node.id)
            or not history.has_node_stayed_available(task)
        ):
            return not task.node_id
        return task.slot > 0 or (
            node.spec.availability == Availability.ACTIVE
            and find_unmet_constraint(service.spec.task.placement.constraints, node) is None
        )

    def _track_task(
        self, update: _UpdateProgress, task: Task, old: Task | None, is_deleted: bool
    ) -> bool:
        """Record a task change. Return False if the update can no longer be tracked reliably."""
        slot, now = get_slot_key(task), self.clock()
        if old is None and not is_deleted:
            if task.spec_version != update.service.spec_version:
                return False
            if slot not in update.waiting:
                return True
            replaced = self.history.tasks.get(update.waiting.pop(slot))
            update.new[task.id] = _NewTask()
            is_by_update = replaced is not None and self._is_replaced_only_by_update(
                replaced, update.service
            )
            return is_by_update and task.desired_state == TaskState.READY
        if update.waiting.get(slot) == task.id:
            is_replaced = any(get_slot_key(new) == slot for new in self.history.created)
            return is_replaced or (is_desired(task) and not is_deleted)
        new = update.new.get(task.id)
        if new is None:
            return True
        state = task.status.state
        if is_deleted or not is_desired(task):
            return update.compute_slot_completion_time(new) < NEVER
        if state > TaskState.RUNNING and new.ended == NEVER:
            is_full = update.count_updating_slots(now) == update.parallelism
            new.ended, new.is_counted_immediately = now, is_full and bool(update.waiting)
        if state >= TaskState.RUNNING:
            new.reached = min(new.reached, now)
        if task.desired_state >= TaskState.RUNNING:
            new.started = min(new.started, now)
        return True

    def on_deadline(self, key: str) -> None:
        """Check the progress that the update of service `key` should have made by now."""
        update = self._updates.get(key)
        if update is None or self.quiescent_since() >= update.since:
            self._updates.pop(key, None)
            return
        self.checked += 1
        at, name = self.clock() - REACTION_TIME, update.service.spec.name
        if update.waiting and (busy := update.count_updating_slots(at)) < update.parallelism:
            message = f"is updating only {busy} slots while {len(update.waiting)} are waiting"
            self.fail(f"update of {name} {message} (parallelism {update.parallelism})")
        elif at > update.compute_completion_time() + update.final_monitoring_period:
            message = (
                f"isn't complete after {update.final_monitoring_period / SECOND:g} s of monitoring"
            )
            self.fail(f"update of {name} {message}")
        elif self._check_failures(update, at):
            self.reset_deadline(key, REACTION_TIME // 2)

    def _check_failures(self, update: _UpdateProgress, at: Instant) -> bool:
        """Fail if an update has ignored its failure threshold; return True if it may continue."""
        if self.quiescent_since() >= update.since or not update.has_failed(at):
            return True
        message = f"continues after {update.count_failures(at)} failures in {update.slots} slots"
        ratio = f"max_failure_ratio {update.config.max_failure_ratio:g}"
        self.fail(f"update of {update.service.spec.name} {message} ({ratio})")
        return False
