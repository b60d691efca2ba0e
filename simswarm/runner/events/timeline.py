"""Fires a scenario's events when they are due, and reverts them when their duration expires.

    at, every ──> queue ──due──> fire ──> perform the action
    when ──true──> queue          │
    after: ID <───────────────────┘──> for ──> queue ──due──> undo
    nemesis' window ──> opens, closes: after everything else that is due at that instant

The queue is separate from the simulator's, so that events due at one instant run in file
order. The timeline has no clock: the caller calls `run_due` at `next_due`.

Invariants:
    I1. At one instant events run in file order; an event is undone before it fires again.
    I2. A `when` fires once, when it changes from false to true; being true at the start doesn't
        count.
    I3. `after` follows the first firing of its event; of a nemesis, the end of its window, when all
        that it did is undone; of a `patch`, its completion.

Actions are executed in `event_executor.py`, and `simulation.py` provides the clock.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from heapq import heappop, heappush
from typing import Any

from simswarm.runner.events.event_executor import EventExecutor, UndoAction
from simswarm.runner.state.event_log import FailedEvent
from simswarm.runner.state.events import EventTimes
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.durations import Distribution, TimeRange
from simswarm.scenario.grammar.moments import NEMESIS, AfterEvent, At
from simswarm.scenario.model.event import Event, Every
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration, Instant
from simswarm.worlds.sim.distributions import Draws, sampler

UNDO, FIRE = 0, 1
NEMESIS_NUMBER = 2**63
"""The event number of the start and end of random faults; it sorts after all others."""


@dataclass(slots=True, eq=False)
class _PlannedEvent:
    """One event and its progress."""

    number: int
    event: Event
    is_endless: bool
    """True if the event, or others like it, may go on forever, and so must not prolong the run."""
    fired: int = 0
    undos: list[tuple[str | None, UndoAction]] = field(default_factory=list)
    """The occurrences that are still active: the id of each, and how to undo it."""
    condition_value: bool = True
    """The value of a `when` condition when it was last evaluated."""


class Timeline:
    """Schedules, fires and undoes the events of a run."""

    def __init__(
        self,
        events: Sequence[Event],
        event_times: EventTimes,
        executor: EventExecutor,
        entropy: Entropy,
        window: TimeRange | None = None,
    ) -> None:
        """Plan the events. `window` is the period in which the nemesis injects faults, if any."""
        self.lateness: Callable[[], Duration] = int
        """Returns how much later than `now` an action really happens; 0 in a simulation."""
        self.are_injections_endless = False
        """True if the events that are injected from now on may never stop coming."""
        self._window = window
        self._plan = {
            number: _PlannedEvent(number, event, event.is_endless)
            for number, event in enumerate(events)
        }
        self._by_id = {
            planned.event.id: planned
            for planned in self._plan.values()
            if planned.event.id is not None
        }
        self._event_times = event_times
        self._executor = executor
        self._entropy = entropy
        self._queue: list[tuple[Instant, int, int]] = []
        """A heap of (time, number of the event, UNDO or FIRE)."""
        self._by_trigger: dict[str, list[_PlannedEvent]] = {}
        self._waiting: list[_PlannedEvent] = []
        self._last: Instant = 0
        """The time of the last action."""
        self._required: Instant | None = None
        """The result of `get_required_end_time`, until an event is scheduled or becomes due."""

    def begin(self, variables: Mapping[str, Any]) -> None:
        """Schedule the events with a fixed time, and evaluate the conditions for the first time."""
        for planned in self._plan.values():
            match planned.event.trigger:
                case At() | Every() as trigger:
                    self._schedule_first_firing(planned, trigger)
                case AfterEvent(id, _):
                    self._by_trigger.setdefault(id, []).append(planned)
                case Condition() as condition:
                    planned.condition_value = condition.evaluate(variables)
                    self._waiting.append(planned)
        if self._window is not None:
            heappush(self._queue, (self._window.start, NEMESIS_NUMBER, FIRE))
            heappush(self._queue, (self._window.end, NEMESIS_NUMBER, FIRE))

    def inject(self, events: Mapping[int, Event], now: Instant) -> None:
        """Add events with `at` or `every` under the next indexes, and fire those that are due."""
        for number, event in events.items():
            assert isinstance(event.trigger, At | Every)
            is_endless = event.is_endless or self.are_injections_endless
            self._plan[number] = _PlannedEvent(number, event, is_endless)
            self._schedule_first_firing(self._plan[number], event.trigger)
        try:
            self.run_due(now)
        finally:
            for number, event in events.items():
                # Forget what is over or was refused: a served swarm can get millions of events.
                if event.at == now and not self._plan[number].undos:
                    del self._plan[number]

    def _schedule_first_firing(self, planned: _PlannedEvent, trigger: At | Every) -> None:
        if isinstance(trigger, At):
            self._schedule_action(trigger.at, planned, FIRE)
        elif trigger.start is not None:
            self._schedule_action(trigger.start, planned, FIRE)
        else:
            self._schedule_action(self._draw_period(trigger.period, planned), planned, FIRE)

    def stop(self) -> None:
        """Cancel all future events. Active events are still reverted at their scheduled end."""
        self._queue = sorted(entry for entry in self._queue if entry[2] == UNDO)
        self._waiting.clear()

    def check_conditions(self, variables: Mapping[str, Any], now: Instant) -> None:
        """Evaluate the conditions; schedule the events whose condition has become true."""
        triggered = []
        for planned in self._waiting:
            trigger = planned.event.trigger
            assert isinstance(trigger, Condition)
            was_true, planned.condition_value = planned.condition_value, trigger.evaluate(variables)
            if planned.condition_value and not was_true:
                triggered.append(planned)
        for planned in triggered:
            self._waiting.remove(planned)
            self._schedule_action(now, planned, FIRE)

    @property
    def next_due(self) -> Instant | None:
        """The time at which the next action is due, if there is one."""
        return self._queue[0][0] if self._queue else None

    def run_due(self, now: Instant) -> None:
        """Fire and undo the events that are due."""
        while self._queue and self._queue[0][0] <= now:
            _, number, kind = heappop(self._queue)
            self._required = None
            if number == NEMESIS_NUMBER:
                self._toggle_nemesis(now)
                continue
            planned = self._plan[number]
            if not planned.is_endless:
                self._last = now
            if kind == FIRE:
                self._fire_event(planned, now)
            else:
                occurrence, done = planned.undos.pop(0)
                if occurrence is not None:
                    self._event_times.undo(occurrence, now)
                self._executor.undo(planned.event, done)

    def _toggle_nemesis(self, now: Instant) -> None:
        """Start random fault injection on the first call, and stop it on the second."""
        self._last = now
        times = self._event_times
        if times.began is None:
            assert self._window is not None
            times.began, times.undo_due[NEMESIS] = now, self._window.end
            self._executor.record_nemesis_state(active=True)
            return
        times.fire(NEMESIS, now)
        times.undo(NEMESIS, now)
        self._executor.record_nemesis_state(active=False)
        self._schedule_dependent_events(NEMESIS, now)

    def _schedule_dependent_events(self, id: str, now: Instant) -> None:
        """Schedule the events whose `after` trigger refers to the given event."""
        for follower in self._by_trigger.get(id, ()):
            trigger = follower.event.trigger
            assert isinstance(trigger, AfterEvent)
            self._schedule_action(now + self.lateness() + trigger.delay, follower, FIRE)

    def on_patch_end(self, event: Event, now: Instant) -> None:
        """Record that a rolling maintenance has ended, and schedule the events that follow it."""
        self._required = None
        if not event.is_endless:
            self._last = now
        if event.id is not None and self._event_times.get_reference_time(event.id) == now:
            self._schedule_dependent_events(event.id, now)

    def get_required_end_time(self) -> Instant:
        """Return the time of the last scheduled event, including events triggered by other events.

        Endless events and those that wait for a condition don't prolong a run.
        """
        if self._required is not None:
            return self._required
        queue: dict[int, list[tuple[Instant, int]]] = {}
        for at, number, kind in self._queue:
            queue.setdefault(number, []).append((at, kind))
        ends = [self._last, 0 if self._window is None else self._window.end]
        for planned in self._plan.values():
            trigger, undo = planned.event.trigger, planned.event.undo_after or 0
            pending = [at for at, _ in queue.get(planned.number, ())]
            if pending and not planned.is_endless:
                is_over = planned.fired and not isinstance(trigger, Every)
                ends.append(max(pending) + (0 if is_over else undo))
            elif isinstance(trigger, AfterEvent) and not planned.fired:
                before = self._find_firing_time(trigger.id, queue)
                ends.append(0 if before is None else before + trigger.delay + undo)
        self._required = max(ends)
        return self._required

    def find_unfired_events(self) -> list[FailedEvent]:
        """Return the events that have not fired, in file order, each with the reason."""
        return [
            FailedEvent(
                number, planned.event, "trigger", f"never fired: {self._explain_unfired(planned)}"
            )
            for number, planned in self._plan.items()
            if not planned.fired
        ]

    def _explain_unfired(self, unfired: _PlannedEvent) -> str:
        match unfired.event.trigger:
            case Condition() if unfired.condition_value:
                return "the condition was true from the start, but 'when' fires only on a change"
            case Condition():
                return "the 'when' condition never became true"
            case AfterEvent(id) if self._event_times.get_reference_time(id) is None:
                return f"the event was still waiting for '{id}' when the run ended"
            case _:
                return "the run ended before the event was due"

    def _fire_event(self, planned: _PlannedEvent, now: Instant) -> None:
        event = planned.event
        planned.fired += 1
        first = planned.fired == 1
        occurrence = event.id
        if event.id is not None and event.every is not None:
            occurrence = self._event_times.repeat(event.id, now)
        elif event.id is not None:
            self._event_times.fire(event.id, now)
        done = self._executor.perform(planned.number, event)
        if event.undo_after is not None:
            planned.undos.append((occurrence, done))
            if occurrence is not None:
                self._event_times.undo_due[occurrence] = now + event.undo_after
            self._schedule_action(now + event.undo_after, planned, UNDO)
        if isinstance(event.trigger, Every):
            self._schedule_repetition(planned, event.trigger, now)
        if (
            first
            and event.id is not None
            and self._event_times.get_reference_time(event.id) is not None
        ):
            self._schedule_dependent_events(event.id, now)

    def _schedule_repetition(self, planned: _PlannedEvent, trigger: Every, now: Instant) -> None:
        if trigger.times is not None and planned.fired >= trigger.times:
            return
        at = now + max(1, self._draw_period(trigger.period, planned))
        if trigger.until is None or at <= trigger.until:
            self._schedule_action(at, planned, FIRE)

    def _schedule_action(self, at: Instant, planned: _PlannedEvent, kind: int) -> None:
        heappush(self._queue, (at, planned.number, kind))
        self._required = None

    def _draw_period(self, period: Distribution, planned: _PlannedEvent) -> int:
        stream = self._entropy.fork(f"{planned.number}/{planned.fired}")
        return Draws(stream).duration(sampler(period))

    def _find_firing_time(
        self, id: str, queue: Mapping[int, Sequence[tuple[Instant, int]]]
    ) -> Instant | None:
        """Return the time at which the event of this id fires, if it is known."""
        delay, seen = 0, set[str]()
        while id not in seen:
            seen.add(id)
            if id in self._event_times.fired:
                return self._event_times.resolve_time(AfterEvent(id, delay))
            if id == NEMESIS and self._window is not None:
                return self._window.end + delay
            planned = self._by_id.get(id)
            if planned is None:
                return None
            pending = [at for at, kind in queue.get(planned.number, ()) if kind == FIRE]
            if pending:
                return min(pending) + delay
            trigger = planned.event.trigger
            if not isinstance(trigger, AfterEvent):
                return None
            id, delay = trigger.id, delay + trigger.delay
        return None
