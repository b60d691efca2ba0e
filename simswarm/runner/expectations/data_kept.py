"""Checks the `data_kept` expectation: a replacement task gets the previous task's volume data.

A task's predecessor is the last container that started in its slot, or for a global service on its
node. Each writable mount is compared by where its data really is:

    volume of the local driver, bind mount      on one disk of one node
    volume without a name, no mount at all      in one container
    plugin, cluster volume, network file system wherever the task runs

Bind mounts count only for a service without any writable volume. A task that returns to a node
finds an old copy there, which is not what its predecessor wrote to.

The warnings about data left behind, which every run gets, come from `report/left_data.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from simswarm.runner.expectations.checker import AlwaysChecker, seconds
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import expect as model
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.expansion import expand_templates
from simswarm.swarm.model.objects import NodeDescription, Task, TaskState
from simswarm.swarm.model.specs import Mount
from simswarm.swarm.model.volumes import CLUSTER, find_node_local_data


class Storage(NamedTuple):
    """A storage location. Two tasks share data if their `Storage` values are equal."""

    description: str
    """A phrase for messages, such as `the volume data`."""
    node: str = ""
    """The node that stores the data; empty for shared storage."""
    disk: Instant | None = None
    """The time at which the node lost its previous disk, if it did."""
    owner: str = ""
    """The id of the task or cluster volume that owns this storage, if any."""


class SlotWriter(NamedTuple):
    """The most recently started task of a service slot, with the storage that it writes to."""

    task: str
    node: str
    storage: tuple[Storage, ...]
    """The task's storage locations; empty if the task has no mount that holds data."""


def _is_unschedulable(task: Task) -> bool:
    """Return True if the scheduler has found no suitable node for a task."""
    return task.status.state is TaskState.PENDING and task.status.error != ""


