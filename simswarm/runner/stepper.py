"""Advances the time of a run. Events, traffic and checks react to it (`simulation.py`).

`run_length.py` decides how far to advance.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.runner.initial_stacks import InitialStacks
from simswarm.runner.options import RunOptions
from simswarm.runner.results.summaries import StateSummaries
from simswarm.runner.simulation import Simulation
from simswarm.swarm.base.errors import StrategyError
from simswarm.swarm.base.time import Instant
from simswarm.worlds.sim.world import as_simulated

LARGE_SWARM_NODES = 100
"""A swarm with this many nodes is large."""
LARGE_SWARM_TASKS = 1_000
"""A swarm with this many tasks is large."""

Progress = Callable[[Instant, Instant], None]
"""A callback that receives the simulated time and the expected end (0 before t = 0)."""


class Stepper:
    """Runs the world of one run up to given times, which are nanoseconds since t = 0."""

    def __init__(self, simulation: Simulation, stacks: InitialStacks, options: RunOptions) -> None:
        self._world = simulation.world
        self._view = simulation.view
        self._stacks = stacks
        self._shares_objects = options.shares_objects
        self.end: Instant = 0
        """The time up to which the run has advanced."""
        self.summaries = StateSummaries(simulation.view, is_enabled=options.keeps_summaries)
        self._strategy_error: StrategyError | None = None
        """The error that has left the leader in the middle of a step, so the run can't continue."""

    def advance(self, to: Instant) -> None:
        """Advance the run to a time, including everything that is due at that time."""
        # Stop at each summary, so that its time doesn't depend on the caller's steps.
        while (due := self.summaries.next_due) is not None and due <= to:
            self.run_world_before(due + 1)
            self.end = due
            self.summaries.save(due)
        self.run_world_before(to + 1)
        self.end = to

    def run_world_before(self, time: Instant) -> None:
        """Process everything that happens before a time, without changing `end`.

        Raises:
            ScenarioError: The swarm has refused the scenario's only stack.
            StrategyError: The user's placement function has failed, now or earlier.
        """
        self.share_objects_if_large()
        if self._strategy_error is not None:
            raise self._strategy_error
        try:
            self._world.run(self._world.origin + time)
        except StrategyError as error:
            self._strategy_error = error
            raise
        self._stacks.require_not_refused()

    def catch_up(self) -> None:
        """Move `end` to the time that the world has reached, because the run stops there."""
        self.end = max(self.end, self._world.t)

    @property
    def is_large_swarm(self) -> bool:
        """True if the swarm is so large that simulating one second may delay Ctrl-C noticeably."""
        tasks = len(self._view.committed.times)
        return len(self._world.hosts) >= LARGE_SWARM_NODES or tasks >= LARGE_SWARM_TASKS

    def share_objects_if_large(self) -> None:
        """Let the nodes of a large swarm share equal objects, unless the options forbid it."""
        if self._shares_objects and self.is_large_swarm:
            as_simulated(self._world).object_pool.is_on = True
