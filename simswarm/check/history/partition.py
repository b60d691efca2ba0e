"""Splits a history by key and orders its operations for the search.

A history is linearizable if and only if the history of each key is (locality). So each key is
searched separately, and the costs add up instead of multiplying.

Only the order of times matters, so they are replaced by positions: 0, 1, 2 … over all starts and
ends of the key. If a start and an end coincide, the start comes first: such operations overlap and
may take effect in either order.

Without appends, all values that no operation has seen are merged into one. That makes more
operations equal, and the search smaller.

Source: M. Herlihy, J. Wing: Linearizability (1990), locality; A. Horn, D. Kroening: Faster
linearizability checking via P-compositionality (2015).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate

from simswarm.check.history.model import (
    DEPTH,
    OTHER,
    Action,
    Append,
    FailedSwap,
    Frozen,
    Operation,
    Read,
    Register,
    Swap,
    Write,
    empty_of,
    freeze,
    freeze_or_empty,
    mistake,
    too_deep,
)
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value

NEVER = 1 << 62
"""A position after all others."""


class Placed(Value, frozen=True):
    """An operation on a key: its action, and the positions of its start and end."""

    number: int
    """Its position in the history, from 0."""
    action: Action
    start: int
    end: int | None
    """None: the outcome is unknown."""


def end_of(placed: Placed) -> int:
    """Return the end of an operation with a known outcome."""
    assert placed.end is not None
    return placed.end


class Timeline:
    """All operations on one key."""

    def __init__(
        self, key: object, register: Register, initial: Frozen, placed: Sequence[Placed]
    ) -> None:
        self.key = key
        self.register = register
        self.initial = initial
        self.size = len(placed)
        self.ended = [operation for operation in placed if operation.end is not None]
        """Operations with a known outcome, sorted by start."""
        self.open = [operation for operation in placed if operation.end is None]
        """Operations with an unknown outcome, sorted by start. Reads are left out, as they have no
        effect."""
        self.reach = list(accumulate(map(end_of, self.ended), max))
        """For each of `ended`: the last end of this operation and all before it."""
        self.written = _written(placed)
        """Value → position from which it may be present; sorted by position. Results of appends are
        not included."""
        appends = (operation.start for operation in placed if isinstance(operation.action, Append))
        self.appended = min(appends, default=NEVER)
        """Position at which the first append starts."""


def timelines(operations: Sequence[Operation], register: Register) -> list[Timeline]:
    """Return the history of each key, in the order in which the keys appear."""
    if too_deep(register.initial):
        raise InvalidSpec(f"the initial value is nested too deeply ({DEPTH} levels at most)")
    by_key: dict[Frozen, list[int]] = {}
    for number, operation in enumerate(operations):
        wrong = mistake(operation)
        if wrong is not None:
            raise InvalidSpec(f"operation {number}: {wrong.message} ({wrong.hint})")
        by_key.setdefault(freeze(operation.key), []).append(number)
    default = empty_of(operations)
    return [_timeline(operations, numbers, register, default) for numbers in by_key.values()]


def _timeline(
    operations: Sequence[Operation], numbers: list[int], register: Register, default: Frozen
) -> Timeline:
    own = [operations[number] for number in numbers]
    empty = empty_of(own)
    if empty is None:
        # other keys have appends and this one has none: use the same empty value
        empty = default
    initial = freeze_or_empty(register.initial, empty)
    actions = [register.action(operation, empty) for operation in own]
    if not any(isinstance(action, Append) for action in actions):
        actions = _merge_unread_values(actions)
    return Timeline(own[0].key, register, initial, _place(own, numbers, actions))


def _place(
    own: Sequence[Operation], numbers: Sequence[int], actions: Sequence[Action | None]
) -> list[Placed]:
    events: list[tuple[float, int, int]] = []
    for place, operation in enumerate(own):
        events.append((operation.start, 0, place))
        if operation.end is not None:
            events.append((operation.end, 1, place))
    events.sort()
    starts, ends = [0] * len(own), [0] * len(own)
    order: list[int] = []
    for position, (_, is_end, place) in enumerate(events):
        if is_end:
            ends[place] = position
        else:
            starts[place] = position
            order.append(place)
    placed: list[Placed] = []
    for place in order:
        action = actions[place]
        if action is not None:
            end = None if own[place].end is None else ends[place]
            placed.append(Placed(numbers[place], action, starts[place], end))
    return placed


def _merge_unread_values(actions: Sequence[Action | None]) -> list[Action | None]:
    seen: set[Frozen] = set()
    for action in actions:
        match action:
            case Read(value=value) | Swap(old=value) | FailedSwap(old=value):
                seen.add(value)
    plain: list[Action | None] = []
    for action in actions:
        match action:
            case Write(value=value) if value not in seen:
                plain.append(Write(OTHER))
            case Swap(old=old, new=new) if new not in seen:
                plain.append(Swap(old, OTHER))
            case _:
                plain.append(action)
    return plain


def _written(placed: Sequence[Placed]) -> dict[Frozen, int]:
    written: dict[Frozen, int] = {}
    for operation in placed:
        match operation.action:
            case Write(value=value) | Swap(new=value):
                written.setdefault(value, operation.start)
    return written
