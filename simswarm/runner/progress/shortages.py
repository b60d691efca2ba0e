"""Explains which services have fewer running tasks than desired, and why."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from simswarm.report.task_path.outdated import describe_forgotten_task
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.trace.containers import HealthChanged
from simswarm.swarm.base.trace.nodes import TaskAwaitsVolumes
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.objects import STATE_NAMES, Network, Task, TaskState

ENDED = {
    TaskState.COMPLETE: "has ended",
    TaskState.FAILED: "has failed",
    TaskState.REJECTED: "was rejected",
}
"""Descriptions of the states in which a task terminated without a shutdown request."""


def find_shortages(view: ClusterView, trace: Iterable[TraceRecord]) -> dict[str, tuple[str, str]]:
    """Return service name → (task count summary, reason), for services with too few tasks."""
    services = sorted(view.committed.services_by_name.items())
    short = [
        (service, summary)
        for _, service in services
        if (summary := _describe_shortage(view, service))
    ]
    causes = _collect_node_causes(trace) if short else {}
    return {
        service.name: (summary, _explain_shortage(view, service, causes))
        for service, summary in short
    }


def _describe_shortage(view: ClusterView, service: ServiceFacts) -> str:
    """Summarize a service's missing tasks; return "" if none are missing or a job is running."""
    name = service.name
    desired = view.committed.count_slots(service)
    running = view.truth.healthy.get(name, 0)
    if service.is_per_node and not (desired or running or service.completed):
        return f"{name} has no task"
    if view.is_one_shot(service):
        return "" if running or view.has_completed(service) else f"{name} hasn't completed"
    tasks = plural(desired, "task")
    if service.is_job:
        is_stuck = service.completed < desired and not running
        return f"{name} has completed {service.completed} of {tasks}" if is_stuck else ""
    running = min(running, service.running)
    return f"{name} is running {running} of {tasks}" if running < desired else ""


def _collect_node_causes(trace: Iterable[TraceRecord]) -> dict[str, str]:
    """Return the reasons why tasks aren't running that only their nodes report, by task id."""
    causes = {}
    for record in trace:
        match record:
            case HealthChanged():
                causes[record.task] = "" if record.healthy else "unhealthy"
            case TaskAwaitsVolumes(volumes=volumes):
                causes[record.task] = f"waits for volume {volumes}" if volumes else ""
    return causes


def _explain_shortage(view: ClusterView, service: ServiceFacts, causes: Mapping[str, str]) -> str:
    """Explain why a service's first missing replica isn't running, and count the other ones."""
    idle = [
        tasks
        for tasks in view.committed.list_slots(service)
        if is_slot_unserved(view, service, tasks[-1])
    ]
    parts = [] if view.has_working_leader() else ["there is no leader"]
    if idle:
        *earlier, newest = idle[0]
        summary = f"{format_name(view, service, newest)} {describe_state(view, newest, causes)}"
        if earlier and earlier[-1].status.state in ENDED and not newest.status.error:
            summary += f", the previous task {describe_state(view, earlier[-1], causes)}"
        parts.append(summary)
        if _may_be_forgotten(service, newest):
            parts.append(describe_forgotten_task(service.name))
        if idle[1:]:
            others = plural(len(idle) - 1, "other task isn't", "other tasks aren't")
            parts.append(f"{others} running either")
    elif service.is_per_node and not service.eligible:
        parts.append("no ready, active node satisfies the service's constraints")
    elif service.is_per_node and service.is_job and not service.wanted:
        parts.append("Swarm doesn't run a global job on a node that becomes eligible later")
    return "; ".join(parts) or "the managers haven't created the remaining tasks yet"


def explain_forgotten_tasks(service: ServiceFacts) -> str:
    """Return a remark with the remedy if the scheduler may have forgotten a task, or else ""."""
    for task in service.changing.values():
        if _may_be_forgotten(service, task):
            return f"{service.name}.{task.slot} is pending; {describe_forgotten_task(service.name)}"
    return ""


def _may_be_forgotten(service: ServiceFacts, task: Task) -> bool:
    """Return True if a task waits for a node with an old spec, and no update will replace it."""
    if task.node_id or task.status.state is not TaskState.PENDING or service.updating:
        return False
    is_outdated = (service.service.spec_version or 0) > (task.spec_version or 0)
    return is_outdated and task.desired_state < TaskState.SHUTDOWN


def is_slot_unserved(view: ClusterView, service: ServiceFacts, task: Task) -> bool:
    """Return True if a slot's newest task is neither healthy nor complete as intended."""
    state = task.status.state
    if (service.is_job or view.is_one_shot(service)) and state is TaskState.COMPLETE:
        return False
    container = view.find_container(task)
    return state is not TaskState.RUNNING or container is None or not container.healthy


def format_name(view: ClusterView, service: ServiceFacts, task: Task) -> str:
    """Return a task's name in the form that `simswarm explain` accepts."""
    place = view.committed.node_names.get(task.node_id, "") if service.is_per_node else task.slot
    return f"{service.name}.{place}"


def find_exhausted_network(view: ClusterView, task: Task) -> Network | None:
    """Return a network in which the task needs an address and none is free, if there is one."""
    needed = [reference.target for reference in task.spec.networks]
    endpoint = view.committed.services[task.service_id].service.endpoint
    if endpoint is not None:  # Only the endpoint shows whether the task joins the ingress network.
        needed += [address.network_id for address in endpoint.virtual_ips]
    return view.committed.find_full_network(needed)


def describe_state(view: ClusterView, task: Task, causes: Mapping[str, str]) -> str:
    """Describe a task's state: `has failed on w1 (task: non-zero exit (1))`."""
    status = task.status
    node = view.committed.node_name(task.node_id)
    why = status.error or causes.get(task.id, "")
    if status.state is TaskState.NEW and (network := find_exhausted_network(view, task)):
        why = f"network {network.spec.name} has no free address"
    state = ENDED.get(status.state, f"is {STATE_NAMES[status.state]}")
    state += f" on {node}" if node else ""
    if status.state is TaskState.RUNNING:
        return f"{state} according to the managers, but has no healthy container"
    return f"{state} ({' '.join(why.split())})" if why else state
