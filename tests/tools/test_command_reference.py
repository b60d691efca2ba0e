"""The command reference is up to date, and quotes the real help of every command."""

from __future__ import annotations

import os
import re

import pytest

from simswarm.cli.app import COMMANDS, run
from tools.command_reference import PAGE, format_page

SECTION = re.compile(r"^#+ simswarm ([^\n]+)\n\n```text\n(.*?)^```", re.MULTILINE | re.DOTALL)


def test_the_command_reference_is_up_to_date():
    assert PAGE.read_text() == format_page(), "run python -m tools.command_reference"


@pytest.mark.slow
def test_every_command_and_subcommand_is_quoted_as_it_prints_its_help(capsys, monkeypatch):
    monkeypatch.setattr("shutil.get_terminal_size", lambda *_: os.terminal_size((80, 24)))
    sections = dict(SECTION.findall(format_page()))
    assert {*COMMANDS, "live run", "lab grade"} <= set(sections)
    for command, quoted in sections.items():
        assert run([*command.split(), "--help"]) == 0
        assert capsys.readouterr().out == quoted, command
