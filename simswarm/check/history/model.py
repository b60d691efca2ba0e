"""Defines client operations and their effect on a register.

A history is checked against a sequential register with read, write, compare-and-set and append. An
`Operation` is a client's view. The matching `Action` specifies the value that it requires and the
value that it produces. For an unknown outcome, the action is the effect if the operation succeeds.

    action            allowed if          value afterwards
    Read v            the value is v      v
    Write v           always              v
    Swap old new      the value is old    new
    FailedSwap old    it is not old       unchanged
    Append x          the types match     string + x, or the list with one more element x

Values are JSON. They are frozen so that they compare and hash as in JSON: `true` is not `1`, `1.0`
is `1`, and the order of an object's keys doesn't matter.

In a history with appends, `null` and the empty string (or list) are the same value, because stores
differ in what they return for a missing key.

The search for a valid order is implemented in `search.py`, and file parsing in `reading.py`.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Sequence
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.json_types import JsonValue
from simswarm.swarm.base.values import Value

Frozen: TypeAlias = Hashable
"""A hashable JSON value: see `freeze`."""

OPS = ("read", "write", "cas", "append")
MAX_DEPTH = 100
"""Maximum nesting depth of a JSON value."""


class Operation(Value, frozen=True, kw_only=True):
    """One client operation on a key, with its start time, end time and result.

    All arguments are keyword-only. Omit operations that are known to have had no effect, except for
    a compare-and-set that returned false. Values must be representable as JSON.
    """

    client: JsonValue
    """The client that issued the operation. It is used only in reports."""
    op: str
    """The kind of operation: `"read"`, `"write"`, `"cas"` (compare-and-set) or `"append"`."""
    key: JsonValue
    """The key that the operation accesses. Each key is checked independently."""
    input: JsonValue = None
    """The value for a write, `[old, new]` for a cas, or the suffix or element for an append."""
    output: JsonValue = None
    """The value that a read returned, or a bool that is True if a cas succeeded.

    It is ignored for writes and appends.
    """
    start: float
    """The time of the request. Any unit works if all operations use the same clock."""
    end: float | None
    """The time of the response, or None if the outcome is unknown (after a timeout, for example).

    An operation with an unknown outcome may take effect at any time after its start, or never, and
    its `output` is ignored.
    """


class OperationProblem(NamedTuple):
    """A validation error in an operation: the invalid field, a message and a hint."""

    field: str
    message: str
    hint: str


def find_validation_error(operation: Operation) -> OperationProblem | None:
    """Return the first validation error of an operation, or None if it is valid."""
    if operation.op not in OPS:
        return OperationProblem(
            "op", f"unknown op {operation.op!r}", f"expected one of {', '.join(OPS)}"
        )
    for name in ("client", "key", "input", "output"):
        if is_nested_too_deeply(getattr(operation, name)):
            message = f"the value of {name!r} is nested too deeply"
            return OperationProblem(name, message, f"use at most {MAX_DEPTH} levels of nesting")
    if operation.op == "cas":
        return _validate_cas(operation) or _validate_timestamps(operation)
    return _validate_timestamps(operation)


def _validate_cas(operation: Operation) -> OperationProblem | None:
    argument = operation.input
    if not isinstance(argument, list | tuple) or len(argument) != 2:
        return OperationProblem(
            "input",
            "the input of a cas must be a pair of an old and a new value",
            'write "input": [old, new]',
        )
    if operation.end is not None and not isinstance(operation.output, bool):
        message = "the output of a completed cas must be true or false"
        return OperationProblem(
            "output",
            message,
            'use true if the cas succeeded, or "end": null if its outcome is unknown',
        )
    return None


def _validate_timestamps(operation: Operation) -> OperationProblem | None:
    start, end = operation.start, operation.end
    if not _is_valid_timestamp(start):
        return OperationProblem(
            "start",
            "the start is not a number",
            "use a numeric timestamp, in the same unit for all operations",
        )
    if end is None:
        return None
    if not _is_valid_timestamp(end):
        message = "the end is neither a number nor null"
        return OperationProblem(
            "end", message, "use a timestamp, or null if the outcome is unknown"
        )
    if end < start:
        message = f"the operation ends at {end}, before it starts at {start}"
        return OperationProblem("end", message, "use one clock for all clients")
    return None


def _is_valid_timestamp(value: object) -> bool:
    if isinstance(value, bool):
        return False
    return isinstance(value, int) or (isinstance(value, float) and math.isfinite(value))


def is_nested_too_deeply(value: JsonValue) -> bool:
    """Return True if a value is nested deeper than `MAX_DEPTH`."""
    if not isinstance(value, (dict, list, tuple)):
        return False
    level: list[JsonValue] = [value]
    for _ in range(MAX_DEPTH):
        inner: list[JsonValue] = []
        for item in level:
            if isinstance(item, dict):
                inner.extend(item.values())
            elif isinstance(item, list | tuple):
                inner.extend(item)
        if not inner:
            return False
        level = inner
    return True


def freeze(value: JsonValue) -> Frozen:
    """Convert a JSON value to a hashable form that preserves JSON equality."""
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


EMPTY_STRING: Frozen = ""
EMPTY_LIST: Frozen = ("list", ())
OTHER: Frozen = ("other",)
"""Placeholder for all values that no operation observes, which the search treats as equal."""


class Read(Value, frozen=True):
    """The register action for a read operation that returned `value`."""

    value: Frozen


class Write(Value, frozen=True):
    """The register action for a write operation that stores `value`."""

    value: Frozen


class Swap(Value, frozen=True):
    """The register action for a successful compare-and-set from `old` to `new`."""

    old: Frozen
    new: Frozen


class FailedSwap(Value, frozen=True):
    """The register action for a compare-and-set that failed because the value was not `old`."""

    old: Frozen


class Append(Value, frozen=True):
    """The register action that appends `piece` to a string or list value."""

    piece: Frozen


Action: TypeAlias = Read | Write | Swap | FailedSwap | Append


def can_change_value(action: Action) -> bool:
    """Return True if the action can modify the register's value."""
    match action:
        case Read() | FailedSwap():
            return False
        case Swap(old=old, new=new):
            return old != new
        case Write() | Append():
            return True


