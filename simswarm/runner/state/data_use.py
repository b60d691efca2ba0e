"""Tracks where running containers store data, and detects two servers in one data directory.

    engine.container: start ──> Writer ──> task.data, if it has data that can stay behind
                                  └──────> data.conflict, if another server uses its directory

If the other server has been told to stop, the conflict begins only when the new server listens.
`scenario/programs/service_data.py` defines a service's data.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.docker.units import strip_image_digest
from simswarm.runner.state.committed import CommittedState
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.separate_databases import has_separate_databases
from simswarm.scenario.programs.service_data import (
    DataDirectory,
    ServiceData,
    find_changing_name_variable,
    find_service_data,
    has_changing_name,
)
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.containers import ContainerChanged, ListeningChanged
from simswarm.swarm.base.trace.nodes import DataConflicted, TaskDataOpened
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.expansion import expand_templates
from simswarm.swarm.model.objects import NodeDescription, NodeState, Task, TaskState
from simswarm.worlds.world import World

SHORT_ID = 12
"""The length of a task id in messages, as in `docker service ps`."""


class Storage(NamedTuple):
    """A data directory of one task."""

    directory: DataDirectory
    node: str = ""
    """The node that stores the data; empty unless the storage belongs to one node."""
    disk: Instant | None = None
    """The time at which the node lost its previous disk, if it did."""
    owner: str = ""
    """The only task (its id) or node (its name) that can get this storage, if there is one."""

    def has_same_files(self, other: Storage) -> bool:
        """Return True if two tasks see the same data in these directories."""
        is_same_scope = (self.node, self.disk, self.owner) == (other.node, other.disk, other.owner)
        return is_same_scope and self.directory.has_same_files(other.directory)


class Writer(NamedTuple):
    """A task, with the storage that it writes to."""

    task: str
    service: str
    slot: str
    """The task's display name, such as `db.1` or `agent.w1`."""
    node: str
    command: tuple[str, ...]
    storage: tuple[Storage, ...]
    image: str
    has_mounts: bool
    is_in_memory: bool
    """True if the command turns persistence off."""
    read_only_target: str | None
    """The container path of a read-only mount that covers a data directory."""
    changing_name: str | None
    """The setting, such as `hostname`, that gives each task another data directory, if any."""

    @property
    def has_mounted_data(self) -> bool:
        """True if any mount of the task holds data."""
        return any(storage.directory.location.mount for storage in self.storage)

    def __str__(self) -> str:
        return f"{self.slot} (task {self.task[:SHORT_ID]} on {self.node})"


class Conflict(NamedTuple):
    """Two servers that run on one data directory at the same time."""

    first: Writer
    second: Writer
    directory: DataDirectory

    def __str__(self) -> str:
        return f"{self.first} and {self.second} both write to {self.directory.location}"


