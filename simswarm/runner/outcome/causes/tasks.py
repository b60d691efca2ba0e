"""Checks that a task ends only for a reason in the scenario, and that its status names it.

    rejected   an enforcer's rule is really broken; the image, a mount or a network is unusable
    failed     the container really exited with this code, was unhealthy, or couldn't start
    complete   the container really exited with 0
    shutdown   the managers asked for it, and the container no longer runs
    orphaned   the node was removed, or has been down for a day

Not here: why a container is stopped (`containers.py`).
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.causes.containers import specified_config
from simswarm.runner.outcome.causes.followed_tasks import FollowedTask, TaskCheck
from simswarm.runner.outcome.quirks import Quirk
from simswarm.scenario.model.event import select_verbs
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.defaults import MAX_CHANGES_PER_TRANSACTION, ORPHAN_AFTER
from simswarm.swarm.model.networks import parse_subnet
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    Network,
    Node,
    NodeState,
    Task,
    TaskState,
    Volume,
    is_terminal,
    secrets_and_configs_of,
)
from simswarm.swarm.model.specs import Availability, Mount, Resources
from simswarm.swarm.node import Node as NodeProcess
from simswarm.swarm.store import Change
from simswarm.worlds.sim.machine.checks.daemon import CREATE, VERIFY, refusals
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.images import CannotCreate

_EXIT = re.compile(r"task: non-zero exit \((-?\d+)\)(: dockerexec: unhealthy container)?")
_UNHEALTHY = "dockerexec: unhealthy container"
_START_FAILED = "starting container failed: "
_DELIVERIES = ("secret.delivered", "config.delivered")
_NOTHING = Resources()
_IMAGE_EVENTS = select_verbs(lambda action: "images" in action.involves)
_IMAGE_COMMANDS = re.compile(r"\b(rmi|image (rm|remove|prune)|system prune)\b")


class FailedTasksHaveCauses(TaskCheck):
    """Each task that ends has a cause in the scenario, and the matching state, code and error."""

    rule = "every failed task has a cause"
    record_kinds = (*TaskCheck.record_kinds, "secret.driver", *_DELIVERIES)

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._images_changed_at: Instant = -1
        self._refused_secrets: set[str] = set()
        """The names of secrets that their driver has failed to provide."""
        self._reserving: dict[str, Task] = {}
        """The tasks with reservations, also those that aren't assigned."""
        self._drained_volumes: set[str] = set()
        self._down_since: dict[str, Instant] = {}
        self._has_split_batches = False
        """True once an entry was full: a decision may since be older than its entry."""

    def on_record(self, record: TraceRecord) -> None:
        super().on_record(record)
        if record.kind == "secret.driver" and record.get("message"):
            self._refused_secrets.add(record.get("secret"))
        elif record.kind in _DELIVERIES:
            self._on_delivery(record.node)
        elif record.kind == "event" and (
            record.get("action") in _IMAGE_EVENTS or _IMAGE_COMMANDS.search(record.get("text", ""))
        ):
            self._images_changed_at = self.clock()

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            item = change.object
            if type(item) is Task and item.spec.reservations != _NOTHING:
                self._reserving[item.id] = item
            elif type(item) is Volume and item.spec.availability is Availability.DRAIN:
                self._drained_volumes.add(item.id)
            elif type(item) is Node and item.status.state is NodeState.DOWN:
                self._down_since.setdefault(item.id, self.clock())
            elif type(item) is Node:
                self._down_since.pop(item.id, None)
        super().on_committed(changes)
        self._has_split_batches |= len(changes) >= MAX_CHANGES_PER_TRANSACTION

    def on_task(self, followed: FollowedTask, before: Task) -> None:
        status, old = followed.task.status, before.status
        if not is_terminal(status.state) or (status.state, status.error) == (old.state, old.error):
            return
        self.checked += 1
        if objection := self._objection(followed):
            error = f" with '{status.error}'" if status.error else ""
            self.fail(f"{followed} ends as {STATE_NAMES[status.state]}{error}, but {objection}")

    def _objection(self, followed: FollowedTask) -> str:
        """Return the fact that contradicts an ended task's status; empty if there is none."""
        task, container = followed.task, followed.container
        state, error = task.status.state, task.status.error
        # The enforcer may also give its error to a task that is orphaned already.
        if state >= TaskState.REJECTED and error == "assigned node no longer meets constraints":
            return "" if self._is_misplaced(task) else "its node meets them"
        if state is TaskState.ORPHANED:
            return "" if self._is_node_lost(task) else "its node is in the swarm"
        if state is TaskState.REJECTED and error == "attached to volume which is being drained":
            is_drained = any(volume.id in self._drained_volumes for volume in task.volumes)
            return "" if is_drained else "none of its volumes was drained"
        if container is not None and container.running:
            return "its container runs"
        if state is TaskState.SHUTDOWN:
            if not followed.is_unwanted:
                return "the managers didn't ask for that"
            return "it has an error" if error else _wrong_report(task, container)
        if state is TaskState.COMPLETE or _EXIT.fullmatch(error) or error == _UNHEALTHY:
            return _wrong_exit(followed) or _wrong_report(task, container)
        if state is TaskState.FAILED and container is not None:
            return self._objection_to_start(followed, container)
        if state is TaskState.FAILED or (container is not None and not followed.was_cleared):
            return "its container " + ("was never created" if container is None else "was created")
        return "" if self._cannot_be_created(followed) else "nothing keeps it from being created"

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
        wanted = [one for one in others if one.desired_state <= TaskState.COMPLETE]
        live = [one for one in wanted if one.id == task.id or not is_terminal(one.status.state)]
        if _is_overbooked(facts.node, [one for one in live if one.id in self.tasks]):
            return True
        if _is_overbooked(facts.node, live):
            self.excuse(Quirk.PENDING_TASKS_DISPLACE_OTHERS)
            return True
        engines = [self.run.world.hosts[name].engine.machine.rules for name in self.view.members]
        if task.generic and not all(one.accept_larger_counts for one in engines):
            self.excuse(Quirk.GENERIC_RESOURCES_ARE_REJECTED)
            return True
        counts_ended = not all(one.enforcer_skips_finished for one in engines)
        if counts_ended and _is_overbooked(facts.node, wanted):
            self.excuse(Quirk.ENDED_TASKS_KEEP_RESERVATIONS)
            return True
        return False

    # ── failures before a container runs ─────────────────────────────────────────────────────

    def _objection_to_start(self, followed: FollowedTask, container: Container) -> str:
        error = followed.task.status.error
        if error.startswith("No such container"):
            return "" if followed.was_cleared else "its node has never had to remove it"
        if container.started is not None:
            return f"its container has run, and exited with {container.exit_code}"
        if error.startswith(f"{_START_FAILED}unable to get "):
            return "" if self._lacks_file(followed) else "its node should have had it"
        if error.startswith(_START_FAILED) and container.ran:
            return _wrong_report(followed.task, container, needs_code=True)
        is_recreated = followed.was_cleared and self._cannot_be_created(followed)
        return "" if is_recreated or self._has_clash(followed.task) else "nothing stops its start"

    def _lacks_file(self, followed: FollowedTask) -> bool:
        for _, id in secrets_and_configs_of(followed.task.spec):
            item = self.secrets_and_configs.get(id)
            if item is None or item.spec.name in self._refused_secrets:
                return True
            if item.spec.templating and "failed to expand" in followed.task.status.error:
                return True
        if followed.has_lost_files:
            self.excuse(Quirk.START_BEFORE_SECRETS)
        return followed.has_lost_files

    def _on_delivery(self, name: str) -> None:
        """Note the tasks that have their files again: the first assignments bring all of them."""
        node = self.run.world.hosts[name].node
        if isinstance(node, NodeProcess) and node.agent is not None:
            for task in node.agent.tasks:
                if task.id in self.tasks and not is_terminal(task.status.state):
                    self.tasks[task.id].has_lost_files = False

    def _cannot_be_created(self, followed: FollowedTask) -> bool:
        task, world = followed.task, self.run.world
        spec, error, host = task.spec.container, task.status.error, world.hosts[followed.node]
        have_images_changed = self._images_changed_at >= followed.assigned_at
        if error == f"No such image: {spec.image}":
            is_id = spec.image.startswith("sha256:")
            return is_id or have_images_changed or world.registry.find(spec.image) is None
        if self._has_clash(task):
            return True
        if error.startswith("invalid ") and any(map(_is_invalid, spec.mounts)):
            return True
        try:
            config = specified_config(task, host, self.secrets_and_configs)
        except InvalidSpec as invalid:
            return error == invalid.message
        machine, image = host.engine.machine, world.registry.image_of(spec.image)
        refused = refusals((*VERIFY, *CREATE), config, machine)
        if any(error == refusal.text(machine.engine) for refusal in refused):
            return True
        behaviour = world.images.of_container(config, image.name)
        return have_images_changed or isinstance(behaviour.create, CannotCreate)

    def _has_clash(self, task: Task) -> bool:
        """True if the error is about addresses that another network has or had, too."""
        if "Pool overlaps" not in task.status.error:
            return False
        networks = self.view.committed.removed_networks | self.view.committed.networks
        return any(
            id != own.network_id and _overlaps(own.addresses, other)
            for own in task.networks
            for id, other in networks.items()
        )


