"""The simulation kernel: SimPy's environment, with one queue for events and plain callbacks.

Every entry of the queue is `(time, priority, sequence, function, argument)`. SimPy's own events are
entered as `(…, _run_event_callbacks, event)`. Nodes' messages, timers, disks and engines use
`call_at` and `call_in`, which saves the cost of an event object. Both kinds share one counter,
`sequence`: events and callbacks at the same time run in the order in which they were scheduled.

Invariants:
    I1. Entries are processed in the order of (time, priority, sequence); functions and arguments
        are never compared.
    I2. A program that uses only SimPy's interface runs as on `simpy.Environment`, with the same
        results and error texts.
    I3. Time is in integer nanoseconds as long as every delay is an integer.

Source: SimPy 4.1 `core.py` (only its `schedule`, `peek`, `step` and `run` touch the queue);
callbacks are faster because a tuple replaces the event object.
The callbacks are defined in `driver.py`, `network/` and elsewhere. User-defined SimPy processes,
which measure time in seconds, are supported by `runner/environment.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, TypeVar

from simpy import Environment, Event
from simpy.core import EmptySchedule, Infinity, StopSimulation
from simpy.events import NORMAL, URGENT, EventPriority

from simswarm.swarm.base.time import Duration, Instant

Argument = TypeVar("Argument")
_Entry = tuple[int, int, int, Callable[[Any], object], Any]
QueuePosition = tuple[Instant, int]
"""A position in the event queue: a time and a sequence number."""
_RESUMED = EventPriority(-1)
"""The priority of a stop event that still has callbacks to run. It precedes all other events with
the same time.
"""


class SimEnvironment(Environment):
    """A SimPy environment in integer nanoseconds that also runs plain callbacks."""

    # SimPy stores `_now` and provides the property `now`. Every callback reads the time repeatedly,
    # so here `now` is the stored attribute.
    __slots__ = ("_sequence", "now")

    now: Instant
    """The current simulated time."""
    _queue: list[_Entry]  # type: ignore[assignment]

    def __init__(self, initial_time: Instant = 0) -> None:
        super().__init__(initial_time)
        self._queue = []
        self._sequence = 0

    @property
    def _now(self) -> Instant:
        return self.now

    @_now.setter
    def _now(self, at: Instant) -> None:
        self.now = at

    def call_at(
        self, at: Instant, function: Callable[[Argument], object], argument: Argument
    ) -> None:
        """Call `function(argument)` at an instant that is not in the past."""
        assert at >= self.now, "can't schedule a callback in the past"
        self._sequence = sequence = self._sequence + 1
        heappush(self._queue, (at, NORMAL, sequence, function, argument))

    def call_in(
        self, delay: Duration, function: Callable[[Argument], object], argument: Argument
    ) -> None:
        """Call `function(argument)` after a delay of at least 0."""
        assert delay >= 0, "can't schedule a callback in the past"
        self._sequence = sequence = self._sequence + 1
        heappush(self._queue, (self.now + delay, NORMAL, sequence, function, argument))

    def reserve(self, delay: Duration) -> QueuePosition:
        """Reserve the queue position that `call_in` would use, without scheduling anything yet."""
        self._sequence += 1
        return self.now + delay, self._sequence

    def call_reserved(
        self, place: QueuePosition, function: Callable[[Argument], object], argument: Argument
    ) -> None:
        """Schedule `function(argument)` at a reserved queue position that is not in the past."""
        at, sequence = place
        assert at >= self.now, "can't schedule a callback in the past"
        heappush(self._queue, (at, NORMAL, sequence, function, argument))

    @property
    def waiting(self) -> int:
        """The number of events and callbacks in the event queue."""
        return len(self._queue)

    def schedule(self, event: Event, priority: EventPriority = NORMAL, delay: float = 0) -> None:
        """Schedule a SimPy event with a priority and a delay."""
        self._sequence = sequence = self._sequence + 1
        entry: Any = (self.now + delay, priority, sequence, self._run_event_callbacks, event)
        heappush(self._queue, entry)

    def peek(self) -> float:
        """Return the time of the next scheduled event, or infinity if the queue is empty."""
        return self._queue[0][0] if self._queue else Infinity

    def next_due(self) -> float:
        """Return the time of the next entry, skipping the stop event that `run` leaves behind."""
        queue = self._queue
        while queue and queue[0][1] == _RESUMED and not queue[0][4].callbacks:
            self.step()
        return self.peek()

    def step(self) -> None:
        """Process the next scheduled event or callback.

        Raises:
            EmptySchedule: the queue is empty.
        """
        if not self._queue:
            raise EmptySchedule
        self.now, _, _, function, argument = heappop(self._queue)
        function(argument)

    def run(self, until: float | Event | None = None) -> Any:
        """Run the simulation until the given event or time, or until the event queue is empty.

        Entries for exactly the time `until` are left for the next run, so that a run in slices
        processes the same entries in the same order as a single run.
        """
        event: Any = None
        if until is not None:
            event = until if isinstance(until, Event) else self._schedule_stop_event(until)
            if event.callbacks is None:
                return event.value  # It has happened already.
            event.callbacks.append(StopSimulation.callback)
        queue = self._queue
        try:
            while queue:
                self.now, _, _, function, argument = heappop(queue)
                function(argument)
        except StopSimulation as stop:
            return stop.args[0]
        if event is not None:
            assert not event.triggered
            raise RuntimeError(
                f'No scheduled events left but "until" event was not triggered: {event}'
            )
        return None

    def _schedule_stop_event(self, until: float) -> Any:
        """Schedule and return the event that stops `run`, ahead of other events at that time."""
        at = until if isinstance(until, int) else float(until)
        if at <= self.now:
            raise ValueError(f"until ({at}) must be greater than the current simulation time")
        event = Event(self)
        event._ok = True
        event._value = None
        self.schedule(event, URGENT, at - self.now)
        return event

    def _run_event_callbacks(self, event: Event) -> None:
        """Run the callbacks of a SimPy event, as `simpy.Environment.step` does."""
        callbacks: Any = event.callbacks
        event.callbacks = None  # type: ignore[assignment]  # from now on it can't be waited for
        try:
            for callback in callbacks:
                callback(event)
        except StopSimulation:
            event.callbacks = callbacks[callbacks.index(callback) + 1 :]
            self.schedule(event, _RESUMED)
            raise
        if not event._ok and not hasattr(event, "_defused"):
            cause: Any = event._value
            failure = type(cause)(*cause.args)
            failure.__cause__ = cause
            raise failure
