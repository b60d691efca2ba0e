"""Parses docker command lines, and runs them as a client of the control API.

Reading order: `command` (the types that make up a command), `commands/` (all commands with their
flags, and `parse`), `command_table` and `help` (finding a command, and `--help`), `script` (the
exchange of requests with a manager), `operations` (swarm operations, shared by command lines and
other callers), `new_services` and `spec_changes` (building and updating specs), `deploy` (stack
deployment), `objects` (`ls`, `inspect` and `rm` for any object type), `formatters/` (output).
"""

from simswarm.docker.client.command import Command, FollowableCommand
from simswarm.docker.client.commands import CommandLine, parse
from simswarm.docker.client.script import Conversation, Done
from simswarm.docker.client.spec_changes import ListChange, NodeChange, ServiceChange
from simswarm.docker.flags import UsageError

__all__ = [
    "Command",
    "CommandLine",
    "Conversation",
    "Done",
    "FollowableCommand",
    "ListChange",
    "NodeChange",
    "ServiceChange",
    "UsageError",
    "parse",
]
