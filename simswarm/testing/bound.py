"""Calculates how long a swarm may take to converge after the last change and the last fault.

    bound = machines boot + a leader is elected + its nodes register again + lost tasks are replaced
          + each update completes (services in parallel): slot after slot, then monitoring

Every part is the longest time that the scenario's own settings allow. Elections have no limit, so a
number of rounds is used that is rarely exceeded (with three members, about one election in ten
splits its votes).

Source: swarmkit design/tla/SwarmKit.tla, EventuallyAsDesired; the parts are Swarm's own constants.
Not here: whether a swarm has converged (`runner/expectations/converged.py`).
"""

from __future__ import annotations

from simswarm.runner.sim_settings import simulated_image
from simswarm.scenario.grammar.durations import Distribution
from simswarm.scenario.model import ImageBehaviour, Scenario, actions
from simswarm.scenario.services import deployed_later
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.model import defaults
from simswarm.swarm.model.specs import (
    GlobalJob,
    ReplicatedJob,
    ServiceSpec,
    UpdateConfig,
    task_count,
)
from simswarm.worlds.sim.distributions import U32, sampler
from simswarm.worlds.sim.machine.health import CHECK_INTERVAL, START_INTERVAL
from simswarm.worlds.sim.machine.images import LISTEN, Images

ROUNDS = 2
"""Consecutive elections without a leader, or with one that is deposed at once."""
BATCHES: Duration = defaults.SCHEDULER_MAX_LATENCY + 500 * MILLISECOND
"""Time from a task's creation to its agent and back to the managers: messages are sent in
batches."""


def settling_bound(scenario: Scenario) -> Duration:
    """Return the time limit for a scenario."""
    raft = scenario.cluster.raft
    election = ROUNDS * 2 * raft.election_tick * raft.tick
    session = (
        defaults.DISPATCHER_RPC_TIMEOUT
        + defaults.SESSION_BACKOFF_MAX
        + defaults.REGISTRATION_WINDOW
    )
    grace = defaults.GRACE_MULTIPLIER * (
        scenario.cluster.dispatcher_heartbeat + defaults.HEARTBEAT_EPSILON
    )
    services = [*scenario.services, *deployed_later(scenario)]
    start_time = _slowest_start(scenario) + max(map(_check_interval, services), default=0)
    replaced = (
        max((_restart_delay(service) for service in services), default=0) + start_time + BATCHES
    )
    updated = max((_update(scenario, service, start_time) for service in services), default=0)
    return scenario.cluster.longest_boot + election + session + grace + replaced + updated


def longest_life(scenario: Scenario) -> Duration:
    """Return the longest time after which a container that isn't a job's exits by itself; 0 if
    none does."""
    images = Images()
    for name, image in scenario.images.items():
        images.set(name, simulated_image(image))
    exits = (
        images.of(service.task.container.image).exit
        for service in scenario.services
        if not isinstance(service.mode, ReplicatedJob | GlobalJob)
    )
    return max((sampler(exit.after).at(U32 - 1) for exit in exits if exit is not None), default=0)


def _restart_delay(service: ServiceSpec) -> Duration:
    policy = service.task.restart
    return defaults.RESTART_DELAY if policy is None or policy.delay is None else policy.delay


def _check_interval(service: ServiceSpec) -> Duration:
    """Return the longest time for which a ready container waits for its next health check."""
    check = service.task.container.health
    if check is None or check.is_off:
        return 0
    return max(check.interval or CHECK_INTERVAL, check.start_interval or START_INTERVAL)


def _update(scenario: Scenario, service: ServiceSpec, start_time: Duration) -> Duration:
    """Return the time for a whole update (or run of a job) of one service."""
    slots = _slots(scenario, service)
    mode = service.mode
    if isinstance(mode, ReplicatedJob | GlobalJob):
        concurrent = mode.max_concurrent if isinstance(mode, ReplicatedJob) else slots
        rounds = -(-slots // max(1, min(concurrent, slots)))
        exits = [_longest(image.exit.after) for image in _images(scenario) if image.exit]
        exits += [_longest(image.job) for image in _images(scenario) if image.job]
        return rounds * (start_time + max(exits, default=0) + BATCHES)
    config = service.update or UpdateConfig(parallelism=1)
    at_once = config.parallelism or max(1, slots)
    grace = service.task.container.stop_grace
    stop = defaults.STOP_GRACE if grace is None else grace
    if all(image.sigterm in (None, "drop") for image in _images(scenario)):
        stop = min(stop, max(_longest(image.stop) for image in _images(scenario)))
    slot = stop + start_time + 2 * BATCHES + config.delay
    monitor = defaults.UPDATE_MONITOR if config.monitor is None else config.monitor
    return -(-slots // at_once) * slot + max(monitor, config.delay + SECOND)


def _slots(scenario: Scenario, service: ServiceSpec) -> int:
    """Return the maximum number of slots that the service ever has."""
    count = task_count(service.mode)
    if count is None:
        return scenario.cluster.managers + scenario.cluster.workers
    scaled = [
        event.action.services.get(service.name, 0)
        for event in scenario.events
        if isinstance(event.action, actions.Scale)
    ]
    return max(count, *scaled, 0)


def _images(scenario: Scenario) -> list[ImageBehaviour]:
    return [ImageBehaviour(), *scenario.images.values()]


def _slowest_start(scenario: Scenario) -> Duration:
    """Return the time from a task's assignment to a container that is healthy and listens."""
    return max(
        sum(_longest(part) for part in (image.pull, image.create, image.start))
        + max(_longest(image.listen or LISTEN), _longest(image.healthy))
        for image in _images(scenario)
    )


def _longest(spread: Distribution | str | None) -> Duration:
    """Return the longest value that can be drawn. (Missing or unhealthy images never converge.)"""
    return 0 if isinstance(spread, str | None) else sampler(spread).at(U32 - 1)
