"""Records whether each event of a run took effect.

Not here: what a failed event means for the verdict (`runner/premises.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from simswarm.scenario.model import Event
from simswarm.swarm.base.time import Instant

Cause = Literal["command", "target", "trigger"]
"""A command failed or didn't finish, a target matched nothing, or a trigger never fired."""


class ErrorResponse(NamedTuple):
    """The node that a failed command was sent to, and the time at which the command failed."""

    node: str
    at: Instant


class FailedEvent(NamedTuple):
    """An event that has not taken effect. `number` is its index among the scenario's events."""

    number: int
    event: Event
    cause: Cause
    reason: str
    responses: tuple[ErrorResponse, ...] = ()


@dataclass(slots=True, eq=False)
class Command:
    """A command of an event, with the result of its latest attempt."""

    text: str
    error: str | None = None
    """None until an attempt has ended; empty after a success."""
    responses: list[ErrorResponse] = field(default_factory=list)

    def record_attempt(self, node: str, at: Instant, error: str) -> None:
        """Record the end of an attempt; `error` is empty if the attempt succeeded."""
        self.error = "; ".join(error.strip().splitlines())
        if error:
            self.responses.append(ErrorResponse(node, at))

    def complete(self) -> None:
        """Record that the command has succeeded."""
        self.error = ""


@dataclass(slots=True, eq=False)
class Firing:
    """One execution of an event's action."""

    missed: str = ""
    """The reason why the action missed a target; empty if it reached all of them."""
    commands: list[Command] = field(default_factory=list)
    pending: Callable[[], str] | None = None
    """For an action that takes effect later: returns why it hasn't so far, or an empty text."""

    def stop_waiting(self) -> None:
        """Record that the action was undone, so that it can no longer take effect."""
        self.missed, self.pending = self._find_miss(), None

    def _find_miss(self) -> str:
        return self.missed or (self.pending() if self.pending else "")

    def start_command(self, text: str) -> Command:
        """Add a command that must succeed for this firing to count."""
        self.commands.append(Command(text))
        return self.commands[-1]

    def find_failure(self) -> tuple[Cause, str] | None:
        """Return why the firing has not taken effect so far, or None if it has."""
        if missed := self._find_miss():
            return "target", missed
        for command in self.commands:
            if command.error is None:
                return "command", f"'{command.text}' had not finished when the run ended"
            if command.error:
                return "command", f"'{command.text}' failed: {command.error}"
        return None


class EventLog:
    """The firings of the events that aren't yet known to have taken effect."""

    def __init__(self) -> None:
        self._firings: dict[int, tuple[Event, list[Firing]]] = {}

    def add(self, number: int, event: Event, firing: Firing) -> None:
        """Record a firing after its action was executed. Its commands may end later."""
        if event.every is None and firing.find_failure() is None:
            return  # a served swarm can get millions of events
        _, firings = self._firings.setdefault(number, (event, []))
        if not firings or firings[-1].find_failure() is not None:
            firings.append(firing)

    def find_failures(self) -> Iterator[FailedEvent]:
        """Yield the events of which no firing has taken effect, with the first firing's reason."""
        for number, (event, firings) in self._firings.items():
            failures = [failure for firing in firings if (failure := firing.find_failure())]
            if len(failures) == len(firings):
                commands = (command for firing in firings for command in firing.commands)
                responses = (response for command in commands for response in command.responses)
                yield FailedEvent(number, event, *failures[0], tuple(responses))
