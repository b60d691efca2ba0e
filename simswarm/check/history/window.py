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

Method: find the first end by which the history fails, by doubling and halving (I1); the search of
the whole history gives a lower bound. Then find the smallest window with that end. For later ends,
try only windows with fewer operations than the best so far.

Not here: how a window is shown (`picture`).
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import NamedTuple

from simswarm.check.history.model import FailedSwap, Frozen, Read, Swap, Tail, changes
from simswarm.check.history.partition import Placed, Timeline, end_of
from simswarm.check.history.search import Search, SearchResult
from simswarm.swarm.base.values import Value


class FailingWindow(Value, frozen=True):
    """A failing window of one key; operations are given by their positions in the history."""

    inside: tuple[int, ...]
    """Operations without a valid order, sorted by start."""
    around: tuple[int, ...]
    """Operations that may take effect in the window or not, sorted by start."""
    from_beginning: bool
    """True if it fails from the initial value; else it fails from every possible value."""
    shortest: bool


class _Window(NamedTuple):
    """A range of positions, and the operations within it (indexes into `ended`, by start)."""

    begin: int
    end: int
    inside: Sequence[int]


class _Windows:
    """The windows of one timeline, and the number of steps left for them."""

    def __init__(self, timeline: Timeline, steps: int) -> None:
        self._timeline = timeline
        self._starts = [operation.start for operation in timeline.ended]
        self._ends = [end_of(operation) for operation in timeline.ended]
        self._steps_left = steps
        self.reached_limit = False

    def ending_by(self, position: int) -> list[int]:
        """Return the operations that end at or before a position, sorted by start."""
        return [place for place, end in enumerate(self._ends) if end <= position]

    def ends_after(self, position: int) -> list[tuple[int, int]]:
        """Return the ends after a position, with their operations."""
        return sorted((end, place) for place, end in enumerate(self._ends) if end > position)

    def last(self, count: int, inside: list[int], end: int) -> _Window:
        """Return the window of the last `count` operations that end by `end`."""
        if count >= len(inside):
            return _Window(0, end, inside[:])
        return _Window(self._starts[inside[-count - 1]] + 1, end, inside[-count:])

    def tightened(self, window: _Window) -> _Window:
        """Move a window's beginning to its first operation's start, so that fewer overlap it."""
        return _Window(self._starts[window.inside[0]], window.end, window.inside)

    def until(self, end: int) -> _Window:
        """Return the window from the beginning of the history."""
        return _Window(0, end, self.ending_by(end))

    def fails(self, window: _Window) -> bool:
        """Return True if the operations within a window have no valid order."""
        if self._steps_left <= 0:
            self.reached_limit = True
            return False
        required, (early, late) = self._inside(window), self._around(window)
        roots = self._roots(window, (*early, *late))
        search = Search(self._timeline.register, roots, [*early, *required], late, len(early))
        outcome = search.run(self._steps_left)
        self._steps_left -= search.steps + len(required) + len(late)
        self.reached_limit = self.reached_limit or outcome is SearchResult.UNDECIDED
        return outcome is SearchResult.NOT_LINEARIZABLE

    def failing_window(self, window: _Window, *, shortest: bool) -> FailingWindow:
        """Convert a window to a `FailingWindow`."""
        early, late = self._around(window)
        return FailingWindow(
            tuple(operation.number for operation in self._inside(window)),
            tuple(operation.number for operation in sorted((*early, *late), key=_start)),
            window.begin == 0,
            shortest,
        )

    def _inside(self, window: _Window) -> list[Placed]:
        return [self._timeline.ended[place] for place in window.inside]

    def _around(self, window: _Window) -> tuple[list[Placed], list[Placed]]:
        """Return the operations that overlap a window and can change the value: those that end in
        it, and those that end later or have an unknown outcome.

        Both are sorted by start.
        """
        timeline, (begin, end, _) = self._timeline, window
        first, until = bisect_left(self._starts, begin), bisect_right(self._starts, end)
        place = first - 1
        reaching: list[Placed] = []
        while place >= 0 and timeline.reach[place] >= begin:
            if self._ends[place] >= begin:
                reaching.append(timeline.ended[place])
            place -= 1
        reaching.reverse()
        early = [op for op in reaching if end_of(op) <= end and changes(op.action)]
        late = [op for op in (*reaching, *timeline.ended[first:until]) if end_of(op) > end]
        late += [op for op in timeline.open if op.start < end]
        return early, sorted((op for op in late if changes(op.action)), key=_start)

    def _roots(self, window: _Window, around: Sequence[Placed]) -> list[Frozen]:
        """Return the values that the register may hold when a window begins."""
        timeline = self._timeline
        if window.begin == 0:
            return [timeline.initial]
        if timeline.appended < window.begin:
            return [Tail()]
        needed: dict[Frozen, None] = {}
        for operation in (*self._inside(window), *around):
            match operation.action:
                case Read(value=value) | Swap(old=value) | FailedSwap(old=value):
                    needed[value] = None
        return self._possible(needed, window.begin)

    def _possible(self, needed: dict[Frozen, None], begin: int) -> list[Frozen]:
        timeline = self._timeline
        roots = [
            value
            for value in needed
            if value == timeline.initial or timeline.written.get(value, begin) < begin
        ]
        # all values that no operation in the window looks for are equivalent: keep one
        for value, since in ((timeline.initial, -1), *timeline.written.items()):
            if since >= begin:
                break
            if value not in needed:
                return [*roots, value]
        return roots


def shortest_window(timeline: Timeline, furthest: int, steps: int) -> FailingWindow:
    """Return the shortest failing window of a timeline that has no valid order.

    The operations that end before `furthest` are known to have a valid order.
    """
    windows = _Windows(timeline, steps)
    first = _first_end(windows, furthest)
    inside = windows.ending_by(first)
    best = _narrow(windows, inside, first)
    found = windows.last(best, inside, first)
    for end, place in windows.ends_after(first):
        insort(inside, place)
        while best > 1 and not windows.reached_limit:
            shorter = windows.last(best - 1, inside, end)
            if not windows.fails(shorter):
                break
            best, found = best - 1, shorter
    shortest = not windows.reached_limit
    tight = windows.tightened(found)
    return windows.failing_window(tight if windows.fails(tight) else found, shortest=shortest)


def _first_end(windows: _Windows, furthest: int) -> int:
    """Return the first end by which the history fails: every failing window ends there or later."""
    ends = [end for end, _ in windows.ends_after(furthest - 1)]
    return ends[_first(len(ends), lambda place: windows.fails(windows.until(ends[place])))]


def _narrow(windows: _Windows, inside: list[int], end: int) -> int:
    """Return the number of operations in the smallest failing window with this end."""
    return 1 + _first(
        len(inside), lambda place: windows.fails(windows.last(place + 1, inside, end))
    )


def _first(count: int, fails: Callable[[int], bool]) -> int:
    """Return the first index below `count` that fails. All later ones must fail, and so must the
    last. Small indexes are cheaper to try, so search by doubling and then halving."""
    passes, found = -1, 0
    while found < count - 1 and not fails(found):
        passes, found = found, 2 * found + 1
    return bisect_left(range(count), True, passes + 1, min(found, count - 1), key=fails)


_start = attrgetter("start")
