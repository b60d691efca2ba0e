"""Checks that containers are created, started and stopped as their tasks say.

Source: moby daemon/cluster/executor/container (container.go, controller.go).
Not here: why a task ends (`tasks.py`), what is left at the end (`agreement.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simswarm.runner.outcome.causes.followed_tasks import FollowedTask, TaskCheck
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.base.engine import ContainerConfig, ContainerFile, ContainerMount
from simswarm.swarm.base.time import SECOND, Duration, format_duration
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model.expansion import expand_templates
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    NodeDescription,
    SecretOrConfig,
    Task,
    TaskState,
)
from simswarm.swarm.model.specs import Mount
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.containers import Container

LATE_KILL: Duration = SECOND
"""The time by which a container may outlive its grace period."""


def description_of(host: Host) -> NodeDescription:
    """Return the real description of a machine, without its certificates."""
    description = host.config.description
    return replace(description, hostname=description.hostname or host.name)


def specified_config(
    task: Task, host: Host, stored: Mapping[str, SecretOrConfig]
) -> ContainerConfig:
    """Return the container that a task asks for. It shares no code with the agent.

    Files whose content is not simply that in the store are empty.

    Raises:
        InvalidSpec: a template can't be expanded.
    """
    spec = expand_templates(task, description_of(host))
    own_labels = {
        "node.id": task.node_id,
        "service.id": task.service_id,
        "service.name": task.service_name,
        "task": "",
        "task.id": task.id,
        "task.name": task.name,
    }
    all_labels = dict(spec.labels) | {f"com.docker.swarm.{k}": v for k, v in own_labels.items()}
    ports = task.endpoint.ports if task.endpoint is not None else ()
    return ContainerConfig(
        task.name,
        spec.image,
        task.id,
        task.service_name,
        task.slot or None,
        command=spec.command,
        args=spec.args,
        env=spec.env,
        hostname=spec.hostname,
        labels=labels(all_labels),
        health=spec.health,
        nano_cpus=task.spec.limits.nano_cpus,
        memory_bytes=task.spec.limits.memory_bytes,
        files=tuple(_files(task, stored)),
        options=spec.options,
        stop_signal=spec.stop_signal,
        mounts=tuple(map(_mount, spec.mounts)),
        log_driver=task.spec.log_driver,
        is_job=task.job_iteration is not None,
        networks=tuple(network.name for network in task.networks),
        host_ports=tuple((port.target, port.published) for port in ports if port.mode == "host"),
    )


def _mount(mount: Mount) -> ContainerMount:
    options = mount.options
    if mount.driver:
        options = labels(dict(options) | {"driver": mount.driver})
    return ContainerMount(mount.kind, mount.source, mount.target, mount.read_only, options)


def _files(task: Task, stored: Mapping[str, SecretOrConfig]) -> Iterator[ContainerFile]:
    spec = task.spec.container
    for folder, references in (("/run/secrets/", spec.secrets), ("/", spec.configs)):
        for one in references:
            name, item = one.file or one.name, stored.get(one.id)
            data = b"" if item is None or item.spec.templating else item.spec.data
            path = name if name.startswith("/") else folder + name
            yield ContainerFile(path, data, one.uid, one.gid, one.mode)


def _are_same_files(found: tuple[ContainerFile, ...], wanted: tuple[ContainerFile, ...]) -> bool:
    return len(found) == len(wanted) and all(
        one == replace(other, data=other.data or one.data)
        for one, other in zip(found, wanted, strict=True)
    )


class ContainersFollowTheirTasks(TaskCheck):
    """A container has its task's settings, starts and stops only when it should, and gets its
    grace period. Its task is reported ready or running only when that is true."""

    rule = "containers follow their tasks"

    def on_container(self, followed: FollowedTask, container: Container, action: str) -> None:
        match action:
            case "start":
                wrong = self._wrong_start(followed, container)
            case "stop" | "kill":
                wrong = self._wrong_stop(followed, container, is_killed=action == "kill")
            case "remove":
                is_due = followed.is_deleted or followed.was_cleared
                wrong = "" if is_due else "is removed, though the task still exists"
            case _:
                return
        self.checked += 1
        if wrong:
            self.fail(f"the container of {followed} {wrong}")

    def _wrong_start(self, followed: FollowedTask, container: Container) -> str:
        if not followed.may_start:
            return "is started, though its desired state has never been running"
        host, found = self.run.world.hosts[followed.node], container.config
        wanted = specified_config(followed.task, host, self.secrets_and_configs)
        wanted = container.behaviour.complete(wanted)
        if _are_same_files(found.files, wanted.files):
            wanted = replace(wanted, files=found.files)
        for field in wanted.__struct_fields__ if found != wanted else ():
            if (has := getattr(found, field)) != (asked := getattr(wanted, field)):
                return f"has {field} {has!r}, but its spec says {asked!r}"
        return ""

    def _wrong_stop(self, followed: FollowedTask, container: Container, *, is_killed: bool) -> str:
        if not (followed.is_unwanted or followed.was_cleared or container.unhealthy_at is not None):
            return "is stopped, though it is healthy and should run"
        if container.sigterm_at is None:
            # A node removes the containers of tasks that it no longer knows after a boot.
            return "" if followed.was_rebooted else "is killed without SIGTERM"
        took = self.run.world.now - container.sigterm_at
        times = f"{format_duration(took)} after SIGTERM, with a grace period of "
        times += format_duration(followed.grace)
        if is_killed and took < followed.grace and not followed.was_rebooted:
            return f"is killed {times}"
        if took > followed.grace + LATE_KILL and not followed.was_rebooted:
            return f"still runs {times}"
        return ""

    def on_task(self, followed: FollowedTask, before: Task) -> None:
        state, container = followed.task.status.state, followed.container
        if state == before.status.state or not TaskState.READY <= state <= TaskState.RUNNING:
            return
        self.checked += 1
        if container is None:
            self.fail(f"{followed} is reported {STATE_NAMES[state]} without a container")
        elif state == TaskState.RUNNING:
            self._check_running(followed, container)

    def _check_running(self, followed: FollowedTask, container: Container) -> None:
        if container.started is None:
            # After a boot, a failed start looks like a container that has exited.
            if not (container.ran and followed.was_rebooted):
                self.fail(f"{followed} is reported running, but its container hasn't started")
        elif container.running and container.is_checked and container.healthy_at is None:
            if followed.was_updated:
                self.excuse(Quirk.RUNNING_BEFORE_HEALTHY)
            else:
                self.fail(f"{followed} is reported running before its health check has passed")
