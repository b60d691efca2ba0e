"""Decides whether a whole history is linearizable, within a limit of search steps.

The limit counts search steps, not time, so the verdict is the same on every machine. Each key first
gets an equal share; steps that easy keys leave go to the others in turn. If one key has no valid
order, the whole history is not linearizable, however many other keys are undecided.

The search for the shortest failing window has a limit of its own, of the same size, for all keys
together.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal, TypeAlias

from simswarm.check.history.model import Json, Operation, Register
from simswarm.check.history.partition import Timeline, timelines
from simswarm.check.history.search import Search, SearchResult
from simswarm.check.history.window import FailingWindow, shortest_window
from simswarm.swarm.base.values import Value

STEPS = 5_000_000
"""Default limit of search steps: about ten seconds on one core."""

Result: TypeAlias = Literal["linearizable", "not linearizable", "unknown"]


class Window(Value, frozen=True):
    """The shortest part of a history that has no valid order. Operations are sorted by start."""

    key: Json
    numbers: tuple[int, ...]
    """Positions of its operations in the history, from 0."""
    operations: tuple[Operation, ...]
    around: tuple[Operation, ...]
    """Operations that overlap the window and may take effect in it or not: neither makes it
    valid."""
    around_numbers: tuple[int, ...]
    from_beginning: bool
    """True if the window fails from the initial value; else it fails from every value that earlier
    operations could have left."""
    shortest: bool
    """False if the search reached its limit, so that a shorter window may exist."""


class Verdict(Value, frozen=True):
    """The result for a history. It is true in a condition if and only if the history is
    linearizable."""

    result: Result
    operations: int
    keys: int
    steps: int
    """Search steps used for the decision, without those for the window."""
    window: Window | None = None
    """Set if the history is not linearizable."""
    undecided: tuple[Json, ...] = ()
    """Keys for which the search reached its limit."""

    def __bool__(self) -> bool:
        return self.result == "linearizable"

    def __str__(self) -> str:
        return self.result


def check(
    history: Iterable[Operation],
    model: Register | type[Register] = Register,
    *,
    steps: int = STEPS,
) -> Verdict:
    """Check whether one register per key could have given these answers.

    Args:
        history: the clients' operations, in any order.
        model: the register, with its initial value; the class itself means `Register()`.
        steps: the limit of search steps. If it is reached first, the verdict is `unknown`.

    Raises:
        InvalidSpec: the history contains something that is not an operation.
    """
    register = model if isinstance(model, Register) else model()
    operations = list(history)
    lines = timelines(operations, register)
    searches = [Search(line.register, [line.initial], line.ended, line.open) for line in lines]
    outcomes = _run_all(searches, steps)
    spent = sum(search.steps for search in searches)
    failed = [
        place for place, outcome in enumerate(outcomes) if outcome is SearchResult.NOT_LINEARIZABLE
    ]
    undecided = tuple(
        line.key
        for line, outcome in zip(lines, outcomes, strict=True)
        if outcome is SearchResult.UNDECIDED
    )
    window = _window(operations, [(lines[n], searches[n]) for n in failed], steps)
    result: Result = "linearizable"
    if failed:
        result = "not linearizable"
    elif undecided:
        result = "unknown"
    return Verdict(result, len(operations), len(lines), spent, window, undecided)


def _run_all(searches: Sequence[Search], steps: int) -> list[SearchResult]:
    share = steps // max(1, len(searches))
    outcomes = [search.run(share) for search in searches]
    for place, search in enumerate(searches):
        if outcomes[place] is SearchResult.UNDECIDED:
            others = sum(other.steps for other in searches) - search.steps
            outcomes[place] = search.run(max(share, steps - others))
    return outcomes


def _window(
    operations: Sequence[Operation], failed: Sequence[tuple[Timeline, Search]], steps: int
) -> Window | None:
    found: list[tuple[FailingWindow, Json]] = []
    for line, search in failed:
        failing_window = shortest_window(line, search.furthest, steps // len(failed))
        found.append((failing_window, line.key))
    if not found:
        return None
    best, key = min(found, key=_length)
    return Window(
        key,
        best.inside,
        tuple(operations[number] for number in best.inside),
        tuple(operations[number] for number in best.around),
        best.around,
        best.from_beginning,
        all(failing_window.shortest for failing_window, _ in found),
    )


def _length(found: tuple[FailingWindow, Json]) -> int:
    return len(found[0].inside)
