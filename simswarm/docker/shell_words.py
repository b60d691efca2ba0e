"""Split a command into words as docker's client does.

Unlike a shell, it drops the backslash before any character between double quotes.

Source: google/shlex.
"""

from __future__ import annotations

import re

from simswarm.docker.flags import BadValue

_SPACE = " \t\r\n"
_BETWEEN = re.compile(r"[ \t\r\n]+|#[^\n]*")
_PIECE = re.compile(
    r"""'(?P<single>[^']*)'|"(?P<double>(?:\\.|[^"\\])*)"|\\(?P<escaped>.)"""
    r"""|(?P<plain>[^ \t\r\n'"\\]+)""",
    re.DOTALL,
)


def split_shell_words(text: str) -> tuple[str, ...]:
    """Split a string at whitespace outside quotes. A word that begins with `#` starts a comment.

    Raises:
        BadValue: a quote isn't closed, or nothing follows the last backslash.
    """
    words: list[str] = []
    at = 0
    while at < len(text):
        if (gap := _BETWEEN.match(text, at)) is not None:
            at = gap.end()
            continue
        word = ""
        while at < len(text) and text[at] not in _SPACE:
            piece = _PIECE.match(text, at)
            if piece is None:
                trailing_backslashes = len(text) - len(text.rstrip("\\"))
                is_escape = trailing_backslashes % 2 == 1 and text[at] != "'"
                ending = "after escape character" if is_escape else "when expecting closing quote"
                raise BadValue(f"EOF found {ending}")
            if piece["double"] is not None:
                word += re.sub(r"\\(.)", r"\1", piece["double"], flags=re.DOTALL)
            else:
                word += piece[piece.lastgroup or 0]
            at = piece.end()
        words.append(word)
    return tuple(words)
