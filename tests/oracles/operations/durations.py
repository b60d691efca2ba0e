"""Computes upper bounds on a task's start, run and stop times from its spec and its image."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.scenario.programs.containers import sketch_container
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.defaults import GOSSIP_CONVERGENCE, RESTART_DELAY, STOP_GRACE
from simswarm.swarm.model.specs import ServiceSpec, TaskSpec
from simswarm.swarm.model.volumes import CLUSTER
from simswarm.worlds.sim.distributions import U32, Distribution, sampler
from simswarm.worlds.sim.machine.health import (
    CHECK_RETRIES,
    CHECK_TIMEOUT,
    predict_first_health_result,
)
from simswarm.worlds.sim.machine.health_commands import is_request_to_server
from simswarm.worlds.sim.machine.images import ImageBehaviour, NeverHealthy
from tests.oracles.base import RunContext

FOREVER: Duration = 1 << 60
AGENT_DELAY: Duration = SECOND
"""The delay before an agent acts on a change of a task's desired state."""


class Durations(NamedTuple):
    """Upper bounds on the duration of each phase in a task's lifecycle."""

    start: Duration = 0
    """The time from assignment until the task is running or has failed."""
    run: Duration = 0
    """The time until a job's task exits with code 0, or `FOREVER` if it never does."""
    stop: Duration = 0
    restart_delay: Duration = 0

    @property
    def replacement(self) -> Duration:
        """The time to stop a task, wait for the restart delay and start its replacement."""
        return self.stop + self.restart_delay + self.start

    def max_per_phase(self, other: Durations) -> Durations:
        """Return the maximum of both durations for each phase."""
        return Durations(*map(max, self, other))


def compute_durations(run: RunContext, service: str, spec: TaskSpec) -> Durations:
    """Compute upper bounds on the start, run and stop times of a task with this spec."""
    container, world, cluster = spec.container, run.world, run.scenario.cluster
    image = world.registry.get_container_behaviour(
        sketch_container(ServiceSpec(service, task=spec))
    )
    start = sum(map(get_max_duration, (image.pull, image.create, image.start)))
    start += _time_to_first_health_result(run, service, spec, image)
    if container.secrets:
        start += sum(get_max_duration(driver.time) for driver in cluster.secret_drivers.values())
    start += sum(mount.kind == CLUSTER for mount in container.mounts) * compute_max_plugin_time(run)
    grace = STOP_GRACE if container.stop_grace is None else max(container.stop_grace, 0)
    stop = min(grace, get_max_duration(image.stop)) if image.sigterm == "drop" else grace
    if image.exit is None:
        ends_after = image.job
    elif image.exit.code:
        ends_after = None
    else:
        ends_after = image.exit.after
    delay = None if spec.restart is None else spec.restart.delay
    return Durations(
        start,
        FOREVER if ends_after is None else get_max_duration(ends_after),
        stop + AGENT_DELAY + GOSSIP_CONVERGENCE,
        RESTART_DELAY if delay is None else delay,
    )


def compute_max_plugin_time(run: RunContext) -> Duration:
    """Return the longest time that plugins need to set up or tear down a cluster volume."""
    return 3 * sum(
        get_max_duration(plugin.time) for plugin in run.scenario.cluster.volume_plugins.values()
    )


def get_max_duration(time: object) -> Duration:
    """Return the maximum of a duration distribution, or 0 if the step is configured to fail."""
    return sampler(time).at(U32 - 1) if isinstance(time, Distribution) else 0


def _time_to_first_health_result(
    run: RunContext, service: str, spec: TaskSpec, image: ImageBehaviour
) -> Duration:
    check, application = spec.container.health, run.view.applications.get(service)
    if check is not None and check.is_off:
        return 0
    is_queued = application is not None and application.capacity and is_request_to_server(check)
    if application is not None and (application.needs or is_queued):
        probes = CHECK_RETRIES if check is None else check.retries or CHECK_RETRIES
        timeout = CHECK_TIMEOUT if check is None else check.timeout or CHECK_TIMEOUT
        return (
            predict_first_health_result(check, None)[0]
            + get_max_duration(image.healthy)
            + probes * timeout
        )
    if image.healthy is None and (check is None or not check.test):
        return 0
    ready = image.listen if image.healthy is None else image.healthy
    is_never = ready is None or isinstance(ready, NeverHealthy)
    return predict_first_health_result(check, None if is_never else get_max_duration(ready))[0]
