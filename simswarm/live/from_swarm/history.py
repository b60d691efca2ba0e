"""Estimate a service's start time from its task history, and detect crash loops.

A task has two timestamps: its creation and its last state change. The interval between them
includes the wait for its predecessor and the restart delay, which are subtracted here. It also
includes the wait for a node and the image pull, which can't be separated.

An agent reports all its tasks again after an election, which overwrites the second timestamp. The
election also updates the node, as does the end of a drain for which a task may have waited. So a
start time is measured only if the task's node hasn't changed since the task was created.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import median_low
from typing import NamedTuple

from simswarm.live.task_errors import is_missing_image_error
from simswarm.printable import printable
from simswarm.scenario.masking import SecretMasker
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration, Instant, format_duration
from simswarm.swarm.base.words import plural
from simswarm.swarm.manager.controlapi.validation import is_job_spec
from simswarm.swarm.manager.orchestrator.tasks import restart_delay
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import RestartCondition, RestartPolicy, ServiceSpec
from simswarm.swarm.model.versions import Rules
from simswarm.worlds.sim.machine.health import predict_first_health_result
from simswarm.worlds.sim.machine.images import CREATE_TIME

LONGEST_START: Duration = 15 * MINUTE
"""The longest plausible task start time; longer measurements are treated as outliers."""
_NODE_UPDATE_MARGIN: Duration = 5 * SECOND
"""The time after a task's creation in which the task itself may cause an update of its node.

A node is updated when it gets its first task on a network.
"""
SHORT_JOB: Duration = MINUTE
"""The maximum duration of a job that a run waits for before starting its timeline."""
_START: Duration = 500 * MILLISECOND
"""The assumed container start time, used when only a total that includes it is known."""
_ENDED = (TaskState.COMPLETE, TaskState.FAILED, TaskState.REJECTED)


class Measurement(NamedTuple):
    """The timing and failure behavior of a service, as measured from its task history."""

    keys: JsonObject
    """The settings to write for this service in the scenario's `copy.services` section."""
    comment: str
    failure: str = ""
    """A description of how every task fails; empty if the tasks keep running or succeed."""
    is_image_missing: bool = False
    ends_soon: bool = False
    """True if the service's tasks complete successfully within `SHORT_JOB` and aren't restarted."""

    @property
    def has_run_once(self) -> bool:
        """True if a service that isn't a job has exited with code 0, and wasn't restarted."""
        return "exit" in self.keys and not self.failure


def measure_service(
    spec: ServiceSpec,
    tasks: Sequence[Task],
    *,
    now: Instant,
    node_updates: Mapping[str, Instant],
    rules: Rules,
    masker: SecretMasker,
) -> Measurement:
    """Estimate a service's timing and failure behavior from its task history.

    `spec` is the service's spec in the real swarm, and `now` is the manager's current time.
    `node_updates` has the time of each node's last update, by node id.
    `masker` removes the swarm's secrets from the task errors that the result quotes.
    """
    times = _measure_times_to_last_state(tasks)
    current = [task for task in tasks if task.spec.container == spec.task.container]
    ended = [task for task in current if task.status.state in _ENDED]
    if is_job_spec(spec) and (done := [t for t in ended if t.status.state is TaskState.COMPLETE]):
        lifetimes = [times[task.id] for task in done]
        comment = f"measured: {_format_time_range(lifetimes)} to complete"
        return Measurement(
            {"job": _format_lifetime(lifetimes)}, comment, ends_soon=max(lifetimes) <= SHORT_JOB
        )
    lifetimes = [times[task.id] for task in ended]
    if ended and _is_always_short_lived(current, ended, max(lifetimes), now):
        return _measure_termination(
            spec, max(ended, key=lambda task: task.meta.created_at), lifetimes, masker
        )
    running = list(filter(is_running, tasks))
    starts = [
        times[task.id]
        for task in running
        if node_updates.get(task.node_id, now) <= task.meta.created_at + _NODE_UPDATE_MARGIN
    ]
    if usable := [time for time in starts if time <= LONGEST_START]:
        return _measure_startup(spec, usable, rules)
    if starts:
        reason = "its tasks seem to have waited for a node"
    elif running:
        reason = "its nodes have changed after its tasks were created"
    else:
        reason = "no task runs"
    return Measurement({}, f"not measured, since {reason}: its times are assumptions")


def is_running(task: Task) -> bool:
    """Return True if a task is running and has not been told to stop."""
    return task.status.state is TaskState.RUNNING and task.desired_state <= TaskState.RUNNING


