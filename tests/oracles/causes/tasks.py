"""Checks that a task ends only for a cause in the scenario, and that its status reports that cause.

    rejected   a constraint is actually violated, or the image, a mount or a network is unusable
    failed     the container actually exited with this code, was unhealthy, or couldn't start
    complete   the container actually exited with 0
    shutdown   the managers requested it, and the container is no longer running
    orphaned   the node was removed, or has been down for a day

The reasons for stopping a container are checked in `containers.py`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from simswarm.check.swarm.deadlines import NEVER
from simswarm.runner.progress.quirks import Quirk
from simswarm.scenario.model.event import filter_action_keys
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.faults import DiskChanged
from simswarm.swarm.base.trace.nodes import ConfigDelivered, SecretDelivered, SecretDriverAsked
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.defaults import MAX_CHANGES_PER_TRANSACTION, ORPHAN_AFTER
from simswarm.swarm.model.networks import has_overlap, parse_subnet
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    Network,
    Node,
    NodeState,
    Task,
    TaskState,
    Volume,
    is_terminal,
    list_secrets_and_configs,
)
from simswarm.swarm.model.specs import Availability, Mount, Resources
from simswarm.swarm.node import Node as NodeProcess
from simswarm.swarm.store import Change
from simswarm.worlds.sim.machine.checks.daemon import CREATE, VERIFY, find_refusals
from simswarm.worlds.sim.machine.checks.space import NO_SPACE_TO_CREATE, NO_SPACE_TO_PULL
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.images import CannotCreate
from tests.oracles.base import RunContext
from tests.oracles.causes.containers import build_expected_config
from tests.oracles.causes.tracked_tasks import TaskTrackingCheck, TrackedTask

_EXIT = re.compile(r"task: non-zero exit \((-?\d+)\)(: dockerexec: unhealthy container)?")
_UNHEALTHY = "dockerexec: unhealthy container"
_START_FAILED = "starting container failed: "
_NO_RESOURCES = Resources()
_IMAGE_EVENTS = filter_action_keys(lambda action: "images" in action.involves)
_IMAGE_COMMANDS = re.compile(r"\b(rmi|image (rm|remove|prune)|system prune)\b")


class FailedTasksHaveCauses(TaskTrackingCheck):
    """Checks that each terminated task has a cause, and the matching state, exit code and error."""

    rule = "every failed task has a cause"
    record_kinds = (
        *TaskTrackingCheck.record_kinds,
        SecretDriverAsked,
        DiskChanged,
        SecretDelivered,
        ConfigDelivered,
    )

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._images_changed_at: Instant = -1
        self._disk_full_until: dict[str, Instant] = {}
        """Node → the time at which its disk was last full; `NEVER` while it still is."""
        self._refused_secrets: set[str] = set()
        """The names of secrets that their driver has failed to provide."""
        self._reserving: dict[str, Task] = {}
        """The tasks with resource reservations, including unassigned tasks, by id."""
        self._drained_volumes: set[str] = set()
        self._down_since: dict[str, Instant] = {}
        self._has_split_batches = False
        """True once a log entry has reached the size limit. From then on, a decision may be based
        on state that is older than the entry that commits it.
        """

    def on_record(self, record: TraceRecord) -> None:
        super().on_record(record)
        match record:
            case SecretDriverAsked() if record.message:
                self._refused_secrets.add(record.secret)
            case DiskChanged(full=True):
                self._disk_full_until[record.node] = NEVER
            case DiskChanged() if not record.corrupt:
                if self._disk_full_until.get(record.node) == NEVER:
                    self._disk_full_until[record.node] = self.clock()
            case SecretDelivered() | ConfigDelivered():
                self._on_secrets_and_configs_delivered(record.node)
            case EventFired() if record.action in _IMAGE_EVENTS or _IMAGE_COMMANDS.search(
                record.text
            ):
                self._images_changed_at = self.clock()

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            item = change.object
            if type(item) is Task and item.spec.reservations != _NO_RESOURCES:
                self._reserving[item.id] = item
            elif type(item) is Volume and item.spec.availability is Availability.DRAIN:
                self._drained_volumes.add(item.id)
            elif type(item) is Node and item.status.state is NodeState.DOWN:
                self._down_since.setdefault(item.id, self.clock())
            elif type(item) is Node:
                self._down_since.pop(item.id, None)
        super().on_committed(changes)
        self._has_split_batches |= len(changes) >= MAX_CHANGES_PER_TRANSACTION

    def on_task(self, tracked: TrackedTask, before: Task) -> None:
        status, old = tracked.task.status, before.status
        if not is_terminal(status.state) or (status.state, status.error) == (old.state, old.error):
            return
        self.checked += 1
        if contradiction := self._find_contradiction(tracked):
            error = f" with '{status.error}'" if status.error else ""
            self.fail(f"{tracked} ends as {STATE_NAMES[status.state]}{error}, but {contradiction}")

    def _find_contradiction(self, tracked: TrackedTask) -> str:
        """Return the reason why a terminated task's status is wrong, or "" if it is justified."""
        task, container = tracked.task, tracked.container
        state, error = task.status.state, task.status.error
        # The enforcer may also give its error to a task that is orphaned already.
        if state >= TaskState.REJECTED and error == "assigned node no longer meets constraints":
            return "" if self._is_misplaced(task) else "the task's node meets the constraints"
        if state is TaskState.ORPHANED:
            return "" if self._is_node_lost(task) else "the task's node is still in the swarm"
        if state is TaskState.REJECTED and error == "attached to volume which is being drained":
            is_drained = any(volume.id in self._drained_volumes for volume in task.volumes)
            return "" if is_drained else "none of the task's volumes was drained"
        if container is not None and container.running:
            return "the task's container is still running"
        if state is TaskState.SHUTDOWN:
            if not tracked.is_unwanted:
                return "the managers didn't request a shutdown"
            return (
                "a shutdown must not report an error"
                if error
                else _check_container_status(task, container)
            )
        if state is TaskState.COMPLETE or _EXIT.fullmatch(error) or error == _UNHEALTHY:
            return _check_reported_exit_status(tracked) or _check_container_status(task, container)
        if state is TaskState.FAILED and container is not None:
            return self._check_start_failure(tracked, container)
        if state is TaskState.FAILED or (container is not None and not tracked.was_cleared):
            return "its container " + ("was never created" if container is None else "was created")
        return (
            ""
            if self._is_container_creation_impossible(tracked)
            else "nothing in the scenario explains why creating the container failed"
        )

    # ── decisions of managers ────────────────────────────────────────────────────────────────

    def _is_node_lost(self, task: Task) -> bool:
        down_for = self.clock() - self._down_since.get(task.node_id, self.clock())
        is_removed = task.node_id not in self.view.committed.nodes
        timers = self.run.scenario.cluster.long_timers
        day = ORPHAN_AFTER // (timers.speedup if timers else 1)
        # The leader's clock may be fast, and its timer starts before the node's state is committed.
        return is_removed or down_for >= day // 2

    def _is_misplaced(self, task: Task) -> bool:
        known = self.view.committed
        facts, service = known.nodes.get(task.node_id), known.services.get(task.service_id)
        if facts is None or self._has_split_batches:
            return True
        spec = task.spec if service is None else service.service.spec.task
        if not satisfies(spec.placement.constraints, facts.node):
            return True
        others = (self._reserving[id] for id in facts.tasks if id in self._reserving)
        wanted = [other for other in others if other.desired_state <= TaskState.COMPLETE]
        live = [
            other for other in wanted if other.id == task.id or not is_terminal(other.status.state)
        ]
        if _is_overcommitted(facts.node, [other for other in live if other.id in self.tasks]):
            return True
        # The remaining cases are rejections that only Docker's quirks explain.
        if _is_overcommitted(facts.node, live):
            self.exempt(Quirk.PENDING_TASKS_DISPLACE_OTHERS)
            return True
        engines = [self.run.world.hosts[name].engine.machine.rules for name in self.view.members]
        if task.generic and not all(engine.accept_larger_counts for engine in engines):
            self.exempt(Quirk.GENERIC_RESOURCES_ARE_REJECTED)
            return True
        counts_ended = not all(engine.enforcer_skips_finished for engine in engines)
        if counts_ended and _is_overcommitted(facts.node, wanted):
            self.exempt(Quirk.ENDED_TASKS_KEEP_RESERVATIONS)
            return True
        return False

    # ── failures before a container runs ─────────────────────────────────────────────────────

    def _check_start_failure(self, tracked: TrackedTask, container: Container) -> str:
        error = tracked.task.status.error
        if error.startswith("No such container"):
            return "" if tracked.was_cleared else "nothing explains why the container was removed"
        if container.started is not None:
            return f"the container ran and exited with code {container.exit_code}"
        if error.startswith(f"{_START_FAILED}unable to get "):
            return (
                ""
                if self._may_be_missing_file(tracked)
                else "the node should have received the secret or config"
            )
        if error.startswith(_START_FAILED) and container.ran:
            return _check_container_status(tracked.task, container, needs_code=True)
        is_recreated = tracked.was_cleared and self._is_container_creation_impossible(tracked)
        return (
            ""
            if is_recreated or self._has_subnet_overlap(tracked.task)
            else "nothing in the scenario explains why the container failed to start"
        )

    def _may_be_missing_file(self, tracked: TrackedTask) -> bool:
        for _, id in list_secrets_and_configs(tracked.task.spec):
            item = self.secrets_and_configs.get(id)
            if item is None or item.spec.name in self._refused_secrets:
                return True
            if item.spec.templating and "failed to expand" in tracked.task.status.error:
                return True
        if tracked.has_lost_files:
            self.exempt(Quirk.START_BEFORE_SECRETS)
        return tracked.has_lost_files

    def _on_secrets_and_configs_delivered(self, name: str) -> None:
        """Record that a node's active tasks have received their secrets and configs again.

        One delivery suffices, because the first assignments of a session contain all of them.
        """
        node = self.run.world.hosts[name].node
        if isinstance(node, NodeProcess) and node.agent is not None:
            for task in node.agent.tasks:
                if task.id in self.tasks and not is_terminal(task.status.state):
                    self.tasks[task.id].has_lost_files = False

    def _is_container_creation_impossible(self, tracked: TrackedTask) -> bool:
        task, world = tracked.task, self.run.world
        spec, error, host = task.spec.container, task.status.error, world.hosts[tracked.node]
        have_images_changed = self._images_changed_at >= tracked.assigned_at
        is_image_missing = error == f"No such image: {spec.image}"
        if self._disk_full_until.get(tracked.node, -1) >= tracked.assigned_at and (
            is_image_missing or error in (NO_SPACE_TO_PULL, NO_SPACE_TO_CREATE)
        ):
            return True
        if is_image_missing or error == host.engine.images.describe_pull_failure(spec.image):
            is_id = spec.image.startswith("sha256:")
            return is_id or have_images_changed or world.registry.find(spec.image) is None
        if self._has_subnet_overlap(task):
            return True
        if error.startswith("invalid ") and any(map(_is_invalid_mount, spec.mounts)):
            return True
        try:
            config = build_expected_config(task, host, self.secrets_and_configs)
        except InvalidSpec as invalid:
            return error == invalid.message
        machine, image = host.engine.machine, world.registry.resolve_image(spec.image)
        refused = find_refusals((*VERIFY, *CREATE), config, machine)
        if any(error == refusal.text(machine.engine) for refusal in refused):
            return True
        behaviour = world.images.get_container_behaviour(config, image.name)
        return have_images_changed or isinstance(behaviour.create, CannotCreate)

    def _has_subnet_overlap(self, task: Task) -> bool:
        """Return True if the task failed on an overlap with a local, swarm or removed network."""
        if "Pool overlaps" not in task.status.error:
            return False
        history = self.run.world.hosts[self.tasks[task.id].node].subnet_history
        local = [subnet for subnets in history for subnet in subnets]
        if any(has_overlap(own.addresses, local) for own in task.networks):
            return True
        networks = self.view.committed.removed_networks | self.view.committed.networks
        return any(
            id != own.network_id and _overlaps(own.addresses, other)
            for own in task.networks
            for id, other in networks.items()
        )


