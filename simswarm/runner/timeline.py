"""Fires a scenario's events when their triggers are due, and undoes them after their `for`.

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

Not here: what actions do (`event_executor.py`), the clock (`simulation.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from heapq import heappop, heappush
from typing import Any

from simswarm.runner.event_executor import EventExecutor, Undo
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
class _Planned:
    """One event and its progress."""

    number: int
    event: Event
    fired: int = 0
    undos: list[Undo] = field(default_factory=list)
    condition_value: bool = True
    """The value of a `when` condition when it was last evaluated."""


class Timeline:
    """All events of a run."""

    def __init__(
        self,
        events: Sequence[Event],
        event_times: EventTimes,
        executor: EventExecutor,
        entropy: Entropy,
        window: TimeRange | None = None,
    ) -> None:
        """`window`: the time in which the nemesis (random faults) is active, if there is one."""
        self.lateness: Callable[[], Duration] = int
        """Returns how much later than `now` an action really happens; 0 in a simulation."""
        self._window = window
        self._plan = {number: _Planned(number, event) for number, event in enumerate(events)}
        self._by_id = {one.event.id: one for one in self._plan.values() if one.event.id is not None}
        self._event_times = event_times
        self._executor = executor
        self._entropy = entropy
        self._queue: list[tuple[Instant, int, int]] = []
        """A heap of (time, number of the event, UNDO or FIRE)."""
        self._by_trigger: dict[str, list[_Planned]] = {}
        self._waiting: list[_Planned] = []
        self._last: Instant = 0
        """The time of the last action."""
        self._required: Instant | None = None
        """The result of `required_until`, until an event is scheduled or becomes due."""

    def begin(self, variables: Mapping[str, Any]) -> None:
        """Schedule the events with a fixed time, and evaluate the conditions for the first time."""
        for planned in self._plan.values():
            match planned.event.trigger:
                case At() | Every() as trigger:
                    self._schedule_first(planned, trigger)
                case AfterEvent(id, _):
                    self._by_trigger.setdefault(id, []).append(planned)
                case Condition() as condition:
                    planned.condition_value = condition.evaluate(variables)
                    self._waiting.append(planned)
        if self._window is not None:
            heappush(self._queue, (self._window.start, NEMESIS_NUMBER, FIRE))
            heappush(self._queue, (self._window.end, NEMESIS_NUMBER, FIRE))

    def add(self, number: int, event: Event) -> None:
        """Schedule one more event; it has `at` or `every`, and the next number in file order."""
        assert isinstance(event.trigger, At | Every)
        self._plan[number] = _Planned(number, event)
        self._schedule_first(self._plan[number], event.trigger)

    def _schedule_first(self, planned: _Planned, trigger: At | Every) -> None:
        if isinstance(trigger, At):
            self._schedule(trigger.at, planned, FIRE)
        else:
            self._schedule(trigger.start + self._draw(trigger.period, planned), planned, FIRE)

    def forget(self, number: int) -> None:
        """Free the memory of an added event that has fired and isn't undone."""
        del self._plan[number]

    def stop(self) -> None:
        """Fire no further event. Those that have fired are still undone after their `for`."""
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
            self._schedule(now, planned, FIRE)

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
                self._open_or_close_window(now)
                continue
            planned = self._plan[number]
            if not planned.event.is_endless:
                self._last = now
            if kind == FIRE:
                self._fire(planned, now)
            else:
                if planned.event.id is not None:
                    self._event_times.undo(planned.event.id, now)
                self._executor.undo(planned.event, planned.undos.pop(0))

    def _open_or_close_window(self, now: Instant) -> None:
        """Start the nemesis at the first call, stop it at the second."""
        self._last = now
        times = self._event_times
        if times.began is None:
            assert self._window is not None
            times.began, times.undo_due[NEMESIS] = now, self._window.end
            self._executor.nemesis(active=True)
            return
        times.fire(NEMESIS, now)
        times.undo(NEMESIS, now)
        self._executor.nemesis(active=False)
        self._schedule_followers(NEMESIS, now)

    def _schedule_followers(self, id: str, now: Instant) -> None:
        """Schedule the events that wait for this one (`after: ID`)."""
        for follower in self._by_trigger.get(id, ()):
            trigger = follower.event.trigger
            assert isinstance(trigger, AfterEvent)
            self._schedule(now + self.lateness() + trigger.delay, follower, FIRE)

    def on_patch_end(self, event: Event, now: Instant) -> None:
        """Count the end of a patch as the last action, and schedule the events that wait for it."""
        self._required = None
        if not event.is_endless:
            self._last = now
        if event.id is not None and self._event_times.happened(event.id) == now:
            self._schedule_followers(event.id, now)

    def required_until(self) -> Instant:
        """Return the time of the last scheduled event, chains of `after` included.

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
            if pending and not planned.event.is_endless:
                is_over = planned.fired and not isinstance(trigger, Every)
                ends.append(max(pending) + (0 if is_over else undo))
            elif isinstance(trigger, AfterEvent) and not planned.fired:
                before = self._firing_time(trigger.id, queue)
                ends.append(0 if before is None else before + trigger.delay + undo)
        self._required = max(ends)
        return self._required

    def is_repeated(self, number: int) -> bool:
        """Return True if the event of this number has `every`."""
        return number in self._plan and self._plan[number].event.every is not None

    def unfired(self) -> list[FailedEvent]:
        """Return the events that have not fired, in file order, each with the reason."""
        return [
            FailedEvent(number, planned.event, "trigger", f"never fired: {self._explain(planned)}")
            for number, planned in self._plan.items()
            if not planned.fired
        ]

    def _explain(self, unfired: _Planned) -> str:
        match unfired.event.trigger:
            case Condition() if unfired.condition_value:
                return "its condition was true from the start, and 'when' waits for a change"
            case Condition():
                return "its condition never became true"
            case AfterEvent(id) if self._event_times.happened(id) is None:
                return f"it was still waiting for '{id}' when the run ended"
            case _:
                return "the run ended before the event was due"

    def _fire(self, planned: _Planned, now: Instant) -> None:
        event = planned.event
        planned.fired += 1
        first = planned.fired == 1
        if event.id is not None:
            self._event_times.fire(event.id, now)
        done = self._executor.perform(planned.number, event)
        if event.undo_after is not None:
            planned.undos.append(done)
            if event.id is not None:
                self._event_times.undo_due.setdefault(event.id, now + event.undo_after)
            self._schedule(now + event.undo_after, planned, UNDO)
        if isinstance(event.trigger, Every):
            self._repeat(planned, event.trigger, now)
        if first and event.id is not None and self._event_times.happened(event.id) is not None:
            self._schedule_followers(event.id, now)

    def _repeat(self, planned: _Planned, trigger: Every, now: Instant) -> None:
        if trigger.times is not None and planned.fired >= trigger.times:
            return
        at = now + max(1, self._draw(trigger.period, planned))
        if trigger.until is None or at <= trigger.until:
            self._schedule(at, planned, FIRE)

    def _schedule(self, at: Instant, planned: _Planned, kind: int) -> None:
        heappush(self._queue, (at, planned.number, kind))
        self._required = None

    def _draw(self, period: Distribution, planned: _Planned) -> int:
        stream = self._entropy.fork(f"{planned.number}/{planned.fired}")
        return Draws(stream).duration(sampler(period))

    def _firing_time(
        self, id: str, queue: Mapping[int, Sequence[tuple[Instant, int]]]
    ) -> Instant | None:
        """Return the time at which the event of this id fires, if it is known."""
        delay, seen = 0, set[str]()
        while id not in seen:
            seen.add(id)
            if id in self._event_times.fired:
                return self._event_times.moment(AfterEvent(id, delay))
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
