"""Describes the services that have fewer running tasks than they should, each with its reason."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.objects import STATE_NAMES, Task, TaskState

_ENDED = {
    TaskState.COMPLETE: "has ended",
    TaskState.FAILED: "has failed",
    TaskState.REJECTED: "was rejected",
}
"""The states of tasks that have ended without the managers asking for it."""


def shortage_notes(view: ClusterView, trace: Iterable[TraceRecord]) -> list[str]:
    """Return a note for each service that is short of tasks at the end of a run."""
    return [f"{words} at the end: {reason}" for words, reason in shortages(view, trace).values()]


def shortages(view: ClusterView, trace: Iterable[TraceRecord]) -> dict[str, tuple[str, str]]:
    """Return by name of each service that is short of tasks: how many it has, and the reason."""
    services = sorted(view.committed.services_by_name.items())
    short = [(service, words) for _, service in services if (words := _shortage(view, service))]
    causes = _causes_on_nodes(trace) if short else {}
    return {service.name: (words, _reason(view, service, causes)) for service, words in short}


def _shortage(view: ClusterView, service: ServiceFacts) -> str:
    """Say how many tasks a service lacks; empty if it has all, or is a job that is at work."""
    name, desired = service.name, service.desired
    running = view.truth.healthy.get(name, 0)
    if service.has_node_tasks:
        # The managers' own count leaves out nodes whose task has ended and isn't restarted.
        desired = sum(facts.is_eligible(service) for facts in view.committed.nodes.values())
        if not (desired or running or service.completed):
            return f"{name} has no task"
    tasks = plural(desired, "task")
    if service.is_job:
        is_stuck = service.completed < desired and not running
        return f"{name} has completed {service.completed} of {tasks}" if is_stuck else ""
    running = min(running, service.running)
    return f"{name} runs {running} of {tasks}" if running < desired else ""


def _causes_on_nodes(trace: Iterable[TraceRecord]) -> dict[str, str]:
    """Return, by task id, what only its node knows about why a task doesn't run."""
    causes = {}
    for record in trace:
        if record.kind == "engine.health":
            causes[record.get("task")] = "" if record.get("healthy") else "unhealthy"
        elif record.kind == "task.awaits":
            volumes = record.get("volumes")
            causes[record.get("task")] = f"waits for volume {volumes}" if volumes else ""
    return causes


def _reason(view: ClusterView, service: ServiceFacts, causes: Mapping[str, str]) -> str:
    """Describe the first slot whose task doesn't run, and count the others."""
    slots: dict[tuple[int, str], list[Task]] = {}
    for task in sorted(
        service.tasks.values(), key=lambda one: view.committed.times[one.id].created
    ):
        if task.desired_state is not TaskState.REMOVE:
            node = view.committed.node_name(task.node_id) if service.has_node_tasks else ""
            slots.setdefault((task.slot, node), []).append(task)
    if service.has_node_tasks:
        # a node that is down or drained lacks nothing
        nodes = view.committed.nodes.values()
        eligible = {facts.node.name for facts in nodes if facts.is_eligible(service)}
        slots = {place: tasks for place, tasks in slots.items() if place[1] in eligible}
    idle = [tasks for _, tasks in sorted(slots.items()) if _is_idle(view, service, tasks[-1])]
    parts = [] if view.has_working_leader() else ["there is no leader"]
    if idle:
        *earlier, newest = idle[0]
        words = f"{_name(view, service, newest)} {_state(view, newest, causes)}"
        if earlier and earlier[-1].status.state in _ENDED and not newest.status.error:
            words += f", the one before it {_state(view, earlier[-1], causes)}"
        parts.append(words)
        if idle[1:]:
            others = plural(len(idle) - 1, "other task doesn't", "other tasks don't")
            parts.append(f"{others} run either")
    elif service.has_node_tasks and not service.wanted:
        parts.append("no node that is ready and active satisfies its constraints")
    return "; ".join(parts) or "the managers haven't created the others yet"


def _is_idle(view: ClusterView, service: ServiceFacts, task: Task) -> bool:
    """True if the newest task of a slot leaves the slot empty, though it shouldn't."""
    state = task.status.state
    if service.is_job and state is TaskState.COMPLETE:
        return False
    container = view.truth.containers.get((view.committed.node_name(task.node_id), task.id))
    return state is not TaskState.RUNNING or container is None or not container.healthy


def _name(view: ClusterView, service: ServiceFacts, task: Task) -> str:
    """Name a task as `simswarm explain` accepts it."""
    place = view.committed.node_name(task.node_id) if service.has_node_tasks else task.slot
    return f"{service.name}.{place}"


def _state(view: ClusterView, task: Task, causes: Mapping[str, str]) -> str:
    """Describe a task's state: `has failed on w1 (task: non-zero exit (1))`."""
    status, node = task.status, view.committed.node_name(task.node_id)
    why = status.error or causes.get(task.id, "")
    state = _ENDED.get(status.state, f"is {STATE_NAMES[status.state]}")
    state += f" on {node}" if node else ""
    if status.state is TaskState.RUNNING:
        return f"{state} only as far as the managers know"
    return f"{state} ({' '.join(why.split())})" if why else state
