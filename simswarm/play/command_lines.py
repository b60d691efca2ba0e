"""Group input lines into commands, as an interactive shell does."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.play.prompt import Prompt


def is_blank(line: str) -> bool:
    """Return True if a line is empty or only a comment."""
    text = line.strip()
    return not text or text.startswith("#")


def split_commands(lines: Iterable[str], prompt: Prompt) -> Iterator[str]:
    """Yield the commands in `lines`, without blank lines and comments between them.

    A command is one line, plus the lines that a backslash, quote, loop or here-document needs.
    Lines are read on demand, because each command may change how the prompt parses the next one.
    """
    command: list[str] = []
    for line in lines:
        if command or not is_blank(line):
            command.append(line.rstrip("\r\n"))
            text = "\n".join(command)
            if prompt.is_complete(text):
                command.clear()
                yield text
    if command:
        yield "\n".join(command)
