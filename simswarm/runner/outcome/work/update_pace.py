"""Checks that updates and rollbacks are no slower than their settings say.

    a slot waits, and fewer than `parallelism` are under update    the next one is begun
    more tasks have failed than `max_failure_ratio` allows         the update pauses or rolls back
    the last slot is done, and the monitoring period is over       the update is complete

An update is followed only while the swarm is calm and nothing but the update changes its slots.

Source: swarmkit manager/orchestrator/update/updater.go (Run, worker).
Not here: updates that are too fast (`check/swarm/updates.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from simswarm.check.swarm.committed_history import SlotKey, is_desired, slot_of
from simswarm.check.swarm.deadlines import NEVER
from simswarm.check.swarm.placement import first_unmet
from simswarm.check.swarm.replacement import is_updating
from simswarm.check.swarm.replicas import always_restarts
from simswarm.check.swarm.updates import DEFAULT_MONITOR, update_config, update_state
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.work.timed import REACTION, TimedCheck
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import Availability, FailureAction, UpdateConfig
from simswarm.swarm.store import Change, Updated


@dataclass(slots=True)
class _NewTask:
    """The times of a task that the update has created; `NEVER` for what is yet to come."""

    started: Instant = NEVER
    """It was told to run."""
    reached: Instant = NEVER
    """It ran, or ended before that."""
    ended: Instant = NEVER
    is_judged_at_once: bool = False
    """True if slots were waiting when it ended. Later failures are judged after the last slot."""


@dataclass(slots=True)
class _Update:
    """An update or rollback that is followed."""

    service: Service
    config: UpdateConfig
    since: Instant
    waiting: dict[SlotKey, str]
    """The slots that it hasn't begun, with their old tasks."""
    slots: int
    new: dict[str, _NewTask] = field(default_factory=dict)

    @property
    def parallelism(self) -> int:
        return min(self.config.parallelism or self.slots, self.slots)

    @property
    def monitor(self) -> Duration:
        return DEFAULT_MONITOR if self.config.monitor is None else self.config.monitor

    @property
    def last_monitor(self) -> Duration:
        """The monitoring period after the last slot, which outlasts the delay."""
        return self.monitor if self.config.delay < self.monitor else self.config.delay + SECOND

    def done_at(self, task: _NewTask) -> Instant:
        """Return the time at which a task's slot no longer counts as under update."""
        return max(task.started, task.reached) + self.config.delay

    def under_update(self, at: Instant) -> int:
        return sum(self.done_at(task) > at for task in self.new.values())

    def all_done_at(self) -> Instant:
        return NEVER if self.waiting else max(map(self.done_at, self.new.values()))

    def failures(self, at: Instant) -> int:
        """Count the failures that Swarm has surely counted by this time."""
        count, all_done = 0, self.all_done_at()
        for task in self.new.values():
            judged, period = max(task.ended, all_done), self.last_monitor
            if task.is_judged_at_once:
                judged, period = task.ended, self.monitor
            is_early = judged - task.reached < period - REACTION
            never_ran = task.is_judged_at_once and task.ended == task.reached
            count += judged <= min(at, all_done + self.last_monitor - REACTION) and (
                is_early or never_ran
            )
        return count

    def has_failed(self, at: Instant) -> bool:
        is_watched = self.config.failure_action != FailureAction.CONTINUE
        # Swarm compares the ratios in single precision
        return is_watched and self.failures(at) / self.slots > self.config.max_failure_ratio + 1e-6


