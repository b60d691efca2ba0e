"""Summarises the trace records about services and secrets in a few story sentences.

Records of one service in quick succession (its tasks are scaled, replaced or started) form a burst,
and a single sentence reports the result of the burst.

The rest of the story is implemented in `story.py`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import takewhile
from typing import TypeAlias

from simswarm.docker.units import strip_image_digest
from simswarm.docker.update_states import is_rollback_overwritten
from simswarm.report.job_runs import JobRuns
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.words import plural

BURST_WINDOW: Duration = 500 * MILLISECOND
"""The time window within which a service's task changes are summarized together."""
SETTLING_TIME: Duration = 100 * MILLISECOND
"""The time for which a service must be unchanged before the story reports that all tasks run.

A task's failure and its replacement are one or two log entries apart, and the state in between
would be misleading.
"""
MIN_BLOCKED_TIME: Duration = 5 * SECOND
"""The time for which a task must be blocked before the story reports the reason."""
MAX_REPORT_DELAY: Duration = SECOND
"""The longest delay between a container's exit and its report that the story doesn't mention."""
MAX_REPEATS = 5
"""The maximum number of similar story lines per service. Further lines are suppressed."""
UNDO_LOG_SIZE = 10_000
"""The number of recent task changes kept for rollback after a forced new cluster."""
SHORT_ID_LENGTH = 12
"""The number of characters of a task's id that `docker service ps` shows."""
ENDED = ("complete", "failed", "rejected")
LIVE = ("new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running")


AddLine: TypeAlias = Callable[[Instant, str], None]
"""A callback that adds a sentence to the story. Calls need not be in chronological order."""


@dataclass(slots=True, eq=False)
class _ServiceState:
    """The task counts and unreported changes that the narrator tracks for one service."""

    name: str
    tasks: dict[str, tuple[str, str]] = field(default_factory=dict)
    """Task → (state, desired state)."""
    wanted: int = 0
    """The number of tasks that should be running and have not terminated."""
    running: int = 0
    """The number of tasks whose state and desired state are both `running`."""
    settled: bool = False
    is_job: bool = False
    job_runs: JobRuns = field(default_factory=JobRuns)
    updating: bool = False
    replicas: int | None = None
    image: str = ""
    scaled_from: int | None = None
    """The replica count before the latest change of the spec, if the change has altered it."""
    is_scaled_during_update: bool = False
    """True if the latest change of the spec has scaled an updating service, and kept its image."""
    burst_at: Instant | None = None
    reported_wanted: int | None = 0
    """The desired task count that was last reported. None suppresses the next report."""
    spec_at: Instant = 0
    """The time at which an operator last changed the service."""
    last_end: Instant = 0
    """The time at which a task last ended."""
    not_restarted: tuple[int, int] | None = None
    """The task counts before and after some tasks terminated without being restarted.

    This is reported when the spec changes or the run ends; until then, they may still be restarted.
    """
    failures: int = 0
    reasons: dict[str, None] = field(default_factory=dict)
    waits: dict[str, tuple[Instant, str]] = field(default_factory=dict)
    """Maps each blocked task that is not yet reported to the time and reason of its blocking."""
    runs: int = 0

    def set_task(self, id: str, state: str, desired: str) -> None:
        """Record a task's state."""
        self.forget(id)
        self.tasks[id] = (state, desired)
        self._update_task_counts(state, desired, 1)

    def set_spec(self, replicas: int | None, image: str) -> None:
        """Record the replica count and the image of a new spec."""
        self.scaled_from = None if replicas in (None, self.replicas) else self.replicas
        is_only_scaled = self.scaled_from is not None and image == self.image
        self.is_scaled_during_update = self.updating and is_only_scaled
        self.replicas, self.image = replicas, image

    def forget(self, id: str) -> None:
        """Remove a task from the counts, if it is known."""
        known = self.tasks.pop(id, None)
        if known is not None:
            self._update_task_counts(*known, -1)

    def _update_task_counts(self, state: str, desired: str, sign: int) -> None:
        if self.is_job:
            self.wanted += sign * (desired in ("ready", "complete") and state in LIVE)
        elif desired in ("ready", "running"):
            # A task that ends during its restart delay is replaced when the delay expires.
            self.wanted += sign * (state in LIVE or desired == "ready")
            self.running += sign * (state == desired == "running")


