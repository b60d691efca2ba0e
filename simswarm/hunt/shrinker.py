"""Makes a failing input smaller: leaves items out, then simplifies what is left.

    passes, again and again ──attempt(candidate)──> kept if it fails like the first one

Invariants:
    I1. Every input that is kept fails like the first one.
    I2. At most `budget` inputs are played, and none after `deadline`; then the smallest so far is
        the result.

Source: delta debugging (Zeller, Hildebrandt, 2002); the order of passes is hypothesis's.
Not here: the passes for plans (`simplifications.py`) and for scenarios (`swarm/`).
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, TypeAlias, TypeVar

InputT = TypeVar("InputT")
ResultT = TypeVar("ResultT")

BUDGET = 400


class Items(NamedTuple, Generic[InputT]):
    """The list in an input that items can be left out of."""

    get: Callable[[InputT], Sequence[Any]]
    put: Callable[[InputT, Sequence[Any]], InputT]


@dataclass(slots=True, eq=False, repr=False)
class Shrinker(Generic[InputT, ResultT]):
    """The smallest input found so far; it starts with one that fails."""

    best: InputT
    result: ResultT
    items: Items[InputT]
    """The items that can be left out."""
    passes: Sequence[Pass[InputT, ResultT]]
    """Ways to simplify."""
    play: Callable[[InputT], tuple[InputT, ResultT] | None]
    """Returns an input, perhaps normalised, and its result; None if it doesn't fail like the first
    one."""
    allowed: Callable[[InputT], bool]
    """Tells which inputs are worth playing."""
    final: Pass[InputT, ResultT] | None = None
    """A pass for when the others change nothing any more."""
    budget: int = BUDGET
    """The maximum number of inputs that are played."""
    on_best: Callable[[InputT, ResultT, int], None] | None = None
    """Called with every smaller input, its result, and the number of inputs played."""
    deadline: float = math.inf
    """A time of `time.monotonic`."""
    runs: int = 0

    @property
    def is_late(self) -> bool:
        """True if the deadline has passed."""
        return time.monotonic() >= self.deadline

    @property
    def is_over(self) -> bool:
        """True if the budget or the time is used up."""
        return self.runs >= self.budget or self.is_late

    def shrink(self) -> InputT:
        """Simplify until nothing changes any more."""
        while True:
            before = self.best
            for simplify in self.passes:
                simplify(self)
            if self.best == before and self.final is not None:
                self.final(self)
            if self.best == before or self.is_over:
                return self.best

    def attempt(self, candidate: InputT) -> bool:
        """Keep a candidate if it still fails."""
        if candidate == self.best or self.is_over or not self.allowed(candidate):
            return False
        self.runs += 1
        kept = self.play(candidate)
        if kept is None:
            return False
        self.best, self.result = kept
        if self.on_best is not None:
            self.on_best(self.best, self.result, self.runs)
        return True

    def leave_out(self) -> None:
        """Leave out halves, quarters, … single items, until none can go."""
        get, put = self.items
        size = max(1, len(get(self.best)) // 2)
        while get(self.best) and not self.is_over:
            position, removed = 0, False
            while position < len(items := get(self.best)):
                if self.attempt(put(self.best, [*items[:position], *items[position + size :]])):
                    removed = True
                else:
                    position += size
            if size == 1 and not removed:
                return
            size = max(1, size // 2)

    def necessary(self) -> tuple[bool, ...]:
        """For each item that is left, whether the failure is gone without it."""
        get, put = self.items
        items = get(self.best)
        return tuple(
            self.play(put(self.best, [*items[:at], *items[at + 1 :]])) is None
            for at in range(len(items))
        )


Pass: TypeAlias = Callable[[Shrinker[InputT, ResultT]], object]