class UpdatesKeepTheirPace(TimedCheck):
    """An update uses its parallelism, waits no longer than its delay and its monitoring period, and
    stops as soon as too many tasks have failed."""

    rule = "updates keep their pace"

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._updates: dict[str, _Update] = {}

    def on_committed(self, changes: Sequence[Change]) -> None:
        if self._updates:
            for task, old, is_deleted in self.history.task_changes:
                update = self._updates.get(task.service_id)
                if update is not None and not self._follow(update, task, old, is_deleted):
                    del self._updates[task.service_id]
        for change in self.history.other_changes:
            if isinstance(change.object, Service):
                old_service = change.old if isinstance(change, Updated) else None
                assert old_service is None or isinstance(old_service, Service)
                self._on_service(change.object, old_service)

    def _on_service(self, service: Service, old: Service | None) -> None:
        is_same_spec = old is not None and old.spec_version == service.spec_version
        if old is not None and is_same_spec and update_state(old) == update_state(service):
            return
        ended = self._updates.pop(service.id, None)
        if ended is not None and is_same_spec and update_state(service) == UpdateState.COMPLETED:
            self._check_failures(ended, self.clock())
        if old is None or not is_updating(service) or service.job is not None:
            return
        is_rollback = update_state(service) == UpdateState.ROLLBACK_STARTED
        if is_rollback and old.spec == service.spec:
            return  # the update that was under way goes on
        config = update_config(service)
        if config.failure_action == FailureAction.ROLLBACK and not (
            is_rollback or service.previous_spec
        ):
            return
        if waiting := self._outdated_slots(service):
            self._updates[service.id] = _Update(
                service, config, self.clock(), waiting, len(waiting)
            )
            self.look_again(service.id, REACTION)

    def _outdated_slots(self, service: Service) -> dict[SlotKey, str]:
        """Return the slots that an update has to change; none if that isn't certain."""
        history, wanted = self.history, service.spec.task
        live: dict[SlotKey, Task] = {}
        for task in filter(is_desired, history.tasks_of(service.id)):
            if live.setdefault(slot_of(task), task) is not task:
                return {}
        for task in history.tasks_of(service.id):
            if slot_of(task) not in live and not always_restarts(task.spec):
                return {}  # an ended task may keep its slot
        outdated = {}
        for slot, task in live.items():
            is_current = (task.spec, task.endpoint_spec) == (wanted, service.spec.endpoint)
            if is_current or task.spec_version == service.spec_version:
                continue
            is_placement_only = replace(task.spec, placement=wanted.placement) == wanted
            if (is_placement_only and task.spec != wanted) or not self._stays(task, service):
                return {}
            outdated[slot] = task.id
        return outdated

    def _stays(self, task: Task, service: Service) -> bool:
        """Return True if only the update has a reason to replace a task."""
        history, node = self.history, self.history.nodes.get(task.node_id)
        if task.status.state > TaskState.RUNNING:
            return False
        if node is None or not history.was_up_for_a_while(node.id) or not history.has_stayed(task):
            return not task.node_id
        return task.slot > 0 or (
            node.spec.availability == Availability.ACTIVE
            and first_unmet(service.spec.task.placement.constraints, node) is None
        )

    def _follow(self, update: _Update, task: Task, old: Task | None, is_deleted: bool) -> bool:
        """Note the change of a task. Return False if the update can't be followed any more."""
        slot, now = slot_of(task), self.clock()
        if old is None and not is_deleted:
            if task.spec_version != update.service.spec_version:
                return False
            if slot not in update.waiting:
                return True
            replaced = self.history.tasks.get(update.waiting.pop(slot))
            update.new[task.id] = _NewTask()
            is_by_update = replaced is not None and self._stays(replaced, update.service)
            return is_by_update and task.desired_state == TaskState.READY
        if update.waiting.get(slot) == task.id:
            is_replaced = any(slot_of(new) == slot for new in self.history.created)
            return is_replaced or (is_desired(task) and not is_deleted)
        new = update.new.get(task.id)
        if new is None:
            return True
        state = task.status.state
        if is_deleted or not is_desired(task):
            return update.done_at(new) < NEVER
        if state > TaskState.RUNNING and new.ended == NEVER:
            is_full = update.under_update(now) == update.parallelism
            new.ended, new.is_judged_at_once = now, is_full and bool(update.waiting)
        if state >= TaskState.RUNNING:
            new.reached = min(new.reached, now)
        if task.desired_state >= TaskState.RUNNING:
            new.started = min(new.started, now)
        return True

    def on_deadline(self, key: str) -> None:
        """Check what an update should have done a moment ago."""
        update = self._updates.get(key)
        if update is None or self.calm_since() >= update.since:
            self._updates.pop(key, None)
            return
        self.checked += 1
        at, name = self.clock() - REACTION, update.service.spec.name
        if update.waiting and (busy := update.under_update(at)) < update.parallelism:
            message = f"has {busy} slots under update while {len(update.waiting)} wait"
            self.fail(f"update of {name} {message} (parallelism {update.parallelism})")
        elif at > update.all_done_at() + update.last_monitor:
            message = f"isn't complete after {update.last_monitor / SECOND:g} s of monitoring"
            self.fail(f"update of {name} {message}")
        elif self._check_failures(update, at):
            self.look_again(key, REACTION // 2)

    def _check_failures(self, update: _Update, at: Instant) -> bool:
        """Report an update that should have stopped by this time; True if it may go on."""
        if self.calm_since() >= update.since or not update.has_failed(at):
            return True
        message = f"goes on after {update.failures(at)} failures in {update.slots} slots"
        ratio = f"max_failure_ratio {update.config.max_failure_ratio:g}"
        self.fail(f"update of {update.service.spec.name} {message} ({ratio})")
        return False