def _measure_times_to_last_state(tasks: Sequence[Task]) -> dict[str, Duration]:
    """Return, by task id, the time from each task's earliest possible start to its last state."""
    times = {}
    latest = dict[tuple[int, str], Task]()
    for task in sorted(tasks, key=lambda task: task.meta.created_at):
        slot = task.slot, "" if task.slot else task.node_id
        began = task.meta.created_at
        end = task.status.timestamp
        before = latest.get(slot)
        if before is not None:
            has_stopped = before.status.state > TaskState.RUNNING and before.status.timestamp < end
            was_moved = has_stopped and before.status.state is TaskState.SHUTDOWN
            is_restart = before.spec == task.spec and before.job_iteration == task.job_iteration
            if is_restart and not was_moved and began + restart_delay(before) < end:
                began += restart_delay(before)
            if has_stopped:
                began = max(began, before.status.timestamp)
        times[task.id] = max(0, end - began)
        latest[slot] = task
    return times


def _is_always_short_lived(
    tasks: Sequence[Task], ended: Sequence[Task], longest: Duration, now: Instant
) -> bool:
    """Return True if a service's tasks consistently exit soon after they start."""
    ages = [now - task.status.timestamp for task in tasks if is_running(task)]
    if ages and (max(ages) > longest + SECOND or not all(map(_has_exited, ended))):
        return False
    is_replaced = any(task.desired_state <= TaskState.RUNNING for task in tasks)
    return longest <= LONGEST_START and (len(ended) > 1 or not is_replaced)


def _has_exited(task: Task) -> bool:
    error = task.status.error
    is_failed = task.status.state is TaskState.FAILED and "non-zero exit" in error
    return task.status.state is TaskState.COMPLETE or (is_failed and "unhealthy" not in error)


def _measure_termination(
    spec: ServiceSpec, last: Task, lifetimes: Sequence[Duration], masker: SecretMasker
) -> Measurement:
    """Describe a service whose tasks all terminate in the same way as its last task."""
    error = last.status.error
    quoted = printable(" ".join(masker.mask(error).split()))[:200]
    failure = f"fails at every start ({quoted})"
    comment = f"measured: {plural(len(lifetimes), 'task')} ended, the last with: {quoted}"
    if _has_exited(last):
        code = (last.status.container and last.status.container.exit_code) or 0
        keys = {"exit": {"after": _format_lifetime(lifetimes), "code": code % 256}}
        comment = f"measured: {_format_time_range(lifetimes)} to exit, the last with code {code}"
        if (spec.task.restart or RestartPolicy()).condition is RestartCondition.ANY or code:
            return Measurement(keys, comment, f"exits with code {code} after every start")
        return Measurement(keys, comment, ends_soon=max(lifetimes) <= SHORT_JOB)
    if "unhealthy" in error:
        return Measurement({"healthy": "never"}, comment, failure)
    step = "create" if last.status.state is TaskState.REJECTED else "start"
    return Measurement({step: "fail"}, comment, failure, is_missing_image_error(error))


def _measure_startup(spec: ServiceSpec, times: Sequence[Duration], rules: Rules) -> Measurement:
    """Split a service's typical startup time into container start time and health check time."""
    total = max(0, median_low(times) - CREATE_TIME)
    health = spec.task.container.health
    comment = f"measured: {_format_time_range(times)} to run, including any image pull"
    if health is None or health.is_off:
        return Measurement({"start": _format_rounded_duration(total)}, comment)
    # Find the last probe within that time; the program got ready between it and the one before.
    before = 0
    passed = predict_first_health_result(health, 0, rules)[0]
    while True:
        later, is_healthy = predict_first_health_result(health, passed + 1, rules)
        if not is_healthy or later > total - _START / 5:
            break
        before = passed
        passed = later
    keys = {
        "start": _format_rounded_duration(max(0, total - passed)),
        "listen": _format_rounded_duration((before + passed) // 2),
    }
    return Measurement(
        keys, f"{comment}; assumed: it listens half an interval before it is healthy"
    )


def _format_lifetime(times: Sequence[Duration]) -> str:
    return _format_rounded_duration(max(0, median_low(times) - CREATE_TIME - _START))


def _format_time_range(times: Sequence[Duration]) -> str:
    span = " to ".join(dict.fromkeys(map(_format_rounded_duration, (min(times), max(times)))))
    return f"{plural(len(times), 'task')} took {span}"


def _format_rounded_duration(time: Duration) -> str:
    if time < 10 * SECOND:
        return f"{round(time / SECOND, 1):g}s"
    return format_duration(round(time / SECOND) * SECOND)
