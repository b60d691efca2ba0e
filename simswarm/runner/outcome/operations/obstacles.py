"""Finds the reasons for which a task may never run, and is the base of all checks of tasks.

    new                   a network has no subnet or no free address
    pending               no node suits it; or the scheduler has forgotten it
    assigned … starting   its node doesn't work; it waits for a volume, or for a network's name

Source: swarmkit manager/allocator/network.go, manager/scheduler/scheduler.go.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.check.swarm.committed_history import is_desired, occupies_node
from simswarm.check.swarm.placement import obstacle, task_fits
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.operations.durations import FOREVER, Durations, durations_of
from simswarm.runner.outcome.operations.goals import Goal, GoalCheck, Verdict
from simswarm.runner.outcome.operations.machines import Machines
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.state.committed import ServiceFacts
from simswarm.scenario.model import actions
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.defaults import ADDRESS_POOL
from simswarm.swarm.model.networks import (
    OVERLAY,
    AddressPlan,
    Attachment,
    VirtualAddress,
    parse_subnet,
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

LONGEST_WAIT: Duration = 80 * SECOND
"""Operations on tasks that may take longer aren't awaited: simulated time costs CPU time."""
FIRST_DYNAMIC_PORT = 30_000
RESERVED_ADDRESSES = 3
"""A subnet's first and last address, and its gateway."""

Obstacle = Verdict | Quirk | None


def may_stay_ended(task: Task) -> bool:
    """True if a task's restart policy may leave it without a successor."""
    policy = task.spec.restart
    if policy is None:
        return False
    is_complete = task.status.state == TaskState.COMPLETE
    return (
        policy.condition == RestartCondition.NONE
        or (policy.condition == RestartCondition.ON_FAILURE and is_complete)
        or policy.max_attempts > 0
    )


def has_working_plugin(run: Observed, volume: Volume) -> bool:
    """True if a volume's plugin is installed, and the scenario lets none of its actions fail."""
    driver = volume.spec.driver
    plugin = None if driver is None else run.scenario.cluster.volume_plugins.get(driver.name)
    return plugin is not None and not plugin.fails


