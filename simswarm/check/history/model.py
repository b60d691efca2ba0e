"""Defines client operations and their effect on a register.

A history is checked against a sequential register with read, write, compare-and-set and append. An
`Operation` is a client's view; the matching `Action` says which value it requires and which it
leaves. An operation with an unknown outcome also becomes an action: its effect if it takes place.

    action            allowed if          value afterwards
    Read v            the value is v      v
    Write v           always              v
    Swap old new      the value is old    new
    FailedSwap old    it is not old       unchanged
    Append x          it can grow         text + x, or the list with one more element x

Values are JSON. They are frozen so that they compare and hash as in JSON: `true` is not `1`, `1.0`
is `1`, and the order of an object's keys doesn't matter.

In a history with appends, `null` and the empty text (or list) are the same value, because stores
differ in what they return for a missing key.

Not here: the search for an order (`search`), reading files (`reading`).
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Sequence
from typing import Any, NamedTuple, TypeAlias

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value

Json: TypeAlias = Any
Frozen: TypeAlias = Hashable
"""A hashable JSON value: see `freeze`."""

OPS = ("read", "write", "cas", "append")
DEPTH = 100
"""Maximum nesting depth of a JSON value."""


class Operation(Value, frozen=True, kw_only=True):
    """An operation that a client requested on a key, with its time and result.

    A cas has the input `[old, new]` and the output true or false; a read's output is the value. The
    output of a write or an append is ignored. Leave out operations that are known to have failed.
    """

    client: Json
    op: str
    key: Json
    input: Json = None
    output: Json = None
    start: float
    """Time of the request, in any unit that all operations share."""
    end: float | None
    """Time of the answer. None: the outcome is unknown. The operation may take effect at any time
    after the start, or never, and `output` is ignored."""


class Mistake(NamedTuple):
    """An error in a value that should be an operation: the field, the problem, and a hint."""

    field: str
    message: str
    hint: str


def mistake(operation: Operation) -> Mistake | None:
    """Return the first problem of an operation, or None."""
    if operation.op not in OPS:
        return Mistake("op", f"unknown op {operation.op!r}", f"one of {', '.join(OPS)}")
    for name in ("client", "key", "input", "output"):
        if too_deep(getattr(operation, name)):
            return Mistake(name, "nested too deeply", f"{DEPTH} levels at most")
    if operation.op == "cas":
        return _mistake_in_cas(operation) or _mistake_in_time(operation)
    return _mistake_in_time(operation)


def _mistake_in_cas(operation: Operation) -> Mistake | None:
    argument = operation.input
    if not isinstance(argument, list | tuple) or len(argument) != 2:
        return Mistake("input", "a cas needs an old and a new value", 'write "input": [old, new]')
    if operation.end is not None and not isinstance(operation.output, bool):
        message = "the output of a finished cas is neither true nor false"
        return Mistake(
            "output", message, 'true if it changed the value; "end": null if the outcome is unknown'
        )
    return None


def _mistake_in_time(operation: Operation) -> Mistake | None:
    start, end = operation.start, operation.end
    if not _is_time(start):
        return Mistake(
            "start", "the start is not a number", "use any unit, the same for all operations"
        )
    if end is None:
        return None
    if not _is_time(end):
        message = "the end is neither a number nor null"
        return Mistake("end", message, "null means that the outcome is unknown")
    if end < start:
        message = f"it ends at {end}, before it starts at {start}"
        return Mistake("end", message, "use one clock for all clients")
    return None


def _is_time(value: object) -> bool:
    if isinstance(value, bool):
        return False
    return isinstance(value, int) or (isinstance(value, float) and math.isfinite(value))


def too_deep(value: Json) -> bool:
    """Return True if a value is nested deeper than `DEPTH`."""
    if not isinstance(value, (dict, list, tuple)):
        return False
    level: list[Json] = [value]
    for _ in range(DEPTH):
        inner: list[Json] = []
        for item in level:
            if isinstance(item, dict):
                inner.extend(item.values())
            elif isinstance(item, list | tuple):
                inner.extend(item)
        if not inner:
            return False
        level = inner
    return True


def freeze(value: Json) -> Frozen:
    """Return a hashable value that equals another one if and only if the JSON values are equal."""
    match value:
        case bool():
            return ("true",) if value else ("false",)
        case None | int() | float() | str():
            return value
        case list() | tuple():
            return ("list", tuple(freeze(item) for item in value))
        case dict():
            pairs = sorted(value.items())
            return ("object", tuple((name, freeze(item)) for name, item in pairs))
    raise InvalidSpec(f"not a JSON value: {value!r}")


EMPTY_TEXT: Frozen = ""
EMPTY_LIST: Frozen = ("list", ())
OTHER: Frozen = ("other",)
"""Stands for all values that no operation has seen: the search needn't tell them apart."""


class Read(Value, frozen=True):
    """A read that returned this value."""

    value: Frozen


