"""Checks a user's own invariant after every step of a Raft fuzzing run."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.violations import Checks, InvariantViolated
from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.raft import Raft
from simswarm.worlds.sim.driver import Host, Observer

InvariantFunction = Callable[[dict[str, Raft]], object]
"""A function that gets the running members by name, and asserts something about them."""


class InvariantError(Exception):
    """Carries an error of the user's function out of the run, so that Raft isn't blamed for it."""

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


class UserInvariant(Observer):
    """An observer that calls a user's function with the running members after every step."""

    def __init__(self, function: InvariantFunction, hosts: Mapping[str, Host]) -> None:
        self._function = function
        self._hosts = hosts
        self._name: str = getattr(function, "__name__", "invariant")
        self.checks = Checks(self._name)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Call the function.

        Raises:
            InvariantViolated: An assertion of the function failed, or it returned False.
            InvariantError: The function raised any other exception.
        """
        members = {
            name: other.node.raw.raft
            for name, other in self._hosts.items()
            if isinstance(other.node, HuntNode)
        }
        try:
            result = self._function(members)
        except AssertionError as error:
            # pytest appends its explanation of the assertion as further lines.
            message = str(error).partition("\n")[0] or "an assertion failed"
            raise InvariantViolated(self._name, message, assertion=error) from None
        except Exception as error:
            raise InvariantError(error) from None
        # A predicate such as `lambda members: all(…)` must not pass unnoticed.
        self.checks.require(self._name, result is not False, "it returned False")
