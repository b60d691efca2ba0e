"""Formats suggested commands for the user's shell, and paths for use on any operating system.

Simulated and remote shells are POSIX shells on every system, so their commands use `shlex` instead.
"""

from __future__ import annotations

import os
import re
import shlex
from pathlib import PurePath

_IS_WINDOWS = os.name == "nt"
_PLAIN_ON_WINDOWS = r"[\w+=:./\\-]"
_POWERSHELL_SPECIALS = "$`“”„"
"""The characters that PowerShell interprets between double quotes, although cmd doesn't."""
_QUOTED_FOR_WINDOWS = rf'(?:{_PLAIN_ON_WINDOWS}| |"[^"%!{_POWERSHELL_SPECIALS}]*(?<!\\)")+'
_QUOTED_FOR_POSIX = r"""(?:[\w@%+=:,./ -]|'[^']*'|"'"|\$'(?:[^'\\]|\\.)*')+"""


def format_path(path: str | os.PathLike[str]) -> str:
    """Return a path with forward slashes, which every operating system accepts."""
    text = os.fspath(path)
    return text.replace("\\", "/") if _IS_WINDOWS else text


def quote(word: str | PurePath) -> str:
    """Quote one argument for the user's shell, with control characters as escape sequences."""
    text = word if isinstance(word, str) else format_path(word)
    return _quote_for_windows(text) if _IS_WINDOWS else _quote_for_posix(text)


def format_command(*words: str | PurePath) -> str:
    """Return the command line for a program and its arguments."""
    line = " ".join(map(quote, words))
    # Without its call operator, PowerShell takes a quoted program for a string.
    return f"& {line}" if _IS_WINDOWS and line.startswith('"') else line


def is_safely_quoted(line: str) -> bool:
    """Return True if the user's shell reads a line as one command, and expands nothing in it."""
    pattern = _QUOTED_FOR_WINDOWS if _IS_WINDOWS else _QUOTED_FOR_POSIX
    return line.isprintable() and re.fullmatch(pattern, line) is not None


def _quote_for_posix(word: str) -> str:
    if word.isprintable():
        return shlex.quote(word)
    plain = word.replace("\\", r"\\").replace("'", r"\'")
    escaped = _escape_unprintable(plain, r"\U{:08x}")
    return f"$'{escaped}'"


def _quote_for_windows(word: str) -> str:
    """Quote a word for both cmd and PowerShell, or for PowerShell where no form suits both."""
    if re.fullmatch(f"{_PLAIN_ON_WINDOWS}+", word):
        return word
    # The program's C runtime reads backslashes before a quote as escape characters.
    word = re.sub(r'(\\+)(?="|\Z)', r"\1\1", word)
    # Single quotes would need no escapes, but cmd would execute an `&` or `>` between them.
    word = re.sub(f"[{_POWERSHELL_SPECIALS}]", r"`\g<0>", word).replace('"', '""')
    escaped = _escape_unprintable(word, "`u{{{:x}}}")
    return f'"{escaped}"'


def _escape_unprintable(word: str, template: str) -> str:
    return "".join(
        character if character.isprintable() else template.format(ord(character))
        for character in word
    )