class Write(Value, frozen=True):
    """A write of this value."""

    value: Frozen


class Swap(Value, frozen=True):
    """A compare-and-set that succeeded."""

    old: Frozen
    new: Frozen


class FailedSwap(Value, frozen=True):
    """A compare-and-set that failed."""

    old: Frozen


class Append(Value, frozen=True):
    """An addition to the end of a text or list."""

    piece: Frozen


Action: TypeAlias = Read | Write | Swap | FailedSwap | Append


def changes(action: Action) -> bool:
    """Return True if the action can change the value."""
    match action:
        case Read() | FailedSwap():
            return False
        case Swap(old=old, new=new):
            return old != new
        case Write() | Append():
            return True


class Tail(Value, frozen=True):
    """A value of which only the end is known: the pieces appended since."""

    pieces: tuple[Frozen, ...] = ()


class Impossible(Value, frozen=True):
    """No value: the action is impossible here."""


IMPOSSIBLE: Frozen = Impossible()


class Register(Value, frozen=True):
    """A register that holds one value per key. `initial` is the value of a key before its first
    write."""

    initial: Json = None

    def action(self, operation: Operation, empty: Frozen) -> Action | None:
        """Return the action of an operation; None for a read without an answer, which has no
        effect."""
        known = operation.end is not None
        match operation.op:
            case "read":
                return Read(freeze_or_empty(operation.output, empty)) if known else None
            case "write":
                return Write(freeze_or_empty(operation.input, empty))
            case "cas":
                old, new = (freeze_or_empty(item, empty) for item in operation.input)
                return Swap(old, new) if operation.output or not known else FailedSwap(old)
            case "append":
                return Append(freeze(operation.input))
        raise InvalidSpec(f"unknown op {operation.op!r}")

    def apply(self, action: Action, value: Frozen) -> Frozen:
        """Return the value after an action, or `IMPOSSIBLE` if the action is impossible."""
        match action:
            case Read(value=seen):
                return seen if _may_be(value, seen) else IMPOSSIBLE
            case Write(value=new):
                return new
            case Swap(old=old, new=new):
                return new if _may_be(value, old) else IMPOSSIBLE
            case FailedSwap(old=old):
                # a `Tail` always passes: its beginning is unknown, so it may differ from `old`
                return value if value != old else IMPOSSIBLE
            case Append(piece=piece):
                if isinstance(value, Tail):
                    return Tail((*value.pieces, piece))
                return _longer(value, piece)


def freeze_or_empty(value: Json, empty: Frozen) -> Frozen:
    """Freeze a value; null becomes `empty` (see `empty_of`)."""
    return empty if value is None else freeze(value)


def empty_of(operations: Sequence[Operation]) -> Frozen:
    """Return the value that null stands for in these operations: the empty text or list, or null
    itself."""
    pieces = [operation.input for operation in operations if operation.op == "append"]
    if not pieces:
        return None
    if not all(isinstance(piece, str) for piece in pieces):
        return EMPTY_LIST
    seen = (operation.output for operation in operations if operation.op == "read")
    return EMPTY_LIST if any(isinstance(value, list | tuple) for value in seen) else EMPTY_TEXT


def _may_be(value: Frozen, seen: Frozen) -> bool:
    if not isinstance(value, Tail):
        return value == seen
    pieces = value.pieces
    if not pieces:
        return True
    if isinstance(seen, str):
        texts = [piece for piece in pieces if isinstance(piece, str)]
        return len(texts) == len(pieces) and seen.endswith("".join(texts))
    items = _items(seen)
    return items is not None and items[-len(pieces) :] == pieces


def is_prefix(value: Frozen, longer: Frozen) -> bool:
    """Return True if appends alone can turn the first value into the second."""
    if isinstance(value, Tail):
        return _contains(longer, value.pieces)
    if isinstance(value, str):
        return isinstance(longer, str) and longer.startswith(value)
    items, all_items = _items(value), _items(longer)
    if items is None or all_items is None:
        return value == longer
    return all_items[: len(items)] == items


def _contains(value: Frozen, pieces: tuple[Frozen, ...]) -> bool:
    if not pieces:
        return True
    if isinstance(value, str):
        texts = [piece for piece in pieces if isinstance(piece, str)]
        return len(texts) == len(pieces) and "".join(texts) in value
    items = _items(value)
    if items is None:
        return False
    places = range(len(items) - len(pieces) + 1)
    return any(items[place : place + len(pieces)] == pieces for place in places)


def _longer(value: Frozen, piece: Frozen) -> Frozen:
    if isinstance(value, str):
        return value + piece if isinstance(piece, str) else IMPOSSIBLE
    items = _items(value)
    return IMPOSSIBLE if items is None else ("list", (*items, piece))


def _items(value: Frozen) -> tuple[Frozen, ...] | None:
    if isinstance(value, tuple) and value[0] == "list":
        found: tuple[Frozen, ...] = value[1]
        return found
    return None
