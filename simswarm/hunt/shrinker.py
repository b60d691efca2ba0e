"""A generic shrinker that minimizes a failing input by removing and simplifying its items.

    repeated passes ──attempt(candidate)──> kept if it fails like the original input

Invariants:
    I1. Every input that is kept fails like the original input.
    I2. At most `budget` inputs are run, and none after `deadline`; then the smallest so far is
        the result.

Source: delta debugging (Zeller, Hildebrandt, 2002); the order of passes is hypothesis's.
The shrinking passes are in `raft/simplifications.py` and `swarm/simplifications.py`.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, Literal, NamedTuple, TypeAlias, TypeVar

InputT = TypeVar("InputT")
ResultT = TypeVar("ResultT")

BUDGET = 400
Limit: TypeAlias = Literal["runs", "time"]


class Items(NamedTuple, Generic[InputT]):
    """Accessors for the list of removable items in an input."""

    get: Callable[[InputT], Sequence[Any]]
    put: Callable[[InputT, Sequence[Any]], InputT]


@dataclass(slots=True, eq=False, repr=False)
class Shrinker(Generic[InputT, ResultT]):
    """Minimizes a failing input; `best` is the smallest failing input found so far."""

    best: InputT
    result: ResultT
    items: Items[InputT]
    """Accessors for the items that can be removed."""
    passes: Sequence[Pass[InputT, ResultT]]
    """The simplification passes, which are repeated in this order."""
    play: Callable[[InputT], tuple[InputT, ResultT] | None]
    """Runs a candidate. Returns the candidate (possibly normalized) and its result if it reproduces
    the original failure, and None otherwise.
    """
    allowed: Callable[[InputT], bool]
    """A predicate that rejects invalid candidates before they are run."""
    final: Pass[InputT, ResultT] | None = None
    """A pass that runs only when the other passes make no more progress."""
    budget: int = BUDGET
    """The maximum number of candidates to run."""
    on_best: Callable[[InputT, ResultT, int], None] | None = None
    """A callback that receives each smaller input, its result, and the number of runs so far."""
    deadline: float = math.inf
    """The `time.monotonic` value at which shrinking stops."""
    runs: int = 0

    @property
    def is_past_deadline(self) -> bool:
        """True if the deadline has passed."""
        return time.monotonic() >= self.deadline

    @property
    def is_exhausted(self) -> bool:
        """True if the maximum number of runs or the deadline has been reached."""
        return self.runs >= self.budget or self.is_past_deadline

    @property
    def reached_limit(self) -> Limit | None:
        """The limit that has ended shrinking, if any; `best` may then not be minimal."""
        if self.is_past_deadline:
            return "time"
        return "runs" if self.is_exhausted else None

    def shrink(self) -> InputT:
        """Repeat the passes until they make no progress or a limit is reached; return `best`."""
        while True:
            before = self.best
            for simplify in self.passes:
                simplify(self)
            if self.best == before and self.final is not None:
                self.final(self)
            if self.best == before or self.is_exhausted:
                return self.best

    def attempt(self, candidate: InputT) -> bool:
        """Run a candidate; if it still fails, make it the new `best` and return True."""
        if candidate == self.best or self.is_exhausted or not self.allowed(candidate):
            return False
        self.runs += 1
        kept = self.play(candidate)
        if kept is None:
            return False
        self.best, self.result = kept
        if self.on_best is not None:
            self.on_best(self.best, self.result, self.runs)
        return True

    def remove_items(self) -> None:
        """Minimize the input by removing halves, then quarters, and finally single items."""
        get, put = self.items
        size = max(1, len(get(self.best)) // 2)
        while get(self.best) and not self.is_exhausted:
            position = 0
            removed = False
            while position < len(items := get(self.best)):
                if self.attempt(put(self.best, [*items[:position], *items[position + size :]])):
                    removed = True
                else:
                    position += size
            if size == 1 and not removed:
                return
            size = max(1, size // 2)

    def check_which_items_are_required(self) -> tuple[bool, ...]:
        """Return, for each remaining item, whether removing it makes the failure disappear."""
        get, put = self.items
        items = get(self.best)
        return tuple(
            self.play(put(self.best, [*items[:at], *items[at + 1 :]])) is None
            for at in range(len(items))
        )


Pass: TypeAlias = Callable[[Shrinker[InputT, ResultT]], object]