class ServiceNarrator:
    """Converts changes of services and their tasks to story sentences."""

    def __init__(self, add_line: AddLine) -> None:
        self._add_line = add_line
        self._task_records: dict[str, TraceRecord] = {}
        """Task id → its latest `task.state` record, in the order of the tasks' creation."""
        self._blamed_at: dict[str, Instant] = {}
        """Task → the time at which the status of an update first named it as the cause."""
        self._tasks_by_node: dict[str, dict[str, None]] = {}
        """Node name → the ids of the tasks that should run on that node."""
        self._old_tasks_by_node: dict[str, dict[str, None]] = {}
        """The same for the previous node object of each machine that has joined again."""
        self._services: dict[str, _ServiceState] = {}
        self._waiting: dict[str, None] = {}
        """Services with blocked tasks whose reasons have not been reported yet."""
        self._open: dict[str, None] = {}
        """Services with a burst in progress."""
        self._changed: dict[str, Instant] = {}
        """Services to check when all records of this change have been read."""
        self._undo: deque[tuple[int, str, str, tuple[str, str] | None]] = deque(
            maxlen=UNDO_LOG_SIZE
        )
        """The undo log: Raft index, service, task, and the task's previous state."""
        self._healthy: dict[str, None] = {}
        """Tasks whose containers have passed their health checks."""
        self._unhealthy: dict[str, str] = {}
        """Task whose container failed its health check → a description of the failure."""
        self._needs: dict[str, TraceRecord] = {}
        """Task → the latest record about a dependency that the task could not reach."""
        self._overloads: dict[str, TraceRecord] = {}
        """Task → the latest record about a health check that timed out in the task's queue."""
        self._containers: dict[str, dict[str, None]] = {}
        """Node name → the ids of the tasks whose containers run there, according to the engine."""
        self._stopped: dict[str, tuple[Instant, str]] = {}
        """Task → the time and node at which its container stopped, whatever the managers see."""
        self._up = False
        self.is_brief = False
        """True while tasks are expected to move; only an operator's scaling is reported then."""

    def reset_baseline(self) -> None:
        """Use the current state as the baseline: only later changes are reported."""
        self._up = True
        for service in self._services.values():
            service.reported_wanted = service.wanted
            service.settled = service.running == service.wanted
            service.failures = service.runs = 0
            service.burst_at = service.not_restarted = None
            service.reasons.clear()
            service.waits.clear()
        self._open.clear()
        self._changed.clear()

    def roll_back(self, last_index: int) -> None:
        """Undo the task changes after Raft index `last_index`, which a forced new cluster lost."""
        while self._undo and self._undo[-1][0] > last_index:
            _, name, task, before = self._undo.pop()
            service = self._get_service_state(name)
            if before is None:
                service.forget(task)
            else:
                service.set_task(task, *before)
            service.reported_wanted = service.wanted
            service.settled = service.running == service.wanted
            self._open.pop(name, None)
            self._changed.pop(name, None)

    def report_due_changes(self, now: Instant) -> None:
        """Add the overdue story lines: finished bursts of task changes, and long-blocked tasks."""
        for name in list(self._waiting):
            self._report_blocked_tasks(self._services[name], now - MIN_BLOCKED_TIME)
        for name, t in list(self._changed.items()):
            if now - t > SETTLING_TIME:
                del self._changed[name]
                self._report_convergence(self._services[name], t)
        for name in list(self._open):
            service = self._services[name]
            assert service.burst_at is not None
            if now - service.burst_at > BURST_WINDOW:
                self._end_task_change_burst(service)

    def close(self) -> None:
        """Report all pending changes at the end of the run."""
        for name in list(self._waiting):
            self._report_blocked_tasks(self._services[name], None)
        for name, t in self._changed.items():
            self._report_convergence(self._services[name], t)
        for name in list(self._open):
            self._end_task_change_burst(self._services[name])
        for service in self._services.values():
            self._report_tasks_not_restarted(service)

    def _report_tasks_not_restarted(self, service: _ServiceState) -> None:
        if service.not_restarted is None:
            return
        (before, left), service.not_restarted = service.not_restarted, None
        ended = "the exited tasks are" if before - left > 1 else "the exited task is"
        self._add_line(
            service.last_end,
            f"{service.name} {before} -> {_format_task_count(left)}: {ended} not restarted",
        )

    def count_tasks_on_node(self, node: str, *, is_old: bool = False) -> int:
        """Return the number of tasks that should be on a node, or on its previous node object."""
        tasks = self._old_tasks_by_node if is_old else self._tasks_by_node
        return len(tasks.get(node, {}))

    def on_node_replaced(self, node: str) -> None:
        """Record that a machine has a new node object. Its tasks stay with the old one."""
        self._old_tasks_by_node[node] = self._tasks_by_node.pop(node, {})

    def on_task(self, record: TraceRecord) -> None:
        """Process a change of a task's state or desired state."""
        service = self._get_service_state(str(record.get("service", "")))
        service.burst_at = record.t if service.burst_at is None else service.burst_at
        self._open[service.name] = None
        state, desired = str(record.get("to")), str(record.get("desired"))
        id = str(record.get("task"))
        self._save_task_state_for_undo(service, record, id)
        previous_state, previous_desired = service.tasks.get(id, ("", desired))
        # A blocked task stays blocked when its desired state advances from `ready` to `running`.
        if state != previous_state or desired in ("shutdown", "remove"):
            service.waits.pop(id, None)
        service.set_task(id, state, desired)
        if service.is_job and service.job_runs.on_task(record):
            self._report_job_rerun(service, record.t, "is updated without changes")
        self._task_records[id] = record
        node = str(record.get("assigned"))
        node_tasks = self._old_tasks_by_node.get(node, {})
        if id not in node_tasks:
            node_tasks = self._tasks_by_node.setdefault(node, {})
        if state in LIVE and desired in ("ready", "running", "complete"):
            node_tasks[id] = None
        else:
            node_tasks.pop(id, None)
        if state != record.get("from") and state in ENDED:
            service.last_end = record.t
            if state != "complete" or not service.is_job:
                # Docker is polled, so one record may show a task's end and Swarm's reaction to it.
                was_replaced = previous_desired in ("shutdown", "remove")
                self._report_task_exit(service, record, was_replaced=was_replaced)
        self._changed[service.name] = record.t

    def track_containers(self, record: TraceRecord) -> None:
        """Track which containers really run. Records of other subjects are ignored."""
        if record.kind == "process.crash" and record.get("containers") is None:
            for task in self._containers.pop(record.node, {}):
                self._stopped[task] = record.t, record.node
        elif record.kind == "engine.container":
            task, running = str(record.get("task")), self._containers.setdefault(record.node, {})
            if record.get("action") == "start":
                running[task] = None
            elif record.get("action") == "die":
                running.pop(task, None)
                self._stopped.setdefault(task, (record.t, record.node))

    def on_health(self, record: TraceRecord) -> None:
        """Record a health check result, so that the container's later exit can be explained."""
        id = str(record.get("task"))
        if record.get("healthy"):
            self._healthy[id] = None
            self._unhealthy.pop(id, None)
            return
        state, _ = self._get_service_state(str(record.get("service", ""))).tasks.get(id, ("", ""))
        if id in self._healthy or state == "running":
            description = (
                f"turns unhealthy on {record.node}: it fails its health check and is stopped"
            )
        else:
            description = (
                f"is unhealthy on {record.node}: it never passed a health check and is stopped"
            )
        need = self._needs.get(id)
        if need is not None and record.t - need.t <= BURST_WINDOW:
            description += f"; {_describe_dependency(need)}"
        overload = self._overloads.pop(id, None)
        if overload is not None and record.t - overload.t <= BURST_WINDOW:
            description += f"; {describe_overload(overload)}"
        self._unhealthy[id] = description

    def on_overload(self, record: TraceRecord) -> None:
        """Record that a health check has timed out in a container's queue."""
        self._overloads[str(record.get("task"))] = record

    def on_unreachable_dependency(self, record: TraceRecord) -> None:
        """Record the unreachable dependency that made a container exit or fail a health check."""
        self._needs[str(record.get("task"))] = record

    def on_removed(self, record: TraceRecord) -> None:
        """Process the deletion of a task."""
        service, id = (
            self._get_service_state(str(record.get("service", ""))),
            str(record.get("task")),
        )
        self._save_task_state_for_undo(service, record, id)
        service.waits.pop(id, None)
        service.forget(id)
        for known in (self._healthy, self._unhealthy, self._needs, self._overloads):
            known.pop(id, None)

    def on_message(self, record: TraceRecord) -> None:
        """Record why a task is blocked, to be reported if the condition persists."""
        error = str(record.get("error") or "")
        service = self._get_service_state(str(record.get("service", "")))
        if error:
            service.waits[str(record.get("task"))] = record.t, error
            self._waiting[service.name] = None

    def _report_blocked_tasks(self, service: _ServiceState, limit: Instant | None) -> None:
        """Add a story line with the reason why a service's tasks cannot start.

        Only tasks that have been blocked since the time `limit` are reported, or all blocked tasks
        if `limit` is None.
        """
        for task, (t, error) in list(service.waits.items()):
            if limit is not None and t > limit:
                continue
            del service.waits[task]
            if error not in service.reasons and len(service.reasons) < MAX_REPEATS:
                service.reasons[error] = None
                self._add_line(t, f"{service.name} has waiting tasks: {error}")
        if not service.waits:
            self._waiting.pop(service.name, None)

    def on_spec(self, record: TraceRecord) -> None:
        """Report that a service was created, changed or removed."""
        service = self._get_service_state(str(record.get("service", "")))
        action = record.get("action")
        self._report_tasks_not_restarted(service)
        service.spec_at = record.t
        service.set_spec(record.get("replicas"), str(record.get("image")))
        if action in ("create", "update") and str(record.get("mode")).endswith("-job"):
            service.is_job, service.settled = True, False
            service.job_runs.begin_run(record)
            if action == "update":
                self._report_job_rerun(service, record.t, "is updated")
        if action == "create" and self._up:
            replicas = record.get("replicas")
            amount = "one task" if replicas is None else _format_task_count(int(replicas))
            if service.is_job:
                amount += " to complete"
            image = strip_image_digest(str(record.get("image")))
            tasks = f"{amount} of {image}{' per node' if replicas is None else ''}"
            self._add_line(record.t, f"{service.name} is deployed: {tasks}")
            service.reported_wanted = None if replicas is None else int(replicas)
        elif action == "remove":
            self._add_line(record.t, f"{service.name} is removed")
            self._services.pop(service.name, None)
            self._open.pop(service.name, None)
            self._changed.pop(service.name, None)
            self._waiting.pop(service.name, None)

    def on_update(self, record: TraceRecord) -> None:
        """Report that an update started, paused, ended or is rolled back."""
        service = self._get_service_state(str(record.get("service", "")))
        state = str(record.get("to") or "")
        message = str(record.get("message") or "")
        why = message
        for word in message.split(" "):
            if word in self._task_records:
                self._blamed_at.setdefault(word, record.t)
                why = why.replace(word, self._identify_task(word))
        # Every change of the spec clears the update status, and the updater then sets it again.
        begins = "continues with the new spec" if service.is_scaled_during_update else "begins"
        sentence = {
            "updating": f"update of {service.name} {begins}",
            "paused": f"update of {service.name} is paused: {why}",
            "completed": f"update of {service.name} is complete",
            "rollback_started": f"update of {service.name} is rolled back: {why}",
            "rollback_paused": f"rollback of {service.name} is paused: {why}",
            "rollback_completed": f"rollback of {service.name} is complete",
        }.get(state)
        if is_rollback_overwritten(record.get("from", None), state):
            sentence = (
                f"{service.name} stays rolled back, but Swarm changes its update state "
                "to 'completed' (a quirk of Docker)"
            )
        was_updating, service.updating = service.updating, state in ("updating", "rollback_started")
        if sentence:
            self._add_line(record.t, sentence)
        if was_updating or service.updating:
            self._report_scaling(service, record.t)
        if was_updating and not service.updating:
            # Counts aren't reported during an update, which may have filled or emptied a slot.
            service.burst_at = record.t
            self._open[service.name] = None

    def _identify_task(self, id: str) -> str:
        """Describe a task so that it can't be mistaken for another task of its slot."""
        record = self._task_records[id]
        name, details = format_task_name(record), f"id {id[:SHORT_ID_LENGTH]}"
        if record.get("slot") is None:
            name = str(record.get("service"))
        elif self._is_superseded(id):
            details += ", an earlier task of this slot"
        node = record.get("assigned")
        return f"{name} on {node} ({details})" if node else f"{name} ({details})"

    def _is_superseded(self, id: str) -> bool:
        """Return True if a newer task of the same slot runs, or has ended by itself."""
        name = format_task_name(self._task_records[id])
        newer = takewhile(
            lambda task: task.get("task") != id, reversed(self._task_records.values())
        )
        return any(
            format_task_name(task) == name and task.get("to") in ("running", *ENDED)
            for task in newer
        )

    def _report_scaling(self, service: _ServiceState, t: Instant) -> None:
        """Report a new replica count from the spec, since task counts vary during an update."""
        before, service.scaled_from = service.scaled_from, None
        if (
            before is None
            or service.replicas is None
            or service.replicas == service.reported_wanted
        ):
            return
        if service.reported_wanted is not None:
            before = service.reported_wanted
        service.reported_wanted = service.replicas
        self._add_line(t, f"{service.name} {before} -> {_format_task_count(service.replicas)}")

    def _save_task_state_for_undo(
        self, service: _ServiceState, record: TraceRecord, task: str
    ) -> None:
        before = service.tasks.get(task)
        self._undo.append((int(record.get("index") or 0), service.name, task, before))

    def _get_service_state(self, name: str) -> _ServiceState:
        return self._services.setdefault(name, _ServiceState(name))

    def _report_convergence(self, service: _ServiceState, t: Instant) -> None:
        """Report that all desired tasks of a service are running, unless already reported."""
        if service.is_job:
            self._report_job_completion(service, t)
            return
        wanted, running = service.wanted, service.running
        complete = running == wanted
        if complete and not service.settled and wanted and not (service.updating or self.is_brief):
            self._end_task_change_burst(service)
            service.runs += 1
            if service.runs <= MAX_REPEATS:
                self._add_line(t, self._describe_running_tasks(service, t))
        service.settled = complete

    def _describe_running_tasks(self, service: _ServiceState, t: Instant) -> str:
        """State that all tasks run at the time `t`, or that only the managers believe so."""
        stops = [
            self._stopped[task]
            for task, states in service.tasks.items()
            if states == ("running", "running") and task in self._stopped
        ]
        nodes = [node for stopped_at, node in stops if stopped_at <= t]
        if service.wanted > 1:
            tasks, verb = f"all {service.wanted} {service.name} tasks", "run"
        else:
            tasks, verb = f"the {service.name} task", "runs"
        if not nodes:
            return f"{tasks} {verb}"
        containers = "the container" if len(nodes) == 1 else f"{len(nodes)} containers"
        return (
            f"Swarm believes that {tasks} {verb}, but {containers} on "
            f"{_format_names(sorted(set(nodes)), 'nodes')} {'has' if len(nodes) == 1 else 'have'} "
            "stopped"
        )

    def _report_job_completion(self, service: _ServiceState, t: Instant) -> None:
        """Report that a job has completed, unless already reported."""
        completed = 0 if service.wanted else service.job_runs.count_completed(service.tasks)
        done = completed >= (service.replicas or 1)
        if done and not service.settled:
            self._add_line(t, f"{service.name} is done: {_format_task_count(completed)} complete")
        service.settled = done

    def _report_job_rerun(self, service: _ServiceState, t: Instant, cause: str) -> None:
        service.settled = False
        self._add_line(t, f"{service.name} {cause}: the job runs again")

    def _end_task_change_burst(self, service: _ServiceState) -> None:
        """Finish a burst of task changes, and report the desired task count if it has changed."""
        at, service.burst_at = service.burst_at, None
        self._open.pop(service.name, None)
        wanted, before = service.wanted, service.reported_wanted
        if at is None or service.is_job or service.updating or wanted == before:
            return
        service.reported_wanted = wanted
        if before is None or (self.is_brief and at - service.spec_at > BURST_WINDOW):
            return
        states = service.tasks.values()
        ended = any(state in ENDED and desired != "remove" for state, desired in states)
        # tasks that were lost with their node didn't end by themselves
        lost = any(state in LIVE and desired == "shutdown" for state, desired in states)
        if wanted < before and ended and at - service.spec_at > BURST_WINDOW and not lost:
            first = before if service.not_restarted is None else service.not_restarted[0]
            service.not_restarted = first, wanted
            return
        if service.not_restarted is not None and wanted > before:
            # Some or all of the restarts were only pending.
            first, _ = service.not_restarted
            service.not_restarted = (first, wanted) if wanted < first else None
            return
        self._report_tasks_not_restarted(service)
        self._add_line(at, f"{service.name} {before} -> {_format_task_count(wanted)}")

    def _report_task_exit(
        self, service: _ServiceState, record: TraceRecord, *, was_replaced: bool
    ) -> None:
        """Report that a task failed, or that a task of a non-job service exited successfully."""
        service.failures += 1
        if service.failures > MAX_REPEATS:
            return
        name, node, state = format_task_name(record), record.get("assigned"), record.get("to")
        code = record.get("exit_code")
        reason = str(record.get("error") or "")
        reason = reason or (
            f"exit {code}" if code is not None else str(record.get("message") or "")
        )
        unhealthy, need = (
            self._unhealthy.get(record.get("task")),
            self._needs.get(record.get("task")),
        )
        if unhealthy and (state == "complete" or not was_replaced):
            sentence = f"{name} {unhealthy}"
        elif need is not None and need.get("effect") == "exit" and code == 1:
            sentence = f"{name} exits with 1: {_describe_dependency(need)}"
        elif state == "complete":
            sentence = f"{name} exits normally on {node}"
        elif was_replaced:
            sentence = f"the old {name.removeprefix('the ')} on {node} has ended: {reason}"
        else:
            sentence = (
                f"{name} {'is rejected' if state == 'rejected' else 'fails'} on {node}: {reason}"
            )
        stopped_at, _ = self._stopped.get(str(record.get("task")), (record.t, ""))
        if record.t - stopped_at > MAX_REPORT_DELAY:
            sentence += f" (reported only now; it stopped at {stopped_at / SECOND:.1f}s)"
        tail = "; further failures are not shown" if service.failures == MAX_REPEATS else ""
        # A polled task has the time of its last write, which may follow the rollback it caused.
        blamed_at = self._blamed_at.get(str(record.get("task")))
        self._add_line(record.t if blamed_at is None else blamed_at - 1, f"{sentence}{tail}")


