"""The scheduler's view of a node: its tasks and free resources.

A task's reservations count from its placement until it has ended or is deleted. A task whose
desired state is SHUTDOWN is no longer counted as active, but keeps its reservations until then.

Invariants:
    I1. Free resources = described resources - reservations of tracked tasks.
    I2. `active` counts tracked tasks with desired state <= COMPLETE.

Source: swarmkit manager/scheduler/nodeinfo.go; constants monitorFailures and maxFailures.
`tracker.py` decides which tasks are tracked.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import NamedTuple

from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import MINUTE, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Node, NodeState, Task, TaskState, Volume
from simswarm.swarm.model.resources import Generics, claim, consume, reclaim
from simswarm.swarm.model.specs import Availability, Mount, Port
from simswarm.swarm.model.volumes import (
    CLUSTER,
    GROUP,
    PublishState,
    Scope,
    Sharing,
    VolumeAttachment,
    is_reachable,
)

FAILURE_WINDOW: Duration = 5 * MINUTE
MAX_FAILURES = 5
"""The number of recent failures of one service version at which a node is ranked last."""


ServiceVersion = tuple[str, int]


def get_service_version_key(task: Task) -> ServiceVersion:
    """Return the task's service id and spec version, the key under which failures are counted."""
    return task.service_id, task.spec_version or 0


def is_ready_and_active(node: Node) -> bool:
    """Return True if the node's state is READY and its availability is ACTIVE."""
    return node.status.state is NodeState.READY and node.spec.availability is Availability.ACTIVE


def list_host_ports(task: Task) -> tuple[Port, ...]:
    """Return the ports that the task publishes in host mode."""
    if task.endpoint is None:
        return ()
    return tuple(
        port for port in task.endpoint.ports if port.mode == "host" and port.published != 0
    )


