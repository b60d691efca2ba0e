"""Records whether each event of a run took effect.

The effect of a failed event on the verdict is decided in `runner/premises.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from simswarm.scenario.model import Event
from simswarm.swarm.base.time import Instant

Cause = Literal["command", "target", "trigger"]
"""The way an event failed: a command failed or didn't finish, a target matched nothing, or a
trigger never fired or fired too late.
"""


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
    """A docker command issued by a scenario event, with the result of its latest attempt."""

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

    occurrence: str | None = None
    """The id of this occurrence of the event, or None if the event has no id."""
    missed: str = ""
    """The reason why the action missed a target; empty if it reached all of them."""
    commands: list[Command] = field(default_factory=list)
    pending: Callable[[], str] | None = None
    """For an action with a delayed effect, a callback that explains why the effect is still
    pending. It returns an empty string once the effect has occurred.
    """
    unobserved: Callable[[], str] | None = None
    """Like `pending`, but it counts only at the end of a run: a client of a served swarm can
    observe the action without any effect on the nodes.
    """
    fault_began: Instant | None = None
    """The time at which the action injected a fault; None if the action is no fault."""

    def stop_waiting(self) -> None:
        """Record that the action was undone, so that it can no longer take effect."""
        self.missed, self.pending = self._explain_missing_effect(), None

    def _explain_missing_effect(self) -> str:
        return self.missed or (self.pending() if self.pending else "")

    def _explain_unobserved_effect(self) -> str:
        return self.unobserved() if self.unobserved else ""

    @property
    def has_taken_effect(self) -> bool:
        """True if nothing is missing or pending so far."""
        return self.find_failure() is None and not self._explain_unobserved_effect()

    def start_command(self, text: str) -> Command:
        """Register a docker command that must succeed for the event to take effect."""
        self.commands.append(Command(text))
        return self.commands[-1]

    def find_failure(self, end: Instant | None = None) -> tuple[Cause, str] | None:
        """Return the reason why this execution of the event has had no effect, or None.

        `end` is the time at which the run ended, or None if the run may continue.
        """
        if missed := self._explain_missing_effect():
            return "target", missed
        if end is not None and self.fault_began is not None and self.fault_began >= end:
            return "trigger", "fired only when the run ended, so its effect was never observed"
        if end is not None and (unobserved := self._explain_unobserved_effect()):
            return "target", unobserved
        for command in self.commands:
            if command.error is None:
                return "command", f"'{command.text}' had not finished when the run ended"
            if command.error:
                return "command", f"'{command.text}' failed: {command.error}"
        return None


class EventLog:
    """Tracks the executions of scenario events until they are known to have taken effect."""

    def __init__(self) -> None:
        self._firings: dict[int, tuple[Event, list[Firing]]] = {}

    def add(self, number: int, event: Event, firing: Firing) -> None:
        """Record one execution of an event. Its docker commands may still be running."""
        if event.every is None and firing.fault_began is None and firing.has_taken_effect:
            return  # a served swarm can get millions of events
        _, firings = self._firings.setdefault(number, (event, []))
        if not firings or not firings[-1].has_taken_effect:
            firings.append(firing)

    def has_taken_effect(self, number: int) -> bool:
        """Return True if any execution of an event that runs commands has taken effect."""
        _, firings = self._firings[number]
        return any(firing.has_taken_effect for firing in firings)

    def find_failures(self, end: Instant | None) -> Iterator[FailedEvent]:
        """Yield the events that never took effect, with the reason for their first failure."""
        for number, (event, firings) in self._firings.items():
            failures = [failure for firing in firings if (failure := firing.find_failure(end))]
            if len(failures) == len(firings):
                commands = (command for firing in firings for command in firing.commands)
                responses = (response for command in commands for response in command.responses)
                yield FailedEvent(number, event, *failures[0], tuple(responses))
