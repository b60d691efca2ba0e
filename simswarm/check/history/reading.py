"""Reads histories of client operations, the input of the linearizability checker, from NDJSON.

Each line is one operation. Its first error is reported with line, column and a hint.

    {"client": 1, "op": "write", "key": "x", "input": 3, "output": null, "start": 0.1, "end": 0.4}

Unknown fields are refused: a misspelt `output` would count as null and could change the verdict.

Operations are validated by `model.find_validation_error`, and files are opened in `__main__.py`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from typing import Any, NoReturn

from simswarm.check.history.model import Operation, OperationProblem, find_validation_error
from simswarm.files.problems import did_you_mean
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value

REQUIRED = ("client", "op", "key", "start", "end")
FIELDS = ("client", "op", "key", "input", "output", "start", "end")
MAX_ERRORS = 20
"""Maximum number of errors listed per file."""
EXAMPLE = '{"client": 1, "op": "read", "key": "x", "output": 3, "start": 0.1, "end": 0.4}'
FORMAT_HINT = f"write one JSON object per line, such as {EXAMPLE}"


class BadHistory(InvalidSpec):
    """Raised for a file that is not a valid history. The message lists the errors."""


class _BadLine(Exception):
    def __init__(self, column: int, problem: OperationProblem) -> None:
        super().__init__(problem.message)
        self.column = column
        self.problem = problem


class Line(Value, frozen=True):
    """A client operation parsed from a history file, with its line number."""

    number: int
    operation: Operation


def read(lines: Iterable[str], name: str) -> list[Line]:
    """Parse the lines of an NDJSON history file into operations, skipping blank lines.

    Bytes that couldn't be decoded are expected as surrogates.

    Raises:
        BadHistory: Some lines are invalid. The message lists up to `MAX_ERRORS` of them.
    """
    operations: list[Line] = []
    errors: list[str] = []
    for number, text in enumerate(lines, 1):
        try:
            operation = _parse_operation(text.strip("\r\n"))
        except _BadLine as error:
            place = f"{name}:{number}:{error.column}"
            errors.append(
                f"{place}: error: {error.problem.message}\n      hint: {error.problem.hint}"
            )
            if len(errors) > MAX_ERRORS:  # It is probably another kind of file, and may be huge.
                errors[-1] = f"{name}: and more"
                break
            continue
        if operation is not None:
            operations.append(Line(number, operation))
    if errors:
        raise BadHistory("\n".join(errors))
    return operations


def _parse_operation(text: str) -> Operation | None:
    if invalid := re.search("[\udc80-\udcff]", text):
        hint = "save the file with UTF-8 encoding"
        raise _BadLine(invalid.start() + 1, OperationProblem("", "not UTF-8", hint))
    if not text.strip():
        return None
    fields = _parse_fields(text)
    for name in fields:
        if name not in FIELDS:
            hint = did_you_mean(name, FIELDS) or f"expected one of {', '.join(FIELDS)}"
            raise _build_field_error(text, OperationProblem(name, f"unknown field {name!r}", hint))
    for name in REQUIRED:
        if name not in fields:
            hint = "use null if the outcome is unknown" if name == "end" else f"example: {EXAMPLE}"
            raise _BadLine(1, OperationProblem(name, f"missing field {name!r}", hint))
    operation = Operation(**fields)
    problem = find_validation_error(operation)
    if problem is not None:
        raise _build_field_error(text, problem)
    return operation


def _parse_fields(text: str) -> dict[str, Any]:
    try:
        value = json.loads(
            text,
            object_pairs_hook=_reject_duplicate_fields,
            parse_constant=_reject_non_json_constant,
        )
    except json.JSONDecodeError as error:
        message = f"not JSON: {error.msg}"
        raise _BadLine(error.colno, OperationProblem("", message, FORMAT_HINT)) from None
    except (RecursionError, ValueError) as error:
        reason = "nested too deeply" if isinstance(error, RecursionError) else str(error)
        raise _BadLine(1, OperationProblem("", reason, FORMAT_HINT)) from None
    if not isinstance(value, dict):
        raise _BadLine(1, OperationProblem("", "expected a JSON object", FORMAT_HINT))
    return value


def _reject_duplicate_fields(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        names = [name for name, _ in pairs]
        duplicate = next(name for name in names if names.count(name) > 1)
        raise ValueError(f"duplicate field {duplicate!r}")
    return fields


def _reject_non_json_constant(word: str) -> NoReturn:
    raise ValueError(f"{word} is not JSON")


def _build_field_error(text: str, problem: OperationProblem) -> _BadLine:
    """Return an error at the column of the invalid field, or at column 1 if it isn't found."""
    match = re.search(re.escape(json.dumps(problem.field)) + r"\s*:", text)
    return _BadLine(match.start() + 1 if match else 1, problem)
