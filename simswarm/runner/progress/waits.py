"""Finds what Swarm is waiting for while an update is unfinished, or a service hasn't converged.

Each wait has a phase, to which its time belongs, and describes itself at a missed deadline.

The committed state doesn't show which tasks an update watches: it ignores those that a restart has
created, and a new leader starts over. So this module asks the simulated leader's updater. A live
run has no such access, and reports only the tasks that should run and don't.

Invariants:
    I1. Nothing here changes the swarm, so a diagnosis doesn't affect the run's digest.

Source: swarmkit manager/orchestrator/update/updater.go.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from itertools import filterfalse
from typing import NamedTuple

from simswarm.check.swarm.committed_history import get_slot_key, is_desired
from simswarm.report.phases import Phase
from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.progress.room import find_nodes_with_room
from simswarm.runner.progress.shortages import (
    ENDED,
    describe_state,
    explain_forgotten_tasks,
    format_name,
    is_slot_unserved,
)
from simswarm.runner.progress.stuck_tasks import (
    are_new_ports_hidden,
    awaits_network_name,
    find_outdated_tasks,
    is_lost,
    is_silent,
)
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.stalled_store import has_uncommitted_entries
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.time import Instant
from simswarm.swarm.manager.orchestrator.global_services import GlobalOrchestrator
from simswarm.swarm.manager.orchestrator.reconciler import ServiceOrchestrator
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from simswarm.swarm.manager.orchestrator.updates import (
    RollingUpdate,
    SlotUpdaterState,
    UpdatePhase,
    is_paused,
)
from simswarm.swarm.model.objects import Service, Task, TaskState
from simswarm.swarm.model.specs import RestartCondition

FEW_TASKS = 5
"""The number of tasks up to which explaining each is cheaper than grouping them."""


class Wait(NamedTuple):
    """Something that Swarm is waiting for."""

    phase: Phase
    subject: str | Callable[[], str | None] | None = None
    """The words that follow "waits for", or a function that finds them in the current state."""
    service: Service | None = None
    task: Task | None = None
    quirks: tuple[Quirk, ...] = ()
    """The known behaviors of Docker that cause the wait."""
    monitored_from: Instant | None = None
    """For an update's last delay, the start of the monitoring period, which no write marks."""
    step: str = ""
    """`pull` or `create`, while a simulated engine does that for the task."""

    def describe(self) -> str | None:
        """Return words such as `web.3 on w2, which is down`, or None if there are none."""
        return self.subject() if callable(self.subject) else self.subject


def get_leaderless_phase(view: ClusterView) -> Phase:
    """Return the phase of a swarm that has no leader who can commit."""
    return Phase.ELECTION if view.connectivity.can_elect else Phase.NO_QUORUM


def find_service_waits(view: ClusterView, service: ServiceFacts) -> list[Wait]:
    """Return what keeps a service from converging, in a swarm that has a leader."""
    if view.is_settled(service):
        lost = _find_lost_tasks(view, service, view.connectivity.silent_ids)
        return _explain_tasks(view, service, lost)
    if service.pending and explain_forgotten_tasks(service):
        # `StabilityTracker.explain_unconverged` gives the reason.
        pending = (task for task in service.changing.values() if not task.node_id)
        waits = _explain_tasks(view, service, pending)
        lacks_room = any(wait.phase is Phase.PLACEMENT for wait in waits)
        return [Wait(Phase.PLACEMENT if lacks_room else Phase.OTHER)]
    if not _needs_update(view, service):
        tasks = [*_find_lost_tasks(view, service, service.per_node), *service.changing.values()]
        return _explain_tasks(view, service, tasks) or [_explain_idle_service(view, service)]
    waits = find_update_waits(view, service)
    if is_paused(service.service):
        return waits
    update = _find_running_update(view, service)
    explained = (
        set() if update is None else {task.id for task in _find_awaited_tasks(service, update)}
    )
    # An old task delays an update only through the new task that waits for its end.
    tasks = [
        task for id, task in service.changing.items() if id not in explained and is_desired(task)
    ]
    tasks += _find_lost_tasks(view, service, view.connectivity.silent_ids)
    return waits + _explain_tasks(view, service, tasks)


