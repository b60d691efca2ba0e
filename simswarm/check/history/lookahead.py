"""Prunes the search for a linearization: leaves out operations that can't help, and rejects steps
that would make a later operation impossible.

An operation is *open* until the search lets it take effect. It is *indeterminate* if its outcome is
unknown: it may take effect at any time after its start, or never. Two rules keep indeterminate
operations from multiplying the number of states to search:

- Of several equal operations, the one that started first is used first. The used ones are then a
  set of bits. If two states differ only in that set, the one that has used a subset is better.
- An operation is used only if another one needs its result now: the next operation, or another
  indeterminate one whose result is needed. If no operation reads a value before the next write, the
  write of that value can be left out.

If the history contains appends, or a compare-and-set that must fail, any value may be useful.

For steps that would make a later operation impossible, there are three kinds
of histories:

- Without appends (`Sources`): if an operation that must still take effect needs the value 3, and no
  write of 3 is left, nothing may change the value before it. This removes nearly all branches if
  clients write distinct values, as most test clients do. With few values, it costs a look at the
  last write of each.
- With appends only (`Growth`): the value never gets shorter, so it must be a prefix of every later
  read.
- With appends and also writes or compare-and-sets: no pruning, as a value may come from either.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import TypeAlias

from simswarm.check.history.model import Append, Read
from simswarm.check.history.partition import NEVER, Placed
from simswarm.check.history.transitions import ANY, NO_VALUE, Transitions

Node: TypeAlias = tuple[int, int, int, int]
"""A state of the search: the number of completed operations at the low end, a bit set of those
completed above it, the number of the value, and a bit set of the indeterminate operations used."""


def appends(transitions: Transitions) -> bool:
    """Return True if the history contains appends, so that a value need not come from one write."""
    return any(isinstance(action, Append) for action in transitions.actions)


class IndeterminateOperations:
    """The indeterminate operations of one search, in groups of equal ones."""

    def __init__(self, transitions: Transitions, indeterminate: Sequence[Placed]) -> None:
        """`indeterminate` is sorted by start. `transitions` already knows the other operations."""
        by_kind: dict[int, list[int]] = {}
        for operation in indeterminate:
            by_kind.setdefault(transitions.kind(operation.action), []).append(operation.start)
        self.kinds = list(by_kind)
        """The number of each group's action in `transitions`."""
        self._starts = list(by_kind.values())
        self._first_bits: list[int] = []
        self._masks: list[int] = []
        bits = 0
        for starts in self._starts:
            self._first_bits.append(bits)
            self._masks.append((1 << len(starts)) - 1)
            bits += len(starts)
        self._appends = appends(transitions)
        self._from = [transitions.needs(kind) for kind in self.kinds]
        self._into: dict[int, list[int]] = {}
        """Value → the groups that produce it."""
        for group, kind in enumerate(self.kinds):
            self._into.setdefault(transitions.produces(kind), []).append(group)

    def next(self, group: int, used: int, before: int) -> int:
        """Return the bit of the group's first unused operation that started early enough, or 0."""
        starts, first = self._starts[group], self._first_bits[group]
        count = (used >> first & self._masks[group]).bit_length()
        if count < len(starts) and starts[count] < before:
            return 1 << (first + count)
        return 0

    def can_produce(self, value: int, used: int) -> bool:
        """Return True if an unused operation can produce this value."""
        return any(self.next(group, used, NEVER) for group in self._into.get(value, ()))

    def worth_trying(self, needed: Iterable[int], value: int) -> list[int]:
        """Return the groups whose result is needed, given the present value."""
        wanted = {need: None for need in needed if need != NO_VALUE}
        if self._appends or ANY in wanted:
            return list(range(len(self.kinds)))
        found: list[int] = []
        todo = list(wanted)
        while todo:
            for group in self._into.get(todo.pop(), ()):
                source = self._from[group]
                if source in (NO_VALUE, value):
                    found.append(group)
                elif source not in wanted:
                    wanted[source] = None
                    todo.append(source)
        return found


class Sources:
    """The operations that produce and need each value, by their positions in the order of
    starts."""

    def __init__(
        self,
        transitions: Transitions,
        groups: Sequence[int],
        indeterminate: IndeterminateOperations,
    ) -> None:
        """Index `groups`: per operation, twice its action's number, plus 1 if it is optional."""
        self._producers: dict[int, list[int]] = {}
        self._consumers: dict[int, list[int]] = {}
        self._indeterminate = indeterminate
        produces = [transitions.produces(kind) for kind in range(len(transitions.actions))]
        needs = [transitions.needs(kind) for kind in range(len(transitions.actions))]
        for index, group in enumerate(groups):
            self._producers.setdefault(produces[group >> 1], []).append(index)
            if not group & 1:
                self._consumers.setdefault(needs[group >> 1], []).append(index)

    def is_lost(self, before: int, node: Node) -> bool:
        """Return True if an open operation needs the previous value and no open operation produces
        it."""
        low, bits, _, used = node
        consumers = self._consumers.get(before)
        if consumers is None or not _is_open(consumers, low, bits):
            return False
        producers = self._producers.get(before, ())
        return not _is_open(producers, low, bits) and not self._indeterminate.can_produce(
            before, used
        )


class Growth:
    """The values that later reads saw, for a value that only grows."""

    def __init__(self, transitions: Transitions, groups: Sequence[int]) -> None:
        reads = [
            index
            for index, group in enumerate(groups)
            if isinstance(transitions.actions[group >> 1], Read)
        ]
        self._transitions = transitions
        self._reads = reads
        self._seen = [transitions.needs(groups[index] >> 1) for index in reads]

    def is_lost(self, before: int, node: Node) -> bool:
        """Return True if the next open read saw something that doesn't begin with the present
        value."""
        low, bits, value, _ = node
        for place in range(bisect_left(self._reads, low), len(self._reads)):
            if not bits >> (self._reads[place] - low) & 1:
                return not self._transitions.is_prefix(value, self._seen[place])
        return False


def look_ahead(
    transitions: Transitions, groups: Sequence[int], indeterminate: IndeterminateOperations
) -> Sources | Growth | None:
    """Return the pruning rule that suits these actions, if there is one."""
    actions = transitions.actions
    if not appends(transitions):
        return Sources(transitions, groups, indeterminate)
    if all(isinstance(action, Append | Read) for action in actions):
        return Growth(transitions, groups)
    return None


def _is_open(places: Sequence[int], low: int, bits: int) -> bool:
    """Return True if one of these operations is open. Late ones are checked first."""
    for index in reversed(places):
        if index < low:
            return False
        if not bits >> (index - low) & 1:
            return True
    return False