class NodeInfo:
    """The tasks and free resources of one node."""

    def __init__(self, node: Node, now: Instant) -> None:
        self.tasks: dict[str, Task] = {}
        self.active = 0
        self.active_by_service: dict[str, int] = {}
        self._used_ports: dict[tuple[str, int], None] = {}
        self._failures: dict[ServiceVersion, list[Instant]] = {}
        self._cleaned_at = now
        self.hash = hash_object_id(node.id)
        """The tie-breaker between equally ranked nodes, combined with the first task's hash."""
        self.update(node)

    def update(self, node: Node) -> None:
        """Recompute the free resources after a change of the node."""
        self.node = node
        if node.description is None:
            self.nano_cpus = 0
            self.memory_bytes = 0
            self.generic: Generics = ()
            return
        resources = node.description.resources
        self.nano_cpus = resources.nano_cpus
        self.memory_bytes = resources.memory_bytes
        self.generic = resources.generic
        for task in self.tasks.values():
            self.nano_cpus -= task.spec.reservations.nano_cpus
            self.memory_bytes -= task.spec.reservations.memory_bytes
            self.generic = consume(self.generic, task.generic)

    def add(self, task: Task) -> Task:
        """Track a task. If it is tracked already, only update whether it counts as active.

        Returns:
            The task, with the generic resources assigned to it.
        """
        tracked = self.tasks.get(task.id)
        if tracked is not None:
            if _is_task_active(task) != _is_task_active(tracked):
                self.tasks[task.id] = task
                self._adjust_active_count(task.service_id, 1 if _is_task_active(task) else -1)
            return task
        reservations = task.spec.reservations
        self.nano_cpus -= reservations.nano_cpus
        self.memory_bytes -= reservations.memory_bytes
        if reservations.generic or task.generic:
            self.generic, taken = claim(self.generic, reservations.generic)
            task = replace(task, generic=taken)
        self.tasks[task.id] = task
        for port in list_host_ports(task):
            self._used_ports[port.protocol, port.published] = None
        if _is_task_active(task):
            self._adjust_active_count(task.service_id, 1)
        return task

    def remove(self, task: Task) -> bool:
        """Stop tracking a task and free its resources. Return False if it was not tracked."""
        tracked = self.tasks.pop(task.id, None)
        if tracked is None:
            return False
        if _is_task_active(tracked):
            self._adjust_active_count(task.service_id, -1)
        for port in list_host_ports(task):
            self._used_ports.pop((port.protocol, port.published), None)
        self.nano_cpus += task.spec.reservations.nano_cpus
        self.memory_bytes += task.spec.reservations.memory_bytes
        description = self.node.description
        if description is not None and description.resources.generic:
            self.generic = reclaim(self.generic, task.generic, description.resources.generic)
        return True

    def uses_port(self, port: Port) -> bool:
        """Return True if a tracked task uses this host port."""
        return (port.protocol, port.published) in self._used_ports

    def count_active_tasks(self, service_id: str) -> int:
        """Return the number of active tasks of a service on this node."""
        return self.active_by_service.get(service_id, 0)

    def list_active_tasks(self) -> list[Task]:
        """Return the active tasks of all services on this node."""
        return [task for task in self.tasks.values() if _is_task_active(task)]

    def record_failure(self, task: Task, now: Instant) -> None:
        """Record that a task placed here by the scheduler failed or was rejected."""
        if now - self._cleaned_at >= FAILURE_WINDOW:
            self._failures = {
                key: times
                for key, times in self._failures.items()
                if any(now - time < FAILURE_WINDOW for time in times)
            }
            self._cleaned_at = now
        times = self._failures.get(get_service_version_key(task), [])
        recent = [time for time in times if now - time < FAILURE_WINDOW]
        self._failures[get_service_version_key(task)] = [*recent, now]

    def copy_failures(self, other: NodeInfo) -> None:
        """Copy the recorded failures of this node from another tracker."""
        self._failures = dict(other._failures)

    @property
    def has_failures(self) -> bool:
        return bool(self._failures)

    def count_recent_failures(self, key: ServiceVersion, now: Instant) -> int:
        """Return how many tasks of this service version failed here within the window."""
        if not self._failures:
            return 0
        times = self._failures.get(key, [])
        return sum(1 for time in times if now - time <= FAILURE_WINDOW)

    def _adjust_active_count(self, service_id: str, change: int) -> None:
        self.active += change
        count = self.active_by_service.get(service_id, 0) + change
        if count:
            self.active_by_service[service_id] = count
        else:
            del self.active_by_service[service_id]


def hash_object_id(id: str) -> int:
    """Return a deterministic 64-bit hash of an object id, for use as a pseudorandom number."""
    return int.from_bytes(blake2b(id.encode(), digest_size=8).digest(), "little")


def _is_task_active(task: Task) -> bool:
    return task.desired_state <= TaskState.COMPLETE


class _VolumeUse(NamedTuple):
    node_id: str
    read_only: bool


def list_cluster_mounts(task: Task) -> tuple[Mount, ...]:
    """Return the task's mounts of cluster volumes."""
    return tuple([mount for mount in task.spec.container.mounts if mount.kind == CLUSTER])