class KnownSuffix(Value, frozen=True):
    """A value with an unknown prefix, followed by the known pieces that were appended to it."""

    pieces: tuple[Frozen, ...] = ()


class ImpossibleResult(Value, frozen=True):
    """Sentinel result of an action that is not allowed for the current value."""


IMPOSSIBLE: Frozen = ImpossibleResult()


class Register(Value, frozen=True):
    """The sequential model that histories are checked against: one register per key.

    A register supports read, write, compare-and-set and append.
    """

    initial: JsonValue = None
    """The value of every key before its first write."""

    def action(self, operation: Operation, empty: Frozen) -> Action | None:
        """Convert a client operation to an action on the register.

        Args:
            operation: The operation to convert.
            empty: The value that None represents: the empty string or the frozen empty list in a
                history with appends, and otherwise None.

        Returns:
            The action, or None for a read with an unknown outcome, which has no effect.

        Raises:
            InvalidSpec: The operation's `op` is unknown, or one of its values is not JSON.
        """
        has_outcome = operation.end is not None
        match operation.op:
            case "read":
                return Read(freeze_or_empty(operation.output, empty)) if has_outcome else None
            case "write":
                return Write(freeze_or_empty(operation.input, empty))
            case "cas":
                old, new = (freeze_or_empty(item, empty) for item in operation.input)
                return Swap(old, new) if operation.output or not has_outcome else FailedSwap(old)
            case "append":
                return Append(freeze(operation.input))
        raise InvalidSpec(f"unknown op {operation.op!r}")

    def apply(self, action: Action, value: Frozen) -> Frozen:
        """Apply an action to a value of the register.

        Args:
            action: An action that `Register.action` returned.
            value: The register's current value, in hashable (frozen) form.

        Returns:
            The new value, or `IMPOSSIBLE` if the action is not allowed for the current value.
        """
        match action:
            case Read(value=observed):
                return observed if _may_equal_observed_value(value, observed) else IMPOSSIBLE
            case Write(value=new):
                return new
            case Swap(old=old, new=new):
                return new if _may_equal_observed_value(value, old) else IMPOSSIBLE
            case FailedSwap(old=old):
                # a `KnownSuffix` always passes: its prefix is unknown and may differ from `old`
                return value if value != old else IMPOSSIBLE
            case Append(piece=piece):
                if isinstance(value, KnownSuffix):
                    return KnownSuffix((*value.pieces, piece))
                return _append_to_value(value, piece)


def freeze_or_empty(value: JsonValue, empty: Frozen) -> Frozen:
    """Return the hashable form of a value, or `empty` if it is None (see `infer_empty_value`)."""
    return empty if value is None else freeze(value)


def infer_empty_value(operations: Sequence[Operation]) -> Frozen:
    """Infer the value of an unset key from the operations of a history.

    Return an empty string or an empty list if the history appends to strings or lists, and None if
    it has no appends.
    """
    pieces = [operation.input for operation in operations if operation.op == "append"]
    if not pieces:
        return None
    if not all(isinstance(piece, str) for piece in pieces):
        return EMPTY_LIST
    observed = (operation.output for operation in operations if operation.op == "read")
    return (
        EMPTY_LIST if any(isinstance(value, list | tuple) for value in observed) else EMPTY_STRING
    )


def _may_equal_observed_value(value: Frozen, observed_value: Frozen) -> bool:
    """Return True if `value`, which may be only partly known, can equal the observed value."""
    if not isinstance(value, KnownSuffix):
        return value == observed_value
    pieces = value.pieces
    if not pieces:
        return True
    if isinstance(observed_value, str):
        texts = [piece for piece in pieces if isinstance(piece, str)]
        return len(texts) == len(pieces) and observed_value.endswith("".join(texts))
    items = _get_list_items(observed_value)
    return items is not None and items[-len(pieces) :] == pieces


def is_prefix(value: Frozen, longer_value: Frozen) -> bool:
    """Return True if the string or list `value` is a prefix of `longer_value`."""
    if isinstance(value, KnownSuffix):
        return _contains_appended_values(longer_value, value.pieces)
    if isinstance(value, str):
        return isinstance(longer_value, str) and longer_value.startswith(value)
    items = _get_list_items(value)
    all_items = _get_list_items(longer_value)
    if items is None or all_items is None:
        return value == longer_value
    return all_items[: len(items)] == items


def _contains_appended_values(value: Frozen, pieces: tuple[Frozen, ...]) -> bool:
    if not pieces:
        return True
    if isinstance(value, str):
        texts = [piece for piece in pieces if isinstance(piece, str)]
        return len(texts) == len(pieces) and "".join(texts) in value
    items = _get_list_items(value)
    if items is None:
        return False
    offsets = range(len(items) - len(pieces) + 1)
    return any(items[offset : offset + len(pieces)] == pieces for offset in offsets)


def _append_to_value(value: Frozen, piece: Frozen) -> Frozen:
    if isinstance(value, str):
        return value + piece if isinstance(piece, str) else IMPOSSIBLE
    items = _get_list_items(value)
    return IMPOSSIBLE if items is None else ("list", (*items, piece))


def _get_list_items(value: Frozen) -> tuple[Frozen, ...] | None:
    if isinstance(value, tuple) and value[0] == "list":
        items: tuple[Frozen, ...] = value[1]
        return items
    return None