class DataKeptChecker(AlwaysChecker):
    """Checks that each replacement task can access the data of the task that it replaces."""

    check: model.DataKept

    def __init__(
        self, view: ClusterView, resolver: Resolver, expectation: model.Expectation, name: str
    ) -> None:
        super().__init__(view, resolver, expectation, name)
        self._writers: dict[str, SlotWriter] = {}
        """The last started task of each slot, keyed like `db.1` or `agent.w1`."""
        self._running: set[str] = set()
        """The tasks whose containers were running at the last evaluation."""
        self._checked: set[str] = set()
        """The running tasks whose start has been checked. A real Docker swarm is polled, so a
        container can start before its task is known to have a node.
        """
        self._absent: set[str] = set()
        """The writers' tasks that didn't run at some time in the window."""
        self._replaced = 0
        self._losses: list[str] = []
        application = view.applications.get(self.check.service)
        self._has_no_state = application is not None and application.state == "none"

    @property
    def _service(self) -> ServiceFacts | None:
        return self.view.committed.services_by_name.get(self.check.service)

    def observe(self, now: Instant) -> None:
        """Track container starts, including those before the expectation's time window opens."""
        service, containers = self._service, self.view.truth.containers.values()
        running = [
            container.task for container in containers if container.service == self.check.service
        ]
        for id in running:
            task = None if service is None else service.tasks.get(id)
            if id not in self._checked and task is not None and task.node_id:
                self._checked.add(id)
                self._on_task_started(task, now)
        self._running = set(running)
        self._checked &= self._running
        super().observe(now)

    def evaluate(self, now: Instant) -> None:
        """Record the slots whose latest task isn't running. `observe` detects the data losses."""
        self.has_evaluated = True
        self._absent |= {writer.task for writer in self._writers.values()} - self._running

    def _on_task_started(self, task: Task, now: Instant) -> None:
        slot, writer = self.view.committed.slot_name(task), self._build_writer(task)
        before, self._writers[slot] = self._writers.get(slot), writer
        if not self.is_open(now) or (before is not None and before.task == task.id):
            return
        self._replaced += before is not None
        if before is not None:
            missing_data = self._describe_missing_data(before, writer)
        else:
            missing_data = self._describe_missing_volume(writer) if task.slot else ""
        if missing_data and not self._has_no_state:
            self._losses.append(f"{slot} started on {writer.node} at {seconds(now)} {missing_data}")

    def _build_writer(self, task: Task) -> SlotWriter:
        known = self.view.committed.nodes.get(task.node_id)
        description = (known and known.node.description) or NodeDescription("")
        node = self.view.committed.node_name(task.node_id)
        mounts = [
            mount for mount in expand_templates(task, description).mounts if not mount.read_only
        ]
        volumes = [mount for mount in mounts if mount.kind != "bind"]
        storage = tuple(self._find_storage(task, node, volumes)) or tuple(
            self._find_storage(task, node, mounts)
        )
        return SlotWriter(task.id, node, storage)

    def _find_storage(self, task: Task, node: str, mounts: list[Mount]) -> Iterator[Storage]:
        disk = self.view.truth.disk_lost_at.get(node)
        for mount in mounts:
            local = find_node_local_data([mount])
            if mount.kind == CLUSTER:
                ids = [volume.id for volume in task.volumes if volume.target == mount.target]
                yield Storage(f"the volume {mount.source}", owner="".join(ids))
            elif local.volumes:
                yield Storage(f"the volume {mount.source}", node, disk)
            elif local.folders:
                yield Storage(f"the directory {local.folders[0]}", node, disk)
            elif mount.kind != "volume" or dict(mount.options).get("driver_opts.type") == "tmpfs":
                continue
            elif mount.source:
                yield Storage(f"the volume {mount.source}")
            else:
                yield Storage(f"the unnamed volume at {mount.target}", owner=task.id)

    def _describe_missing_data(self, before: SlotWriter, writer: SlotWriter) -> str:
        """Describe the predecessor's data that a task is missing, or return an empty string."""
        if not before.storage:
            return f"without its predecessor's files: {self.check.service} had no volume"
        for storage in before.storage:
            if storage in writer.storage:
                continue
            if self._is_destroyed(storage):
                return (
                    f"without {storage.description}, which was lost with the disk of {storage.node}"
                )
            where = f" on {storage.node}" if storage.node else ""
            return f"without {storage.description} that its predecessor wrote to{where}"
        return ""

    def _describe_missing_volume(self, writer: SlotWriter) -> str:
        """Describe a pre-existing volume that a slot's first task is missing, if there is one."""
        for name, nodes in self.view.truth.existing_volumes.items():
            uses_it = any(
                storage.node and storage.description == f"the volume {name}"
                for storage in writer.storage
            )
            if uses_it and writer.node not in nodes:
                return f"without the volume {name}, whose data is on {', '.join(nodes)}"
        return ""

    def _is_destroyed(self, storage: Storage) -> bool:
        return bool(storage.node) and self.view.truth.disk_lost_at.get(storage.node) != storage.disk

    # ── the end ──────────────────────────────────────────────────────────────────────────────

    def get_extra_run_time(self) -> Duration | None:
        """Extend the run while a replacement task may still start without its data."""
        return 0 if self._find_pending_slots() else None

    def _find_pending_slots(self) -> list[str]:
        """Return the slots whose task has died, and whose next task may miss its data."""
        service = self._service
        if service is None or self._has_no_state:
            return []
        if not self.view.event_times.ends_with_run(self.window):
            return []
        return [
            slot
            for slot, task in self._find_desired_tasks(service).items()
            if (before := self._writers.get(slot)) is not None
            and before.task not in self._running
            and self._may_miss_data(before, task)
        ]

    def _find_desired_tasks(self, service: ServiceFacts) -> dict[str, Task]:
        """Return the task that should run in each slot."""
        return {
            self.view.committed.slot_name(task): task
            for task in service.tasks.values()
            if task.desired_state <= TaskState.RUNNING
        }

    def _may_miss_data(self, before: SlotWriter, task: Task) -> bool:
        """Return True if a slot's replacement task might start without the previous task's data."""
        if task.node_id and task.id != before.task:
            return bool(self._describe_missing_data(before, self._build_writer(task)))
        is_shared = before.storage and not any(
            storage.node or storage.owner for storage in before.storage
        )
        return bool(task.slot) and not is_shared and not _is_unschedulable(task)

    def _describe_stranded_slot(self) -> str:
        """Describe a slot whose data is on a node that can't run tasks; empty if there is none."""
        service = self._service
        if service is None or self._has_no_state:
            return ""
        wanted = self._find_desired_tasks(service)
        for slot, writer in self._writers.items():
            is_absent = writer.task in self._absent and writer.task not in self._running
            if not is_absent or not any(storage.node for storage in writer.storage):
                continue
            description = f"{slot} has no new task: its data is on {writer.node}"
            # a global service has no task for a node that is down
            if self.view.truth.is_unavailable(writer.node) and (
                slot in wanted or service.is_per_node
            ):
                return f"{description}, which is down"
            if slot in wanted and _is_unschedulable(wanted[slot]):
                return f"{description}, and the scheduler found no suitable node"
        return ""

    def finish(self, now: Instant) -> None:
        """Set the final verdict, also counting data on a lost disk whose task wasn't replaced."""
        for slot, writer in () if self._has_no_state else self._writers.items():
            gone = next(filter(self._is_destroyed, writer.storage), None)
            if gone is not None and self.is_open(at := self.view.truth.disk_lost_at[gone.node]):
                description = (
                    f"{slot} lost {gone.description} with the disk of {gone.node} at {seconds(at)}"
                )
                self._losses.append(description)
        super().finish(now)

    def is_broken(self) -> bool:
        """Return True if data was lost."""
        return bool(self._losses)

    def explain_insufficient_data(self) -> str:
        """Explain why no verdict is possible: there was no data, or no replacement task started."""
        service = self.check.service
        if not self._writers:
            return f"no task of {service} has started"
        if not self._has_no_state and not any(writer.storage for writer in self._writers.values()):
            return (
                f"{service} has no volume, so its next task would start without data: add a volume"
            )
        if awaited := self._find_pending_slots():
            return f"the run ended before a new task of {awaited[0]} started"
        return self._describe_stranded_slot()

    def describe(self) -> None:
        """Report the first data loss, or else the number of replaced tasks."""
        self.measured, self.margin = len(self._losses), float(-len(self._losses))
        if self._losses:
            more = f" (and {len(self._losses) - 1} more)" if len(self._losses) > 1 else ""
            self.message = self._losses[0] + more
        elif self._has_no_state:
            self.message = f"{self.check.service} has no data to keep (state: none)"
        elif self._replaced:
            self.message = f"{plural(self._replaced, 'new task')} started with the existing data"
        else:
            self.message = "no task was replaced"
