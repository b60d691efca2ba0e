"""Lists all commands and subcommands of the command line."""

from __future__ import annotations

from typer.main import get_command

from simswarm.cli.app import COMMANDS, app

ROOT_COMMAND = get_command(app)


def list_commands():
    """Yield the words of each command and subcommand, with its click object."""
    for name in COMMANDS:
        command = ROOT_COMMAND.get_command(None, name)
        yield name, command
        for subname, subcommand in getattr(command, "commands", {}).items():
            yield f"{name} {subname}", subcommand


ALL_COMMANDS = dict(list_commands())
