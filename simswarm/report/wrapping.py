"""Wraps the lines of a text report to the width of a terminal."""

from __future__ import annotations

import re
import textwrap

_LABEL = re.compile(r" *\S.*? {2,}")
"""A column of a line, such as `  PASS  `, with the gap that follows it."""


def wrap_line(line: str, width: int) -> list[str]:
    """Wrap a report line to `width`, within the column that follows its labels, such as `PASS`.

    A word longer than `width`, such as a path, stays intact so that it can be copied.
    """
    if len(line) <= width:
        return [line]
    label = _LABEL.match(line)
    # After a wider first column, too little space would remain for the text.
    if label is not None and label.end() <= width // 3:
        name = _LABEL.match(line, label.end())
        indent = name.end() if name is not None and name.end() <= width // 2 else label.end()
    else:
        indent = min(len(line) - len(line.lstrip()) + 2, width // 2)
    # Padding that aligns a later column has no purpose once the line is broken.
    unpadded = line[:indent] + re.sub(r" {3,}", "  ", line[indent:])
    return textwrap.wrap(
        unpadded,
        width,
        subsequent_indent=" " * indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
