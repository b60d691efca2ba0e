"""The expectation `data_kept`: no task starts without the volumes that its predecessor wrote to.

A task's predecessor is the last container that started in its slot, or for a global service on its
node. Each writable mount is compared by where its data really is:

    volume of the local driver, bind mount      on one disk of one node
    volume without a name, no mount at all      in one container
    plugin, cluster volume, network file system wherever the task runs

Bind mounts count only for a service without any writable volume. A task that returns to a node
finds an old copy there, which is not what its predecessor wrote to.

Not here: the notes on data that was left behind, which every run gets (`report/left_data.py`).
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
from simswarm.swarm.model.volumes import CLUSTER, node_data


class Storage(NamedTuple):
    """A place that holds data. Two tasks have the same data if they have equal places."""

    words: str
    """Such as `the volume data`."""
    node: str = ""
    """Empty if all nodes reach it."""
    disk: Instant | None = None
    """The time at which the node lost its previous disk, if it did."""
    owner: str = ""
    """The id of the task or cluster volume that it belongs to, if any."""


class Writer(NamedTuple):
    """The last task that has started in a slot."""

    task: str
    node: str
    storage: tuple[Storage, ...]
    """Empty if it has no mount that holds data."""


def _is_stuck(task: Task) -> bool:
    """True if the scheduler has found no suitable node for a task."""
    return task.status.state is TaskState.PENDING and task.status.error != ""


class DataKept(AlwaysChecker):
    """Each task of a service that starts in a window has the data of its predecessor."""

    check: model.DataKept

    def __init__(
        self, view: ClusterView, resolver: Resolver, expectation: model.Expectation, name: str
    ) -> None:
        super().__init__(view, resolver, expectation, name)
        self._writers: dict[str, Writer] = {}
        """By slot, such as `db.1` or `agent.w1`."""
        self._running: set[str] = set()
        """The tasks whose containers ran at the last look."""
        self._seen: set[str] = set()
        """Those among them whose start has been judged. Docker's swarm is polled, so a container
        can start before its task is known to have a node."""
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
        """Follow the containers that start, also before the window."""
        service, containers = self._service, self.view.truth.containers.values()
        running = [one.task for one in containers if one.service == self.check.service]
        for id in running:
            task = None if service is None else service.tasks.get(id)
            if id not in self._seen and task is not None and task.node_id:
                self._seen.add(id)
                self._on_start(task, now)
        self._running = set(running)
        self._seen &= self._running
        super().observe(now)

    def evaluate(self, now: Instant) -> None:
        """Note the writers that don't run; `observe` finds the losses."""
        self.has_evaluated = True
        self._absent |= {one.task for one in self._writers.values()} - self._running

    def _on_start(self, task: Task, now: Instant) -> None:
        slot, writer = self.view.committed.slot_name(task), self._writer(task)
        before, self._writers[slot] = self._writers.get(slot), writer
        if not self.is_open(now) or (before is not None and before.task == task.id):
            return
        self._replaced += before is not None
        if before is not None:
            lack = self._lack(before, writer)
        else:
            lack = self._lack_of_existing(writer) if task.slot else ""
        if lack and not self._has_no_state:
            self._losses.append(f"{slot} started on {writer.node} at {seconds(now)} {lack}")

    def _writer(self, task: Task) -> Writer:
        known = self.view.committed.nodes.get(task.node_id)
        description = (known and known.node.description) or NodeDescription("")
        node = self.view.committed.node_name(task.node_id)
        mounts = [one for one in expand_templates(task, description).mounts if not one.read_only]
        volumes = [one for one in mounts if one.kind != "bind"]
        storage = tuple(self._storage(task, node, volumes)) or tuple(
            self._storage(task, node, mounts)
        )
        return Writer(task.id, node, storage)

    def _storage(self, task: Task, node: str, mounts: list[Mount]) -> Iterator[Storage]:
        disk = self.view.truth.disk_lost_at.get(node)
        for mount in mounts:
            local = node_data([mount])
            if mount.kind == CLUSTER:
                ids = [one.id for one in task.volumes if one.target == mount.target]
                yield Storage(f"the volume {mount.source}", owner="".join(ids))
            elif local.volumes:
                yield Storage(f"the volume {mount.source}", node, disk)
            elif local.folders:
                yield Storage(f"the folder {local.folders[0]}", node, disk)
            elif mount.kind != "volume" or dict(mount.options).get("driver_opts.type") == "tmpfs":
                continue
            elif mount.source:
                yield Storage(f"the volume {mount.source}")
            else:
                yield Storage(f"the unnamed volume at {mount.target}", owner=task.id)

    def _lack(self, before: Writer, writer: Writer) -> str:
        """Say what a task lacks of its predecessor's data; empty if nothing."""
        if not before.storage:
            return f"without its predecessor's files: {self.check.service} had no volume"
        for one in before.storage:
            if one in writer.storage:
                continue
            if self._is_destroyed(one):
                return f"without {one.words}, which was lost with the disk of {one.node}"
            where = f" on {one.node}" if one.node else ""
            return f"without {one.words} that its predecessor wrote to{where}"
        return ""

    def _lack_of_existing(self, writer: Writer) -> str:
        """Say which volume from before the scenario a slot's first task lacks; empty if none."""
        for name, nodes in self.view.truth.existing_volumes.items():
            uses_it = any(one.node and one.words == f"the volume {name}" for one in writer.storage)
            if uses_it and writer.node not in nodes:
                return f"without the volume {name}, whose data is on {', '.join(nodes)}"
        return ""

    def _is_destroyed(self, storage: Storage) -> bool:
        return bool(storage.node) and self.view.truth.disk_lost_at.get(storage.node) != storage.disk

    # ── the end ──────────────────────────────────────────────────────────────────────────────

    def extension(self) -> Duration | None:
        """Ask for more time while a successor may still start without its data."""
        return 0 if self._awaited() else None

    def _awaited(self) -> list[str]:
        """Return the slots whose task has died, and whose next task may lack its data."""
        service = self._service
        if service is None or self._has_no_state:
            return []
        if not self.view.event_times.ends_with_run(self.window):
            return []
        return [
            slot
            for slot, task in self._wanted(service).items()
            if (before := self._writers.get(slot)) is not None
            and before.task not in self._running
            and self._may_lack(before, task)
        ]

    def _wanted(self, service: ServiceFacts) -> dict[str, Task]:
        """Return the task that should run in each slot."""
        return {
            self.view.committed.slot_name(task): task
            for task in service.tasks.values()
            if task.desired_state <= TaskState.RUNNING
        }

    def _may_lack(self, before: Writer, task: Task) -> bool:
        """True unless a slot's next task will have the data, or can't start anywhere."""
        if task.node_id and task.id != before.task:
            return bool(self._lack(before, self._writer(task)))
        is_shared = before.storage and not any(one.node or one.owner for one in before.storage)
        return bool(task.slot) and not is_shared and not _is_stuck(task)

    def _stranded(self) -> str:
        """Describe a slot whose data is on a node where no task can start; empty if none is."""
        service = self._service
        if service is None or self._has_no_state:
            return ""
        wanted = self._wanted(service)
        for slot, writer in self._writers.items():
            is_absent = writer.task in self._absent and writer.task not in self._running
            if not is_absent or not any(one.node for one in writer.storage):
                continue
            words = f"{slot} has no new task: its data is on {writer.node}"
            # a global service has no task for a node that is down
            if self.view.truth.is_away(writer.node) and (slot in wanted or service.has_node_tasks):
                return f"{words}, which is down"
            if slot in wanted and _is_stuck(wanted[slot]):
                return f"{words}, and no node is suitable"
        return ""

    def finish(self, now: Instant) -> None:
        """Also count data that was lost with a disk in the window, if no task has started since."""
        for slot, writer in () if self._has_no_state else self._writers.items():
            gone = next(filter(self._is_destroyed, writer.storage), None)
            if gone is not None and self.is_open(at := self.view.truth.disk_lost_at[gone.node]):
                words = f"{slot} lost {gone.words} with the disk of {gone.node} at {seconds(at)}"
                self._losses.append(words)
        super().finish(now)

    def is_broken(self) -> bool:
        """True if data was lost."""
        return bool(self._losses)

    def missing(self) -> str:
        """Return a reason if there was no data to keep, or a successor hasn't started yet."""
        service = self.check.service
        if not self._writers:
            return f"no task of {service} has started"
        if not self._has_no_state and not any(one.storage for one in self._writers.values()):
            return f"{service} has no volume, so its next task would start empty: give it one"
        if awaited := self._awaited():
            return f"the run ended before a new task of {awaited[0]} started"
        return self._stranded()

    def describe(self) -> None:
        """Name the first loss, or else the number of tasks that were replaced."""
        self.measured, self.margin = len(self._losses), float(-len(self._losses))
        if self._losses:
            more = f" (and {len(self._losses) - 1} more)" if len(self._losses) > 1 else ""
            self.message = self._losses[0] + more
        elif self._has_no_state:
            self.message = f"{self.check.service} has no data to keep (state: none)"
        elif self._replaced:
            self.message = f"{plural(self._replaced, 'new task')} had the earlier data"
        else:
            self.message = "no new task has replaced an earlier one"
