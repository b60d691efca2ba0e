"""Defines the base class of invariants, which counts checks and records violations.

An invariant receives events (a step, a committed entry, a crash) and calls `fail(message)` when its
rule is violated. It reads state and never modifies it.

Invariants:
    I1. At most `MAX_VIOLATIONS` violations are recorded per invariant; the rest are only counted.
    I2. A checker that raises an exception is stopped, and its result is unknown rather than passed.

The events are dispatched by `monitor.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import Value, replace

MAX_VIOLATIONS = 20
"""Maximum number of violations recorded per invariant."""


class Violation(Value, frozen=True):
    """A violation of an invariant."""

    at_ns: Instant
    message: str
    entry: int | None = None
    """The index of the Raft log entry that the violation concerns, if there is one."""

    @property
    def at(self) -> float:
        """The time of the violation, in seconds since time 0."""
        return self.at_ns / 1e9

    def __str__(self) -> str:
        return f"{self.message} ({self.at:.3f} s)"


class CannotCheck(Exception):
    """Raised by a checker whose state an earlier violation has invalidated, with the reason."""


class Invariant:
    """Base class of all invariants."""

    def __init__(self, name: str, clock: Callable[[], Instant]) -> None:
        """Create an invariant. `clock` returns the nanoseconds since the swarm became ready."""
        self.name = name
        self.clock = clock
        self._origin: Instant = 0
        """The value of `clock` at t = 0, from which the times of violations are measured."""
        self.checked = 0
        self.violations: list[Violation] = []
        self.suppressed = 0
        self.stopped = ""
        """The reason why this checker was stopped, or an empty string while it is active."""
        self.has_raised = False
        """True if the checker was stopped by its own exception, which indicates a bug in simswarm.
        """
        self.muted = False
        """True while violations are ignored, as when `--force-new-cluster` rolls the state back."""
        self.announce: Announce | None = None
        """Callback that is invoked for every recorded violation."""

    def fail(self, message: str, entry: int | None = None) -> None:
        """Record a violation at the current time, unless the invariant is muted."""
        if self.muted:
            return
        if len(self.violations) >= MAX_VIOLATIONS:
            self.suppressed += 1
            return
        violation = Violation(self.clock() - self._origin, message, entry)
        self.violations.append(violation)
        if self.announce is not None:
            self.announce(self, violation)

    def move_origin(self, delay: Duration) -> None:
        """Shift the run's time origin forward by `delay`, and adjust violation times to match.

        `clock`, which the rules use to measure durations, is not affected.
        """
        self._origin += delay
        self.violations = [
            replace(violation, at_ns=violation.at_ns - delay) for violation in self.violations
        ]

    def detach(self) -> Invariant:
        """Return a copy of the findings that checks nothing, and doesn't refer to the swarm."""
        findings = Invariant(self.name, clock=int)  # Unlike a lambda, `int` can be pickled.
        findings.checked = self.checked
        findings.violations = self.violations
        findings.suppressed = self.suppressed
        findings.stopped = self.stopped
        findings.has_raised = self.has_raised
        return findings

    def on_deadline(self, key: str) -> None:
        """Run the check that was scheduled under this key with `Deadlines.schedule`."""
        raise NotImplementedError

    @property
    def holds(self) -> bool:
        """True if no violation was recorded and the checker has not been stopped."""
        return not self.violations and not self.stopped


def call_handler(invariant: Invariant, handler: Callable[..., None], *args: Any) -> None:
    """Call an invariant's event handler, unless the invariant is stopped.

    If the handler raises an exception, the invariant is stopped and the run continues.
    """
    if not invariant.stopped:
        try:
            handler(*args)
        except Exception as error:
            stop_invariants([invariant], error)


def stop_invariants(invariants: Sequence[Invariant], error: Exception) -> None:
    """Disable invariants whose checker raised an exception; their result becomes unknown."""
    is_bug = not isinstance(error, CannotCheck)
    for invariant in invariants:
        invariant.stopped = f"{type(error).__name__}: {error}" if is_bug else str(error)
        invariant.has_raised = is_bug


def describe_stopped_checkers(reasons: Iterable[tuple[str, str]]) -> list[str]:
    """Return one line for each distinct reason why the checkers of invariants have stopped.

    Args:
        reasons: The name of each invariant with its `stopped`, which is empty if it didn't stop.
    """
    names_by_reason: dict[str, list[str]] = {}
    for name, reason in reasons:
        if reason:
            names_by_reason.setdefault(reason, []).append(name)
    return [
        f"{names[0]}: its checker stopped ({reason})"
        if len(names) == 1
        else f"{len(names)} invariants: their checkers stopped ({reason})"
        for reason, names in names_by_reason.items()
    ]


Announce = Callable[[Invariant, Violation], None]