class DataUse:
    """The data directories of the running containers."""

    def __init__(
        self, world: World, scenario: Scenario, committed: CommittedState, truth: GroundTruth
    ) -> None:
        self._world = world
        self._committed = committed
        self._truth = truth
        self._scenario = scenario
        """The scenario whose statements about images and services apply."""
        self._unknown: list[ContainerChanged] = []
        """The starts whose tasks are not known yet. A real Docker swarm is polled, so a container
        can start before its task is known to have a node.
        """
        self._servers: list[Writer] = []
        """The tasks with an exclusive directory that were running at the last start of one."""
        self._closed: set[str] = set()
        """The tasks of the servers that have stopped listening."""
        self._handovers: list[Conflict] = []
        """The overlaps of a stopping server with a new one that doesn't listen yet."""
        self._conflicts: list[Conflict] = []

    def on_container_start(self, record: ContainerChanged) -> None:
        """Record the data of a container that has started."""
        task = self._committed.find_assigned_task(record.service, record.task)
        if task is None:
            self._unknown.append(record)
        elif task.spec.container.mounts:
            writer = self.build_writer(task)
            self._report_data(task, writer)
            self._detect_conflicts(writer)

    def on_listening_change(self, record: ListeningChanged) -> None:
        """Report the stopping servers that still run when a new server begins to listen."""
        task = record.task
        if not record.listening:
            self._closed |= {server.task for server in self._servers if server.task == task}
            return
        self._closed.discard(task)
        handovers = self._handovers
        self._handovers = []
        for handover in filter(self._is_ongoing, handovers):
            if handover.second.task == task:
                self._report_conflict(handover)
            else:
                self._handovers.append(handover)

    def on_committed(self) -> None:
        """Process the earlier starts whose tasks may be known now."""
        starts = self._unknown
        self._unknown = []
        for record in starts:
            if (record.node, record.task) in self._truth.containers:
                self.on_container_start(record)

    def find_current_conflicts(self) -> list[Conflict]:
        """Return the conflicts whose two containers are still running."""
        self._conflicts = list(filter(self._is_ongoing, self._conflicts))
        return self._conflicts

    def has_separate_databases(self, service: str, nodes: int) -> bool:
        """Return True if a service's tasks on this many nodes share an address, but no data."""
        return has_separate_databases(service, self._scenario, nodes)

    def build_writer(self, task: Task) -> Writer:
        """Return the storage of a task that has been assigned to a node."""
        known = self._committed.nodes.get(task.node_id)
        node = self._committed.node_names.get(task.node_id, "")
        container = expand_templates(
            task, (known and known.node.description) or NodeDescription("")
        )
        # A mount of a volume group gets its volume from the scheduler.
        chosen = {volume.target: volume.id for volume in task.volumes}
        storage = []
        data = find_service_data(task.service_name, container, self._scenario)
        changing_name = self._find_changing_name(task, data)
        for directory in data.directories:
            location = directory.location
            owner = ""
            if location.scope == "container" or (changing_name and directory.is_exact):
                owner = task.id
            elif directory.hostname == "" and data.image.node_name_variable:
                owner = node  # On the host network, the directory is named after the node.
            if location.mount is not None and location.mount.target in chosen:
                address = location.address.replace(location.name, chosen[location.mount.target], 1)
                chosen_directory = replace(directory, location=replace(location, address=address))
                storage.append(Storage(chosen_directory, owner=owner))
            elif location.scope == "node":
                storage.append(Storage(directory, node, self._truth.disk_lost_at.get(node), owner))
            else:
                storage.append(Storage(directory, owner=owner))
        slot = self._committed.slot_name(task)
        command = container.command + container.args
        return Writer(
            task.id,
            task.service_name,
            slot,
            node,
            command,
            tuple(storage),
            image=strip_image_digest(container.image),
            has_mounts=bool(container.mounts),
            is_in_memory=data.is_in_memory,
            read_only_target=data.read_only_target,
            changing_name=changing_name,
        )

    def _find_changing_name(self, task: Task, data: ServiceData) -> str | None:
        """Return the setting that must be fixed for the next task to use the same directory."""
        networks = (self._committed.networks.get(network.target) for network in task.spec.networks)
        is_on_host_network = any(network and network.spec.name == "host" for network in networks)
        container = task.spec.container
        if not has_changing_name(data, container, is_on_host_network=is_on_host_network):
            return None
        return find_changing_name_variable(data, container) or "hostname"

    def _is_running(self, writer: Writer) -> bool:
        return (writer.node, writer.task) in self._truth.containers

    def _is_ongoing(self, conflict: Conflict) -> bool:
        return self._is_running(conflict.first) and self._is_running(conflict.second)

    def _is_stopping(self, server: Writer) -> bool:
        """Return True if a running server has been told to stop.

        No trace record reports SIGTERM, so infer it. A closed port shows it first on a real swarm,
        whose tasks are polled.
        """
        task = self._committed.find_assigned_task(server.service, server.task)
        if task is None or server.task in self._closed:
            return True
        known = self._committed.nodes.get(task.node_id)
        is_connected = known is not None and known.node.status.state is NodeState.READY
        is_lost = task is self._committed.lost_tasks.get(task.id)
        return is_connected and (is_lost or task.desired_state > TaskState.RUNNING)

    def _report_data(self, task: Task, writer: Writer) -> None:
        locations = [storage.directory.location for storage in writer.storage]
        local = [location for location in locations if location.scope != "swarm"]
        if not local or not writer.has_mounted_data:
            return

        def list_names(kind: str) -> tuple[str, ...]:
            return tuple(dict.fromkeys(entry.name for entry in local if entry.kind == kind))

        self._world.observe(
            writer.node,
            TaskDataOpened(
                task=task.id,
                service=task.service_name,
                slot=task.slot or None,
                volumes=list_names("volume"),
                folders=list_names("directory"),
                unnamed=list_names("unnamed volume"),
                unmounted=list_names("unmounted"),
            ),
        )

    def _detect_conflicts(self, writer: Writer) -> None:
        self._servers = list(filter(self._is_running, self._servers))
        self.find_current_conflicts()  # Drop the conflicts that have ended.
        self._closed &= {server.task for server in self._servers}
        container = self._truth.containers.get((writer.node, writer.task))
        is_starting = container is not None and not container.listening
        for other in self._servers:
            if other.task != writer.task and (
                directory := _find_contested_directory(other, writer)
            ):
                conflict = Conflict(other, writer, directory)
                if is_starting and self._is_stopping(other):
                    self._handovers.append(conflict)
                else:
                    self._report_conflict(conflict)
        if any(storage.directory.is_exclusive for storage in writer.storage):
            self._servers.append(writer)

    def _report_conflict(self, conflict: Conflict) -> None:
        self._conflicts.append(conflict)
        self._world.observe(
            conflict.second.node,
            DataConflicted(
                task=conflict.second.task,
                service=conflict.second.service,
                other=conflict.first.task,
                message=str(conflict),
            ),
        )


def _find_contested_directory(server: Writer, newcomer: Writer) -> DataDirectory | None:
    """Return a directory that a running server needs for itself, and that a new task uses too."""
    for own in server.storage:
        for other in newcomer.storage:
            if not (own.directory.is_exclusive and own.has_same_files(other)):
                continue
            if server.service == newcomer.service:
                return own.directory
            # Where the exact directory is unknown, another command may select another directory.
            is_exact = own.directory.is_exact and other.directory.is_exact
            if other.directory.is_exclusive and (is_exact or server.command == newcomer.command):
                return own.directory
    return None
