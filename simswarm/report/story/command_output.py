"""Selects the output of `docker:` events that the story shows below each command."""

from __future__ import annotations

import re
from collections import Counter

from simswarm.docker.units import truncate_with_ellipsis
from simswarm.swarm.base.words import plural

MAX_LINES = 40
"""The number of lines that are shown of one output."""
MAX_TOTAL_LINES = 120
"""The number of lines after which no further output of a repeated command is shown."""
MAX_WIDTH = 400
"""The number of characters that are shown of one line."""
_JOIN_INSTRUCTIONS = re.compile(
    r"\nTo add a worker to this swarm, .*?follow the instructions\.\n", re.DOTALL
)
"""The part of the output of `swarm init` that is addressed to a person at a prompt."""


class OutputLimiter:
    """Shortens the output of commands that is long or repeated."""

    def __init__(self) -> None:
        self._latest: dict[str, str] = {}
        """Command → its latest output."""
        self._shown: Counter[str] = Counter()
        """Command → the number of lines shown so far."""

    def select_lines(self, command: str, output: str) -> list[str]:
        """Return the lines to show for one execution of a command."""
        # Many commands, such as `node update`, only echo their arguments.
        if set(output.split()) <= set(command.split()) or self._shown[command] >= MAX_TOTAL_LINES:
            return []
        lines = _JOIN_INSTRUCTIONS.sub("", output).rstrip().split("\n")
        if len(lines) > 1 and output == self._latest.get(command):
            lines = ["(the same output as before)"]
        elif len(lines) > MAX_LINES:
            lines[MAX_LINES:] = [f"({plural(len(lines) - MAX_LINES, 'more line')})"]
        self._latest[command] = output
        self._shown[command] += len(lines)
        if self._shown[command] >= MAX_TOTAL_LINES:
            lines.append("(further output of this command is not shown)")
        return [truncate_with_ellipsis(line.expandtabs().rstrip(), MAX_WIDTH) for line in lines]
