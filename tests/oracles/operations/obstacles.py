"""Finds legitimate reasons why a task may never run, and defines `TaskGoalCheck`.

    new                   a network has no subnet or no free address
    pending               no node is suitable, or the scheduler has dropped the task
    assigned … starting   its node isn't operational, or it waits for a volume or a network name

Source: swarmkit manager/allocator/network.go, manager/scheduler/scheduler.go.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.check.swarm.committed_history import is_desired, occupies_node
from simswarm.check.swarm.placement import find_ineligibility_reason, task_fits_on_node
from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.progress.stuck_tasks import awaits_network_name
from simswarm.runner.state.addresses import count_free_addresses, count_usable_addresses
from simswarm.runner.state.committed import ServiceFacts
from simswarm.scenario.model import actions
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.defaults import ADDRESS_POOL
from simswarm.swarm.model.networks import (
    OVERLAY,
    Attachment,
    IpamConfig,
    VirtualAddress,
)
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    Network,
    Node,
    Service,
    Task,
    TaskState,
    Volume,
    is_terminal,
)
from simswarm.swarm.model.specs import (
    Availability,
    GenericResource,
    Mount,
    RestartCondition,
    TaskSpec,
    needs_ingress,
)
from simswarm.swarm.model.volumes import CLUSTER, PublishState, Scope, Sharing
from simswarm.swarm.store import Change, Deleted, Updated
from tests.oracles.base import RunContext
from tests.oracles.operations.durations import FOREVER, Durations, compute_durations
from tests.oracles.operations.goals import Goal, GoalCheck, Verdict
from tests.oracles.operations.machines import Machines

LONGEST_WAIT: Duration = 80 * SECOND
"""The maximum time to wait for a task operation. Simulating longer waits is too expensive."""
FIRST_DYNAMIC_PORT = 30_000

Obstacle = Verdict | Quirk | None


def may_not_be_restarted(task: Task) -> bool:
    """Return True if a task's restart policy may leave it without a replacement."""
    policy = task.spec.restart
    if policy is None:
        return False
    is_complete = task.status.state == TaskState.COMPLETE
    return (
        policy.condition == RestartCondition.NONE
        or (policy.condition == RestartCondition.ON_FAILURE and is_complete)
        or policy.max_attempts > 0
    )


def has_working_volume_plugin(run: RunContext, volume: Volume) -> bool:
    """Return True if a volume's plugin is installed and is not configured to fail."""
    driver = volume.spec.driver
    plugin = None if driver is None else run.scenario.cluster.volume_plugins.get(driver.name)
    return plugin is not None and not plugin.fails


