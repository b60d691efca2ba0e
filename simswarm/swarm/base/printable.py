"""Escape control characters in untrusted text before it is printed.

Titles, names, messages and file names may contain control characters, which can clear a terminal,
rename its window or reverse the text. All code that prints such text calls `printable` first.
"""

from __future__ import annotations

import re

_CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]")
"""C0 without tab and newline, DEL, C1, and the marks that change the direction of text."""


def printable(text: str) -> str:
    r"""Escape control characters as `\u001b`, which means the same character in JSON."""
    return _CONTROL.sub(lambda found: f"\\u{ord(found[0]):04x}", text)
