"""Checks that containers are created, started and stopped according to their tasks.

The reasons why tasks end are checked in `tasks.py`, and leftover state in `agreement.py`.

Source: moby daemon/cluster/executor/container (container.go, controller.go).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.base.engine import ContainerConfig, ContainerFile, ContainerMount
from simswarm.swarm.base.time import SECOND, Duration, format_duration
from simswarm.swarm.base.trace.containers import ContainerAction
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
from tests.oracles.causes.tracked_tasks import TaskTrackingCheck, TrackedTask

KILL_TOLERANCE: Duration = SECOND
"""The extra time for which a container may keep running after its stop grace period expires."""


def describe_machine(host: Host) -> NodeDescription:
    """Build the node description that a machine should report, without its TLS information."""
    description = host.config.description
    return replace(description, hostname=description.hostname or host.name)


def build_expected_config(
    task: Task, host: Host, stored: Mapping[str, SecretOrConfig]
) -> ContainerConfig:
    """Compute the container configuration that a task specifies, independently of the agent's code.

    Secret and config files are left empty if their content is templated or is not in the store.

    Raises:
        InvalidSpec: A template can't be expanded.
    """
    spec = expand_templates(task, describe_machine(host))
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
        files=tuple(_build_files(task, stored)),
        options=spec.options,
        stop_signal=spec.stop_signal,
        mounts=tuple(map(_build_mount, spec.mounts)),
        log_driver=task.spec.log_driver,
        is_job=task.job_iteration is not None,
        networks=tuple(network.name for network in task.networks),
        host_ports=tuple((port.target, port.published) for port in ports if port.mode == "host"),
    )


def _build_mount(mount: Mount) -> ContainerMount:
    options = mount.options
    if mount.driver:
        options = labels(dict(options) | {"driver": mount.driver})
    return ContainerMount(mount.kind, mount.source, mount.target, mount.read_only, options)


def _build_files(task: Task, stored: Mapping[str, SecretOrConfig]) -> Iterator[ContainerFile]:
    spec = task.spec.container
    for directory, references in (("/run/secrets/", spec.secrets), ("/", spec.configs)):
        for reference in references:
            name, item = reference.file or reference.name, stored.get(reference.id)
            data = b"" if item is None or item.spec.templating else item.spec.data
            path = name if name.startswith("/") else directory + name
            yield ContainerFile(path, data, reference.uid, reference.gid, reference.mode)


def _are_same_files(actual: tuple[ContainerFile, ...], expected: tuple[ContainerFile, ...]) -> bool:
    return len(actual) == len(expected) and all(
        file == replace(other, data=other.data or file.data)
        for file, other in zip(actual, expected, strict=True)
    )


class ContainersFollowTheirTasks(TaskTrackingCheck):
    """Checks each container's configuration, start, stop and grace period against its task.

    It also checks that a task is reported as ready or running only when its container is.
    """

    rule = "containers follow their tasks"

    def on_container(
        self, tracked: TrackedTask, container: Container, action: ContainerAction
    ) -> None:
        match action:
            case "start":
                problem = self._check_start(tracked, container)
            case "stop" | "kill":
                problem = self._check_stop(tracked, container, is_killed=action == "kill")
            case "remove":
                is_due = tracked.is_deleted or tracked.was_cleared
                problem = "" if is_due else "was removed although its task still exists"
            case _:
                return
        self.checked += 1
        if problem:
            self.fail(f"the container of {tracked} {problem}")

    def _check_start(self, tracked: TrackedTask, container: Container) -> str:
        if not tracked.may_start:
            return "was started although the task's desired state was never running"
        host, actual = self.run.world.hosts[tracked.node], container.config
        expected = build_expected_config(tracked.task, host, self.secrets_and_configs)
        expected = container.behaviour.complete(expected)
        if _are_same_files(actual.files, expected.files):
            expected = replace(expected, files=actual.files)
        for field in expected.__struct_fields__ if actual != expected else ():
            if (actual_value := getattr(actual, field)) != (
                expected_value := getattr(expected, field)
            ):
                return f"has {field} {actual_value!r}, but its spec requires {expected_value!r}"
        return ""

    def _check_stop(self, tracked: TrackedTask, container: Container, *, is_killed: bool) -> str:
        if not (tracked.is_unwanted or tracked.was_cleared or container.unhealthy_at is not None):
            return "was stopped although it was healthy and its task should keep running"
        if container.sigterm_at is None:
            # A node removes the containers of unknown tasks after a reboot.
            return "" if tracked.was_rebooted else "was killed without a preceding SIGTERM"
        took = self.run.world.now - container.sigterm_at
        times = f"{format_duration(took)} after SIGTERM, with a grace period of "
        times += format_duration(tracked.grace)
        if is_killed and took < tracked.grace and not tracked.was_rebooted:
            return f"is killed {times}"
        if took > tracked.grace + KILL_TOLERANCE and not tracked.was_rebooted:
            return f"still runs {times}"
        return ""

    def on_task(self, tracked: TrackedTask, before: Task) -> None:
        state, container = tracked.task.status.state, tracked.container
        if state == before.status.state or not TaskState.READY <= state <= TaskState.RUNNING:
            return
        self.checked += 1
        if container is None:
            self.fail(f"{tracked} is reported {STATE_NAMES[state]} without a container")
        elif state == TaskState.RUNNING:
            self._check_running(tracked, container)

    def _check_running(self, tracked: TrackedTask, container: Container) -> None:
        if container.started is None:
            # After a reboot, a failed start looks like a container that has exited.
            if not (container.ran and tracked.was_rebooted):
                self.fail(f"{tracked} is reported running, but its container hasn't started")
        elif container.running and container.has_health_check and container.healthy_at is None:
            if tracked.was_updated:
                self.exempt(Quirk.RUNNING_BEFORE_HEALTHY)
            else:
                self.fail(f"{tracked} is reported running before its health check has passed")
