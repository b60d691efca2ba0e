"""Pruning rules that speed up the search for a linearization.

The rules skip useless operations, and reject steps that would make a later operation impossible.

An operation is *pending* until the search lets it take effect. It is *indeterminate* if its outcome
is unknown: it may take effect at any time after its start, or never. Two rules keep indeterminate
operations from multiplying the number of states to search:

- Of several equal operations, the one that started first is used first. The used operations are
  stored as a bit set. If two states differ only in that set, the state with the subset dominates.
- An operation is used only if another one needs its result now: the next operation, or another
  indeterminate one whose result is needed. If no operation reads a value before the next write, the
  write of that value can be left out.

If the history contains appends, or a compare-and-set that must fail, any value may be useful.

The detection of steps that would make a later operation impossible depends on the history:

- Without appends (`LostValuePruning`): if an operation that is still pending needs the value 3,
  and no write of 3 is left, nothing may change the value before it. This removes nearly all
  branches if clients write distinct values, as most test clients do. With few values, it costs one
  lookup of the last write of each value.
- With appends only (`PrefixPruning`): the value never gets shorter, so it must be a prefix of
  every later read.
- With appends and also writes or compare-and-sets: no pruning, as a value may come from either.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import TypeAlias

from simswarm.check.history.model import Append, Read
from simswarm.check.history.partition import NEVER, RankedOperation
from simswarm.check.history.transitions import ANY, NO_VALUE, Transitions

Node: TypeAlias = tuple[int, int, int, int]
"""A search state, as four integers.

They are the length of the prefix of completed operations, a bit set of the completed operations
after that prefix, the id of the register's value, and a bit set of the indeterminate operations
that were used.
"""


def has_appends(transitions: Transitions) -> bool:
    """Return True if the history contains any append operation."""
    return any(isinstance(action, Append) for action in transitions.actions)


class IndeterminateOperations:
    """Operations whose outcome is unknown (such as timed-out writes), grouped by their effect."""

    def __init__(self, transitions: Transitions, indeterminate: Sequence[RankedOperation]) -> None:
        """Group the operations in `indeterminate`, which must be sorted by start time.

        The actions of all other operations must already be registered in `transitions`.
        """
        by_kind: dict[int, list[int]] = {}
        for operation in indeterminate:
            by_kind.setdefault(transitions.intern_action(operation.action), []).append(
                operation.start
            )
        self.kinds = list(by_kind)
        """The id of each group's action in `transitions`."""
        self._starts = list(by_kind.values())
        self._first_bits: list[int] = []
        self._masks: list[int] = []
        bits = 0
        for starts in self._starts:
            self._first_bits.append(bits)
            self._masks.append((1 << len(starts)) - 1)
            bits += len(starts)
        self._has_appends = has_appends(transitions)
        self._needed_values = [transitions.get_required_value(kind) for kind in self.kinds]
        self._producers: dict[int, list[int]] = {}
        """Value → the groups that produce it."""
        for group, kind in enumerate(self.kinds):
            self._producers.setdefault(transitions.get_written_value(kind), []).append(group)

    def find_next_unused(self, group: int, used_bits: int, frontier: int) -> int:
        """Find the first operation of a group that the search has not linearized yet.

        Return the operation's bit in the bit set `used_bits`, or 0 if the group has no unused
        operation that starts before the position `frontier`.
        """
        starts = self._starts[group]
        first = self._first_bits[group]
        count = (used_bits >> first & self._masks[group]).bit_length()
        if count < len(starts) and starts[count] < frontier:
            return 1 << (first + count)
        return 0

    def can_write_value(self, value: int, used_bits: int) -> bool:
        """Return True if an indeterminate operation that is not yet linearized writes `value`."""
        return any(
            self.find_next_unused(group, used_bits, NEVER)
            for group in self._producers.get(value, ())
        )

    def find_useful_groups(self, required_values: Iterable[int], current_value: int) -> list[int]:
        """Return the operation groups that can change the register towards a required value."""
        wanted = {need: None for need in required_values if need != NO_VALUE}
        if self._has_appends or ANY in wanted:
            return list(range(len(self.kinds)))
        useful_groups: list[int] = []
        todo = list(wanted)
        while todo:
            for group in self._producers.get(todo.pop(), ()):
                source = self._needed_values[group]
                if source in (NO_VALUE, current_value):
                    useful_groups.append(group)
                elif source not in wanted:
                    wanted[source] = None
                    todo.append(source)
        return useful_groups


class LostValuePruning:
    """Pruning rule that rejects overwriting a value which a later operation must still read.

    It indexes the operations that produce and need each value, by their position in start order.
    """

    def __init__(
        self,
        transitions: Transitions,
        groups: Sequence[int],
        indeterminate: IndeterminateOperations,
    ) -> None:
        """Index the operations by the values that they produce and need.

        Each element of `groups` encodes an operation as `action_id << 1 | is_optional`.
        """
        self._producers: dict[int, list[int]] = {}
        self._consumers: dict[int, list[int]] = {}
        self._indeterminate = indeterminate
        produces = [transitions.get_written_value(kind) for kind in range(len(transitions.actions))]
        needs = [transitions.get_required_value(kind) for kind in range(len(transitions.actions))]
        for index, group in enumerate(groups):
            self._producers.setdefault(produces[group >> 1], []).append(index)
            if not group & 1:
                self._consumers.setdefault(needs[group >> 1], []).append(index)

    def is_dead_end(self, previous_value: int, node: Node) -> bool:
        """Return True if a pending operation must read `previous_value`, but none can write it."""
        low, bits, _, used = node
        consumers = self._consumers.get(previous_value)
        if consumers is None or not _has_pending_operation(consumers, low, bits):
            return False
        producers = self._producers.get(previous_value, ())
        return not _has_pending_operation(
            producers, low, bits
        ) and not self._indeterminate.can_write_value(previous_value, used)


class PrefixPruning:
    """Pruning rule for append-only histories: the value must be a prefix of every later read."""

    def __init__(self, transitions: Transitions, groups: Sequence[int]) -> None:
        reads = [
            index
            for index, group in enumerate(groups)
            if isinstance(transitions.actions[group >> 1], Read)
        ]
        self._transitions = transitions
        self._reads = reads
        self._read_values = [transitions.get_required_value(groups[index] >> 1) for index in reads]

    def is_dead_end(self, previous_value: int, node: Node) -> bool:
        """Return True if the current value is not a prefix of the next pending read's result."""
        low, bits, value, _ = node
        for position in range(bisect_left(self._reads, low), len(self._reads)):
            if not bits >> (self._reads[position] - low) & 1:
                return not self._transitions.is_prefix(value, self._read_values[position])
        return False


def choose_pruning_rule(
    transitions: Transitions, groups: Sequence[int], indeterminate: IndeterminateOperations
) -> LostValuePruning | PrefixPruning | None:
    """Return the pruning rule that applies to these actions, or None if neither applies."""
    actions = transitions.actions
    if not has_appends(transitions):
        return LostValuePruning(transitions, groups, indeterminate)
    if all(isinstance(action, Append | Read) for action in actions):
        return PrefixPruning(transitions, groups)
    return None


def _has_pending_operation(indexes: Sequence[int], prefix_length: int, completed_bits: int) -> bool:
    """Return True if any of the operations at `indexes` is not linearized yet."""
    for index in reversed(indexes):
        if index < prefix_length:
            return False
        if not completed_bits >> (index - prefix_length) & 1:
            return True
    return False
