"""Runs the commands in the `console` blocks of a page, and compares their output with the page."""

from __future__ import annotations

import io
import re
import shlex
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from simswarm.cli.app import run

CONSOLE_BLOCK = re.compile(r"^```console\n(.*?)^```", re.MULTILINE | re.DOTALL)
FAILURE = re.compile(
    r"FAIL|^\d+ failed| error\[[a-z]| no in \d+:|lesson is incomplete", re.MULTILINE
)
"""Output that implies exit code 1."""


class Example(NamedTuple):
    """A command and its quoted output, in which `…` stands for omitted text or lines."""

    command: str
    output: str

    @property
    def needs_docker(self) -> bool:
        return self.command.startswith("simswarm live ")


def find_examples(page: str) -> list[Example]:
    return [
        Example(*text.split("\n", 1))
        for block in CONSOLE_BLOCK.findall(page)
        for text in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]
    ]


def expand_wildcard(word: str) -> list[str]:
    """Return the files that a word with `*` matches, or else the word itself, as a shell does."""
    files = sorted(map(str, Path().glob(word))) if "*" in word else []
    return files or [word]


def check_example(example: Example) -> str:
    """Run a command here, assert its output and exit code, and return the output."""
    command_line, _, input_file = example.command.partition(" < ")
    program, *words = shlex.split(command_line)
    arguments = [argument for word in words for argument in expand_wildcard(word)]
    if program == "simswarm":
        terminal = io.StringIO()
        stdin = io.StringIO(Path(input_file).read_text() if input_file else "")
        with redirect_stdout(terminal), redirect_stderr(terminal), patch("sys.stdin", stdin):
            code = run(arguments)
        output = terminal.getvalue()
    else:
        module = [] if program == "python" else ["-m", program]
        command = [sys.executable, *module, *arguments]
        process = subprocess.run(command, capture_output=True, text=True, check=False)
        code, output = process.returncode, process.stdout
    check_output(example, output)
    assert code == (1 if FAILURE.search(example.output) else 0), example.command
    return output


def check_output(example: Example, output: str) -> None:
    """Assert that an example quotes this output."""
    pattern = "".join(
        r"(?:.*\n)*" if line == "…" else re.escape(line).replace("…", ".*") + r"\n"
        for line in example.output.splitlines()
    )
    assert re.fullmatch(pattern, output), output
