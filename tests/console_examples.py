"""Runs the commands in the `console` blocks of a page, and compares their output with the page."""

from __future__ import annotations

import difflib
import io
import os
import re
import shlex
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from simswarm.cli.app import run
from tests.quotes import explain_refusal, is_quote_of, rewrite_quote

UPDATE_VARIABLE = "SIMSWARM_UPDATE"
"""The environment variable that `make update` sets to 1."""
CONSOLE_BLOCK = re.compile(r"^```console\n(.*?)^```", re.MULTILINE | re.DOTALL)
EXAMPLE = re.compile(r"^\$ (?P<command>.*)\n(?P<output>(?:(?!\$ ).*\n)*)", re.MULTILINE)
FAILURE = re.compile(
    r"FAIL|^\d+ failed| error\[[a-z]|\), \d+ runs? failed\b|lesson is incomplete", re.MULTILINE
)
"""Output that implies exit code 1."""


class Example(NamedTuple):
    """A command and its quoted output, in which `…` stands for omitted text or lines."""

    command: str
    output: str
    page: Path
    position: int
    """The number of earlier examples on the page, which may have the same command."""

    @property
    def needs_docker(self) -> bool:
        return self.command.startswith("simswarm live ")


def find_examples(page: Path) -> list[Example]:
    return [
        Example(match["command"], match["output"], page, position)
        for position, match in enumerate(_match_examples(page.read_text("utf-8")))
    ]


def _match_examples(text: str) -> list[re.Match[str]]:
    blocks = CONSOLE_BLOCK.finditer(text)
    return [match for block in blocks for match in EXAMPLE.finditer(text, *block.span(1))]


def expand_wildcard(word: str) -> list[str]:
    """Return the files that a word with `*` matches, or else the word itself, as a shell does."""
    files = sorted(map(str, Path().glob(word))) if "*" in word else []
    return files or [word]


def run_shell_script(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Run `sh`, with this environment's `simswarm` on its PATH."""
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    environment = os.environ | {"PATH": path}
    return subprocess.run(
        ["sh", *arguments], env=environment, capture_output=True, text=True, check=False
    )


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
    elif program == "sh":
        process = run_shell_script(*arguments)
        code, output = process.returncode, process.stdout
    else:
        module = [] if program == "python" else ["-m", program]
        command = [sys.executable, *module, *arguments]
        process = subprocess.run(command, capture_output=True, text=True, check=False)
        code, output = process.returncode, process.stdout
    expected_code = 1 if FAILURE.search(example.output) else 0
    assert code == expected_code, f"`{example.command}` exited with {code}:\n{output}"
    check_output(example, output)
    return output


def check_output(example: Example, output: str) -> None:
    """Assert that an example quotes this output. During `make update`, correct its page instead."""
    if is_quote_of(example.output, output):
        return
    quote = rewrite_quote(example.output, output)
    assert is_quote_of(quote, output), output
    diff = "\n".join(difflib.ndiff(example.output.splitlines(), quote.splitlines()))
    details = f"{example.page}\n$ {example.command}\n{diff}"
    refusal = explain_refusal(example.output, quote)
    assert refusal is None, f"{refusal}; correct by hand: {details}\n\nFull output:\n{output}"
    assert os.environ.get(UPDATE_VARIABLE) == "1", f"run `make update` to correct {details}"
    text = example.page.read_text("utf-8")
    start, end = _match_examples(text)[example.position].span("output")
    example.page.write_text(text[:start] + quote + text[end:], "utf-8", newline="\n")
