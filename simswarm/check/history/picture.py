"""Formats the operations that violate linearizability as a text timeline.

    key "x": no valid order for these 2 operations, from 3 to 9
      line 4  client 1  write 2 -> done    |------|
      line 7  client 2  read -> 1                    |---|
    overlapping operations, which cannot make the order valid:
      line 2  client 3  write 5 -> ?     --------------------

The bars show the order of starts and ends, not their duration.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from simswarm.check.history.checking import Verdict, Window
from simswarm.check.history.model import Operation
from simswarm.swarm.base.json_types import JsonValue

WIDTH = 40
"""Maximum width of the bars, in columns."""
MAX_OVERLAPPING = 8
"""Maximum number of overlapping operations listed below a window."""
MAX_VALUE_LENGTH = 32
"""Maximum length of a formatted value, in characters."""


def describe(operation: Operation) -> str:
    """Format an operation and its result, such as `cas 1 2 -> true` or `read -> ?`."""
    has_outcome = operation.end is not None
    match operation.op:
        case "read":
            return f"read -> {format_value(operation.output) if has_outcome else '?'}"
        case "cas":
            old, new = operation.input
            output = format_value(operation.output) if has_outcome else "?"
            return f"cas {format_value(old)} {format_value(new)} -> {output}"
        case _:
            output = "done" if has_outcome else "?"
            return f"{operation.op} {format_value(operation.input)} -> {output}"


def format_failure(verdict: Verdict, lines: Sequence[int]) -> str:
    """Return the text that shows a verdict's failing window, or "" if it has none.

    `lines` contains the line number of each operation in the input file.
    """
    window = verdict.window
    if window is None:
        return ""
    begin = min(operation.start for operation in window.operations)
    end = max(operation.end for operation in window.operations if operation.end is not None)
    count = len(window.operations)
    subject = "this operation" if count == 1 else f"these {count} operations"
    text = [f"key {format_value(window.key)}: no valid order for {subject}, from {begin} to {end}"]
    omitted = max(0, len(window.around) - MAX_OVERLAPPING)
    around = window.around[omitted:]
    numbers = (*window.numbers, *window.around_numbers[omitted:])
    rows = _format_operation_rows(
        (*window.operations, *around), [lines[number] for number in numbers]
    )
    text += rows[:count]
    if around:
        text.append("overlapping operations, which cannot make the order valid:")
        text += rows[count:]
    if omitted:
        text.append(f"  and {omitted} more that started earlier")
    text += _format_search_notes(verdict, window)
    return "\n".join(text)


def _format_search_notes(verdict: Verdict, window: Window) -> list[str]:
    if window.from_beginning:
        remarks = ["Checked starting from the initial value."]
    else:
        remarks = ["Checked starting from every value that earlier operations could have left."]
    if not window.shortest:
        remarks.append("The search reached its limit, so a shorter window may exist.")
    if verdict.undecided:
        keys = ", ".join(format_value(key) for key in verdict.undecided)
        remarks.append(f"The search reached its step limit without a result for key {keys}.")
    return remarks


def _format_operation_rows(operations: Sequence[Operation], lines: Sequence[int]) -> list[str]:
    cells = [
        (f"line {line}", f"client {format_value(operation.client)}", describe(operation))
        for line, operation in zip(lines, operations, strict=True)
    ]
    widths = [max(len(row[column]) for row in cells) for column in range(3)]
    return [
        "  " + "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)) + bar
        for row, bar in zip(cells, _draw_timeline_bars(operations), strict=True)
    ]


def _draw_timeline_bars(operations: Sequence[Operation]) -> list[str]:
    """Draw one bar per operation, with a column per distinct time, scaled to fit `WIDTH`."""
    moments = sorted(
        {operation.start for operation in operations}
        | {operation.end for operation in operations if operation.end is not None}
    )
    scale = min(4.0, WIDTH / max(1, len(moments)))
    column = {moment: int(place * scale) for place, moment in enumerate(moments)}
    right = max(column.values()) + 3
    bars: list[str] = []
    for operation in operations:
        begin = column[operation.start]
        if operation.end is None:
            bar = "|" + "-" * (right - begin)
        else:
            length = column[operation.end] - begin
            bar = "|" if length == 0 else "|" + "-" * (length - 1) + "|"
        bars.append(f"  {' ' * begin}{bar}")
    return bars


def format_value(value: JsonValue) -> str:
    """Format a value as JSON, eliding the middle if it is too long."""
    text = json.dumps(value, ensure_ascii=False)
    # JSON allows half a surrogate pair, but terminals can't show it
    text = text.encode("utf-8", "backslashreplace").decode()
    if len(text) <= MAX_VALUE_LENGTH:
        return text
    half = MAX_VALUE_LENGTH // 2 - 2
    return f"{text[:half]} ... {text[-half:]}"
