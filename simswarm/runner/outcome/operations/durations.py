"""Computes the time that a task may take to start, run and stop, from its spec and its image."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.runner.outcome.base import Observed
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.defaults import GOSSIP_CONVERGENCE, RESTART_DELAY, STOP_GRACE
from simswarm.swarm.model.specs import TaskSpec
from simswarm.swarm.model.volumes import CLUSTER
from simswarm.worlds.sim.distributions import U32, Distribution, sampler
from simswarm.worlds.sim.machine.health import CHECK_RETRIES, CHECK_TIMEOUT, first_health_result
from simswarm.worlds.sim.machine.images import ImageBehaviour, NeverHealthy

FOREVER: Duration = 1 << 60
REACTION: Duration = SECOND
"""An agent acts a second after a task's desired state has changed."""


class Durations(NamedTuple):
    """The longest times of a task's steps."""

    start: Duration = 0
    """From its assignment until it runs or has failed."""
    run: Duration = 0
    """Until it exits with code 0 as a task of a job; `FOREVER` if it doesn't."""
    stop: Duration = 0
    restart_delay: Duration = 0

    @property
    def replacement(self) -> Duration:
        """The time from the end of one task until the next one runs."""
        return self.stop + self.restart_delay + self.start

    def at_least(self, other: Durations) -> Durations:
        """Return the longer time of each step."""
        return Durations(*map(max, self, other))


def durations_of(run: Observed, service: str, spec: TaskSpec) -> Durations:
    """Return the durations of a task with this spec, by the present behaviour of its image."""
    container, world, cluster = spec.container, run.world, run.scenario.cluster
    name = world.registry.image_of(container.image).name
    image = world.images.of_service(service, name, container.command + container.args)
    start = sum(map(longest, (image.pull, image.create, image.start)))
    start += _until_health_is_known(run, service, spec, image)
    if container.secrets:
        start += sum(longest(driver.time) for driver in cluster.secret_drivers.values())
    start += sum(mount.kind == CLUSTER for mount in container.mounts) * plugin_time(run)
    grace = STOP_GRACE if container.stop_grace is None else max(container.stop_grace, 0)
    stop = min(grace, longest(image.stop)) if image.sigterm == "drop" else grace
    ends_after = image.job if image.exit is None else None if image.exit.code else image.exit.after
    delay = None if spec.restart is None else spec.restart.delay
    return Durations(
        start,
        FOREVER if ends_after is None else longest(ends_after),
        stop + REACTION + GOSSIP_CONVERGENCE,
        RESTART_DELAY if delay is None else delay,
    )


def plugin_time(run: Observed) -> Duration:
    """Return the time in which plugins create, publish and mount a volume, or undo that."""
    return 3 * sum(longest(plugin.time) for plugin in run.scenario.cluster.volume_plugins.values())


def longest(time: object) -> Duration:
    """Return the longest duration that a distribution yields; 0 for a step that fails."""
    return sampler(time).at(U32 - 1) if isinstance(time, Distribution) else 0


def _until_health_is_known(
    run: Observed, service: str, spec: TaskSpec, image: ImageBehaviour
) -> Duration:
    check, application = spec.container.health, run.view.applications.get(service)
    if check is not None and check.is_off:
        return 0
    if application is not None and application.needs:
        probes = CHECK_RETRIES if check is None else check.retries or CHECK_RETRIES
        timeout = CHECK_TIMEOUT if check is None else check.timeout or CHECK_TIMEOUT
        return first_health_result(check, None)[0] + longest(image.healthy) + probes * timeout
    if image.healthy is None and (check is None or not check.test):
        return 0
    ready = image.listen if image.healthy is None else image.healthy
    is_never = ready is None or isinstance(ready, NeverHealthy)
    return first_health_result(check, None if is_never else longest(ready))[0]
