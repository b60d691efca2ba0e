"""Keeps the lines of a story in order, attributes them to events, and limits repetitions."""

from __future__ import annotations

from bisect import insort
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from operator import attrgetter
from typing import Any, TypeAlias

from simswarm.report.sentences import format_time
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import Value

MAX_REPEATS = 5
"""The maximum number of repetitions of a similar story line. Further ones are suppressed."""
ATTRIBUTION_WINDOW: Duration = SECOND
"""The first sentence within this time after an event, or its response, is attributed to it."""


class FlowFailure(Value, frozen=True):
    """The requests of the flow `name` begin to fail, or fail for a further cause."""

    name: str
    cause: str


class FlowRecovery(Value, frozen=True):
    """The requests of the flow `name` succeed again, after `failed` of them have failed."""

    name: str
    failed: int
    began: Instant
    ended: Instant


class TaskExit(Value, frozen=True):
    """A task of the service `name` has ended."""

    name: str


class LateReport(Value, frozen=True):
    """A node that is back reports that its crash has killed a task of the service `name`."""

    name: str


class ServiceRecovery(Value, frozen=True):
    """All tasks of the service `name` are running."""

    name: str


Topic: TypeAlias = FlowFailure | FlowRecovery | TaskExit | LateReport | ServiceRecovery
Handler: TypeAlias = Callable[[], None]
"""The call that adds the lines of one record. The story first adds the lines that are overdue."""


@dataclass(slots=True)
class Line:
    """One sentence of the story. `alarm` lines are highlighted, and `remark` names the cause."""

    t: Instant
    text: str
    remark: str = ""
    alarm: bool = False
    without_outcome: str = ""
    """A spoiler-free version of `text`, shown when the reader is asked to predict what happens
    next.
    """
    outcome_at: Instant = 0
    """The time at which the outcome that `without_outcome` omits became known."""
    digits: int = 1
    """The number of decimal places with which the time is shown."""
    run_length: Duration = 0
    """The length of the run, which decides the format of the time; 0 if it is unknown."""
    is_timed: bool = False
    """True if an alarm is printed with its time, like the other lines."""
    command: str = ""
    """The Docker command that the line reports, or whose failure it reports."""
    is_failure: bool = False
    """True if the line reports that `command` has failed."""
    output: list[str] = field(default_factory=list)
    """The lines that `command` has printed. Control characters are not escaped."""
    topic: Topic | None = None
    """The fact that the line states, if the short form of the story needs it (`condensing.py`)."""

    @property
    def indented_output(self) -> list[str]:
        """The lines of `output`, indented to stand below `text` when it follows `time`."""
        return [f"{'':{len(self.time) + 4}}{line}".rstrip() for line in self.output]

    @property
    def time(self) -> str:
        """The line's time, as a string padded to the width of the time column."""
        width = max(len(format_time(self.run_length, self.run_length)), 8)
        return format_time(self.t, self.run_length, digits=self.digits).rjust(width)


