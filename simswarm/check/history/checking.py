"""Decides whether a history is linearizable, within a limit on the number of search steps.

The limit counts search steps rather than time, so the verdict is the same on every machine. Each
key first gets an equal share of the steps. Any unused steps then go to the undecided keys, in
order. If any key has no valid order, the history is not linearizable, even if other keys are
undecided.

The search for the shortest failing window has a separate budget of the same size, which all failing
keys share.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal, TypeAlias

from simswarm.check.history.model import Operation, Register
from simswarm.check.history.partition import Timeline, split_by_key
from simswarm.check.history.search import Search, SearchResult
from simswarm.check.history.window import FailingWindow, find_shortest_window
from simswarm.swarm.base.json_types import JsonValue
from simswarm.swarm.base.values import Value

STEPS = 5_000_000
"""Default limit of search steps: about ten seconds on one core."""

Result: TypeAlias = Literal["linearizable", "not linearizable", "unknown"]


class Window(Value, frozen=True):
    """The shortest time window of a history whose operations are not linearizable."""

    key: JsonValue
    """The key that the operations access."""
    numbers: tuple[int, ...]
    """The zero-based indexes of `operations` in the history."""
    operations: tuple[Operation, ...]
    """The operations within the window, which have no valid order."""
    around: tuple[Operation, ...]
    """Operations that overlap the window, but can't make it linearizable in any order."""
    around_numbers: tuple[int, ...]
    """The zero-based indexes of `around` in the history."""
    from_beginning: bool
    """True if the window was checked starting from the register's initial value.

    If False, the window fails for every value that earlier operations could have written.
    """
    shortest: bool
    """False if the search reached its limit, so that a shorter window may exist."""


class Verdict(Value, frozen=True):
    """The result of a linearizability check.

    A verdict is truthy only if the history is linearizable. `str(verdict)` returns `result`.
    """

    result: Result
    """`"linearizable"`, `"not linearizable"`, or `"unknown"` if the step limit was reached."""
    operations: int
    """The number of operations in the history."""
    keys: int
    """The number of distinct keys in the history."""
    steps: int
    """The number of search steps used, excluding the search for the shortest window."""
    window: Window | None = None
    """The shortest failing window if the result is `"not linearizable"`, otherwise None.

    Its `key` and `operations` attributes identify the operations that have no valid order.
    """
    undecided: tuple[JsonValue, ...] = ()
    """The keys for which the search reached its step limit."""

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
    """Check whether a history of client operations is linearizable.

    A history is linearizable if each operation can be assigned an instant between its start and its
    end, such that executing the operations in that order yields the recorded outputs. Each key is
    an independent register.

    Args:
        history: The operations of all clients, in any order.
        model: A `Register`, which specifies the initial value of every key. Passing the class
            itself is equivalent to `Register()`, whose initial value is None.
        steps: The maximum number of search steps for all keys together. If the search reaches this
            limit without finding a violation, the result is `"unknown"`.

    Returns:
        A `Verdict`, which is truthy if the history is linearizable. If there is a violation, its
        `window` contains the shortest sequence of operations that has no valid order.

    Raises:
        InvalidSpec: An operation is malformed (for example, its `op` is unknown or it ends before
            it starts), or a value is not JSON or is nested too deeply.

    Example:
        >>> from simswarm.check.history import Operation, check
        >>> write = Operation(client=1, op="write", key="x", input=1, start=0, end=2)
        >>> fresh = Operation(client=2, op="read", key="x", output=1, start=3, end=4)
        >>> check([write, fresh]).result
        'linearizable'
        >>> stale = Operation(client=2, op="read", key="x", output=None, start=3, end=4)
        >>> verdict = check([write, stale])
        >>> verdict.result, [operation.op for operation in verdict.window.operations]
        ('not linearizable', ['write', 'read'])
    """
    register = model if isinstance(model, Register) else model()
    operations = list(history)
    timelines = split_by_key(operations, register)
    searches = [
        Search(timeline.register, [timeline.initial], timeline.completed, timeline.open)
        for timeline in timelines
    ]
    outcomes = _run_linearizability_searches(searches, steps)
    spent = sum(search.steps for search in searches)
    failed = [
        index for index, outcome in enumerate(outcomes) if outcome is SearchResult.NOT_LINEARIZABLE
    ]
    undecided = tuple(
        timeline.key
        for timeline, outcome in zip(timelines, outcomes, strict=True)
        if outcome is SearchResult.UNDECIDED
    )
    window = _find_shortest_failing_window(
        operations, [(timelines[n], searches[n]) for n in failed], steps
    )
    result: Result = "linearizable"
    if failed:
        result = "not linearizable"
    elif undecided:
        result = "unknown"
    return Verdict(
        result=result,
        operations=len(operations),
        keys=len(timelines),
        steps=spent,
        window=window,
        undecided=undecided,
    )


def _run_linearizability_searches(searches: Sequence[Search], steps: int) -> list[SearchResult]:
    share = steps // max(1, len(searches))
    outcomes = [search.run(share) for search in searches]
    for index, search in enumerate(searches):
        if outcomes[index] is SearchResult.UNDECIDED:
            others = sum(other.steps for other in searches) - search.steps
            outcomes[index] = search.run(max(share, steps - others))
    return outcomes


def _find_shortest_failing_window(
    operations: Sequence[Operation], failed_searches: Sequence[tuple[Timeline, Search]], steps: int
) -> Window | None:
    candidates: list[tuple[FailingWindow, JsonValue]] = []
    for timeline, search in failed_searches:
        failing_window = find_shortest_window(
            timeline, search.furthest, steps // len(failed_searches)
        )
        candidates.append((failing_window, timeline.key))
    if not candidates:
        return None
    best, key = min(candidates, key=_count_window_operations)
    return Window(
        key=key,
        numbers=best.inside,
        operations=tuple(operations[number] for number in best.inside),
        around=tuple(operations[number] for number in best.around),
        around_numbers=best.around,
        from_beginning=best.from_beginning,
        shortest=all(failing_window.shortest for failing_window, _ in candidates),
    )


def _count_window_operations(candidate: tuple[FailingWindow, JsonValue]) -> int:
    return len(candidate[0].inside)
