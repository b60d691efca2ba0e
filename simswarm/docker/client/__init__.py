"""Parses docker command lines, and runs them as a client of the control API.

Reading order: `command` (the parts of a command), `commands/` (all commands with their flags, and
`parse`), `script` (how a command talks to a manager), `operations` (changes of a swarm, typed or
not), `new_services` and `spec_changes` (the specs that result), `deploy` (whole stacks), `objects`
(`ls`, `inspect` and `rm` of any object), `formatters/` (the output).
"""

from simswarm.docker.client.command import Command, CommandContext, Followable
from simswarm.docker.client.commands import CommandLine, parse
from simswarm.docker.client.script import Conversation, Done
from simswarm.docker.client.spec_changes import ListChange, NodeChange, ServiceChange
from simswarm.docker.flags import UsageError

__all__ = [
    "Command",
    "CommandContext",
    "CommandLine",
    "Conversation",
    "Done",
    "Followable",
    "ListChange",
    "NodeChange",
    "ServiceChange",
    "UsageError",
    "parse",
]