class StoryWriter:
    """The lines of a story, and the scenario event to which the next line may be attributed."""

    def __init__(self, *, has_begun: bool, run_length: Duration) -> None:
        """Create a writer without lines. Ordinary lines are dropped while `has_begun` is False."""
        self.lines: list[Line] = []
        self.run_length = run_length
        self.has_begun = has_begun
        """False while the swarm is still forming, which the story omits."""
        self._is_suppressing = False
        self.pending_event = ""
        """The label of the latest event, or "" once a line has been attributed to that event."""
        self._event_at: Instant = -1
        self._responded_at: Instant = -1
        """The time at which a command of the latest event last succeeded."""
        self._concurrent_events: dict[str, None] = {}
        """Events that issued commands at the same time, so that the cause of a line is ambiguous.
        """
        self._repeat_counts: dict[str, int] = {}

    def discard_deployment(self) -> None:
        """Discard the lines and repetitions so far. Keep invariant violations and stuck updates."""
        self._repeat_counts.clear()
        self.lines[:] = [line for line in self.lines if line.alarm and not line.without_outcome]

    @contextmanager
    def suppress_lines(self) -> Iterator[None]:
        """Drop the lines that are passed to `add_line` within the block."""
        self._is_suppressing = True
        try:
            yield
        finally:
            self._is_suppressing = False

    # ── lines ────────────────────────────────────────────────────────────────────────────────

    def add_line(self, t: Instant, text: str, event: str | None = None, **attributes: Any) -> None:
        """Insert a line in chronological order.

        Args:
            t: The time of the line.
            text: The sentence.
            event: The id of the event that caused it, or an empty string if no event did. If None,
                the line is attributed to a recent event, provided that this is unambiguous.
            **attributes: Further attributes of the `Line`.
        """
        if not self.has_begun or self._is_suppressing:
            return
        remark = f"event {event}" if event else ""
        if event is not None:
            self.pending_event = "" if event == self.pending_event else self.pending_event
        elif self.pending_event in self._concurrent_events and len(self._concurrent_events) > 1:
            pass  # several simultaneous commands could be the cause, so none is named
        elif self.pending_event and 0 <= t - self._event_at <= ATTRIBUTION_WINDOW:
            remark = f"event {self.pending_event}"
            self.pending_event = ""
        elif self.pending_event and self._follows_late_response(t):
            remark = f"event {self.pending_event} at {format_time(self._event_at, self.run_length)}"
            self.pending_event = ""
        self.insert(Line(t, text, remark, **attributes))

    def remove_line(self, t: Instant, text: str) -> None:
        """Remove the lines with this time and text."""
        self.lines[:] = [line for line in self.lines if (line.t, line.text) != (t, text)]

    def add_editable_line(self, t: Instant) -> Callable[[str], None]:
        """Add a line whose text may still change, and return the function that sets the text."""
        line = Line(t, "")
        if self.has_begun:
            self.insert(line)
        return partial(setattr, line, "text")

    def add_line_with_repeat_limit(
        self, t: Instant, key: str, text: str, event: str | None = None, **attributes: Any
    ) -> None:
        """Add a line, unless `MAX_REPEATS` lines with the same `key` have been added."""
        count = self._repeat_counts[key] = self._repeat_counts.get(key, 0) + 1
        if count < MAX_REPEATS:
            self.add_line(t, text, event, **attributes)
        elif count == MAX_REPEATS:
            self.add_line(t, f"{text} (repeats; not shown again)", event, **attributes)

    def insert(self, line: Line) -> None:
        """Insert a line in chronological order, without suppressing or attributing it."""
        insort(self.lines, line, key=attrgetter("t"))

    def append(self, line: Line) -> None:
        """Add a line after all other lines, without suppressing or attributing it."""
        self.lines.append(line)

    # ── attribution to events ────────────────────────────────────────────────────────────────

    def begin_event(self, t: Instant, event: str, *, is_command: bool) -> None:
        """Make the event with the id `event` the presumed cause of the next line."""
        if t != self._event_at:
            self._concurrent_events.clear()
        self.pending_event = event
        self._event_at = t
        if is_command:
            self._concurrent_events[event] = None

    def end_event(self, t: Instant, event: str) -> None:
        """Make the end of an event's `for` the presumed cause of the next line."""
        self.pending_event = f"{event} ends" if event else ""
        self._event_at = t

    def note_command_failure(self, event: str) -> None:
        """Stop counting an event among the simultaneous commands that could cause a line."""
        self._concurrent_events.pop(event, None)

    def note_command_success(self, t: Instant, event: str | None) -> None:
        """Open another attribution window, if the command belongs to the pending event."""
        if event == self.pending_event:
            self._responded_at = t

    def _follows_late_response(self, t: Instant) -> bool:
        return self._event_at < self._responded_at <= t <= self._responded_at + ATTRIBUTION_WINDOW
