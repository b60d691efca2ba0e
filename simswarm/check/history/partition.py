"""Splits a history by key and orders its operations for the search.

A history is linearizable if and only if the history of each key is (locality). Each key is thus
searched separately, and the costs add up instead of multiplying.

Only the order of times matters, so they are replaced by positions: 0, 1, 2 … over all starts and
ends of the key. If a start and an end coincide, the start comes first: such operations overlap and
may take effect in either order.

Without appends, all values that no operation observes are merged into one. That makes more
operations equal, and the search smaller.

Source: M. Herlihy, J. Wing: Linearizability (1990), locality; A. Horn, D. Kroening: Faster
linearizability checking via P-compositionality (2015).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate

from simswarm.check.history.model import (
    MAX_DEPTH,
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
    find_validation_error,
    freeze,
    freeze_or_empty,
    infer_empty_value,
    is_nested_too_deeply,
)
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value

NEVER = 1 << 62
"""A position that is later than every start and end."""


class RankedOperation(Value, frozen=True):
    """An operation whose start and end times are replaced by their ranks among all timestamps."""

    number: int
    """The zero-based index of the operation in the history."""
    action: Action
    start: int
    end: int | None
    """The position of the operation's end, or None if its outcome is unknown."""


def get_end_rank(operation: RankedOperation) -> int:
    """Return the rank of a completed operation's end time among all timestamps."""
    assert operation.end is not None
    return operation.end


class Timeline:
    """The history of a single key: its operations, sorted by start time."""

    def __init__(
        self, key: object, register: Register, initial: Frozen, ranked: Sequence[RankedOperation]
    ) -> None:
        self.key = key
        self.register = register
        self.initial = initial
        self.completed = [operation for operation in ranked if operation.end is not None]
        """Operations with a known outcome, sorted by start."""
        self.open = [operation for operation in ranked if operation.end is None]
        """Writes, appends and compare-and-sets with an unknown outcome, sorted by start."""
        self.max_ends = list(accumulate(map(get_end_rank, self.completed), max))
        """For each operation in `completed`, the latest end among it and all earlier operations."""
        self.first_writes = _find_first_writes(ranked)
        """Value → start position of the first write or cas that produces it, in ascending order."""
        appends = (operation.start for operation in ranked if isinstance(operation.action, Append))
        self.first_append = min(appends, default=NEVER)
        """Position at which the first append starts."""


def split_by_key(operations: Sequence[Operation], register: Register) -> list[Timeline]:
    """Return the history of each key, in the order in which the keys appear."""
    if is_nested_too_deeply(register.initial):
        raise InvalidSpec(f"the initial value is nested too deeply (at most {MAX_DEPTH} levels)")
    by_key: dict[Frozen, list[int]] = {}
    for number, operation in enumerate(operations):
        problem = find_validation_error(operation)
        if problem is not None:
            raise InvalidSpec(f"operation {number}: {problem.message} ({problem.hint})")
        by_key.setdefault(freeze(operation.key), []).append(number)
    default = infer_empty_value(operations)
    return [_build_timeline(operations, numbers, register, default) for numbers in by_key.values()]


def _build_timeline(
    operations: Sequence[Operation], numbers: list[int], register: Register, default: Frozen
) -> Timeline:
    key_operations = [operations[number] for number in numbers]
    empty = infer_empty_value(key_operations)
    if empty is None:
        # other keys have appends and this one has none: use the same empty value
        empty = default
    initial = freeze_or_empty(register.initial, empty)
    actions = [register.action(operation, empty) for operation in key_operations]
    if not any(isinstance(action, Append) for action in actions):
        actions = _merge_unread_values(actions)
    return Timeline(
        key_operations[0].key, register, initial, _rank_operations(key_operations, numbers, actions)
    )


def _rank_operations(
    key_operations: Sequence[Operation], numbers: Sequence[int], actions: Sequence[Action | None]
) -> list[RankedOperation]:
    events: list[tuple[float, int, int]] = []
    for index, operation in enumerate(key_operations):
        events.append((operation.start, 0, index))
        if operation.end is not None:
            events.append((operation.end, 1, index))
    events.sort()
    starts: dict[int, int] = {}
    ends: dict[int, int] = {}
    for position, (_, is_end, index) in enumerate(events):
        if is_end:
            ends[index] = position
        else:
            starts[index] = position
    ranked: list[RankedOperation] = []
    for index, start in starts.items():
        action = actions[index]
        if action is not None:
            ranked.append(RankedOperation(numbers[index], action, start, ends.get(index)))
    return ranked


def _merge_unread_values(actions: Sequence[Action | None]) -> list[Action | None]:
    observed: set[Frozen] = set()
    for action in actions:
        match action:
            case Read(value=value) | Swap(old=value) | FailedSwap(old=value):
                observed.add(value)
    merged: list[Action | None] = []
    for action in actions:
        match action:
            case Write(value=value) if value not in observed:
                merged.append(Write(OTHER))
            case Swap(old=old, new=new) if new not in observed:
                merged.append(Swap(old, OTHER))
            case _:
                merged.append(action)
    return merged


def _find_first_writes(operations: Sequence[RankedOperation]) -> dict[Frozen, int]:
    first_writes: dict[Frozen, int] = {}
    for operation in operations:
        match operation.action:
            case Write(value=value) | Swap(new=value):
                first_writes.setdefault(value, operation.start)
    return first_writes
