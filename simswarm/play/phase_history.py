"""Record what the swarm of a session waits for over time, by the rule of `converged`.

Invariants:
    I1. Recording schedules nothing, so it doesn't change the session's digest.
    I2. No period reaches beyond the present, so a lesson's page can't show what will happen.
"""

from __future__ import annotations

from itertools import groupby
from typing import NamedTuple

from simswarm.report.phases import Phase
from simswarm.runner.expectations.converged import StabilityTracker
from simswarm.runner.expectations.phases import PhaseRecorder
from simswarm.runner.simulation import Simulation
from simswarm.swarm.base.time import Instant


class TimedPhase(NamedTuple):
    """A period in which the swarm waited for one thing."""

    phase: Phase
    start: Instant
    end: Instant | None
    """None if the swarm is still waiting."""


class _Disturbance(NamedTuple):
    """The time since the swarm was last converged."""

    start: Instant
    recorder: PhaseRecorder

    def list_periods(self, until: Instant) -> list[TimedPhase]:
        periods = []
        end = self.start
        parts = self.recorder.divide(self.start, until)
        for phase, group in groupby(parts, lambda part: part.phase):
            start, end = end, end + sum(part.duration for part in group)
            periods.append(TimedPhase(phase, start, end))
        return periods


class PhaseHistory:
    """The periods in which the swarm of one session existed, and wasn't converged."""

    def __init__(self, simulation: Simulation) -> None:
        """Begin to observe a simulation that stands at time 0."""
        self._view = simulation.view
        # Unlike `sim wait`, Swarm doesn't wait for a machine that is booting.
        self._convergence = StabilityTracker(simulation.view, None, boots_until=0)
        self._earlier: list[TimedPhase] = []
        self._disturbance: _Disturbance | None = None
        simulation.expectations.listeners.append(self._observe)
        simulation.expectations.wait_listeners.append(self._observe_waits)
        self._observe(0)

    def _observe(self, now: Instant) -> None:
        self._convergence.observe(now)
        if self._convergence.is_waiting and self._has_swarm():
            if self._disturbance is None:
                recorder = PhaseRecorder(self._view, self._convergence.find_waits)
                self._disturbance = _Disturbance(now, recorder)
            self._disturbance.recorder.observe(now)
        elif self._disturbance is not None:
            self._earlier += self._disturbance.list_periods(now)
            self._disturbance = None

    def _observe_waits(self, now: Instant) -> None:
        if self._disturbance is not None:
            self._disturbance.recorder.observe(now)

    def _has_swarm(self) -> bool:
        """Return False before `docker swarm init`, and after the last manager has left."""
        truth = self._view.truth
        return any(name not in truth.left for name in truth.group.values())

    def list_periods(self, now: Instant) -> list[TimedPhase]:
        """Return the periods in order, up to and including the present instant `now`."""
        if self._disturbance is None:
            return list(self._earlier)
        *finished, current = self._disturbance.list_periods(now + 1)
        return [*self._earlier, *finished, current._replace(end=None)]
