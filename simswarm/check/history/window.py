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
from typing import NamedTuple

from simswarm.base.values import Value
from simswarm.check.history.model import Frozen, NotSwap, Read, Swap, Tail, changes
from simswarm.check.history.partition import Placed, Timeline, end_of
from simswarm.check.history.search import Search, SearchResult


class Piece(Value, frozen=True):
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

    def __init__(self, line: Timeline, steps: int) -> None:
        self._line = line
        self._starts = [operation.start for operation in line.ended]
        self._ends = [end_of(operation) for operation in line.ended]
        self._left = steps
        self.boxed = False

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
        """Return the window from the first start on: fewer operations overlap it."""
        return _Window(self._starts[window.inside[0]], window.end, window.inside)

    def until(self, end: int) -> _Window:
        """Return the window from the beginning of the history."""
        return _Window(0, end, self.ending_by(end))

    def fails(self, window: _Window) -> bool:
        """Return True if the operations within a window have no valid order."""
        if self._left <= 0:
            self.boxed = True
            return False
        required, (early, late) = self._inside(window), self._around(window)
        roots = self._roots(window, (*early, *late))
        search = Search(self._line.register, roots, [*early, *required], late, len(early))
        outcome = search.run(self._left)
        self._left -= search.steps + len(required) + len(late)
        self.boxed = self.boxed or outcome is SearchResult.UNDECIDED
        return outcome is SearchResult.NOT_LINEARIZABLE

    def piece(self, window: _Window, *, shortest: bool) -> Piece:
        """Return a window as a result."""
        early, late = self._around(window)
        return Piece(
            tuple(operation.number for operation in self._inside(window)),
            tuple(operation.number for operation in sorted((*early, *late), key=_start)),
            window.begin == 0,
            shortest,
        )

    def _inside(self, window: _Window) -> list[Placed]:
        return [self._line.ended[place] for place in window.inside]

    def _around(self, window: _Window) -> tuple[list[Placed], list[Placed]]:
        """Return the operations that overlap a window: those that end, and those with an unknown
        outcome.

        Both are sorted by start.
        """
        line, (begin, end, _) = self._line, window
        first, until = bisect_left(self._starts, begin), bisect_right(self._starts, end)
        place = first - 1
        reaching: list[Placed] = []
        while place >= 0 and line.reach[place] >= begin:
            if self._ends[place] >= begin:
                reaching.append(line.ended[place])
            place -= 1
        reaching.reverse()
        early = [
            operation
            for operation in reaching
            if end_of(operation) <= end and changes(operation.action)
        ]
        late = [
            operation
            for operation in (*reaching, *line.ended[first:until])
            if end_of(operation) > end
        ]
        late += [operation for operation in line.open if operation.start < end]
        return early, sorted(
            (operation for operation in late if changes(operation.action)), key=_start
        )

    def _roots(self, window: _Window, around: Sequence[Placed]) -> list[Frozen]:
        """Return the values that the register may hold when a window begins."""
        line = self._line
        if window.begin == 0:
            return [line.initial]
        if line.appended < window.begin:
            return [Tail()]
        looked_for: dict[Frozen, None] = {}
        for operation in (*self._inside(window), *around):
            match operation.action:
                case Read(value=value) | Swap(old=value) | NotSwap(old=value):
                    looked_for[value] = None
        return self._possible(looked_for, window.begin)

    def _possible(self, looked_for: dict[Frozen, None], begin: int) -> list[Frozen]:
        line = self._line
        roots = [
            value
            for value in looked_for
            if value == line.initial or line.written.get(value, begin) < begin
        ]
        # all values that no operation in the window looks for are equivalent: keep one
        for value, since in ((line.initial, -1), *line.written.items()):
            if since >= begin:
                break
            if value not in looked_for:
                return [*roots, value]
        return roots


def shortest_window(line: Timeline, furthest: int, steps: int) -> Piece:
    """Return the shortest failing window of a timeline that has no valid order.

    The operations that end before `furthest` are known to have one.
    """
    windows = _Windows(line, steps)
    first = _first_end(windows, furthest)
    inside = windows.ending_by(first)
    best = _narrow(windows, inside, first)
    found = windows.last(best, inside, first)
    for end, place in windows.ends_after(first):
        insort(inside, place)
        while best > 1 and not windows.boxed:
            shorter = windows.last(best - 1, inside, end)
            if not windows.fails(shorter):
                break
            best, found = best - 1, shorter
    shortest = not windows.boxed
    tight = windows.tightened(found)
    return windows.piece(tight if windows.fails(tight) else found, shortest=shortest)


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
    """Return the first place that fails; all later ones fail, too, and the last one is known to.
    Small places are cheaper to try, so the place is found by doubling and then halving."""
    passes, found = -1, 0
    while found < count - 1 and not fails(found):
        passes, found = found, 2 * found + 1
    found = min(found, count - 1)
    while found - passes > 1:
        middle = (passes + found) // 2
        if fails(middle):
            found = middle
        else:
            passes = middle
    return found


def _start(operation: Placed) -> int:
    return operation.start
