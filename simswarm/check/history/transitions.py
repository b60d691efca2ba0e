"""Encodes register values and actions as integers, and caches the state transitions.

The search looks up transitions millions of times, so each must cost no more than a dict lookup.
"""

from __future__ import annotations

from simswarm.check.history.model import (
    IMPOSSIBLE,
    Action,
    FailedSwap,
    Frozen,
    Read,
    Register,
    Swap,
    Write,
    is_prefix,
)

NO_VALUE = -1
"""Sentinel for an impossible transition, or for an action that needs or produces no value."""
ANY = -2
"""Sentinel for an action that depends on the current value without needing a specific value."""


class Transitions:
    """A cached table of register state transitions, with values and actions as integer ids."""

    def __init__(self, register: Register) -> None:
        self._register = register
        self._kinds: dict[Action, int] = {}
        self._numbers: dict[Frozen, int] = {}
        self._values: list[Frozen] = []
        self._prefix_cache: dict[tuple[int, int], bool] = {}
        self._after: list[dict[int, int]] = []
        self.actions: list[Action] = []

    def intern_action(self, action: Action) -> int:
        """Return the id of an action. Equal actions have the same id."""
        kind = self._kinds.setdefault(action, len(self.actions))
        if kind == len(self.actions):
            self.actions.append(action)
            self._after.append({})
        return kind

    def intern_value(self, value: Frozen) -> int:
        """Return the id of a value, assigning a new id if necessary."""
        number = self._numbers.setdefault(value, len(self._values))
        if number == len(self._values):
            self._values.append(value)
        return number

    def apply_action(self, action_id: int, value_id: int) -> int:
        """Return the id of the value after an action, or `NO_VALUE` if the action is impossible."""
        cached = self._after[action_id].get(value_id)
        if cached is not None:
            return cached
        result = self._register.apply(self.actions[action_id], self._values[value_id])
        after = NO_VALUE if result == IMPOSSIBLE else self.intern_value(result)
        self._after[action_id][value_id] = after
        return after

    def is_prefix(self, value_id: int, longer_id: int) -> bool:
        """Return True if the value with id `value_id` is a prefix of the value with `longer_id`."""
        cached = self._prefix_cache.get((value_id, longer_id))
        if cached is None:
            cached = is_prefix(self._values[value_id], self._values[longer_id])
            self._prefix_cache[value_id, longer_id] = cached
        return cached

    def get_required_value(self, action_id: int) -> int:
        """Return the id of the value that an action requires.

        Return `NO_VALUE` for a write, and `ANY` for an append or a failed compare-and-set.
        """
        match self.actions[action_id]:
            case Read(value=value) | Swap(old=value):
                return self.intern_value(value)
            case Write():
                return NO_VALUE
            case _:
                return ANY

    def get_written_value(self, action_id: int) -> int:
        """Return the id of the value that an action writes.

        Return `NO_VALUE` for a read or a failed compare-and-set, and `ANY` for an append.
        """
        match self.actions[action_id]:
            case Write(value=value) | Swap(new=value):
                return self.intern_value(value)
            case FailedSwap() | Read():
                return NO_VALUE
            case _:
                return ANY
