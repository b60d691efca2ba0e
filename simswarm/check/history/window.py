"""Finds the shortest failing window: the smallest part of a history that has no valid order.

A window ends where an operation ends, and begins as early as possible without including another
operation. The operations within it must take effect there; those that overlap it may or may not:

        window:      ├───────────────────┤
    must be          ┝━━━━━━┥  ┝━━━━━┥
    may be       ┝━━━━━━━━━━━━┥                 started before: by its end, or before the window
    may be                         ┝━━━━━━━┥    ends later: from its start on, or afterwards
    may be   ┝━━━ ?                             outcome unknown

At its beginning, the register may hold any value that an earlier operation could have left, or the
initial value at the beginning of the history. So a failing window is a proof by itself: the rest of
the history doesn't matter.

Invariants
  I1  If a window fails, the history fails, and so does every wider window.
  I2  The failing window with the fewest operations is reported, the earliest if there are several.
      If the search reaches its limit, a longer one may be reported; `shortest` is false then.

Method: find the first end by which the history fails, by exponential search (I1); the search of
the whole history gives a lower bound. Then find the smallest window with that end. For later ends,
try only windows with fewer operations than the best so far.

Windows are formatted in `picture.py`.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import NamedTuple

from simswarm.check.history.model import (
    FailedSwap,
    Frozen,
    KnownSuffix,
    Read,
    Swap,
    can_change_value,
)
from simswarm.check.history.partition import RankedOperation, Timeline, get_end_rank
from simswarm.check.history.search import Search, SearchResult
from simswarm.swarm.base.values import Value


class FailingWindow(Value, frozen=True):
    """A time window in one key's history whose operations are not linearizable.

    Operations are identified by their indexes in the history.
    """

    inside: tuple[int, ...]
    """Operations without a valid order, sorted by start."""
    around: tuple[int, ...]
    """Overlapping operations that may or may not take effect in the window, sorted by start."""
    from_beginning: bool
    """True if the window fails from the initial value, False if from every possible value."""
    shortest: bool


class _CandidateWindow(NamedTuple):
    """A candidate time window, with the indexes of the completed operations that it contains."""

    begin: int
    end: int
    inside: Sequence[int]


class _WindowSearch:
    """Builds and tests candidate windows of one key's history, within a shared step budget."""

    def __init__(self, timeline: Timeline, steps: int) -> None:
        self._timeline = timeline
        self._starts = [operation.start for operation in timeline.completed]
        self._ends = [get_end_rank(operation) for operation in timeline.completed]
        self._steps_left = steps
        self.reached_limit = False

    def find_operations_ending_by(self, position: int) -> list[int]:
        """Return the operations that end at or before a position, sorted by start."""
        return [index for index, end in enumerate(self._ends) if end <= position]

    def find_operations_ending_after(self, position: int) -> list[tuple[int, int]]:
        """Return sorted (end, index) pairs for the operations that end after a position."""
        return sorted((end, index) for index, end in enumerate(self._ends) if end > position)

    def build_suffix_window(
        self, count: int, operation_indexes: list[int], end: int
    ) -> _CandidateWindow:
        """Return the window of the last `count` operations that end at or before `end`."""
        if count >= len(operation_indexes):
            return _CandidateWindow(0, end, operation_indexes[:])
        return _CandidateWindow(
            self._starts[operation_indexes[-count - 1]] + 1, end, operation_indexes[-count:]
        )

    def trim_window_start(self, window: _CandidateWindow) -> _CandidateWindow:
        """Return the window with its beginning moved to the start of its first operation."""
        return _CandidateWindow(self._starts[window.inside[0]], window.end, window.inside)

    def build_prefix_window(self, end: int) -> _CandidateWindow:
        """Return the window from the beginning of the history to the position `end`."""
        return _CandidateWindow(0, end, self.find_operations_ending_by(end))

    def is_non_linearizable(self, window: _CandidateWindow) -> bool:
        """Return True if the operations within a window have no valid order."""
        if self._steps_left <= 0:
            self.reached_limit = True
            return False
        required = self._get_required_operations(window)
        (early, late) = self._find_overlapping_operations(window)
        roots = self._find_start_values(window, (*early, *late))
        search = Search(self._timeline.register, roots, [*early, *required], late, len(early))
        outcome = search.run(self._steps_left)
        self._steps_left -= search.steps + len(required) + len(late)
        self.reached_limit = self.reached_limit or outcome is SearchResult.UNDECIDED
        return outcome is SearchResult.NOT_LINEARIZABLE

    def to_failing_window(self, window: _CandidateWindow, *, shortest: bool) -> FailingWindow:
        """Build the `FailingWindow` result for a candidate window that is not linearizable."""
        early, late = self._find_overlapping_operations(window)
        return FailingWindow(
            tuple(operation.number for operation in self._get_required_operations(window)),
            tuple(operation.number for operation in sorted((*early, *late), key=_start)),
            window.begin == 0,
            shortest,
        )

    def _get_required_operations(self, window: _CandidateWindow) -> list[RankedOperation]:
        return [self._timeline.completed[index] for index in window.inside]

    def _find_overlapping_operations(
        self, window: _CandidateWindow
    ) -> tuple[list[RankedOperation], list[RankedOperation]]:
        """Return the operations that overlap a window and can change the value.

        The first list contains the operations that end within the window. The second contains those
        that end later or have an unknown outcome. Both are sorted by start.
        """
        timeline = self._timeline
        (begin, end, _) = window
        first = bisect_left(self._starts, begin)
        stop = bisect_right(self._starts, end)
        index = first - 1
        reaching: list[RankedOperation] = []
        while index >= 0 and timeline.max_ends[index] >= begin:
            if self._ends[index] >= begin:
                reaching.append(timeline.completed[index])
            index -= 1
        reaching.reverse()
        early = [op for op in reaching if get_end_rank(op) <= end and can_change_value(op.action)]
        late = [op for op in (*reaching, *timeline.completed[first:stop]) if get_end_rank(op) > end]
        late += [op for op in timeline.open if op.start < end]
        return early, sorted((op for op in late if can_change_value(op.action)), key=_start)

    def _find_start_values(
        self, window: _CandidateWindow, overlapping_operations: Sequence[RankedOperation]
    ) -> list[Frozen]:
        """Return the values that the register may hold when a window begins."""
        timeline = self._timeline
        if window.begin == 0:
            return [timeline.initial]
        if timeline.first_append < window.begin:
            return [KnownSuffix()]
        if timeline.first_append < window.end:
            # An append can extend a value that no operation names.
            written = timeline.first_writes.items()
            return [timeline.initial, *(value for value, since in written if since < window.begin)]
        needed: dict[Frozen, None] = {}
        for operation in (*self._get_required_operations(window), *overlapping_operations):
            match operation.action:
                case Read(value=value) | Swap(old=value) | FailedSwap(old=value):
                    needed[value] = None
        return self._filter_possible_values(needed, window.begin)

    def _filter_possible_values(
        self, required_values: dict[Frozen, None], begin: int
    ) -> list[Frozen]:
        timeline = self._timeline
        roots = [
            value
            for value in required_values
            if value == timeline.initial or timeline.first_writes.get(value, begin) < begin
        ]
        # Values that no operation in the window needs are equivalent, so one of them is enough.
        for value, since in ((timeline.initial, -1), *timeline.first_writes.items()):
            if since >= begin:
                break
            if value not in required_values:
                return [*roots, value]
        return roots


