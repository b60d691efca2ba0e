"""Depth-first search for a linearization of the operations on one key, within a step limit.

A node of the search is the set of operations that have taken effect, and the current value. An
operation can be next if it started before the *frontier*, the earliest end of any pending
operation: the operation that ends there must take effect first. Nodes are values on a stack, so the
search needs no recursion, undoes nothing, and can be paused and resumed.

       started before the frontier: one of these is next
             ╭────────┴────────╮
    w1  ━━━━━┿━━━━━━━━━━━━━━━━━┿━━━━━━━━━━━━
    w2       ┝━━━━━━━━━━━━━━━━━┥ <- the frontier: the first end
    r3                             ┝━━━━━━┥    too early for this one

Five rules keep the search small:

1. A node is visited once. Completed operations are bits of an integer. The run of completed ones at
   the low end is shifted out and counted, so the size of a node depends on how many operations
   overlap, not on the length of the history.
2. An operation that never changes the value takes effect as soon as it can: in any valid order it
   can be moved forward to this place. This doesn't hold for a write of the current value, which may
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
linearizability (2017), for remembering visited nodes. Rules 2 to 5 are justified above.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum

from simswarm.check.history.lookahead import IndeterminateOperations, Node, choose_pruning_rule
from simswarm.check.history.model import Frozen, Register, can_change_value
from simswarm.check.history.partition import NEVER, RankedOperation, get_end_rank
from simswarm.check.history.transitions import NO_VALUE, Transitions


class SearchResult(Enum):
    """The result of a search. UNDECIDED means that the search reached its step limit."""

    LINEARIZABLE = "linearizable"
    NOT_LINEARIZABLE = "not linearizable"
    UNDECIDED = "undecided"


class Search:
    """Depth-first search for a linearization of the operations on one key.

    The register may start with any of `initial_values`. `completed_operations` have a known outcome
    and `indeterminate` operations don't; both are sorted by start time. The first `optional_count`
    completed operations may be left out of the linearization.
    """

    def __init__(
        self,
        register: Register,
        initial_values: Sequence[Frozen],
        completed_operations: Sequence[RankedOperation],
        indeterminate: Sequence[RankedOperation],
        optional_count: int = 0,
    ) -> None:
        transitions = self._transitions = Transitions(register)
        self._starts = [operation.start for operation in completed_operations]
        self._ends = [get_end_rank(operation) for operation in completed_operations]
        self._groups = [
            transitions.intern_action(operation.action) << 1 | (place < optional_count)
            for place, operation in enumerate(completed_operations)
        ]
        """For each operation, `action_id << 1 | is_optional`."""
        self._is_read_only = [not can_change_value(action) for action in transitions.actions]
        self._needs = [
            transitions.get_required_value(kind) for kind in range(len(transitions.actions))
        ]
        self._indeterminate = IndeterminateOperations(transitions, indeterminate)
        self._pruning = choose_pruning_rule(transitions, self._groups, self._indeterminate)
        self._visited: dict[tuple[int, int, int], list[int]] = {}
        self._stack: list[Node] = [
            (0, 0, transitions.intern_value(root), 0) for root in reversed(initial_values)
        ]
        self.steps = 0
        self.furthest = -1
        """The latest frontier that the search reached. Operations that end earlier can be ordered.
        """

    def run(self, limit: int) -> SearchResult:
        """Run or resume the search until it has a result or has used `limit` steps in total."""
        stack = self._stack
        last = len(self._starts)
        while stack:
            if self.steps >= limit:
                return SearchResult.UNDECIDED
            low, bits, value, used = stack.pop()
            settled, frontier, candidates = self._find_candidates(low, bits, value)
            bits |= settled
            # Shift out the run of completed operations at the low end (rule 1).
            run = (~bits & (bits + 1)).bit_length() - 1
            low = low + run
            bits = bits >> run
            if low == last:
                return SearchResult.LINEARIZABLE
            if frontier > self.furthest:
                self.furthest = frontier
            if self._mark_visited(low, bits, value, used):
                self._push_indeterminate_operations(candidates, frontier, (low, bits, value, used))
                self._push_completed_operations(candidates, frontier, (low, bits, value, used))
        return SearchResult.NOT_LINEARIZABLE

    def _find_candidates(
        self, prefix_length: int, completed_bits: int, value: int
    ) -> tuple[int, int, list[int]]:
        """Return the operations that can take effect next.

        The result consists of a bit set of the read-only operations that take effect immediately,
        the frontier, and the indexes of the candidates for the next step.
        """
        starts = self._starts
        ends = self._ends
        groups = self._groups
        last = len(self._starts)
        is_read_only = self._is_read_only
        after = self._transitions.apply_action
        frontier = NEVER
        settled = 0
        known = completed_bits
        first: dict[int, int] = {}
        while True:
            bit = ~known & (known + 1)  # The lowest unset bit.
            index = prefix_length + bit.bit_length() - 1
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

    def _push_completed_operations(self, candidates: list[int], frontier: int, node: Node) -> None:
        low, bits, value, used = node
        ends = self._ends
        # Push in descending order of end, so that the operation that ends first is tried first.
        candidates.sort(key=ends.__getitem__, reverse=True)
        for index in candidates:
            group = self._groups[index]
            done = bits | 1 << (index - low)
            after = self._transitions.apply_action(group >> 1, value)
            if group & 1 and ends[index] == frontier:
                self._stack.append((low, done, value, used))
            # an optional operation that changes nothing is kept for later
            if after != NO_VALUE and not (group & 1 and after == value):
                self._push_unless_pruned(value, (low, done, after, used))

    def _push_indeterminate_operations(
        self, candidates: list[int], frontier: int, node: Node
    ) -> None:
        indeterminate = self._indeterminate
        if not indeterminate.kinds:
            return
        low, bits, value, used = node
        needed = [self._needs[self._groups[index] >> 1] for index in candidates]
        for place in indeterminate.find_useful_groups(needed, value):
            self.steps += 1
            bit = indeterminate.find_next_unused(place, used, frontier)
            if bit:
                after = self._transitions.apply_action(indeterminate.kinds[place], value)
                if after not in (NO_VALUE, value):
                    self._push_unless_pruned(value, (low, bits, after, used | bit))

    def _push_unless_pruned(self, previous_value: int, node: Node) -> None:
        pruning = self._pruning
        if (
            pruning is None
            or node[2] == previous_value
            or not pruning.is_dead_end(previous_value, node)
        ):
            self._stack.append(node)

    def _mark_visited(
        self, prefix_length: int, completed_bits: int, value: int, used_bits: int
    ) -> bool:
        """Mark a search state as visited, and return True if it needs to be explored.

        Return False if the same state was already reached using a subset of the indeterminate
        operations in `used_bits`.
        """
        visited_sets = self._visited.setdefault((prefix_length, completed_bits, value), [])
        if visited_sets:
            if any(other & ~used_bits == 0 for other in visited_sets):
                return False
            visited_sets[:] = [other for other in visited_sets if used_bits & ~other != 0]
        visited_sets.append(used_bits)
        return True