def find_update_waits(view: ClusterView, service: ServiceFacts) -> list[Wait]:
    """Return what a service's update or rollback waits for; the list is never empty."""
    can_commit = view.connectivity.can_commit
    if is_paused(service.service):
        phase = Phase.PAUSED if can_commit else get_leaderless_phase(view)
        return [Wait(phase, partial(_describe_pause, view, service), service.service)]
    if not can_commit:
        return [Wait(get_leaderless_phase(view), "a leader" if service.updating else None)]
    if update := _find_running_update(view, service):
        waits = _explain_running_update(view, service, update)
        if service.update is not None:
            return waits
        # Submitting the spec again has cleared the status, but the updater has carried on.
        quirk = Quirk.SAME_SPEC_KEEPS_THE_OLD_UPDATE
        return [wait._replace(quirks=(*wait.quirks, quirk)) for wait in waits]
    if not service.updating:
        return [Wait(Phase.START if _is_leader_writing(view) else Phase.OTHER)]
    subject = f"an updater for {service.name}, which Swarm hasn't started"
    no_updater = partial(Wait, Phase.OTHER, subject, service.service)
    if service.is_job:
        return [no_updater(quirks=(Quirk.ROLLBACK_OF_JOB_NEVER_ENDS,))]
    if view.find_simulated_leader() is None:
        tasks = filter(service.is_current, filter(is_desired, service.changing.values()))
        return _explain_tasks(view, service, tasks) or [Wait(Phase.OTHER)]
    if _is_leader_writing(view):
        return [_explain_write(view, service)]
    if service.is_per_node:
        return [no_updater(quirks=(Quirk.GLOBAL_UPDATE_WITHOUT_TASKS,))]
    return [Wait(Phase.OTHER)]


def find_awaited_lost_tasks(view: ClusterView, service: ServiceFacts) -> list[Task]:
    """Return the tasks that a service's update waits for, although they will never run."""
    update = _find_running_update(view, service)
    return [
        task
        for task in (() if update is None else _find_awaited_tasks(service, update))
        if task.id in service.deleted_before_start or is_lost(view, task)
    ]


def is_update_timer_running(view: ClusterView, service: ServiceFacts) -> bool:
    """Return True if a service's update waits for the end of its delay or monitoring period."""
    if view.find_simulated_leader() is None:
        # A live updater is taken to wait unless a task lacks a node.
        return service.updating and not service.pending
    update = _find_running_update(view, service)
    if update is None or (is_paused(service.service) and update.stopped):
        return False
    is_delayed = any(worker.step == SlotUpdaterState.DELAYING for worker in update.workers)
    return is_delayed or update.phase == UpdatePhase.MONITORING


def _explain_idle_service(view: ClusterView, service: ServiceFacts) -> Wait:
    """Explain why a service hasn't converged, although none of its tasks is starting or ending."""
    if _runs_old_spec(service) and are_new_ports_hidden(view, service):
        subject = f"the tasks of {service.name} to get its new ports"
        quirks = (Quirk.NEW_PLACEMENT_HIDES_NEW_PORTS,)
        return Wait(Phase.OTHER, subject, service.service, quirks=quirks)
    phase = Phase.START if _is_leader_writing(view) else Phase.OTHER
    wait = Wait(phase, partial(_describe_abandoned_slot, view, service), service.service)
    is_quirk = has_lost_task_to_clean_stop(view, service)
    return wait._replace(quirks=(Quirk.CLEAN_STOP_COMPLETES_TASKS,)) if is_quirk else wait


def has_lost_task_to_clean_stop(view: ClusterView, service: ServiceFacts) -> bool:
    """Return True if `on-failure` has left a slot empty whose container dockerd itself stopped."""
    policy = service.service.spec.task.restart
    if policy is None or policy.condition != RestartCondition.ON_FAILURE:
        return False
    return any(
        task.id in view.truth.stopped_by_shutdown
        and task.status.state is TaskState.COMPLETE
        and is_slot_unserved(view, service, task)
        for *_, task in view.committed.list_slots(service)
    )


# ── updates ──────────────────────────────────────────────────────────────────────────────────


def _is_leader_writing(view: ClusterView) -> bool:
    leader = view.find_simulated_leader()
    return leader is not None and has_uncommitted_entries(leader)


def _explain_write(view: ClusterView, service: ServiceFacts) -> Wait:
    return Wait(Phase.START, f"{view.truth.leader} to commit a write", service.service)


def _needs_update(view: ClusterView, service: ServiceFacts) -> bool:
    # A job converges despite its update status, and so does a service whose pause left no old task.
    if service.is_job or service.updating:
        return not service.is_job
    is_unfinished = is_paused(service.service) or _find_running_update(view, service) is not None
    return is_unfinished and (_runs_old_spec(service) or bool(find_outdated_tasks(view, service)))


def _runs_old_spec(service: ServiceFacts) -> bool:
    return service.unsettled > len(service.changing)