def _wrong_exit(followed: FollowedTask) -> str:
    """Compare the status of a task that reports its container's exit with the real one."""
    status, container = followed.task.status, followed.container
    if container is None or not container.ran:
        return "its container has never run"
    is_unhealthy = container.unhealthy_at is not None
    is_plain = not (followed.was_rebooted or followed.was_cleared)
    if _UNHEALTHY in status.error and not is_unhealthy:
        return "its container was never unhealthy"
    if container.sigterm_at is not None and is_plain:
        if not is_unhealthy:
            return "its node has shut it down"
        if container.exit_code and _UNHEALTHY not in status.error:
            return "its container was stopped as unhealthy"
    if status.error == _UNHEALTHY:
        return "" if status.state is TaskState.FAILED else "its container has run"
    code = container.exit_code
    said = int(found[1]) if (found := _EXIT.fullmatch(status.error)) else status.error or 0
    if (status.state, said) != (TaskState.FAILED if code else TaskState.COMPLETE, code):
        return f"its container exited with {code}"
    return _wrong_report(followed.task, container, needs_code=True)


def _wrong_report(task: Task, container: Container | None, *, needs_code: bool = False) -> str:
    """Compare the container in a task's status with the real one."""
    if container is None:
        return ""
    reported = task.status.container
    code = None if reported is None else reported.exit_code
    if (needs_code or code is not None) and code != container.exit_code:
        return f"its status has the exit code {code} instead of {container.exit_code}"
    if reported is not None and reported.id != container.id:
        return "its status names another container"
    return ""


def _is_overbooked(node: Node, tasks: Sequence[Task]) -> bool:
    has = _NOTHING if node.description is None else node.description.resources
    spare: Counter[str] = Counter()
    for resource in has.generic:
        spare[resource.kind] += resource.count or 1
    for resource in (one for task in tasks for one in task.generic):
        spare[resource.kind] -= resource.count or 1
    return (
        any(count < 0 for count in spare.values())
        or sum(task.spec.reservations.nano_cpus for task in tasks) > has.nano_cpus
        or sum(task.spec.reservations.memory_bytes for task in tasks) > has.memory_bytes
    )


def _is_invalid(mount: Mount) -> bool:
    """True for a mount that an agent refuses (moby daemon/cluster/executor/container)."""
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
