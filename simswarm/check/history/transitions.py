"""Encodes values and actions as small numbers, and caches the effect of each action on each value.

The search asks for it millions of times, so a request must cost no more than a dict look-up.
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
"""Stands for no value: the action is impossible."""
ANY = -2
"""The action needs no particular value, but may depend on it."""


class Transitions:
    """The numbered actions of one search. Values get their numbers when they first appear."""

    def __init__(self, register: Register) -> None:
        self._register = register
        self._kinds: dict[Action, int] = {}
        self._numbers: dict[Frozen, int] = {}
        self._values: list[Frozen] = []
        self._begins: dict[tuple[int, int], bool] = {}
        self._after: list[dict[int, int]] = []
        self.actions: list[Action] = []

    def kind(self, action: Action) -> int:
        """Return the number of an action; equal actions have the same number."""
        kind = self._kinds.setdefault(action, len(self.actions))
        if kind == len(self.actions):
            self.actions.append(action)
            self._after.append({})
        return kind

    def number(self, value: Frozen) -> int:
        """Return the number of a value."""
        number = self._numbers.setdefault(value, len(self._values))
        if number == len(self._values):
            self._values.append(value)
        return number

    def after(self, kind: int, value: int) -> int:
        """Return the value after an action, or `NO_VALUE`."""
        known = self._after[kind].get(value)
        if known is not None:
            return known
        found = self._register.apply(self.actions[kind], self._values[value])
        after = NO_VALUE if found == IMPOSSIBLE else self.number(found)
        self._after[kind][value] = after
        return after

    def is_prefix(self, value: int, longer: int) -> bool:
        """Return True if one value is a prefix of another, or equal to it."""
        known = self._begins.get((value, longer))
        if known is None:
            known = is_prefix(self._values[value], self._values[longer])
            self._begins[value, longer] = known
        return known

    def needs(self, kind: int) -> int:
        """Return the number of the value that an action needs; `NO_VALUE` for a write, or `ANY`."""
        match self.actions[kind]:
            case Read(value=value) | Swap(old=value):
                return self.number(value)
            case Write():
                return NO_VALUE
            case _:
                return ANY

    def produces(self, kind: int) -> int:
        """Return the value that an action leaves, if it is always the same."""
        match self.actions[kind]:
            case Write(value=value) | Swap(new=value):
                return self.number(value)
            case FailedSwap() | Read():
                return NO_VALUE
            case _:
                return ANY
