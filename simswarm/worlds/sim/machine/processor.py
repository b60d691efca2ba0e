"""Runs the callbacks of a machine's engine and programs, unless the machine is frozen.

Invariant: time passes during a freeze. Overdue callbacks run when it ends, in their original order.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from simswarm.swarm.base.time import Duration, Instant
from simswarm.worlds.sim.kernel import SimEnvironment

Argument = TypeVar("Argument")
_Callback = tuple[Callable[[Any], object], Any]


class Processor:
    """One machine's share of the event queue."""

    __slots__ = ("_env", "_overdue", "is_frozen")

    def __init__(self, env: SimEnvironment) -> None:
        self._env = env
        self._overdue: list[_Callback] = []
        self.is_frozen = False

    @property
    def now(self) -> Instant:
        """The simulated time."""
        return self._env.now

    def call_in(
        self, delay: Duration, function: Callable[[Argument], object], argument: Argument
    ) -> None:
        """Call `function(argument)` after a delay, or when the freeze at that time ends."""
        self._env.call_in(delay, self._run, (function, argument))

    def call_at(
        self, at: Instant, function: Callable[[Argument], object], argument: Argument
    ) -> None:
        """Call `function(argument)` at an instant, or when the freeze at that time ends."""
        self.call_in(at - self._env.now, function, argument)

    def call(self, function: Callable[[Argument], object], argument: Argument) -> None:
        """Call `function(argument)` now, or when the current freeze ends."""
        self._run((function, argument))

    def _run(self, callback: _Callback) -> None:
        if self.is_frozen:
            self._overdue.append(callback)
        else:
            function, argument = callback
            function(argument)

    def freeze(self) -> None:
        """Hold back all callbacks until `thaw`."""
        self.is_frozen = True

    def thaw(self) -> None:
        """Schedule the overdue callbacks, and let later ones run on time."""
        self.is_frozen = False
        for callback in self._overdue:
            self._env.call_in(0, self._run, callback)
        self._overdue.clear()