def _find_orchestrator(view: ClusterView, service: ServiceFacts) -> ServiceOrchestrator | None:
    leader = view.find_simulated_leader()
    owner = GlobalOrchestrator.owner if service.is_per_node else ReplicatedOrchestrator.owner
    loop = None if leader is None else leader.find_control_loop(owner)
    return loop if isinstance(loop, ServiceOrchestrator) else None


def _find_running_update(view: ClusterView, service: ServiceFacts) -> RollingUpdate | None:
    loop = _find_orchestrator(view, service)
    update = None if loop is None else loop.updates.find_update(service.service.id)
    # An update to another spec is about to be cancelled.
    return update if update is not None and update.service.spec == service.service.spec else None


def _find_awaited_tasks(service: ServiceFacts, update: RollingUpdate) -> Iterator[Task]:
    awaiting = SlotUpdaterState.STARTING, SlotUpdaterState.WATCHING
    for worker in update.workers:
        task = service.tasks.get(worker.task_id) or service.deleted_before_start.get(worker.task_id)
        if task and worker.step in awaiting:
            yield task


def _explain_running_update(
    view: ClusterView, service: ServiceFacts, update: RollingUpdate
) -> list[Wait]:
    tasks = list(_find_awaited_tasks(service, update))
    may_be_lost = service.deleted_before_start or not all(map(is_desired, tasks))
    if may_be_lost and (lost := find_awaited_lost_tasks(view, service)):
        task = lost[0]
        can_return = task.id in service.tasks and task.node_id in view.committed.nodes
        phase = Phase.REGISTRATION if can_return else Phase.OTHER
        describe = partial(_describe_task, view, service, task)
        return [Wait(phase, describe, service.service, task, (Quirk.UPDATE_AWAITS_LOST_TASK,))]
    if tasks:
        return _explain_tasks(view, service, tasks)
    if update.phase == UpdatePhase.MONITORING:
        subject = f"the end of {service.name}'s monitoring period"
        return [Wait(Phase.UPDATE_MONITOR, subject, service.service)]
    delayed = [worker for worker in update.workers if worker.step == SlotUpdaterState.DELAYING]
    if not delayed:
        return [_explain_write(view, service)]
    wait = Wait(Phase.UPDATE_DELAY, f"the end of {service.name}'s update delay", service.service)
    if update.phase == UpdatePhase.DRAINING:
        times = filter(None, (view.committed.times.get(worker.task_id) for worker in delayed))
        starts = filter(None, (time.started or time.ended for time in times))
        began = max(starts, default=view.committed.changed_at)
        wait = wait._replace(monitored_from=began + update.config.delay)
    return [wait]


def _describe_pause(view: ClusterView, service: ServiceFacts) -> str:
    """Name the task that Swarm blames for a pause or, once that is deleted, a later failure."""
    assert service.update is not None
    subject = f"an operator to resume or roll back {service.name}"
    tasks = list(filter(service.is_current, service.tasks.values()))
    failed = [task for task in tasks if task.id in service.update.message]
    failed += [task for task in tasks if task.status.state in ENDED]
    if failed:
        subject += (
            f"; {format_name(view, service, failed[0])} {describe_state(view, failed[0], {})}"
        )
    return subject


# ── tasks ────────────────────────────────────────────────────────────────────────────────────


def _find_lost_tasks(
    view: ClusterView, service: ServiceFacts, node_ids: Iterable[str]
) -> Iterator[Task]:
    """Yield the tasks that count as running, but have a silent node or no healthy container."""
    silent = view.connectivity.silent
    for node_id in filter(service.per_node.__contains__, node_ids):
        count = service.per_node[node_id]
        name = view.committed.node_names[node_id]
        if name not in silent and count <= view.truth.count_healthy_on_node(service.name, name):
            continue
        for task in filter(None, map(service.tasks.get, view.committed.nodes[node_id].tasks)):
            is_running = task.status.state == TaskState.RUNNING and is_desired(task)
            if is_running and (name in silent or is_slot_unserved(view, service, task)):
                yield task


