"""Planted bugs that only services with unusual settings show (group O, with `orchestration.py`).

They were written after the hunts that find them: ids from O65 on.

`bug` replaces the functions named under `changes` by the one that it decorates, whose first
argument is the original. `caught_by` lists invariants; at least one should be violated.

Source: rules of swarmkit's scheduler, orchestrators and allocator.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from simswarm.hunt.mutants.patch import Patch, bug, patched_bug
from simswarm.swarm.agent.task import Step, determine_next_step
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.allocator.allocator import NodeAddresses
from simswarm.swarm.manager.allocator.services import FIRST_DYNAMIC_PORT, Ports, Services
from simswarm.swarm.manager.ca import rotation
from simswarm.swarm.manager.dispatcher.assignments import AssignmentStream
from simswarm.swarm.manager.orchestrator.reconciler import ServiceOrchestrator
from simswarm.swarm.manager.orchestrator.restart import RestartHistory
from simswarm.swarm.manager.orchestrator.tasks import SlotKey
from simswarm.swarm.manager.orchestrator.updates import RollingUpdate, SlotUpdater, UpdateSupervisor
from simswarm.swarm.manager.scheduler.nodeinfo import Volumes
from simswarm.swarm.manager.work_queue import Batch
from simswarm.swarm.model.constraints import node_matches
from simswarm.swarm.model.objects import Node, NodeState, Service, Task, TaskState, Volume
from simswarm.swarm.model.specs import NodeRole, Port, RestartCondition, UpdateOrder
from simswarm.swarm.model.versions import Rules
from simswarm.swarm.model.volumes import PublishState
from simswarm.swarm.store import Tx, View
from tests.hunt.swarm_mutants.orchestration import with_config

bug(
    "O82",
    "a drained node keeps its tasks of replicated services",
    caught_by=("unavailable nodes lose their tasks",),
    changes="swarm.manager.orchestrator.replicated.can_node_keep_tasks",
    rule="a drained node runs nothing",
)(lambda _, node: node is not None and node.status.state != NodeState.DOWN)


bug(
    "O84",
    "an update stops at the first failure, whatever its max_failure_ratio",
    caught_by=("updates tolerate the allowed failures",),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.__init__",
    rule="update_config.max_failure_ratio",
)(with_config(max_failure_ratio=0.0))


bug(
    "O85",
    "an update stops old tasks before the new ones run, whatever its order is",
    caught_by=("updates respect parallelism and order",),
    changes="swarm.manager.orchestrator.updates.RollingUpdate.__init__",
    rule="update_config.order: start-first",
)(with_config(order=UpdateOrder.STOP_FIRST))


@bug(
    "O86",
    "tasks of a removed service run on",
    caught_by=("ended tasks are reaped",),
    changes="swarm.manager.orchestrator.reconciler.ServiceOrchestrator.on_service_deleted",
    rule="the tasks of a removed service are removed",
)
def _tasks_outlive_their_service(
    original: Any, reconciler: ServiceOrchestrator, service: Service
) -> None:
    original(reconciler, service)
    reconciler._deleted_services.clear()


bug(
    "O87",
    "attempts to restart count for ever, though there is a window",
    caught_by=("ended tasks are restarted",),
    changes="swarm.manager.orchestrator.restart.RestartHistory._has_attempt_left",
    rule="restart_policy.window",
)(
    lambda original, history, key, task, policy: original(
        history, key, task, replace(policy, window=None)
    )
)


@bug(
    "O88",
    "tasks with the restart condition none are restarted",
    caught_by=("restarts follow the restart policy",),
    changes="swarm.manager.orchestrator.restart.RestartHistory.should_restart",
    rule="restart_policy.condition: none",
)
def _always_restarts(
    original: Any, history: RestartHistory, key: SlotKey, task: Task, is_job: bool = False
) -> bool:
    policy = task.spec.restart
    if policy is not None and policy.condition == RestartCondition.NONE:
        policy = replace(policy, condition=RestartCondition.ANY)
        task = replace(task, spec=replace(task.spec, restart=policy))
    return bool(original(history, key, task, is_job))


bug(
    "O89",
    "constraints with != are ignored",
    caught_by=("placement constraints are met",),
    changes="swarm.manager.scheduler.filters.node_matches",
    rule="placement constraints are met",
)(
    lambda _, constraints, node: node_matches(
        [constraint for constraint in constraints if constraint.equal], node
    )
)


bug(
    "O90",
    "published ports of removed services stay taken",
    caught_by=("addresses and ports are released",),
    changes="swarm.manager.allocator.services.Ports.release",
    rule="a removed service releases its ports",
)(lambda *_: None)


@bug(
    "O91",
    "all ports that services leave open get the same number",
    caught_by=("addresses and ports are unique",),
    changes="swarm.manager.allocator.services.Ports._allocate_port",
    rule="a published port belongs to one service",
)
def _one_port_for_all(original: Any, ports: Ports, port: Port) -> Port | None:
    return original(ports, port) if port.published else replace(port, published=FIRST_DYNAMIC_PORT)


bug(
    "O92",
    "a node gets only the first secret of a task",
    caught_by=("converged",),
    changes="swarm.manager.dispatcher.assignments.Dependencies.add",
    rule="a node has the secrets that its tasks use",
)(lambda original, dependencies, user, keys: original(dependencies, user, keys)[:1])


bug(
    "O93",
    "tasks of a global job that have failed are not replaced",
    caught_by=("jobs stay within their limits",),
    changes="swarm.manager.orchestrator.jobs.JobsOrchestrator._restart_failed_tasks",
    rule="a job goes on until enough tasks are complete",
)(lambda *_: True)


@patched_bug(
    "O94",
    "tasks share a cluster volume that allows no sharing",
    caught_by=("volumes only where needed",),
    changes="swarm.manager.scheduler.nodeinfo.Volumes.reserve",
    rule="access modes of cluster volumes",
)
def _volumes_are_always_shared(patch: Patch) -> None:
    patch.attribute(Volumes, "reserve", lambda *_: None)
    patch.attribute(Volumes, "find_unused_publications", lambda *_: [])


bug(
    "O95",
    "cluster volumes stay on nodes that no longer need them",
    caught_by=("volumes only where needed",),
    changes="swarm.manager.scheduler.nodeinfo.Volumes.find_unused_publications",
    rule="a volume that no task uses is unpublished",
)(lambda *_: [])


bug(
    "O96",
    "unfinished tasks of a removed node count as running",
    caught_by=("unavailable nodes lose their tasks",),
    changes="swarm.manager.controlapi.cluster.by_node",
    rule="tasks of a removed node are orphaned",
)(lambda original, *_: original("no such node"))


@bug(
    "O97",
    "replicas on a removed node are not replaced",
    caught_by=("unavailable nodes lose their tasks",),
    changes="swarm.manager.orchestrator.reconciler.ServiceOrchestrator.restart",
    rule="tasks of a removed node are replaced",
)
def _removed_nodes_keep_replicas(
    original: Any, loop: Any, batch: Batch, task: Task, service: Service
) -> None:
    if batch.tx.get(Node, task.node_id) is not None:
        original(loop, batch, task, service)


@bug(
    "O98",
    "reserved memory is ignored",
    caught_by=("node resources are not exceeded",),
    changes="swarm.manager.scheduler.filters.ResourceFilter.prepare",
    rule="reservations fit into what a node has",
)
def _memory_is_endless(original: Any, filter: Any, task: Task) -> bool:
    asked: bool = original(filter, task)
    filter._reservations = replace(filter._reservations, memory_bytes=0)
    return asked


bug(
    "O99",
    "scaling down takes the highest slots, wherever they are",
    caught_by=("scale-down prefers unassigned tasks",),
    changes="swarm.manager.orchestrator.replicated.sort_slots_by_priority",
    rule="the most crowded nodes lose tasks first",
)(lambda _, found: found)


@bug(
    "O65",
    "a job never uses a slot again, and doubles up in the first",
    caught_by=("jobs stay within their limits",),
    changes="swarm.manager.orchestrator.jobs.find_free_slot_numbers",
    rule="slots of tasks that were given up are used again",
)
def _slots_are_used_once(_: Any, live: Iterable[int], count: int, first: int) -> list[int]:
    begin = max(live, default=first - 1) + 1
    return list(range(begin, begin + count))


@bug(
    "O66",
    "a node that has completed a global job gets another task of it",
    caught_by=("jobs stay within their limits",),
    changes="swarm.manager.orchestrator.jobs.JobsOrchestrator._reconcile_global",
    rule="a global job is done once on each node",
)
def _done_is_forgotten(
    original: Any, loop: Any, batch: Batch, service: Service, tasks: Sequence[Task]
) -> bool:
    left = [task for task in tasks if task.status.state != TaskState.COMPLETE]
    return bool(original(loop, batch, service, left))


bug(
    "O67",
    "a job's new iteration leaves the old tasks running",
    caught_by=("services have the desired tasks",),
    changes="swarm.manager.orchestrator.jobs._split_by_iteration",
    rule="a new iteration replaces the tasks of the old one",
)(lambda original, service, tasks: (original(service, tasks)[0], []))


bug(
    "O68",
    "managers get no tasks of global jobs",
    caught_by=("services have the desired tasks",),
    changes="swarm.manager.orchestrator.jobs.is_ready_and_active",
    rule="a global job has a task on every node",
)(lambda original, node: node.role is NodeRole.WORKER and bool(original(node)))


@bug(
    "O69",
    "tasks that were complete before a job was started again count",
    caught_by=("services have the desired tasks",),
    changes="swarm.manager.orchestrator.jobs._split_by_iteration",
    rule="a new iteration makes a full set of tasks",
)
def _old_iterations_count(
    original: Any, service: Service, tasks: Sequence[Task]
) -> tuple[list[Task], list[Task]]:
    current, others = original(service, tasks)
    done = [task for task in others if task.status.state == TaskState.COMPLETE]
    return [*current, *done], others


@bug(
    "O70",
    "tasks of jobs are restarted whatever their policy is",
    caught_by=("restarts follow the restart policy",),
    changes="swarm.manager.orchestrator.restart.RestartHistory.should_restart",
    rule="restart_policy of jobs",
)
def _jobs_never_give_up(
    original: Any, history: RestartHistory, key: SlotKey, task: Task, is_job: bool = False
) -> bool:
    if is_job:
        return task.status.state != TaskState.COMPLETE
    return bool(original(history, key, task))


@patched_bug(
    "O74",
    "a new leader gives services new addresses",
    caught_by=("addresses and ports are unique",),
    changes="swarm.manager.allocator.services.Services.restore",
    rule="a service keeps its address over a change of leader",
)
def _services_move(patch: Patch) -> None:
    original = Services.allocate
    patch.attribute(Services, "restore", lambda *_: None)
    patch.attribute(
        Services,
        "allocate",
        lambda allocator, service: original(allocator, replace(service, endpoint=None)),
    )


@bug(
    "O75",
    "a new leader gives nodes new addresses",
    caught_by=("addresses and ports are unique",),
    changes="swarm.manager.allocator.allocator.NodeAddresses.allocate",
    rule="a node keeps its addresses over a change of leader",
)
def _nodes_move(original: Any, addresses: NodeAddresses, view: View, node: Node) -> Node:
    settled: Node = original(addresses, view, replace(node, attachments=()))
    addresses._networks.detach(node.attachments)
    return settled


bug(
    "O76",
    "an update gives the ports that a service leaves open new numbers",
    caught_by=("addresses and ports are unique",),
    changes="swarm.manager.allocator.services.list_requested_ports",
    rule="a port that was chosen is kept",
)(lambda _, spec, endpoint: spec.ports)


@bug(
    "O77",
    "a node that changes is taken to have half of its memory",
    caught_by=("tasks are not replaced without reason",),
    changes="swarm.manager.orchestrator.enforcers.find_tasks_to_reject",
    rule="only tasks that no longer fit are rejected",
)
def _memory_is_halved(original: Any, tx: Tx, node: Node, rules: Rules) -> list[str]:
    description = node.description
    if description is not None:
        less = replace(description.resources, memory_bytes=description.resources.memory_bytes // 2)
        node = replace(node, description=replace(description, resources=less))
    found: list[str] = original(tx, node, rules)
    return found


bug(
    "O78",
    "tasks keep a volume that is drained",
    caught_by=("volumes only where needed",),
    changes="swarm.manager.orchestrator.enforcers.VolumeEnforcer._check_volume",
    rule="a drained volume takes its tasks with it",
)(lambda *_: None)


@bug(
    "O79",
    "a volume is assigned to a node before it is published",
    caught_by=("volumes only where needed",),
    changes="swarm.manager.dispatcher.assignments.AssignmentStream.put_volume",
    rule="a volume is sent once it is published",
)
def _volumes_are_sent_early(original: Any, stream: AssignmentStream, volume: Volume) -> bool:
    early = tuple(
        replace(publication, state=max(publication.state, PublishState.PUBLISHED))
        for publication in volume.publications
    )
    return bool(original(stream, replace(volume, publications=early)))


bug(
    "O100",
    "the scheduler does not remember where tasks have failed",
    caught_by=("tasks are spread evenly",),
    changes="swarm.manager.scheduler.nodeinfo.NodeInfo.record_failure",
    rule="a node where a service fails again and again is avoided",
)(lambda *_: None)


bug(
    "O101",
    "failures of an old version of a service count against the new one",
    caught_by=("tasks are spread evenly",),
    changes="swarm.manager.scheduler.nodeinfo.get_service_version_key, "
    "swarm.manager.scheduler.spread.get_service_version_key",
    rule="failures are counted by version",
)(lambda _, task: (task.service_id, 0))


bug(
    "O102",
    "a new leader leaves tasks of global jobs on drained nodes",
    caught_by=("services have the desired tasks",),
    changes="swarm.manager.orchestrator.jobs.can_node_keep_tasks",
    rule="a new leader stops tasks on unavailable nodes",
)(lambda _, node: node is not None)


patched_bug(
    "O103",
    "all nodes are told at once to renew their certificates",
    caught_by=("certificates are renewed in batches",),
    changes="swarm.manager.ca.rotation.BATCH",
    rule="a rotation moves at most 30 nodes at a time",
)(lambda patch: patch.attribute(rotation, "BATCH", 1000))


@bug(
    "O104",
    "a node doesn't stop tasks that should be shut down",
    caught_by=("ended tasks are reaped",),
    changes="swarm.agent.task.determine_next_step",
    rule="a task with a desired state above RUNNING is shut down",
)
def _nobody_stops(_: Any, state: TaskState, desired: TaskState) -> Step:
    if state == TaskState.RUNNING and desired >= TaskState.SHUTDOWN:
        return Step.WATCH
    return determine_next_step(state, desired)


@bug(
    "O160",
    "a start-first update shuts the old task down although the new one has failed",
    caught_by=("updates keep the promised availability",),
    changes="swarm.manager.orchestrator.updates.UpdateSupervisor._on_task_running_or_ended",
    rule="update_config.order: start-first",
)
def _failed_task_relieves(
    original: Any, updates: UpdateSupervisor, run: RollingUpdate, worker: SlotUpdater, _: TaskState
) -> None:
    original(updates, run, worker, TaskState.RUNNING)
