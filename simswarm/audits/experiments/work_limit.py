"""Limit the work that `audit` does for one run, whatever numbers a stack contains.

The limits count simulated time and steps, not real time, so a result doesn't depend on the machine.
"""

from __future__ import annotations

from simswarm.runner.run_length import WorkLimitExceeded
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.time import Duration, format_duration

STEPS_ON_SMALL_CLUSTER = 200_000
"""About 25 times what the longest experiment on a typical stack takes."""
_SMALL_CLUSTER_NODES = 6
_STEPS_PER_SERVICE = 10_000


def check_work_limit(runner: ScenarioRunner, max_time: Duration) -> None:
    """Check that a run may continue.

    Args:
        runner: The run.
        max_time: The limit for its simulated time, in nanoseconds.

    Raises:
        WorkLimitExceeded: The run has exceeded its step limit or its time limit.
    """
    world = runner.world
    # Both the length of rolling maintenance and the steps per second grow with the nodes.
    scale = max(1, len(world.hosts) / _SMALL_CLUSTER_NODES) ** 2
    services = len(runner.state.committed.services)
    max_steps = int(STEPS_ON_SMALL_CLUSTER * scale) + _STEPS_PER_SERVICE * services
    if world.steps > max_steps:
        raise WorkLimitExceeded(
            f"the simulation reached its limit of {max_steps:,} steps; "
            "try fewer replicas, shorter waits or a longer restart delay"
        )
    if max(world.t, runner.length.known_end) > max_time:
        raise WorkLimitExceeded(describe_time_limit(max_time))


def describe_time_limit(max_time: Duration) -> str:
    """Return the message for a run that needs more than `max_time` nanoseconds."""
    return (
        f"the run exceeds the limit of {format_duration(max_time)} of simulated time; "
        "look for a long delay, monitor, health check or stop_grace_period"
    )