def _explain_tasks(view: ClusterView, service: ServiceFacts, tasks: Iterable[Task]) -> list[Wait]:
    """Explain why tasks haven't reached their desired state; one stands for many alike."""
    tasks = list(tasks)
    if not tasks:
        return []
    loop = None if service.is_job else _find_orchestrator(view, service)
    stopping = {
        task.slot or task.node_id: task
        for task in filterfalse(is_desired, service.changing.values())
    }

    def explain(task: Task) -> Wait:
        phase = _find_task_phase(view, service, task)
        if task.desired_state == TaskState.READY and phase > Phase.STOP:
            if old := stopping.get(task.slot or task.node_id):
                return explain(old)
            if service.updating and loop and loop.restarts.is_awaiting_old_task(task.id):
                name = format_name(view, service, task)
                subject = f"the old task of {name}, whose end no node reports"
                quirk = Quirk.UPDATE_AWAITS_SILENT_TASKS
                return Wait(Phase.STOP, subject, service.service, task, (quirk,))
            # An update and a drain hold their tasks back too, but without a delay.
            is_due = service.updating if loop is None else loop.restarts.has_delay_expired(task.id)
            phase = Phase.START if is_due else Phase.RESTART_DELAY
        describe = _describe_new_task if is_desired(task) else _describe_old_task
        quirks = tuple(_find_task_quirks(view, service, task))
        wait = Wait(phase, partial(describe, view, service, task), service.service, task, quirks)
        return wait._replace(step=view.engine_steps.get(task.id, ""))

    return list(map(explain, _select_distinct_tasks(view, tasks, stopping)))


def _select_distinct_tasks(
    view: ClusterView, tasks: list[Task], stopping: Mapping[int | str, Task]
) -> Iterable[Task]:
    """Return one of each group of tasks that have made equal progress on nodes without a fault."""
    known = view.committed
    if len(tasks) <= FEW_TASKS or known.removed_networks:  # An old network can block any node.
        return tasks
    containers = view.truth.containers
    faulty = {*view.connectivity.silent_ids, *known.not_ready}
    groups = {}
    for task in tasks:
        container = containers.get((known.node_names.get(task.node_id, ""), task.id))
        old = stopping.get(task.slot or task.node_id)
        key = (
            task.status.state,
            task.status.error,
            view.engine_steps.get(task.id),
            task.desired_state,
            task.spec_version,
            task.node_id if task.node_id in faulty or task.node_id not in known.nodes else None,
            None if container is None else container.healthy,
            None if old is None else old.node_id not in faulty or old.id,
        )
        groups[key] = task
    return groups.values()


def _find_task_phase(view: ClusterView, service: ServiceFacts, task: Task) -> Phase:
    """Return the phase of a task, apart from any delay of its start."""
    state = task.status.state
    if state <= TaskState.PENDING:
        return _find_phase_before_assignment(view, task)
    node = view.committed.nodes.get(task.node_id)
    if state > TaskState.RUNNING:
        return _find_phase_after_exit(view, service)
    if node is None:
        return Phase.OTHER
    if node.is_down:
        if state == TaskState.RUNNING and not service.is_job:
            return Phase.DETECTION  # The orchestrator is about to replace the task.
        return Phase.REGISTRATION
    name = view.committed.node_names[task.node_id]
    if name in view.connectivity.silent:
        return Phase.DETECTION
    container = view.truth.containers.get((name, task.id))
    if container is not None and not is_desired(task):
        return Phase.STOP
    if container is not None and not container.healthy:
        # The agent stops a running container that has turned unhealthy.
        is_stopping = state == TaskState.RUNNING and container.is_bound
        return Phase.STOP if is_stopping else Phase.HEALTH_CHECK
    step = view.engine_steps.get(task.id)
    # Only a node's reports show what a real engine does.
    may_pull = state == TaskState.PREPARING and view.find_simulated_node(name) is None
    if (step == "pull" or may_pull) and is_desired(task):
        return Phase.PULL
    if task.node_id in view.committed.not_ready:
        return Phase.REGISTRATION
    if not is_desired(task):
        return Phase.STOP
    if state == TaskState.ASSIGNED and step is None:
        return Phase.DISPATCH
    if state == TaskState.RUNNING and container is None:
        has_rebooted = name in view.truth.restarted
        return Phase.REGISTRATION if has_rebooted else _find_phase_after_exit(view, service)
    return Phase.START


def _find_phase_before_assignment(view: ClusterView, task: Task) -> Phase:
    if not task.status.error:
        lacks_address = task.status.state == TaskState.NEW and not _is_leader_writing(view)
        return Phase.PLACEMENT if lacks_address else Phase.START
    known = view.committed
    phase = Phase.PLACEMENT
    for facts in find_nodes_with_room(known, task):
        name = facts.node.name
        if facts.node.id not in known.not_ready:
            return Phase.START  # The scheduler's next pass will place the task.
        if name not in view.connectivity.silent and known.find_node(name) is facts:
            phase = Phase.REGISTRATION
    return phase


def _find_phase_after_exit(view: ClusterView, service: ServiceFacts) -> Phase:
    return Phase.OTHER if service.is_job or view.is_one_shot(service) else Phase.RESTART_DELAY