class TaskGoalCheck(GoalCheck):
    """Base class for task checks, which begin once the node states in the store are accurate."""

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self.history = run.monitor.history
        self._quirks: dict[str, Quirk] = {}
        """Task id → the Docker quirk that may leave the task waiting because of an earlier event.
        """
        self._earlier: dict[str, Durations] = {}
        """Service id → the longest durations of its past tasks, which were deleted or whose image
        may have changed since.
        """
        self._duration_cache: dict[tuple[int, str, TaskSpec], Durations] = {}
        """A cache of durations, keyed by image revision, service name and task spec."""
        self._may_overlook_free_addresses = False
        """True once a service has changed its networks or ports. The allocator may not notice
        the addresses that this frees."""
        self._images_change = any(
            isinstance(event.action, actions.ChangeImages | actions.Push)
            for event in run.scenario.events
        )

    def build_task_goals(self, machines: Machines) -> Iterator[Goal]:
        """Yield the check's goals with their current states."""
        raise NotImplementedError

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        """Handle a committed task change. `old` is None if the task was created or deleted."""

    def on_service(self, service: Service, old: Service) -> None:
        """Handle a committed service update."""

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        if machines.is_steady:
            for goal in self.build_task_goals(machines):
                yield (
                    goal if goal.time_needed <= LONGEST_WAIT else goal._replace(time_needed=FOREVER)
                )

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            item, old = change.object, change.old if type(change) is Updated else None
            if type(item) is Task:
                assert old is None or type(old) is Task
                self._track_task(item, old, is_deleted=type(change) is Deleted)
            elif type(item) is Service and type(old) is Service:
                if facts := self.view.committed.services.get(item.id):
                    for task in facts.tasks.values():
                        self._record_outdated_pending_task(task)
                self._may_overlook_free_addresses |= _get_network_settings(
                    item
                ) != _get_network_settings(old)
                self.on_service(item, old)

    def _track_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        if is_deleted:
            self._quirks.pop(task.id, None)
        elif not task.node_id:
            self._record_outdated_pending_task(task)
        elif old is not None and not occupies_node(old):
            self._quirks.pop(task.id, None)
            if task.volumes and self._has_volume_being_unpublished(task):
                self._quirks[task.id] = Quirk.VOLUME_NOT_PUBLISHED_AGAIN
        if self._images_change or (is_deleted and occupies_node(task)):
            self._earlier[task.service_id] = self.compute_task_durations(task.service_id, (task,))
        self.on_task(task, old, is_deleted=is_deleted)

    def _record_outdated_pending_task(self, task: Task) -> None:
        facts = self.view.committed.services.get(task.service_id)
        if facts is None or task.node_id or task.status.state > TaskState.PENDING:
            return
        if (facts.service.spec_version or 0) > (task.spec_version or 0):
            self._quirks[task.id] = Quirk.OUTDATED_TASK_IS_FORGOTTEN

    def _has_volume_being_unpublished(self, task: Task) -> bool:
        volumes = (self.history.volumes.get(attached.id) for attached in task.volumes)
        publications = (
            volume.find_publication(task.node_id) for volume in volumes if volume is not None
        )
        return any(
            publication is not None and publication.state > PublishState.PUBLISHED
            for publication in publications
        )

    # ── durations ────────────────────────────────────────────────────────────────────────────

    def compute_task_durations(self, service_id: str, tasks: Iterable[Task] = ()) -> Durations:
        """Return upper bounds on the start, run and stop times of the given tasks of a service."""
        longest = self._earlier.get(service_id, Durations())
        for task in tasks:
            longest = longest.max_per_phase(self._get_durations(task.service_name, task.spec))
        return longest

    def _get_durations(self, service: str, spec: TaskSpec) -> Durations:
        key = (self.run.world.images.revision, service, spec)
        if (longest := self._duration_cache.get(key)) is None:
            longest = self._duration_cache[key] = compute_durations(self.run, service, spec)
        return longest

    def compute_service_durations(self, facts: ServiceFacts) -> Durations:
        """Return upper bounds on the start, run and stop times of a service's tasks."""
        tasks = [
            task
            for task in facts.tasks.values()
            if is_desired(task) or task.status.state <= TaskState.RUNNING
        ]
        longest = self._get_durations(facts.name, facts.service.spec.task)
        delays = (task.spec.restart.delay for task in facts.tasks.values() if task.spec.restart)
        longest = longest.max_per_phase(
            Durations(restart_delay=max(filter(None, delays), default=0))
        )
        return longest.max_per_phase(self.compute_task_durations(facts.service.id, tasks))

    # ── obstacles ────────────────────────────────────────────────────────────────────────────

    def describe(self, task: Task) -> str:
        """Return a message with a task's state, desired state and node."""
        node = self.view.committed.node_name(task.node_id)
        state, desired = STATE_NAMES[task.status.state], STATE_NAMES[task.desired_state]
        place = f" on {node}" if node else ""
        return f"task {task.name} is still {state}{place} (desired state {desired})"

    def find_task_obstacle(self, task: Task, machines: Machines) -> Obstacle:
        """Return a legitimate reason why a task may never run, or None if it must run."""
        state = task.status.state
        if state >= TaskState.RUNNING:
            return None
        if state == TaskState.NEW:
            return Verdict.NOT_EVALUATED if self._may_be_out_of_addresses(task) else None
        if state == TaskState.PENDING:
            if not self._has_suitable_node(task):
                return None if self._is_capacity_being_freed(machines) else Verdict.NOT_EVALUATED
            return self._quirks.get(task.id)
        if task.node_id not in machines.working:
            return Verdict.NOT_EVALUATED
        if machines.working[task.node_id].is_task_unstored(task.id):
            return Quirk.UNSTORED_TASK_STAYS_ACCEPTED
        if state == TaskState.PREPARING and task.volumes:
            volumes = (self.history.volumes.get(attached.id) for attached in task.volumes)
            if not all(
                volume is not None and has_working_volume_plugin(self.run, volume)
                for volume in volumes
            ):
                return Verdict.NOT_EVALUATED
            return self._quirks.get(task.id)
        if awaits_network_name(self.view, task):
            return Quirk.OLD_NETWORK_KEEPS_ITS_NAME
        return None

    def _is_capacity_being_freed(self, machines: Machines) -> bool:
        """Return True if a task is about to stop, which may free capacity for a pending task."""
        return any(
            not is_desired(task)
            and not machine.is_task_unstored(task.id)
            and self.compute_task_durations(task.service_id, (task,)).stop < LONGEST_WAIT
            for id, machine in machines.working.items()
            for task in self.history.get_active_node_tasks(id)
        )

    def _has_suitable_node(self, task: Task) -> bool:
        nodes = self.history.nodes
        candidates = [nodes.get(task.node_id)] if task.node_id else list(nodes.values())
        return any(
            node is not None and self._is_node_suitable_for_task(node, task) for node in candidates
        )

    def _is_node_suitable_for_task(self, node: Node, task: Task) -> bool:
        """Return True if a task can definitely be assigned to a node."""
        spec, description = task.spec, node.description
        if description is None or not satisfies(spec.placement.constraints, node):
            return False
        if spec.log_driver and ("Log", spec.log_driver) not in description.plugins:
            return False
        mounts = [mount for mount in spec.container.mounts if mount.kind == CLUSTER]
        if not all(map(self._is_volume_available, mounts)) or not self._has_generic_resources(
            node, task
        ):
            return False
        plain = replace(
            spec,
            container=replace(spec.container, mounts=()),
            reservations=replace(spec.reservations, generic=()),
        )
        fits = task_fits_on_node(self.history, replace(task, spec=plain), node)
        return fits and not find_ineligibility_reason(self.history, task, node)

    def _is_volume_available(self, mount: Mount) -> bool:
        """Return True if a mount's volume is ready and its sharing mode admits another task."""
        volume = next(
            (v for v in self.history.volumes.values() if v.spec.name == mount.source), None
        )
        if volume is None or volume.info is None or volume.spec.access is None:
            return False
        if volume.pending_delete or volume.spec.availability != Availability.ACTIVE:
            return False
        access = volume.spec.access
        if access.sharing == Sharing.READ_ONLY and not mount.read_only:
            return False
        return (access.scope, access.sharing) == (Scope.MULTI, Sharing.ALL) or not any(
            attached.id == volume.id
            for task in self.history.tasks.values()
            if occupies_node(task)
            for attached in task.volumes
        )

    def _has_generic_resources(self, node: Node, task: Task) -> bool:
        assert node.description is not None
        owned = node.description.resources.generic
        taken = [
            resource
            for other in self.history.get_active_node_tasks(node.id)
            for resource in other.generic
        ]
        return all(
            wanted.count + _count_resources(taken, wanted.kind)
            <= _count_resources(owned, wanted.kind)
            for wanted in task.spec.reservations.generic
        )

    def _may_be_out_of_addresses(self, task: Task) -> bool:
        """Return True if the allocator may have no address or port for a task or its service."""
        known = self.view.committed
        facts = known.services.get(task.service_id)
        if facts is None:
            return False
        spec = facts.service.spec
        references = (*task.spec.networks, *spec.task.networks)
        networks = [known.networks.get(reference.target) for reference in references]
        if needs_ingress(spec.endpoint):
            networks.append(
                next((network for network in known.networks.values() if network.spec.ingress), None)
            )
        ports = () if spec.endpoint is None else spec.endpoint.ports
        return (
            any(port.published >= FIRST_DYNAMIC_PORT for port in ports)
            or any(reference.address for reference in references)
            or any(
                network is None or self._may_be_subnet_exhausted(network, facts)
                for network in networks
            )
        )

    def _may_be_subnet_exhausted(self, network: Network, facts: ServiceFacts) -> bool:
        known, spec = self.view.committed, network.spec
        if network.state is None:
            # Allocation is only guaranteed for a default overlay network in the default pool.
            pool = "" if known.cluster is None else known.cluster.spec.address_pool
            is_plain = spec.addresses is None or spec.addresses == IpamConfig()
            return spec.ipv6 or spec.driver_name != OVERLAY or not is_plain or pool != ADDRESS_POOL
        tasks = [task for task in self.history.tasks.values() if not is_terminal(task.status.state)]
        if self._may_overlook_free_addresses:
            demand = len(tasks) + len(known.services) + len(known.nodes)
            return demand >= count_usable_addresses(network)
        others = (
            service.service.endpoint for service in known.services.values() if service is not facts
        )
        holders: list[Attachment | VirtualAddress] = [
            *(attachment for task in tasks for attachment in task.networks),
            *(
                attachment
                for node in self.history.nodes.values()
                for attachment in node.attachments
            ),
            *(
                address
                for endpoint in others
                if endpoint is not None
                for address in endpoint.virtual_ips
            ),
        ]
        own = 2  # the service's virtual address, and the task's
        return count_free_addresses(network, holders) < own


def _count_resources(resources: Iterable[GenericResource], kind: str) -> int:
    return sum(
        1 if resource.value else resource.count for resource in resources if resource.kind == kind
    )


def _get_network_settings(service: Service) -> object:
    return service.spec.task.networks, service.spec.endpoint
