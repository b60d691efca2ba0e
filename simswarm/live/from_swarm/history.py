"""Tells from the tasks of a service how long it takes to start, and if it fails at every start.

A task has two times: its creation, and its last change of state. The time between them includes the
wait for its predecessor and the restart delay, which are taken off here, and the wait for a node
and the pull, which can't be.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median_low
from typing import NamedTuple

from simswarm.docker.api.object_json import Json
from simswarm.swarm.base.printable import printable
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration, Instant, format_duration
from simswarm.swarm.base.words import plural
from simswarm.swarm.manager.controlapi.validation import is_job_spec
from simswarm.swarm.manager.orchestrator.tasks import restart_delay
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import RestartCondition, RestartPolicy, ServiceSpec
from simswarm.swarm.model.versions import Rules
from simswarm.worlds.sim.machine.health import first_health_result
from simswarm.worlds.sim.machine.images import CREATE_TIME

LONGEST_START: Duration = 15 * MINUTE
"""A task that took longer has probably waited for a node; one that lived longer had started."""
SHORT_JOB: Duration = MINUTE
"""A run waits for jobs of up to this length before it begins."""
_START: Duration = 500 * MILLISECOND
"""The guess for the start of a container, where only a longer time that includes it is known."""
_ENDED = (TaskState.COMPLETE, TaskState.FAILED, TaskState.REJECTED)


class Measurement(NamedTuple):
    """The behaviour that the tasks of a service have shown."""

    keys: Json
    """Keys of the service's entry under `copy.services`."""
    comment: str
    failure: str = ""
    """The way in which every task ends, for a note; empty if they keep running or should end."""
    is_image_missing: bool = False
    ends_soon: bool = False
    """True if its tasks succeed within `SHORT_JOB`, and aren't restarted."""


def measure(spec: ServiceSpec, tasks: Sequence[Task], now: Instant, rules: Rules) -> Measurement:
    """Measure a service by all its tasks. `spec` is the real one; `now` is the manager's time."""
    times = _times_to_last_state(tasks)
    current = [task for task in tasks if task.spec.container == spec.task.container]
    ended = [task for task in current if task.status.state in _ENDED]
    if is_job_spec(spec) and (done := [t for t in ended if t.status.state is TaskState.COMPLETE]):
        lives = [times[task.id] for task in done]
        comment = f"measured: {_took(lives)} to complete"
        return Measurement({"job": _life(lives)}, comment, ends_soon=max(lives) <= SHORT_JOB)
    lives = [times[task.id] for task in ended]
    if ended and _always_ends(current, ended, max(lives), now):
        return _ending(spec, max(ended, key=lambda task: task.meta.created_at), lives)
    starts = [times[task.id] for task in tasks if is_running(task)]
    if usable := [time for time in starts if time <= LONGEST_START]:
        return _starting(spec, usable, rules)
    reason = "its tasks seem to have waited for a node" if starts else "no task runs"
    return Measurement({}, f"not measured, since {reason}: its times are guesses")


def is_running(task: Task) -> bool:
    """True if a task runs, and should."""
    return task.status.state is TaskState.RUNNING and task.desired_state <= TaskState.RUNNING


def _times_to_last_state(tasks: Sequence[Task]) -> dict[str, Duration]:
    """Return by id the time from when a task was free to start until its last change of state."""
    times, latest = {}, dict[tuple[int, str], Task]()
    for task in sorted(tasks, key=lambda task: task.meta.created_at):
        slot = task.slot, "" if task.slot else task.node_id
        began, end, before = task.meta.created_at, task.status.timestamp, latest.get(slot)
        if before is not None:
            has_stopped = before.status.state > TaskState.RUNNING and before.status.timestamp < end
            was_moved = has_stopped and before.status.state is TaskState.SHUTDOWN
            is_restart = before.spec == task.spec and before.job_iteration == task.job_iteration
            if is_restart and not was_moved and began + restart_delay(before) < end:
                began += restart_delay(before)
            if has_stopped:
                began = max(began, before.status.timestamp)
        times[task.id], latest[slot] = max(0, end - began), task
    return times


def _always_ends(
    tasks: Sequence[Task], ended: Sequence[Task], longest: Duration, now: Instant
) -> bool:
    """True if tasks have ended soon after their start, and none has run for much longer."""
    ages = [now - task.status.timestamp for task in tasks if is_running(task)]
    if ages and (max(ages) > longest + SECOND or not all(map(_has_exited, ended))):
        return False
    is_replaced = any(task.desired_state <= TaskState.RUNNING for task in tasks)
    return longest <= LONGEST_START and (len(ended) > 1 or not is_replaced)


def _has_exited(task: Task) -> bool:
    error = task.status.error
    is_failed = task.status.state is TaskState.FAILED and "non-zero exit" in error
    return task.status.state is TaskState.COMPLETE or (is_failed and "unhealthy" not in error)


def _ending(spec: ServiceSpec, last: Task, lives: Sequence[Duration]) -> Measurement:
    """Describe a service whose tasks all end as the last one did."""
    error = printable(" ".join(last.status.error.split()))[:200]
    failure = f"fails at every start ({error})"
    comment = f"measured: {plural(len(lives), 'task')} ended, the last with: {error}"
    if _has_exited(last):
        code = (last.status.container and last.status.container.exit_code) or 0
        keys = {"exit": {"after": _life(lives), "code": code % 256}}
        comment = f"measured: {_took(lives)} to exit, the last with code {code}"
        if (spec.task.restart or RestartPolicy()).condition is RestartCondition.ANY or code:
            return Measurement(keys, comment, f"exits with code {code} after every start")
        return Measurement(keys, comment, ends_soon=max(lives) <= SHORT_JOB)
    if "unhealthy" in error:
        return Measurement({"healthy": "never"}, comment, failure)
    step = "create" if last.status.state is TaskState.REJECTED else "start"
    return Measurement({step: "fail"}, comment, failure, error.startswith("No such image"))


def _starting(spec: ServiceSpec, times: Sequence[Duration], rules: Rules) -> Measurement:
    """Divide the usual time until a task runs between the start and the health check."""
    total, health = max(0, median_low(times) - CREATE_TIME), spec.task.container.health
    comment = f"measured: {_took(times)} to run, with any pull"
    if health is None or health.is_off:
        return Measurement({"start": _rounded(total)}, comment)
    # Find the last probe within that time; the program got ready between it and the one before.
    before, passed = 0, first_health_result(health, 0, rules)[0]
    while True:
        later, is_healthy = first_health_result(health, passed + 1, rules)
        if not is_healthy or later > total - _START / 5:
            break
        before, passed = passed, later
    keys = {"start": _rounded(max(0, total - passed)), "listen": _rounded((before + passed) // 2)}
    return Measurement(
        keys, f"{comment}; guessed: it listens half an interval before it is healthy"
    )


def _life(times: Sequence[Duration]) -> str:
    return _rounded(max(0, median_low(times) - CREATE_TIME - _START))


def _took(times: Sequence[Duration]) -> str:
    span = " to ".join(dict.fromkeys(map(_rounded, (min(times), max(times)))))
    return f"{plural(len(times), 'task')} took {span}"


def _rounded(time: Duration) -> str:
    if time < 10 * SECOND:
        return f"{round(time / SECOND, 1):g}s"
    return format_duration(round(time / SECOND) * SECOND)
