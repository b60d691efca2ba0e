"""Plays an owner who follows the audit's screen: `audit --fix`, `init` with the fixes, and `run`.

The owner types real commands and edits no file. A run may fail only for what that screen has
announced: an outage that remains, a decision, or a change by hand.
"""

from __future__ import annotations

import io
import json
import os
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

import yaml

from simswarm.cli import app, exits
from simswarm.cli.state import state
from tests.advice.stacks import Stack

SEEDS = (1, 2, 3)
TRANSCRIPT = Path("transcript.txt")


class Journey(NamedTuple):
    """The result of following the audit for one stack."""

    announced: set[str]
    """The failures that the screen has announced."""
    surprises: set[str]
    """The failures that it hasn't, and the runs without a verdict."""


class _Output(NamedTuple):
    code: int
    text: str


def follow_audit(stack: Stack, directory: Path, seeds: Sequence[int] = SEEDS) -> Journey:
    """Take the journey in a directory, which keeps the files and a transcript of all commands."""
    journey = Journey(set(), set())
    with chdir(directory):
        Path("stack.yml").write_text(yaml.safe_dump(stack.compose, sort_keys=False))  # type: ignore[no-untyped-call]
        for name, text in stack.other_files.items():
            Path(name).write_text(text)
        screen = _type_command("simswarm audit stack.yml --fix fixes.yml").text
        output = _type_command("simswarm init stack.yml,fixes.yml")
        assert output.code == exits.OK, output.text
        for seed in seeds:
            output = _type_command(f"simswarm run scenario.yaml --seed {seed} --format json")
            if output.code not in (exits.OK, exits.FAILED):
                journey.surprises.add(f"exit code {output.code} with seed {seed}")
                continue
            for failure, is_announced in judge_failures(json.loads(output.text), screen):
                (journey.announced if is_announced else journey.surprises).add(failure)
    return journey


def judge_failures(result: Mapping[str, Any], screen: str) -> Iterator[tuple[str, bool]]:
    """Yield each failure of a run, and whether the audit's screen has announced it."""
    items = re.findall(r"^ - (?!after a broken).*(?:\n   \S.*)*", screen, re.MULTILINE)
    outlook = _find_names(re.sub(r"\(and\s+so[^)]*\)", "", " ".join(items)))
    manual_data = " ".join(re.findall(r"\[data-left-behind\]: (.*)\n +by hand", screen))
    for turn in result.get("turns", ()):
        for name, loss in (turn["flows"] | turn["services"]).items():
            if loss["verdict"] == "fail":
                cause = loss["cause"] or {"service": name, "text": f"{name} is down"}
                yield f"{name}: {cause['text']}", cause["service"] in outlook
    for expectation in result["expectations"]:
        if expectation["verdict"] != "pass" and expectation["kind"] != "availability":
            is_data = expectation["kind"] == "data_kept"
            subject = expectation["name"].split()[0]
            yield expectation["name"], is_data and subject in _find_names(manual_data)


def _find_names(text: str) -> set[str]:
    return set(re.findall(r"[\w-]+", text))


def _type_command(command: str) -> _Output:
    """Run a command in this process, with one job and without wrapping its output."""
    stream = io.StringIO()
    state.reset()
    with (
        redirect_stdout(stream),
        redirect_stderr(io.StringIO()),
        patch.dict(os.environ, COLUMNS=""),
        patch("simswarm.parallel.executor.count_available_cores", return_value=1),
    ):
        code = app.run(shlex.split(command)[1:])
    with TRANSCRIPT.open("a", encoding="utf-8") as transcript:
        transcript.write(f"$ {command}\n{stream.getvalue()}\n")
    return _Output(code, stream.getvalue())
