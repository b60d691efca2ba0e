"""Parses env files as a shell reads them: `export`, quotes, backslashes, comments and `$NAME`.

The references in a value are expanded in `loading/variables.py`. A service's own `env_file` is
literal, as in Docker; see `docker/values.py`.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from simswarm.swarm.base.values import Value

_QUOTED = r""" '[^']*' | "(?:[^"\\]|\\.)*" """
_LINE = re.compile(
    rf"""[ \t]*(?:export[ \t]+)?(?P<name>[A-Za-z_][\w.-]*)[ \t]*=(?:[ \t]++(?!\#))?
    (?P<value>(?:{_QUOTED})?(?:'[^'\n]*'|"(?:[^"\\\n]|\\.)*+"|\\.|\S|[ \t]++(?=[^\s\#]))*+)
    [^\S\n]*(?:\#[^\n]*)?(?:\n|$)""",
    re.VERBOSE | re.DOTALL,
)
_BLANK = re.compile(r"[^\S\n]*(?:#[^\n]*)?(?:\n|$)")
_REFERENCE = r"\$(?:(?P<name>[A-Za-z_]\w*)|\{[A-Za-z_]\w*(?::?[-?][^}$]*)?\}|(?P<other>[{(]?)\$?)"
_UNQUOTED_PART = re.compile(rf"{_QUOTED} | \\. | {_REFERENCE}", re.VERBOSE | re.DOTALL)
_QUOTED_PART = re.compile(rf"""\\[$`"\\\n]|{_REFERENCE}""")


class EnvFileSyntaxError(ValueError):
    """A syntax error in a line of an env file."""


class Assignment(NamedTuple):
    """A line of an env file."""

    name: str
    template: str
    """The value in the syntax of stack files: `${NAME}` is a reference, and `$$` a dollar sign."""


class FileValue(Value, frozen=True):
    """Stands for a variable of `--env-file`, whose value may refer to a scenario's variables."""

    lines: tuple[Assignment, ...]
    """The lines of all the files."""


def parse_env_file(text: str) -> list[Assignment]:
    """Return the assignments of an env file, in order.

    Raises:
        EnvFileSyntaxError: A line is not an assignment, a comment or blank, or needs a real shell.
    """
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    assignments = []
    position = 0
    while position < len(text):
        blank = _BLANK.match(text, position)
        try:
            if (line := blank or _LINE.match(text, position)) is None:
                raise EnvFileSyntaxError("is not NAME=value")
            if blank is None:
                template = _UNQUOTED_PART.sub(_convert_part, line["value"])
                assignments.append(Assignment(line["name"], template))
        except EnvFileSyntaxError as error:
            number = text.count("\n", 0, position) + 1
            raise EnvFileSyntaxError(f"line {number} {error}") from None
        position = line.end()
    return assignments


def _convert_part(part: re.Match[str]) -> str:
    """Convert a quoted string, an escaped character or a reference to the syntax of stack files."""
    text = part[0]
    match text[0]:
        case "'":
            return text[1:-1].replace("$", "$$")
        case '"':
            return _QUOTED_PART.sub(_convert_part, text[1:-1])
        case "\\":
            return text[1].replace("$", "$$").replace("\n", "")
    if part["other"]:
        raise EnvFileSyntaxError(
            "needs a real shell: only $NAME, ${NAME} and ${NAME:-text} are expanded; "
            "write the value, in single quotes if it contains a $"
        )
    if part["name"]:
        return f"${{{part['name']}}}"  # Without braces, Docker takes `$A-b` for a default.
    return text if part["other"] is None else "$$"