class Volumes:
    """Chooses cluster volumes for tasks, and tracks which task uses which volume.

        mount source `data`: the volume of that name; `group:fast`: any volume of that group

    A volume is reserved for a task from its placement until the task has ended. When no task
    on a node uses a volume any more, the volume is unpublished there.

    Quirks of Swarm that are reproduced: a node passes if *any* of the mounts has a volume there.
    If another mount has none, the task is placed without any volumes, and fails (unless it was
    created for that node). A node without the volume's plugin is considered to reach every
    volume.

    Invariants:
        I1. A volume is chosen only if its access mode allows it, given all reservations.
        I2. Within a group the volume with the lowest id is chosen (Swarm uses the order of a map).

    Source: swarmkit manager/scheduler/volumes.go. Swarm's scheduler notices only when it writes
    that a volume is drained; this scheduler takes that into account immediately.
    """

    def __init__(self) -> None:
        self._created: dict[str, Volume] = {}
        self._uses: dict[str, dict[str, _VolumeUse]] = {}
        """Volume id → task id → use."""

    def put(self, volume: Volume) -> bool:
        """Add or update a volume. Return False if its plugin has not created it yet."""
        if volume.info is None:
            return False
        self._created[volume.id] = volume
        return True

    def drop(self, id: str) -> None:
        """Remove a volume from the available volumes, but keep tracking the tasks that use it."""
        self._created.pop(id, None)

    def find(self, mount: Mount, node: Node) -> str:
        """Return the id of a volume that satisfies the mount on this node, or an empty string."""
        for id in sorted(self._created):
            spec = self._created[id].spec
            matches_source = mount.source in (spec.name, GROUP + spec.group)
            if matches_source and self._is_volume_usable(id, mount, node):
                return id
        return ""

    def choose(self, task: Task, node: Node) -> tuple[VolumeAttachment, ...]:
        """Choose a volume for each of the task's mounts that needs one.

        Raises:
            NotFound: no volume is available for one of them.
        """
        chosen: tuple[VolumeAttachment, ...] = ()
        try:
            for mount in list_cluster_mounts(task):
                id = self.find(mount, node)
                if not id:
                    text = f"cannot find volume to satisfy mount with source {mount.source}"
                    raise NotFound(text)
                chosen = (*chosen, VolumeAttachment(id, mount.source, mount.target))
                # reserve it, so that the next mount doesn't get it, too, if it can't be shared
                self.reserve(replace(task, node_id=node.id, volumes=chosen))
        finally:
            self.release(replace(task, volumes=chosen))
        return chosen

    def reserve(self, task: Task) -> None:
        """Record that a task on a node uses its volumes."""
        mounts = {
            (cluster_mount.source, cluster_mount.target): cluster_mount
            for cluster_mount in list_cluster_mounts(task)
        }
        for volume in task.volumes:
            mount = mounts.get((volume.source, volume.target))
            if mount is not None:
                use = _VolumeUse(task.node_id, mount.read_only)
                self._uses.setdefault(volume.id, {})[task.id] = use

    def release(self, task: Task) -> None:
        """Record that a task no longer uses its volumes."""
        for volume in task.volumes:
            uses = self._uses.get(volume.id, {})
            if uses.pop(task.id, None) is not None and not uses:
                del self._uses[volume.id]

    def find_unused_publications(self) -> list[tuple[str, list[str]]]:
        """Return (volume id, node ids) for volumes published to nodes where no task uses them."""
        unused_volumes = []
        for id in sorted(self._created):
            nodes_in_use = [use.node_id for use in self._uses.get(id, {}).values()]
            idle_nodes = [
                publication.node_id
                for publication in self._created[id].publications
                if publication.state is PublishState.PUBLISHED
                and publication.node_id not in nodes_in_use
            ]
            if idle_nodes:
                unused_volumes.append((id, idle_nodes))
        return unused_volumes

    def _is_volume_usable(self, id: str, mount: Mount, node: Node) -> bool:
        volume = self._created[id]
        spec = volume.spec
        info = volume.info
        assert spec.access is not None, "expected the cluster volume to have an access mode"
        assert info is not None, "expected a volume that its plugin has already created"
        if spec.availability is not Availability.ACTIVE:
            return False
        uses = self._uses.get(id, {}).values()
        if spec.access.scope is Scope.SINGLE and any(use.node_id != node.id for use in uses):
            return False
        match spec.access.sharing:
            case Sharing.NONE if uses:
                return False
            case Sharing.READ_ONLY if not mount.read_only:
                return False
            case Sharing.ONE_WRITER if not mount.read_only:
                if any(not use.read_only for use in uses):
                    return False
        plugins = () if node.description is None else node.description.volume_plugins
        driver = "" if spec.driver is None else spec.driver.name
        topology = next((plugin.topology for plugin in plugins if plugin.name == driver), ())
        return is_reachable(info.accessible, topology)