class TaskCheck(GoalCheck):
    """A check of tasks. It waits until the managers know which nodes are up."""

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self.history = run.monitor.history
        self._quirks: dict[str, Quirk] = {}
        """Tasks that Docker leaves waiting because of something in their past, by id."""
        self._earlier: dict[str, Durations] = {}
        """By service id: the longest durations of its tasks that are deleted, or whose image may
        have changed since."""
        self._computed: dict[tuple[int, str, TaskSpec], Durations] = {}
        """By the revision of the images, service name and spec."""
        self._has_unnoticed_room = False
        """True once a service has changed its networks or ports. The allocator may not notice
        the addresses that this frees."""
        self._images_change = any(
            isinstance(event.action, actions.ChangeImages | actions.Push)
            for event in run.scenario.events
        )

    def task_goals(self, machines: Machines) -> Iterator[Goal]:
        """Yield the goals with their present states."""
        raise NotImplementedError

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        """Follow a change of a task; `old` is None unless it was updated."""

    def on_service(self, service: Service, old: Service) -> None:
        """Follow an update of a service."""

    def goals(self, machines: Machines) -> Iterator[Goal]:
        if machines.is_steady:
            for goal in self.task_goals(machines):
                yield goal if goal.takes <= LONGEST_WAIT else goal._replace(takes=FOREVER)

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            item, old = change.object, change.old if type(change) is Updated else None
            if type(item) is Task:
                assert old is None or type(old) is Task
                self._follow(item, old, is_deleted=type(change) is Deleted)
            elif type(item) is Service and type(old) is Service:
                if facts := self.view.committed.services.get(item.id):
                    for task in facts.tasks.values():
                        self._note_if_outdated(task)
                self._has_unnoticed_room |= _connections(item) != _connections(old)
                self.on_service(item, old)

    def _follow(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        if is_deleted:
            self._quirks.pop(task.id, None)
        elif not task.node_id:
            self._note_if_outdated(task)
        elif old is not None and not occupies_node(old):
            self._quirks.pop(task.id, None)
            if task.volumes and self._is_being_unpublished(task):
                self._quirks[task.id] = Quirk.VOLUME_NOT_PUBLISHED_AGAIN
        if self._images_change or (is_deleted and occupies_node(task)):
            self._earlier[task.service_id] = self.durations(task.service_id, (task,))
        self.on_task(task, old, is_deleted=is_deleted)

    def _note_if_outdated(self, task: Task) -> None:
        facts = self.view.committed.services.get(task.service_id)
        if facts is None or task.node_id or task.status.state > TaskState.PENDING:
            return
        if (facts.service.spec_version or 0) > (task.spec_version or 0):
            self._quirks[task.id] = Quirk.OUTDATED_TASK_IS_FORGOTTEN

    def _is_being_unpublished(self, task: Task) -> bool:
        volumes = (self.history.volumes.get(attached.id) for attached in task.volumes)
        found = (volume.publication_on(task.node_id) for volume in volumes if volume is not None)
        return any(one is not None and one.state > PublishState.PUBLISHED for one in found)

    # ── durations ────────────────────────────────────────────────────────────────────────────

    def durations(self, service_id: str, tasks: Iterable[Task] = ()) -> Durations:
        """Return the longest durations of these tasks of a service."""
        found = self._earlier.get(service_id, Durations())
        for task in tasks:
            found = found.at_least(self._durations_of(task.service_name, task.spec))
        return found

    def _durations_of(self, service: str, spec: TaskSpec) -> Durations:
        key = (self.run.world.images.revision, service, spec)
        if (found := self._computed.get(key)) is None:
            found = self._computed[key] = durations_of(self.run, service, spec)
        return found

    def durations_of_service(self, facts: ServiceFacts) -> Durations:
        """Return the longest durations of a service's next task, and of those that still matter."""
        tasks = [
            task
            for task in facts.tasks.values()
            if is_desired(task) or task.status.state <= TaskState.RUNNING
        ]
        found = self._durations_of(facts.name, facts.service.spec.task)
        delays = (task.spec.restart.delay for task in facts.tasks.values() if task.spec.restart)
        found = found.at_least(Durations(restart_delay=max(filter(None, delays), default=0)))
        return found.at_least(self.durations(facts.service.id, tasks))

    # ── obstacles ────────────────────────────────────────────────────────────────────────────

    def describe(self, task: Task) -> str:
        """Say in which state a task is, and where."""
        node = self.view.committed.node_name(task.node_id)
        state, desired = STATE_NAMES[task.status.state], STATE_NAMES[task.desired_state]
        place = f" on {node}" if node else ""
        return f"task {task.name} is still {state}{place} (desired state {desired})"

    def obstacle_of(self, task: Task, machines: Machines) -> Obstacle:
        """Return the reason why a task may never run; None if it must."""
        state = task.status.state
        if state >= TaskState.RUNNING:
            return None
        if state == TaskState.NEW:
            return Verdict.NOT_JUDGED if self._may_lack_address(task) else None
        if state == TaskState.PENDING:
            if not self._has_place(task):
                return None if self._is_room_being_freed(machines) else Verdict.NOT_JUDGED
            return self._quirks.get(task.id)
        if task.node_id not in machines.working:
            return Verdict.NOT_JUDGED
        if state == TaskState.PREPARING and task.volumes:
            volumes = (self.history.volumes.get(attached.id) for attached in task.volumes)
            if not all(one is not None and has_working_plugin(self.run, one) for one in volumes):
                return Verdict.NOT_JUDGED
            return self._quirks.get(task.id)
        if state == TaskState.STARTING and self._awaits_network_name(task):
            return Quirk.OLD_NETWORK_KEEPS_ITS_NAME
        return None

    def _is_room_being_freed(self, machines: Machines) -> bool:
        """True while a task is about to stop, which may make room for a pending one."""
        return any(
            not is_desired(task) and self.durations(task.service_id, (task,)).stop < LONGEST_WAIT
            for id in machines.working
            for task in self.history.tasks_on(id)
        )

    def _has_place(self, task: Task) -> bool:
        nodes = self.history.nodes
        candidates = [nodes.get(task.node_id)] if task.node_id else list(nodes.values())
        return any(node is not None and self._suits(node, task) for node in candidates)

    def _suits(self, node: Node, task: Task) -> bool:
        """True if a task surely can be assigned to a node."""
        spec, description = task.spec, node.description
        if description is None or not satisfies(spec.placement.constraints, node):
            return False
        if spec.log_driver and ("Log", spec.log_driver) not in description.plugins:
            return False
        mounts = [mount for mount in spec.container.mounts if mount.kind == CLUSTER]
        if not all(map(self._is_free, mounts)) or not self._has_generic_resources(node, task):
            return False
        plain = replace(
            spec,
            container=replace(spec.container, mounts=()),
            reservations=replace(spec.reservations, generic=()),
        )
        fits = task_fits(self.history, replace(task, spec=plain), node)
        return fits and not obstacle(self.history, task, node)

    def _is_free(self, mount: Mount) -> bool:
        """True if a mount names a volume that is ready, and that its sharing lets a task have."""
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
        taken = [one for other in self.history.tasks_on(node.id) for one in other.generic]
        return all(
            wanted.count + _amount(taken, wanted.kind) <= _amount(owned, wanted.kind)
            for wanted in task.spec.reservations.generic
        )

    def _may_lack_address(self, task: Task) -> bool:
        """True if the allocator may have no address or port for a task or its service."""
        known = self.view.committed
        facts = known.services.get(task.service_id)
        if facts is None:
            return False
        spec = facts.service.spec
        references = (*task.spec.networks, *spec.task.networks)
        networks = [known.networks.get(reference.target) for reference in references]
        if needs_ingress(spec.endpoint):
            networks.append(
                next((one for one in known.networks.values() if one.spec.ingress), None)
            )
        ports = () if spec.endpoint is None else spec.endpoint.ports
        return (
            any(port.published >= FIRST_DYNAMIC_PORT for port in ports)
            or any(reference.address for reference in references)
            or any(network is None or self._may_be_full(network, facts) for network in networks)
        )

    def _may_be_full(self, network: Network, facts: ServiceFacts) -> bool:
        known, spec = self.view.committed, network.spec
        if network.state is None:
            pool = "" if known.cluster is None else known.cluster.spec.address_pool
            is_plain = spec.addresses is None or spec.addresses == AddressPlan()
            return spec.ipv6 or spec.driver_name != OVERLAY or not is_plain or pool != ADDRESS_POOL
        subnets = (parse_subnet(subnet.range or subnet.subnet) for subnet in network.subnets)
        size = sum(one.num_addresses - RESERVED_ADDRESSES for one in subnets if one is not None)
        tasks = [one for one in self.history.tasks.values() if not is_terminal(one.status.state)]
        if self._has_unnoticed_room:
            return len(tasks) + len(known.services) + len(known.nodes) >= size
        others = (one.service.endpoint for one in known.services.values() if one is not facts)
        holders: list[Attachment | VirtualAddress] = [
            *(one for task in tasks for one in task.networks),
            *(one for node in self.history.nodes.values() for one in node.attachments),
            *(one for endpoint in others if endpoint is not None for one in endpoint.virtual_ips),
        ]
        own = 2  # the service's virtual address, and the task's
        return sum(one.network_id == network.id for one in holders) + own > size

    def _awaits_network_name(self, task: Task) -> bool:
        """True if the task's node still has a removed network with the name of one of its own."""
        known = self.view.committed
        copies = self.view.truth.network_copies.get(known.node_name(task.node_id), ())
        names = [
            known.removed_networks[id].spec.name for id in copies if id in known.removed_networks
        ]
        return any(network.name in names for network in task.networks)


def _amount(resources: Iterable[GenericResource], kind: str) -> int:
    return sum(1 if one.value else one.count for one in resources if one.kind == kind)


def _connections(service: Service) -> object:
    return service.spec.task.networks, service.spec.endpoint