def describe_convergence(record: TraceRecord) -> str:
    """Describe the services that are running at the start of a `begin: converged` scenario."""
    running = [entry.split("=") for entry in record.get("tasks")]
    parts = [f"{name} runs {_format_task_count(int(count))}" for name, count in running]
    parts += [f"{name} is done" for name in record.get("jobs")]
    what = ", ".join(parts) or "no service runs"
    return f"swarm has converged, leader {record.get('leader')}: {what}"


def format_task_name(record: TraceRecord) -> str:
    """Return a task's display name: `web.3`, or `the web task` if it has no slot."""
    slot = record.get("slot")
    service = record.get("service")
    return f"the {service} task" if slot is None else f"{service}.{slot}"


def describe_overload(record: TraceRecord) -> str:
    """Describe the health check that timed out in an `application.overloaded` record."""
    return (
        f"the server is overloaded: the check timed out after {record.get('timeout'):g} s, "
        f"with {plural(record.get('queued'), 'request')} in the queue"
    )


def _describe_dependency(need: TraceRecord) -> str:
    """Describe the unreachable dependency in an `application.needs` record."""
    error = need.get("error")
    return f"{need.get('name')} doesn't respond" + (f" ({error})" if error else "")


def _format_task_count(count: int) -> str:
    return plural(count, "task")


