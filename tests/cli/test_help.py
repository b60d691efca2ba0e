"""Every command's help has a valid example, and describes every option."""

import re
import shlex

import pytest

from simswarm.cli.app import run
from tests.cli.commands import ALL_COMMANDS, ROOT_COMMAND


def read_help(name, capsys):
    assert run([*name.split(), "--help"]) == 0
    return capsys.readouterr().out


@pytest.mark.parametrize("name", ALL_COMMANDS)
@pytest.mark.slow
def test_the_example_names_the_command_and_uses_only_existing_options(name, capsys):
    section = re.search(r"^  Example:\n((?:    .*\n)+)", read_help(name, capsys), re.MULTILINE)
    assert section is not None
    for line in section[1].splitlines():
        assert len(line) <= 80
        call = re.search(r"simswarm ([^)]*)", line)
        assert call is not None, line
        words = shlex.split(call[1])
        assert words[: len(name.split())] == name.split()
        command = ALL_COMMANDS.get(" ".join(words[:2])) or ALL_COMMANDS[words[0]]
        options = {
            option
            for parameter in (*command.params, *ROOT_COMMAND.params)
            for option in (*parameter.opts, *parameter.secondary_opts)
        }
        assert {word for word in words if word.startswith("-")} <= options


@pytest.mark.parametrize("name", ALL_COMMANDS)
@pytest.mark.slow
def test_every_parameter_has_a_description_and_no_python_type(name, capsys):
    assert not re.search(r"<(list|str|int|path)|\bNone\b", read_help(name, capsys))
    for parameter in ALL_COMMANDS[name].params:
        assert parameter.help.endswith("."), parameter.name
        # typer renames an option after a metavar that differs from its name only in case.
        assert all(option.islower() for option in parameter.opts if option.startswith("-"))
