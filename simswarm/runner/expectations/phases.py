"""Records what an expectation waits for, and divides its time into phases.

Invariants:
    I1. The phases add up to the measured time, or else to the time waited.
    I2. Recording schedules no evaluation, so it can't change a verdict or the length of a run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import groupby
from typing import NamedTuple

from simswarm.report.phases import Phase, order_phases
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.progress.waits import Wait
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import replace

_BEGIN_WITH_A_WRITE = Phase.STOP, Phase.START, Phase.REGISTRATION
"""The phases in whose first moment the services still look stable, until that write commits."""


class Period(NamedTuple):
    """A part of an expectation's time, with one wait for each service that was in its phase."""

    phase: Phase
    duration: Duration
    waits: tuple[Wait, ...]


@dataclass(slots=True, eq=False, repr=False)
class PhaseRecorder:
    """The waits of one `converged` or `update` expectation over time."""

    _view: ClusterView
    _find_waits: Callable[[], Iterable[Wait]]
    _changes: list[tuple[Instant, tuple[Wait, ...]]] = field(default_factory=list)
    _inputs: tuple[object, ...] = ()

    def observe(self, now: Instant) -> None:
        """Record the waits of the current phase."""
        was_stable = not self._changes or not self._changes[-1][1]
        if not was_stable and self._inputs == self._read_inputs():
            return
        waits = list(self._find_waits())
        phase = min((wait.phase for wait in waits), default=None)
        # The task that is furthest behind represents its service.
        foremost = sorted(
            (wait for wait in waits if wait.phase is phase),
            key=lambda wait: -wait.task.status.state if wait.task else 0,
        )
        by_service = {wait.service.id if wait.service else None: wait for wait in foremost}
        current = tuple(by_service.values())
        if self._changes and _summarize(self._changes[-1][1]) == _summarize(current):
            now, _ = self._changes.pop()
        self._changes.append((now, current))
        self._inputs = self._read_inputs()

    def _read_inputs(self) -> tuple[object, ...]:
        """Return the state whose change can end the current phase.

        Searching after every request or container event would take quadratic time.
        """
        view = self._view
        waits = self._changes[-1][1] if self._changes else ()
        task = waits[-1].task if waits else None
        container = None if task is None else view.find_container(task)
        is_healthy = None if container is None else container.healthy
        step = None if task is None else view.engine_steps.get(task.id)
        # The pull of any task ends the phases that rank after it.
        pulls = view.pull_count if waits and waits[0].phase > Phase.PULL else None
        return view.committed.revision, view.connectivity, is_healthy, step, pulls

    def list_periods(self, start: Instant | None, result: ExpectationResult) -> list[Period]:
        """Divide the time of a result, which began at `start`, into consecutive periods."""
        seconds = result.waited if result.measured is None else result.measured
        if start is None or not seconds:
            return []
        return self.divide(start, start + round(seconds * SECOND))

    def divide(self, start: Instant, end: Instant) -> list[Period]:
        """Divide the time between two instants into consecutive periods."""
        periods = []
        phase = Phase.OTHER
        for begin, waits in reversed([(start, ()), *self._list_changes()]):
            if waits:
                phase = waits[0].phase
            elif end - begin >= SECOND or phase not in _BEGIN_WITH_A_WRITE:
                phase = Phase.OTHER  # The services were stable, but not for long enough.
            if begin < end:
                periods.append(Period(phase, end - begin, waits))
                end = begin
        return periods[::-1]

    def _list_changes(self) -> Iterator[tuple[Instant, tuple[Wait, ...]]]:
        """Yield the observed changes, and those that a timer was due to make after them."""
        for at, waits in self._changes:
            yield at, waits
            if waits and all(wait.monitored_from is not None for wait in waits):
                due = max(at, *(wait.monitored_from or 0 for wait in waits))
                yield due, tuple(wait._replace(phase=Phase.UPDATE_MONITOR) for wait in waits)

    def add_phases(self, start: Instant | None, result: ExpectationResult) -> ExpectationResult:
        """Return a result with its periods, and its phases in the order in which they happen."""
        totals = Counter[str]()
        periods = []
        end = start or 0
        for phase, group in groupby(self.list_periods(start, result), lambda period: period.phase):
            begin, end = end, end + sum(period.duration for period in group)
            totals[phase.key] += end - begin
            periods.append((phase.key, begin / SECOND, end / SECOND))
        phases = {key: totals[key] / SECOND for key in order_phases(periods)}
        return replace(result, phases=phases, periods=tuple(periods))


def _summarize(waits: Iterable[Wait]) -> list[object]:
    """Return the parts of some waits that matter for their phase and its remedy."""
    return [
        (wait.phase, wait.service, wait.quirks, wait.monitored_from, wait.step)
        + (() if wait.task is None else (wait.task.spec, wait.task.status.state))
        for wait in waits
    ]