def find_shortest_window(timeline: Timeline, valid_until: int, step_limit: int) -> FailingWindow:
    """Return the shortest non-linearizable time window of a key's history.

    The operations that end before `valid_until` are known to have a valid order.
    """
    windows = _WindowSearch(timeline, step_limit)
    first = _find_shortest_failing_prefix(windows, valid_until)
    inside = windows.find_operations_ending_by(first)
    best_size = _find_smallest_window_size(windows, inside, first)
    best_window = windows.build_suffix_window(best_size, inside, first)
    for end, index in windows.find_operations_ending_after(first):
        insort(inside, index)
        while best_size > 1 and not windows.reached_limit:
            shorter = windows.build_suffix_window(best_size - 1, inside, end)
            if not windows.is_non_linearizable(shorter):
                break
            best_size = best_size - 1
            best_window = shorter
    shortest = not windows.reached_limit
    tight = windows.trim_window_start(best_window)
    return windows.to_failing_window(
        tight if windows.is_non_linearizable(tight) else best_window, shortest=shortest
    )


def _find_shortest_failing_prefix(windows: _WindowSearch, valid_until: int) -> int:
    """Return the end position of the shortest prefix of the history that is not linearizable.

    Every failing window ends at or after this position.
    """
    ends = [end for end, _ in windows.find_operations_ending_after(valid_until - 1)]
    return ends[
        _find_first_failing_index(
            len(ends),
            lambda index: windows.is_non_linearizable(windows.build_prefix_window(ends[index])),
        )
    ]


def _find_smallest_window_size(
    windows: _WindowSearch, operation_indexes: list[int], end: int
) -> int:
    """Return the number of operations in the smallest failing window that ends at `end`."""
    return 1 + _find_first_failing_index(
        len(operation_indexes),
        lambda index: windows.is_non_linearizable(
            windows.build_suffix_window(index + 1, operation_indexes, end)
        ),
    )


def _find_first_failing_index(count: int, fails: Callable[[int], bool]) -> int:
    """Return the first index below `count` for which `fails` is true.

    `fails` must be monotonic, and true for the last index. Small indexes are cheaper to test, so
    this uses exponential search followed by binary search.
    """
    last_passing = -1
    probe = 0
    while probe < count - 1 and not fails(probe):
        last_passing = probe
        probe = 2 * probe + 1
    return bisect_left(range(count), True, last_passing + 1, min(probe, count - 1), key=fails)


_start = attrgetter("start")