GROUPING_WINDOW: Duration = 10 * SECOND
"""Deliveries or removals of a secret within this time are merged into one sentence."""
MAX_NAMES = 4


def _format_names(names: list[str], kind: str) -> str:
    return f"{len(names)} {kind}" if len(names) > MAX_NAMES else ", ".join(names)


class _SecretDeliveryLine:
    """A story line about a secret, which is extended as more nodes receive or remove it."""

    def __init__(self, since: Instant, set_text: Callable[[str], None]) -> None:
        self.since = since
        self.set_text = set_text
        self.nodes: list[str] = []
        self.services: list[str] = []


class SecretNarrator:
    """Reports deliveries and removals of secrets."""

    def __init__(self, write: Callable[[Instant], Callable[[str], None]]) -> None:
        """Store `write`, which adds a line at a given time and returns a setter for its text."""
        self._write = write
        self._open: dict[tuple[str, str], _SecretDeliveryLine] = {}

    def on_record(self, record: TraceRecord) -> None:
        """Add or extend the story line for a secret's delivery to, or removal from, a node."""
        key = (record.kind, str(record.get("secret", "")))
        group = self._open.get(key)
        if group is None or record.t - group.since > GROUPING_WINDOW:
            group = self._open[key] = _SecretDeliveryLine(record.t, self._write(record.t))
        service = str(record.get("service"))
        for name, names in ((record.node, group.nodes), (service, group.services)):
            if name not in names:
                names.append(name)
        nodes = _format_names(group.nodes, "nodes")
        if record.kind == "secret.delivered":
            services = _format_names(group.services, "services")
            group.set_text(f"secret {key[1]} is delivered to {nodes}, for {services}")
        else:
            group.set_text(f"secret {key[1]} is removed from {nodes}")