def _check_reported_exit_status(tracked: TrackedTask) -> str:
    """Compare a task's reported exit status with its container's; return the mismatch or ""."""
    status, container = tracked.task.status, tracked.container
    if container is None or not container.ran:
        return "the task's container never ran"
    is_unhealthy = container.unhealthy_at is not None
    is_undisturbed = not (tracked.was_rebooted or tracked.was_cleared)
    if _UNHEALTHY in status.error and not is_unhealthy:
        return "the task's container was never unhealthy"
    if container.sigterm_at is not None and is_undisturbed:
        if not is_unhealthy:
            return "the node itself stopped the container"
        if container.exit_code and _UNHEALTHY not in status.error:
            return "the container was stopped for failing its health check"
    if status.error == _UNHEALTHY:
        return "" if status.state is TaskState.FAILED else "the task's container did run"
    code = container.exit_code
    exit_match = _EXIT.fullmatch(status.error)
    # No error means exit code 0. Any other error string never equals a code.
    reported_code = int(exit_match[1]) if exit_match else (status.error or 0)
    if (status.state, reported_code) != (TaskState.FAILED if code else TaskState.COMPLETE, code):
        return f"the task's container exited with code {code}"
    return _check_container_status(tracked.task, container, needs_code=True)


def _check_container_status(
    task: Task, container: Container | None, *, needs_code: bool = False
) -> str:
    """Describe how the container status in a task differs from the container, or return ""."""
    if container is None:
        return ""
    reported = task.status.container
    code = None if reported is None else reported.exit_code
    if (needs_code or code is not None) and code != container.exit_code:
        return f"the task status reports exit code {code} instead of {container.exit_code}"
    if reported is not None and reported.id != container.id:
        return "the task status refers to a different container"
    return ""


