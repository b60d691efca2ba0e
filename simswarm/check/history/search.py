"""Searches for an order of one key's operations that explains all results, within a limit of steps.

A node of the search is the set of operations that have taken effect, and the present value. An
operation can be next if it started before the *frontier*, the first end among the open operations:
the operation that ends there must take effect before it. Nodes are values on a stack, so the search
needs no recursion, undoes nothing, and can be paused and resumed.

       started before the frontier: one of these is next
             ╭────────┴────────╮
    w1  ━━━━━┿━━━━━━━━━━━━━━━━━┿━━━━━━━━━━━━
    w2       ┝━━━━━━━━━━━━━━━━━┥ <- the frontier: the first end
    r3                             ┝━━━━━━┥    too early for this one

Five rules keep the search small:

1. A node is visited once. Completed operations are bits of an integer. The run of completed ones at
   the low end is shifted out and counted, so the size of a node depends on how many operations
   overlap, not on the length of the history.
2. An operation that never changes the value takes effect as soon as it fits: in any valid order it
   can be moved forward to this place. This doesn't hold for a write of the present value, which may
   be needed later to restore it.
3. Of several equal operations, only the one that ends first is tried: in any valid order it can
   change places with the others.
4. An operation is rejected if it makes a later one impossible (`lookahead`).
5. Operations with an unknown outcome are used only when needed. A node is superfluous if an
   otherwise equal one has used fewer of them (`lookahead`).

Invariants
  I1  The search succeeds only when every required operation has taken effect.
  I2  It fails only when the stack is empty: every order was tried or excluded by the five rules.
  I3  The operations that end before `furthest` have a valid order, whatever the result is.

Source: J. Wing, C. Gong: Testing and verifying concurrent objects (1993); G. Lowe: Testing for
linearizability (2017), for remembering visited nodes. Rules 2 to 5 rest on the reasons given here.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum

from simswarm.check.history.lookahead import IndeterminateOperations, Node, look_ahead
from simswarm.check.history.model import Frozen, Register, changes
from simswarm.check.history.partition import NEVER, Placed, end_of
from simswarm.check.history.transitions import NO_VALUE, Transitions


class SearchResult(Enum):
    """The result of a search. UNDECIDED: it reached its limit of steps."""

    LINEARIZABLE = "linearizable"
    NOT_LINEARIZABLE = "not linearizable"
    UNDECIDED = "undecided"


class Search:
    """Searches for a valid order of these operations, starting from any of the given values.

    `finite` operations have an end, `indeterminate` ones have none; both are sorted by start. The
    first `optional` of the finite ones need not take effect.
    """

    def __init__(
        self,
        register: Register,
        roots: Sequence[Frozen],
        finite: Sequence[Placed],
        indeterminate: Sequence[Placed],
        optional: int = 0,
    ) -> None:
        transitions = self._transitions = Transitions(register)
        self._starts = [operation.start for operation in finite]
        self._ends = [end_of(operation) for operation in finite]
        self._groups = [
            transitions.kind(operation.action) << 1 | (place < optional)
            for place, operation in enumerate(finite)
        ]
        """For each operation the number of its action, doubled, plus 1 if it need not happen."""
        self._is_read_only = [not changes(action) for action in transitions.actions]
        self._needs = [transitions.needs(kind) for kind in range(len(transitions.actions))]
        self._indeterminate = IndeterminateOperations(transitions, indeterminate)
        self._ahead = look_ahead(transitions, self._groups, self._indeterminate)
        self._seen: dict[tuple[int, int, int], list[int]] = {}
        self._stack: list[Node] = [(0, 0, transitions.number(root), 0) for root in reversed(roots)]
        self.steps = 0
        self.furthest = -1
        """The last position at which the end of an open operation stopped the search."""

    def run(self, limit: int) -> SearchResult:
        """Continue until the result is known, or until `limit` steps were made in total."""
        stack = self._stack
        last = len(self._starts)
        while stack:
            if self.steps >= limit:
                return SearchResult.UNDECIDED
            low, bits, value, used = stack.pop()
            settled, frontier, candidates = self._candidates(low, bits, value)
            bits |= settled
            run = (~bits & (bits + 1)).bit_length() - 1
            low, bits = low + run, bits >> run
            if low == last:
                return SearchResult.LINEARIZABLE
            if frontier > self.furthest:
                self.furthest = frontier
            if self._is_new(low, bits, value, used):
                self._push_indeterminate(candidates, frontier, (low, bits, value, used))
                self._push_finite(candidates, frontier, (low, bits, value, used))
        return SearchResult.NOT_LINEARIZABLE

    def _candidates(self, low: int, bits: int, value: int) -> tuple[int, int, list[int]]:
        """Return the operations that take effect at once (bits), the frontier, and the candidates
        for the next step."""
        starts, ends, groups, last = self._starts, self._ends, self._groups, len(self._starts)
        is_read_only, after = self._is_read_only, self._transitions.after
        frontier, settled, known = NEVER, 0, bits
        first: dict[int, int] = {}
        while True:
            bit = ~known & (known + 1)
            index = low + bit.bit_length() - 1
            if index >= last or starts[index] > frontier:
                break
            known |= bit
            self.steps += 1
            group = groups[index]
            if is_read_only[group >> 1] and after(group >> 1, value) == value:
                settled |= bit
                continue
            frontier = min(frontier, ends[index])
            best = first.get(group)
            if best is None or ends[index] < ends[best]:
                first[group] = index
        return settled, frontier, list(first.values())

    def _push_finite(self, candidates: list[int], frontier: int, node: Node) -> None:
        low, bits, value, used = node
        ends = self._ends
        # push the one that ends last first, so that the one that ends first is tried first
        candidates.sort(key=ends.__getitem__, reverse=True)
        for index in candidates:
            group = self._groups[index]
            done = bits | 1 << (index - low)
            after = self._transitions.after(group >> 1, value)
            if group & 1 and ends[index] == frontier:
                self._stack.append((low, done, value, used))
            # an optional operation that changes nothing is kept for later
            if after != NO_VALUE and not (group & 1 and after == value):
                self._push(value, (low, done, after, used))

    def _push_indeterminate(self, candidates: list[int], frontier: int, node: Node) -> None:
        indeterminate = self._indeterminate
        if not indeterminate.kinds:
            return
        low, bits, value, used = node
        needed = [self._needs[self._groups[index] >> 1] for index in candidates]
        for place in indeterminate.worth_trying(needed, value):
            self.steps += 1
            bit = indeterminate.next(place, used, frontier)
            if bit:
                after = self._transitions.after(indeterminate.kinds[place], value)
                if after not in (NO_VALUE, value):
                    self._push(value, (low, bits, after, used | bit))

    def _push(self, before: int, node: Node) -> None:
        ahead = self._ahead
        if ahead is None or node[2] == before or not ahead.is_lost(before, node):
            self._stack.append(node)

    def _is_new(self, low: int, bits: int, value: int, used: int) -> bool:
        """Return True, and remember the node, if no equal or better one was visited."""
        before = self._seen.setdefault((low, bits, value), [])
        if before:
            if any(other & ~used == 0 for other in before):
                return False
            before[:] = [other for other in before if used & ~other != 0]
        before.append(used)
        return True