def _find_task_quirks(view: ClusterView, service: ServiceFacts, task: Task) -> Iterator[Quirk]:
    state = task.status.state
    if not (TaskState.ASSIGNED <= state <= TaskState.RUNNING and is_desired(task)):
        return
    if state <= TaskState.ACCEPTED:
        node = view.find_simulated_node(view.committed.node_name(task.node_id))
        if node is not None and node.agent is not None and task.id in node.agent.unstored_tasks:
            yield Quirk.UNSTORED_TASK_STAYS_ACCEPTED
    if view.committed.removed_networks and awaits_network_name(view, task):
        yield Quirk.OLD_NETWORK_KEEPS_ITS_NAME
    if service.is_job and is_silent(view, task):
        yield Quirk.JOBS_IGNORE_NODES


def _describe_abandoned_slot(view: ClusterView, service: ServiceFacts) -> str | None:
    job = service.service.job
    for *_, task in view.committed.list_slots(service):
        if is_desired(task) or (job is not None and task.job_iteration != job.iteration):
            continue
        is_cut_off = task.status.state == TaskState.RUNNING and is_silent(view, task)
        if is_cut_off or is_slot_unserved(view, service, task):
            return f"{_describe_task(view, service, task)}; Swarm doesn't restart it"
    return None


def _describe_new_task(view: ClusterView, service: ServiceFacts, task: Task) -> str:
    slot = [other for other in service.tasks.values() if get_slot_key(other) == get_slot_key(task)]
    slot.sort(key=lambda other: view.committed.times[other.id].created)
    earlier = slot[: slot.index(task)]
    subject = _describe_task(view, service, task)
    if earlier and earlier[-1].status.state in ENDED and not task.status.error:
        subject += f"; the previous task {describe_state(view, earlier[-1], {})}"
    return subject


def _describe_old_task(view: ClusterView, service: ServiceFacts, task: Task) -> str:
    name = format_name(view, service, task)
    node = view.committed.node_name(task.node_id)
    if fault := _describe_node_fault(view, task):
        return f"the old task of {name} on {node}, which {fault}"
    return f"the old task of {name}, which is still stopping on {node}"


def _describe_task(view: ClusterView, service: ServiceFacts, task: Task) -> str:
    name = format_name(view, service, task)
    node = view.committed.node_names.get(task.node_id, "")
    state = task.status.state
    container = view.truth.containers.get((node, task.id))
    if node and state <= TaskState.RUNNING and (fault := _describe_node_fault(view, task)):
        return f"{name} on {node}, which {fault}"
    if task.id in service.deleted_before_start:
        return f"{name}, which was deleted before it started"
    cause = ""
    if container is not None and not container.healthy:
        cause = "its health check hasn't passed"
    elif task.desired_state == TaskState.READY and TaskState.PREPARING <= state <= TaskState.READY:
        cause = "its restart delay hasn't expired"
    elif _is_report_late(view, task):
        cause = "the node's next report hasn't arrived"
    elif state == TaskState.PREPARING:
        needs = "image or its volumes" if task.volumes else "image"
        cause = f"the node is fetching its {needs}, or creating its container"
    return f"{name}, which {describe_state(view, task, {task.id: cause})}"


def _is_report_late(view: ClusterView, task: Task) -> bool:
    """Return True if a simulated node has prepared a task that the managers list as preparing."""
    node = view.find_simulated_node(view.committed.node_name(task.node_id))
    own = None if node is None or node.agent is None else node.agent.task(task.id)
    return own is not None and own.status.state > task.status.state == TaskState.PREPARING


def _describe_node_fault(view: ClusterView, task: Task) -> str | None:
    """Return the reason why a task's node can't report on it, such as `is down`, if any."""
    node = view.committed.nodes.get(task.node_id)
    if node is None:
        return "was removed from the swarm"
    name = node.node.name
    if name in view.truth.down:
        return "is down" if node.is_down else "is down (not yet detected)"
    if name in view.truth.paused:
        return f"is {view.truth.describe_pause(name)}"
    if name in view.truth.stopping:
        return "is shutting down"
    if name in view.truth.left:
        return "has left the swarm"
    if node.is_down:
        return "is down" if view.can_reach_leader(name) else "is down (it can't reach the leader)"
    # Any manager relays a worker's reports, so a cut to the leader alone doesn't stop them.
    managers = filter(view.can_reach_leader, view.members)
    if not any(view.can_communicate(name, manager) for manager in managers):
        return "can't reach the leader"
    return None