def _is_overcommitted(node: Node, tasks: Sequence[Task]) -> bool:
    capacity = _NO_RESOURCES if node.description is None else node.description.resources
    spare: Counter[str] = Counter()
    for resource in capacity.generic:
        spare[resource.kind] += resource.count or 1
    for resource in (generic_resource for task in tasks for generic_resource in task.generic):
        spare[resource.kind] -= resource.count or 1
    return (
        any(count < 0 for count in spare.values())
        or sum(task.spec.reservations.nano_cpus for task in tasks) > capacity.nano_cpus
        or sum(task.spec.reservations.memory_bytes for task in tasks) > capacity.memory_bytes
    )


def _is_invalid_mount(mount: Mount) -> bool:
    """Return True if an agent rejects this mount (moby daemon/cluster/executor/container)."""
    is_path = mount.source.startswith("/")
    if mount.kind == "npipe":
        return not mount.source
    wrong_source = {"bind": not is_path, "volume": is_path, "tmpfs": bool(mount.source)}
    return wrong_source.get(mount.kind, False) or not mount.target.startswith("/")


def _overlaps(addresses: Sequence[str], network: Network) -> bool:
    return any(
        own is not None and other is not None and own.overlaps(other)
        for own in map(parse_subnet, addresses)
        for other in (parse_subnet(subnet.subnet) for subnet in network.subnets)
    )
