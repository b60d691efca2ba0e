"""Reads histories of client operations, the input of the linearizability checker, from NDJSON.

Each line is one operation. Its first mistake is reported with line, column and a hint.

    {"client": 1, "op": "write", "key": "x", "input": 3, "output": null, "start": 0.1, "end": 0.4}

Unknown fields are refused: a misspelt `output` would count as null and could change the verdict.

Not here: the rules for operations (`model.mistake`), opening files (`__main__`).
"""

from __future__ import annotations

import difflib
import json
import re
from collections.abc import Iterable
from typing import Any, NoReturn

from simswarm.check.history.model import Mistake, Operation, mistake
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value

REQUIRED = ("client", "op", "key", "start", "end")
FIELDS = ("client", "op", "key", "input", "output", "start", "end")
SHOWN = 20
"""Maximum number of mistakes listed per file."""
EXAMPLE = '{"client": 1, "op": "read", "key": "x", "output": 3, "start": 0.1, "end": 0.4}'


class BadHistory(InvalidSpec):
    """A file is not a valid history; the message lists the mistakes."""


class _BadLine(Exception):
    def __init__(self, column: int, wrong: Mistake) -> None:
        super().__init__(wrong.message)
        self.column = column
        self.wrong = wrong


class Line(Value, frozen=True):
    """An operation and its line number."""

    number: int
    operation: Operation


def read(lines: Iterable[bytes], name: str) -> list[Line]:
    """Return the operations of a file; blank lines are skipped.

    Raises:
        BadHistory: with the first mistake of each line, for up to `SHOWN` lines.
    """
    operations: list[Line] = []
    errors: list[str] = []
    for number, raw in enumerate(lines, 1):
        try:
            operation = _parse_operation(raw, first=number == 1)
        except _BadLine as bad:
            place = f"{name}:{number}:{bad.column}"
            errors.append(f"{place}: error: {bad.wrong.message}\n      hint: {bad.wrong.hint}")
            continue
        if operation is not None:
            operations.append(Line(number, operation))
    if errors:
        more = len(errors) - SHOWN
        errors[SHOWN:] = [f"{name}: and {more} more"] if more > 0 else []
        raise BadHistory("\n".join(errors))
    return operations


def _parse_operation(raw: bytes, *, first: bool) -> Operation | None:
    try:
        text = raw.decode("utf-8-sig" if first else "utf-8").strip("\r\n")
    except UnicodeDecodeError as error:
        raise _BadLine(error.start + 1, Mistake("", "not UTF-8", "save it as UTF-8")) from None
    if not text.strip():
        return None
    fields = _fields(text)
    for name in fields:
        if name not in FIELDS:
            close = difflib.get_close_matches(name, FIELDS, n=1)
            hint = f"did you mean {close[0]!r}?" if close else f"one of {', '.join(FIELDS)}"
            raise _error_at_field(text, Mistake(name, f"unknown field {name!r}", hint))
    for name in REQUIRED:
        if name not in fields:
            hint = "null if the outcome is unknown" if name == "end" else f"like {EXAMPLE}"
            raise _BadLine(1, Mistake(name, f"no {name!r}", hint))
    operation = Operation(**fields)
    wrong = mistake(operation)
    if wrong is not None:
        raise _error_at_field(text, wrong)
    return operation


def _fields(text: str) -> dict[str, Any]:
    try:
        value = json.loads(text, object_pairs_hook=_unique_fields, parse_constant=_reject_constant)
    except json.JSONDecodeError as error:
        message = f"not JSON: {error.msg}"
        raise _BadLine(
            error.colno, Mistake("", message, f"one operation a line: {EXAMPLE}")
        ) from None
    except (RecursionError, ValueError) as error:
        reason = "nested too deeply" if isinstance(error, RecursionError) else str(error)
        raise _BadLine(1, Mistake("", reason, f"one operation a line: {EXAMPLE}")) from None
    if not isinstance(value, dict):
        raise _BadLine(1, Mistake("", "not an object", f"one operation a line: {EXAMPLE}"))
    return value


def _unique_fields(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        names = [name for name, _ in pairs]
        twice = next(name for name in names if names.count(name) > 1)
        raise ValueError(f"field {twice!r} twice")
    return fields


def _reject_constant(word: str) -> NoReturn:
    raise ValueError(f"{word} is not JSON")


def _error_at_field(text: str, wrong: Mistake) -> _BadLine:
    """Return an error at the column of the mistake's field, or at column 1 if it isn't found."""
    found = re.search(re.escape(json.dumps(wrong.field)) + r"\s*:", text)
    return _BadLine(found.start() + 1 if found else 1, wrong)
