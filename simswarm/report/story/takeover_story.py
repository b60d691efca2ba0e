"""Finds the settings of an update or rollback that a new leader doesn't keep to.

A new leader has only the stored tasks, and none of the timers of its predecessor's updater. Source:
swarmkit manager/orchestrator/update/updater.go (Run), taskinit/init.go (CheckTasks),
global/global.go (reconcileOneNode).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from typing import NamedTuple

from simswarm.docker.units import strip_image_digest
from simswarm.report.facts.history import ContainerSpan
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.manager.orchestrator.updates import DEFAULT_CONFIG
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.image_names import is_same_image
from simswarm.swarm.model.specs import FailureAction, ServiceSpec, UpdateConfig, UpdateOrder


class NewTask(NamedTuple):
    """A task with the current spec, which an earlier leader has created."""

    slot: str
    container: ContainerSpan | None
    awaits_old_task: bool
    """True if the task's start is delayed, and another container of its slot still runs."""

    @property
    def is_starting(self) -> bool:
        """True if the task has no healthy container yet, whatever the managers believe."""
        return self.container is None or not self.container.is_healthy

    def is_younger_than(self, age: Duration, now: Instant) -> bool:
        """Return True if the task has been healthy, but for less than `age`."""
        container = self.container
        if container is None or self.is_starting:
            return False
        return (container.end or now) < container.changed_at + age


class InterruptedUpdate(NamedTuple):
    """The state of an update or rollback when a new leader takes it over."""

    now: Instant
    image: str
    is_global: bool
    is_paused: bool
    is_rollback: bool
    outdated_slots: Set[str]
    new_tasks: Sequence[NewTask]

    def describe_effects(self, versions: Sequence[ServiceSpec]) -> str | None:
        """Describe what the new leader does against the settings, or return None if nothing.

        The trace doesn't say which of the service's `versions` is the current one, so an effect
        must hold for each version with the current image.
        """
        if self.is_paused:
            is_resumed = self.is_global and self.outdated_slots
            return "replaces all outdated tasks at once, despite the pause" if is_resumed else None
        if not self.is_rollback:
            versions = versions[1:] or versions  # An update has replaced the initial spec.
        image = strip_image_digest(self.image)
        configs = [
            (spec.rollback if self.is_rollback else spec.update) or DEFAULT_CONFIG
            for spec in versions
            if is_same_image(strip_image_digest(spec.task.container.image), image)
        ]
        counts = Counter(effect for config in configs for effect in self._list_effects(config))
        return "; it ".join(effect for effect in counts if counts[effect] == len(configs)) or None

    def _list_effects(self, config: UpdateConfig) -> Iterator[str]:
        if self.is_global and self.outdated_slots:
            yield "replaces all outdated tasks at once, regardless of `parallelism` and `order`"
        else:
            yield from self._list_skipped_waits(config)
        monitor = UPDATE_MONITOR if config.monitor is None else config.monitor
        if config.failure_action != FailureAction.CONTINUE and any(
            task.is_starting or task.is_younger_than(monitor, self.now) for task in self.new_tasks
        ):
            rolls_back = config.failure_action == FailureAction.ROLLBACK and not self.is_rollback
            action = "rollback" if rolls_back else "pause"
            yield f"doesn't monitor the tasks created so far, so their failure causes no {action}"

    def _list_skipped_waits(self, config: UpdateConfig) -> Iterator[str]:
        starting = {task.slot for task in self.new_tasks if task.is_starting}
        if config.order == UpdateOrder.START_FIRST:
            if starting & self.outdated_slots:
                yield "stops an old task without waiting for its successor, despite `start-first`"
        else:
            if any(task.awaits_old_task for task in self.new_tasks):
                yield "starts a new task without waiting for the old one, despite `stop-first`"
            unfinished = len(starting | self.outdated_slots)
            if starting and self.outdated_slots and 0 < config.parallelism < unfinished:
                yield "updates more tasks before the previous ones run, despite `parallelism`"
        finished = (task for task in self.new_tasks if task.slot not in self.outdated_slots)
        if any(task.is_younger_than(config.delay, self.now) for task in finished):
            yield "skips the rest of the `delay`"
