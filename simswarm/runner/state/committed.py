"""The newest committed state of a run's swarm, in counters.

    committed changes ──> CommittedState ──> services by name: how many run, on what, is it settled
                                    nodes by name: role, status, tasks

Counters are updated incrementally: when a task changes, its old contribution is subtracted and the
new one added. So the cost of a change doesn't depend on the number of tasks.

Invariants:
    I1. Equal committed state gives equal counters, whatever the order of changes.

Source: what counts as running follows `docker service ls` (swarmkit
manager/controlapi/service.go:ListServiceStatuses): observed state running, node not down.
Not here: the real state of containers and processes (`ground_truth.py`), names of
conditions (`variables.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import label, replace
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.networks import plain_name
from simswarm.swarm.model.objects import (
    Cluster,
    Network,
    Node,
    NodeState,
    Service,
    Task,
    TaskState,
    UpdateState,
    UpdateStatus,
)
from simswarm.swarm.model.specs import Availability, Global, GlobalJob, RestartCondition, task_count
from simswarm.swarm.store import Change, Deleted, Updated

ZONE = "zone"
"""The node label that a scenario's `zones` sets."""


_UNDER_WAY = UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED


@dataclass(slots=True, eq=False)
class ServiceFacts:
    """One service and its tasks."""

    service: Service
    tasks: dict[str, Task] = field(default_factory=dict)
    running: int = 0
    """Tasks observed running on nodes that are not down."""
    images: dict[str, int] = field(default_factory=dict)
    """Running tasks by image."""
    per_node: dict[str, int] = field(default_factory=dict)
    """Running tasks by node id."""
    wanted: int = 0
    """Tasks whose desired state is at most RUNNING."""
    pending: int = 0
    """Wanted tasks without a node."""
    completed: int = 0
    """Of a job: tasks of this iteration that are complete."""
    good: int = 0
    """Wanted tasks that run and have the current spec."""
    bad: int = 0
    """All other wanted tasks, and unwanted ones that haven't ended on a node that is up."""

    @property
    def name(self) -> str:
        """The service's name."""
        return self.service.spec.name

    @property
    def desired(self) -> int:
        """The desired number of tasks; of a job: of those that should complete."""
        count = task_count(self.service.spec.mode)
        return self.wanted + self.completed if count is None else count

    @property
    def has_node_tasks(self) -> bool:
        """True if it has one task a node, instead of numbered slots."""
        return isinstance(self.service.spec.mode, Global | GlobalJob)

    @property
    def is_job(self) -> bool:
        """True if its tasks run to completion."""
        return self.service.job is not None

    @property
    def update(self) -> UpdateStatus | None:
        """Its update, if there was one."""
        return self.service.update_status

    @property
    def updating(self) -> bool:
        """True if an update or a rollback is under way."""
        update = self.service.update_status
        return update is not None and update.state in _UNDER_WAY

    @property
    def settled(self) -> bool:
        """All desired tasks of the current spec run, none in excess, no update under way. Of a
        job: all are complete, and none of the others is left."""
        if self.bad:
            return False
        if self.is_job:
            return self.wanted == 0 and self.completed >= self.desired
        return self.good == self.desired and not self.updating

    def is_current(self, task: Task) -> bool:
        """True if a task is what the current spec asks for."""
        service = self.service
        if task.spec_version is not None and task.spec_version == service.spec_version:
            return True
        # a change of placement alone restarts no task
        wanted = replace(service.spec.task, placement=task.spec.placement)
        return task.spec == wanted and task.endpoint_spec == service.spec.endpoint


@dataclass(slots=True)
class TaskTimes:
    """The times of the commits by which a task was created, first ran, and ended."""

    created: Instant
    started: Instant | None = None
    ended: Instant | None = None


@dataclass(slots=True, eq=False)
class NodeFacts:
    """One node."""

    node: Node
    tasks: dict[str, None] = field(default_factory=dict)
    """Ids of all its tasks, ended ones included."""
    occupied: int = 0
    """Tasks that have not ended."""

    @property
    def is_down(self) -> bool:
        """True if the swarm thinks it is down."""
        return self.node.status.state == NodeState.DOWN

    @property
    def zone(self) -> str | None:
        """The value of its label `zone`."""
        return label(self.node.spec.labels, ZONE)

    def is_eligible(self, service: ServiceFacts) -> bool:
        """True if the node is ready and active, and satisfies a service's constraints."""
        return (
            self.node.status.state == NodeState.READY
            and self.node.spec.availability == Availability.ACTIVE
            and satisfies(service.service.spec.task.placement.constraints, self.node)
        )


