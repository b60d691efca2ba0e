"""Waits for a swarm to be ready: limits the time for that, and says what is missing then."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from simswarm.runner.state.readiness import stale_tables, unknown_member, unready_services
from simswarm.runner.state.shortages import shortages
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob, ServiceSpec
from simswarm.worlds.sim.distributions import Fixed, Quantiles, Uniform
from simswarm.worlds.sim.machine.health import CHECK_INTERVAL
from simswarm.worlds.sim.world import World

POLL_INTERVAL: Duration = 100 * MILLISECOND
PATIENCE: Duration = 5 * 60 * SECOND
"""The time allowed beyond that which images and services are known to need. It covers elections,
gossip, and tasks that fail until another service is up."""
GOSSIP_PATIENCE: Duration = 90 * SECOND
"""Every node has exchanged its state and its tables once in this time."""


def wait_for_gossip(
    world: World, view: ClusterView, on_wait: Callable[[], None] | None
) -> str | None:
    """Run a new swarm until its nodes know each other.

    Simulated nodes all join within milliseconds, so some miss each other's first gossip. Requests
    would fail until the first sync, which is long past when a real swarm gets its first stack.

    Returns:
        What a node still doesn't know after `GOSSIP_PATIENCE`, or None if gossip has settled.
    """
    limit = world.now + GOSSIP_PATIENCE
    while unknown := unknown_member(view) or stale_tables(view):
        if world.now >= limit:
            return unknown
        if on_wait is not None:
            on_wait()
        world.run(world.now + SECOND)
    return None


def time_limit(world: World, services: Iterable[ServiceSpec]) -> Duration:
    """Return the time by which services must be ready, even if each has to wait for all others."""
    return PATIENCE + sum(time_to_start(world, service) for service in services)


def time_to_start(world: World, service: ServiceSpec) -> Duration:
    """Return the time that a service is known to need to stop, and to be ready again."""
    task, mode = service.task, service.mode
    program = task.container.command + task.container.args
    name = world.registry.image_of(task.container.image).name
    image = world.images.of_service(service.name, name, program)
    steps = image.pull, image.create, image.start
    total = sum(map(longest, steps)) + max(longest(image.listen), longest(image.healthy))
    if task.container.health is not None:
        total += task.container.health.interval or CHECK_INTERVAL
    if task.restart is not None:
        total += task.restart.delay or 0
    if image.exit is not None and isinstance(mode, ReplicatedJob | GlobalJob):
        total += longest(image.exit.after)
    total += task.container.stop_grace or 0
    if isinstance(mode, ReplicatedJob):
        total *= -(-mode.total_completions // max(1, mode.max_concurrent))
    return total


def longest(time: object) -> Duration:
    """Return the upper end of a distribution; 0 for a step that fails or never happens."""
    match time:
        case Fixed(end) | Uniform(high=end) | Quantiles(p99=end):
            return end
    return 0


def is_ready(view: ClusterView, excused: Collection[str] = ()) -> bool:
    """True if there is a leader, the nodes are ready, and all tasks run and listen, except for
    those of the `excused` services."""
    return view.is_cluster_ready() and all(name in excused for name in unready_services(view))


def unready_reason(world: World, view: ClusterView) -> str:
    """Say why `is_ready` is false, with the reason of a task for each service; else empty."""
    short = shortages(view, world.trace)
    parts = [
        ": ".join(short[name]) if name in short else words
        for name, words in unready_services(view).items()
    ]
    if not parts and not view.is_cluster_ready():
        return "a node is not ready" if view.has_working_leader() else "there is no leader"
    return "; ".join(parts)
