"""Hypothesis strategies for arbitrary histories, and for histories of a correct register."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from hypothesis import strategies as st
from hypothesis.strategies import DrawFn

from simswarm.check.history import Operation
from simswarm.check.history.reading import FIELDS
from tests.check.history.bruteforce import after

VALUES: dict[str, Sequence[Any]] = {
    "register": (None, 0, 1, 2),
    "text": ("a", "b"),
    "list": (1, 2),
}
SEEN: dict[str, Sequence[Any]] = {
    "register": VALUES["register"],
    "text": ("", "a", "ab", "aa", "b"),
    "list": ([], [1], [1, 2], [1, 1], [2]),
}
OPS = {
    "register": ("read", "write", "cas"),
    "text": ("read", "append", "write", "cas"),
    "list": ("read", "append"),
}
EMPTY: dict[str, Any] = {"register": None, "text": "", "list": []}


def changed(operation: Operation, **fields: Any) -> Operation:
    return Operation(**{**{name: getattr(operation, name) for name in FIELDS}, **fields})


def pick(draw: DrawFn, options: Sequence[Any]) -> Any:
    """Draw an option. A new `sampled_from` for each draw would take longer than the checker."""
    return options[draw(st.integers(0, len(options) - 1))] if len(options) > 1 else options[0]


def draw_request(
    draw: DrawFn, client: int, keys: Sequence[str], of: str, ops: Sequence[str]
) -> Operation:
    """Draw an operation without an answer, and without a time."""
    op = pick(draw, ops)
    given = None if op == "read" else pick(draw, VALUES[of])
    if op == "cas":
        given = (given, pick(draw, VALUES[of]))
    return Operation(client=client, op=op, key=pick(draw, keys), input=given, start=0, end=0)


@st.composite
def random_histories(
    draw: DrawFn,
    *,
    size: int = 5,
    keys: Sequence[str] = ("x",),
    of: str = "register",
    ops: Sequence[str] = (),
    ties: bool = True,
) -> list[Operation]:
    """Arbitrary histories: most are not linearizable."""
    count = draw(st.integers(1, size))
    times = draw(_times(2 * count, ties=ties))
    history: list[Operation] = []
    for client in range(count):
        one = draw_request(draw, client, keys, of, ops or OPS[of])
        start, end = sorted(times[2 * client : 2 * client + 2])
        output: Any = None
        if one.op == "read":
            output = pick(draw, SEEN[of])
        elif one.op == "cas":
            output = draw(st.booleans())
        unknown = draw(st.integers(0, 3)) == 0
        history.append(changed(one, output=output, start=start, end=None if unknown else end))
    return history


def _times(count: int, *, ties: bool) -> st.SearchStrategy[list[int]]:
    if ties:
        return st.lists(st.integers(0, 10), min_size=count, max_size=count)
    return st.permutations(range(count))


@st.composite
def good_histories(
    draw: DrawFn,
    *,
    size: int = 6,
    keys: Sequence[str] = ("x",),
    of: str = "register",
    ops: Sequence[str] = (),
    unique: bool = False,
) -> list[Operation]:
    """Draw a linearizable history: a register runs one operation after the other, and each client
    sees its operation start earlier and end later.

    An operation whose outcome is unknown did take effect or not. `unique`: no value twice.
    """
    values: dict[str, Any] = {}
    history: list[Operation] = []
    for moment in range(draw(st.integers(1, size))):
        one = draw_request(draw, moment, keys, of, ops or OPS[of])
        if unique and one.op == "write":
            one = changed(one, input=100 + moment)
        start = 10 * moment - draw(st.integers(0, 35))
        end = 10 * moment + draw(st.integers(0, 35))
        now = values.get(one.key, EMPTY[of])
        fate = pick(draw, ("known", "known", "known", "took effect", "lost"))
        if fate != "known":
            one = changed(one, start=start, end=None)
        elif one.op == "read":
            one = changed(one, output=now, start=start, end=end)
        elif one.op == "cas":
            one = changed(one, output=one.input[0] == now, start=start, end=end)
        else:
            one = changed(one, start=start, end=end)
        history.append(one)
        if fate != "lost":
            values[one.key] = after(one, now)
    return draw(st.permutations(history))