@dataclass(slots=True, eq=False)
class CommittedState:
    """The committed state of the swarm."""

    times: dict[str, TaskTimes] = field(default_factory=dict)
    """By task id."""
    cluster: Cluster | None = None
    """The cluster object."""
    services: dict[str, ServiceFacts] = field(default_factory=dict)
    services_by_name: dict[str, ServiceFacts] = field(default_factory=dict)
    images: dict[str, None] = field(default_factory=dict)
    """The images that services have or once had."""
    nodes: dict[str, NodeFacts] = field(default_factory=dict)
    networks: dict[str, Network] = field(default_factory=dict)
    removed_networks: dict[str, Network] = field(default_factory=dict)
    """By id. Nodes may still have copies of them."""
    not_ready: dict[str, NodeFacts] = field(default_factory=dict)
    """Nodes that aren't ready, by id; usually few."""
    removed: dict[str, None] = field(default_factory=dict)
    """Names of nodes that were removed from the swarm and have not joined again."""
    nodes_by_name: dict[str, list[NodeFacts]] = field(default_factory=dict)

    def services_named(self, name: str, networks: Sequence[str] | None) -> list[str]:
        """Return the services that a name, an alias or `tasks.NAME` means on some networks.

        `networks` holds their ids; None stands for all networks.
        """
        plain = plain_name(name)
        return [
            facts.name
            for facts in self.services_by_name.values()
            if any(
                plain in map(str.lower, (facts.name, *network.aliases))
                for network in facts.service.spec.task.networks
                if networks is None or network.target in networks
            )
        ]

    def node_named(self, name: str) -> NodeFacts | None:
        """Return the newest node with this name: a node that left and joined again has two
        objects."""
        found: NodeFacts | None = None
        for facts in self.nodes_by_name.get(name, ()):
            if found is None or not facts.is_down:
                found = facts
        return found

    def node_name(self, id: str) -> str:
        """Return the name of the node with this id; empty if there is none."""
        facts = self.nodes.get(id)
        return facts.node.name if facts is not None else ""

    def slot_name(self, task: Task) -> str:
        """Return `web.2` for a task in a slot, and `agent.w1` for one of a global service."""
        service = self.services.get(task.service_id)
        is_global = service is not None and service.has_node_tasks
        return f"{task.service_name}.{self.node_name(task.node_id) if is_global else task.slot}"

    def nodes_missing_task(self, service: ServiceFacts) -> list[str]:
        """Return the nodes that should run a task of this global service and don't."""
        if type(service.service.spec.mode) is not Global:
            return []
        policy = service.service.spec.task.restart
        may_end = policy is not None and (
            policy.condition != RestartCondition.ANY or policy.max_attempts > 0
        )
        if may_end or len(service.per_node) == len(self.nodes):
            return []
        return [
            facts.node.name
            for id, facts in self.nodes.items()
            if id not in service.per_node and facts.is_eligible(service)
        ]

    def running_by_zone(self, service: ServiceFacts) -> dict[str, int]:
        """Running tasks in every zone, empty ones included."""
        counts = {zone: 0 for facts in self.nodes.values() if (zone := facts.zone) is not None}
        for node_id, running in service.per_node.items():
            zone = self.nodes[node_id].zone if node_id in self.nodes else None
            if zone is not None:
                counts[zone] += running
        return counts

    def commit(self, changes: Sequence[Change], now: Instant) -> None:
        """Apply one committed entry."""
        for change in changes:
            item = change.object
            deleted = type(change) is Deleted
            if type(item) is Task:
                old = change.old if type(change) is Updated else None
                assert old is None or isinstance(old, Task)
                self._on_task(item, old, deleted=deleted)
                self._record_times(item, now, deleted=deleted)
            elif type(item) is Service:
                self._on_service(item, deleted=deleted)
            elif type(item) is Node:
                self._on_node(item, deleted=deleted)
            elif type(item) is Network:
                self.networks[item.id] = item
                if deleted:
                    self.removed_networks[item.id] = self.networks.pop(item.id)
            elif type(item) is Cluster:
                self.cluster = item

    def move_origin(self, delay: Duration) -> None:
        """Count the times of tasks from a later t = 0."""
        for times in self.times.values():
            times.created -= delay
            times.started = None if times.started is None else times.started - delay
            times.ended = None if times.ended is None else times.ended - delay

    def _on_service(self, service: Service, *, deleted: bool) -> None:
        facts = self.services.get(service.id)
        if deleted:
            if facts is not None:
                del self.services[service.id]
                self.services_by_name.pop(facts.name, None)
            return
        if facts is None:
            facts = ServiceFacts(service)
            self.services[service.id] = facts
        else:
            self.services_by_name.pop(facts.name, None)
            tasks = list(facts.tasks.values())
            for task in tasks:
                self._count(facts, task, -1)
            facts.service = service
            for task in tasks:
                self._count(facts, task, 1)
        self.services_by_name[service.spec.name] = facts
        self.images[service.spec.task.container.image] = None

    def _on_node(self, node: Node, *, deleted: bool) -> None:
        known = self.nodes.get(node.id)
        facts = known or NodeFacts(node)
        if known is not None:
            same_name = self.nodes_by_name[known.node.name]
            same_name.remove(known)
            if not same_name:
                del self.nodes_by_name[known.node.name]
            if deleted or (node.status.state == NodeState.DOWN) != known.is_down:
                self._recount(known, node, deleted=deleted)
            known.node = node
        if not deleted:
            self.nodes[node.id] = facts
            self.nodes_by_name.setdefault(node.name, []).append(facts)
        if node.name in self.nodes_by_name:
            self.removed.pop(node.name, None)
        else:
            self.removed[node.name] = None
        if deleted or node.status.state is NodeState.READY:
            self.not_ready.pop(node.id, None)
        else:
            self.not_ready[node.id] = facts

    def _recount(self, facts: NodeFacts, node: Node, *, deleted: bool) -> None:
        """Count a node's tasks again after the node came up, went down or was removed."""
        affected = [
            (service, service.tasks[id])
            for service in self.services.values()
            for id in facts.tasks
            if id in service.tasks
        ]
        for service, task in affected:
            self._count(service, task, -1)
        facts.node = node
        if deleted:
            del self.nodes[node.id]
        for service, task in affected:
            self._count(service, task, 1)

    def _on_task(self, task: Task, old: Task | None, *, deleted: bool) -> None:
        service = self.services.get(task.service_id)
        if service is not None:
            known = service.tasks.pop(task.id, None)
            if known is not None:
                self._count(service, known, -1)
            if not deleted:
                service.tasks[task.id] = task
                self._count(service, task, 1)
        if old is not None or deleted:
            self._count_on_node(old if old is not None else task, -1)
        if not deleted:
            self._count_on_node(task, 1)

    def _record_times(self, task: Task, now: Instant, *, deleted: bool) -> None:
        if deleted:
            self.times.pop(task.id, None)
            return
        times = self.times.get(task.id)
        if times is None:
            times = self.times[task.id] = TaskTimes(now)
        state = task.status.state
        if state == TaskState.RUNNING and times.started is None:
            times.started = now
        elif state > TaskState.RUNNING and times.ended is None:
            times.ended = now

    def _count_on_node(self, task: Task, sign: int) -> None:
        node = self.nodes.get(task.node_id)
        if node is None:
            return
        if sign > 0:
            node.tasks[task.id] = None
        else:
            node.tasks.pop(task.id, None)
        if task.status.state <= TaskState.RUNNING:
            node.occupied += sign

    def _count(self, facts: ServiceFacts, task: Task, sign: int) -> None:
        """Add a task to its service's counters (`sign` 1), or subtract it (`sign` -1)."""
        node = self.nodes.get(task.node_id)
        state = task.status.state
        is_up = node is not None and not node.is_down
        runs = state == TaskState.RUNNING and is_up
        if runs:
            facts.running += sign
            image = task.spec.container.image
            for counts, key in ((facts.images, image), (facts.per_node, task.node_id)):
                counts[key] = counts.get(key, 0) + sign
                if not counts[key]:
                    del counts[key]
        if task.job_iteration is not None:
            self._count_job_task(facts, task, sign, is_up=is_up)
        elif task.desired_state <= TaskState.RUNNING:
            facts.wanted += sign
            if not task.node_id:
                facts.pending += sign
            if runs and facts.is_current(task):
                facts.good += sign
            else:
                facts.bad += sign
        elif is_up and TaskState.ASSIGNED <= state <= TaskState.RUNNING:
            facts.bad += sign

    def _count_job_task(self, facts: ServiceFacts, task: Task, sign: int, *, is_up: bool) -> None:
        """Count the tasks of a job."""
        job, state = facts.service.job, task.status.state
        current = job is not None and task.job_iteration == job.iteration
        if current and state == TaskState.COMPLETE:
            facts.completed += sign
        elif current and task.desired_state <= TaskState.COMPLETE:
            facts.wanted += sign
            facts.good += sign * (state == TaskState.RUNNING and is_up)
            facts.pending += sign * (not task.node_id)
        elif is_up and TaskState.ASSIGNED <= state <= TaskState.RUNNING:
            facts.bad += sign
