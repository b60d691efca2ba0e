"""Text reports fit the terminal, and break only between words."""

from __future__ import annotations

import os
import re
import sys
import termios

import pytest

from simswarm.cli.app import run
from simswarm.cli.state import get_report_width, state
from simswarm.report.wrapping import wrap_line


def test_continuation_lines_are_indented_past_the_label():
    assert wrap_line("  FAIL  the start-first update of a/very/long/path/to/a/stack.yml", 24) == [
        "  FAIL  the start-first",
        "        update of",
        "        a/very/long/path/to/a/stack.yml",
    ]


def test_a_line_keeps_the_padding_of_its_name_and_wraps_within_its_last_column():
    line = "  PASS  short     one two three four five six seven"
    assert wrap_line(line, 40) == [line[:36], "                  five six seven"]
    assert wrap_line(line, 30)[0] == "  PASS  short  one two three", "too narrow for columns"


def test_the_width_is_that_of_the_terminal_and_unlimited_in_a_pipe(monkeypatch):
    state.reset()
    controller, device = os.openpty()
    with open(controller), open(device, "w") as terminal:
        termios.tcsetwinsize(terminal, (24, 72))
        monkeypatch.setattr(sys, "stdout", terminal)
        assert get_report_width() == 72
    reader, writer = os.pipe()
    with open(reader), open(writer, "w") as pipe:
        monkeypatch.setattr(sys, "stdout", pipe)
        assert get_report_width() is None


@pytest.mark.parametrize(
    "command", ["demo", pytest.param("audit stack.yml -j 1", marks=pytest.mark.slow)]
)
def test_only_commands_and_source_lines_exceed_the_width(command, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "80")
    (tmp_path / "stack.yml").write_text(
        "services: {db: {image: 'postgres:16', volumes: ['/srv:/var/lib/postgresql/data']}}"
    )
    run(command.split())
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) > 20
    too_long = [line for line in lines if len(line) > 80]
    assert [line for line in too_long if not re.search(r"  (simswarm|docker) |\d \| ", line)] == []
