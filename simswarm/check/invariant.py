"""The base class of invariants: a name, a counter, and the violations found.

An invariant receives events (a step, a committed entry, a crash) and calls `fail(message)`
when its rule is violated. It reads state and never changes it.

Invariants:
    I1. At most `KEPT` violations of an invariant are kept; the rest is counted.
    I2. If a checker raises an exception it is stopped: its rule is then unknown, not true.

Not here: where events come from (`monitor.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import Value

KEPT = 20
"""Maximum number of violations kept per invariant."""


class Violation(Value, frozen=True):
    """A violation of an invariant. `at`: nanoseconds since t = 0."""

    at: Instant
    message: str

    def __str__(self) -> str:
        return f"{self.message} ({self.at / 1e9:.3f} s)"


class Invariant:
    """Base class of all invariants."""

    def __init__(self, name: str, clock: Callable[[], Instant]) -> None:
        """`clock` returns nanoseconds since the swarm was up."""
        self.name = name
        self.clock = clock
        self._origin: Instant = 0
        """The time of `clock` at t = 0."""
        self.checked = 0
        self.violations: list[Violation] = []
        self.suppressed = 0
        self.stopped = ""
        """The reason why this checker was stopped; empty while it works."""
        self.has_raised = False
        """True if its own exception stopped it, which is a bug of simswarm."""
        self.muted = False
        """True while violations are expected: after `--force-new-cluster` the group goes back to
        the state that one member knows."""
        self.announce: Announce | None = None
        """Called for every violation that is kept."""

    def fail(self, message: str) -> None:
        """Record a violation at this time."""
        if self.muted:
            return
        if len(self.violations) >= KEPT:
            self.suppressed += 1
            return
        violation = Violation(self.clock() - self._origin, message)
        self.violations.append(violation)
        if self.announce is not None:
            self.announce(self, violation)

    def move_origin(self, delay: Duration) -> None:
        """Date all violations from a later t = 0. The clock, which rules measure by, runs on."""
        self._origin += delay
        self.violations = [Violation(one.at - delay, one.message) for one in self.violations]

    def on_deadline(self, key: str) -> None:
        """Check whether the change that `Deadlines.expect` waited for is missing and still
        needed."""
        raise NotImplementedError

    @property
    def holds(self) -> bool:
        """True if the rule was watched until the end and never violated. It says nothing if
        `checked` is 0."""
        return not self.violations and not self.stopped


def notify(invariant: Invariant, event: Callable[..., None], *args: Any) -> None:
    """Pass an event to an invariant that still works. An exception stops the invariant, not the
    run."""
    if not invariant.stopped:
        try:
            event(*args)
        except Exception as error:
            stop([invariant], error)


def stop(invariants: Sequence[Invariant], error: Exception) -> None:
    """Mark invariants whose checker has failed: from now on it is unknown whether they hold."""
    for invariant in invariants:
        invariant.stopped = f"{type(error).__name__}: {error}"
        invariant.has_raised = True


Announce = Callable[[Invariant, Violation], None]
