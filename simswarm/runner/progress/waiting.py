"""Defines when a swarm is ready, computes timeouts for waiting, and explains why it isn't ready."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from simswarm.runner.progress.shortages import find_shortages
from simswarm.runner.state.readiness import (
    describe_missed_join,
    describe_stale_tables,
    find_unready_services,
)
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.programs.containers import sketch_container
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.model.specs import ReplicatedJob, ServiceSpec
from simswarm.worlds.sim.distributions import Fixed, Quantiles, Uniform
from simswarm.worlds.sim.machine.forecast import forecast_container
from simswarm.worlds.sim.machine.health import CHECK_INTERVAL
from simswarm.worlds.world import World

POLL_INTERVAL: Duration = 100 * MILLISECOND
PATIENCE: Duration = 5 * 60 * SECOND
"""The slack added to the known startup time of services when computing a timeout.

It covers elections, gossip, and tasks that fail until another service is up.
"""
WORK_LIMIT: Duration = 30 * 60 * SECOND
"""The maximum time by which work under way prolongs a run."""
GOSSIP_PATIENCE: Duration = 90 * SECOND
"""The timeout for gossip to settle. Every node syncs its state and tables once in this time."""


def wait_for_gossip(
    world: World, view: ClusterView, on_wait: Callable[[], None] | None
) -> str | None:
    """Advance a newly formed swarm until all nodes have discovered each other through gossip.

    Simulated nodes all join within milliseconds, so some miss each other's first gossip. Requests
    would fail until the first sync, which is long past when a real swarm gets its first stack.

    Returns:
        None if gossip has settled, or a description of the stale state after `GOSSIP_PATIENCE`.
    """
    limit = world.now + GOSSIP_PATIENCE
    while unknown := describe_missed_join(view) or describe_stale_tables(view):
        if world.now >= limit:
            return unknown
        if on_wait is not None:
            on_wait()
        world.run(world.now + SECOND)
    return None


def compute_time_limit(world: World, services: Iterable[ServiceSpec]) -> Duration:
    """Return a timeout for services to become ready that allows them to start sequentially."""
    return PATIENCE + sum(estimate_restart_time(world, service) for service in services)


def estimate_restart_time(world: World, service: ServiceSpec) -> Duration:
    """Estimate the maximum time that a service needs to stop and become ready again."""
    task = service.task
    mode = service.mode
    config = sketch_container(service)
    image = world.registry.get_container_behaviour(config)
    forecast = forecast_container(config, image)
    steps = image.pull, image.create, image.start
    total = sum(map(get_duration_upper_bound, steps)) + max(
        get_duration_upper_bound(image.listen), get_duration_upper_bound(image.healthy)
    )
    if task.container.health is not None:
        total += task.container.health.interval or CHECK_INTERVAL
    if task.restart is not None:
        total += task.restart.delay or 0
    runs_once = config.is_job or image.is_one_shot
    if runs_once and (exit := image.exit or image.get_default_exit(config)):
        total += get_duration_upper_bound(exit.after)
    if forecast.server_start or (runs_once and forecast.exit_code is not None):
        total += forecast.sleep_time
    total += task.container.stop_grace or 0
    if isinstance(mode, ReplicatedJob):
        total *= -(-mode.total_completions // max(1, mode.max_concurrent))
    return total


def estimate_lifetime(world: World, service: ServiceSpec) -> Duration | None:
    """Estimate the maximum time after which a container exits by itself; None if it doesn't."""
    config = sketch_container(service)
    image = world.registry.get_container_behaviour(config)
    if exit := image.exit or image.get_default_exit(config):
        return get_duration_upper_bound(exit.after)
    forecast = forecast_container(config, image)
    return None if forecast.exit_code is None else forecast.sleep_time


def get_duration_upper_bound(time: object) -> Duration:
    """Return the upper bound of a duration distribution; 0 if the step fails or never happens."""
    match time:
        case Fixed(end) | Uniform(high=end) | Quantiles(p99=end):
            return end
    return 0


def is_ready(view: ClusterView, exempt: Collection[str] = ()) -> bool:
    """Return True if there is a leader, all nodes are ready, and all tasks are serving.

    Tasks of the `exempt` services are ignored.
    """
    return view.is_cluster_ready() and all(name in exempt for name in find_unready_services(view))


def explain_unready(world: World, view: ClusterView) -> str:
    """Explain why the swarm or its services aren't ready; return an empty string if they are."""
    short = find_shortages(view, world.trace)
    parts = [
        ": ".join(short[name]) if name in short else words
        for name, words in find_unready_services(view).items()
    ]
    if not parts and not view.is_cluster_ready():
        return "a node is not ready" if view.has_working_leader() else "there is no leader"
    return "; ".join(parts)
