"""Interprets Docker's errors when a command is retried after its response was lost.

The error from the retry may show that the first attempt took effect:

    service create   timeout │ retry: the name exists       → it was created
    service rm       timeout │ retry: there is no such name → it was removed

The retry policy is implemented in `runner/events/client.py`.
"""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.docker.client.command import Command
from simswarm.docker.client.commands.network import CreateNetworkCommand, RemoveNetworksCommand
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand
from simswarm.docker.client.commands.swarm import JoinCommand
from simswarm.docker.client.commands.volume import CreateVolumeCommand
from simswarm.docker.client.objects import RemoveCommand
from simswarm.docker.errors import EXIT_STATUS, NO_SUCH

_MAY_TAKE_EFFECT = (
    "code = DeadlineExceeded",
    "code = Unavailable",
    "raft: failed to process the request",
    "Timeout was reached before node joined",
)
"""Error messages after which the outcome of the command is unknown."""
_TOOK_EFFECT: Mapping[type, tuple[str, ...]] = {
    **dict.fromkeys(
        (CreateCommand, CreateSecretOrConfigCommand, CreateNetworkCommand, CreateVolumeCommand),
        ("already exists", "name conflicts with an existing object"),
    ),
    RemoveCommand: (NO_SUCH,),
    RemoveNetworksCommand: (NO_SUCH, EXIT_STATUS),
    JoinCommand: ("This node is already part of a swarm",),
}
"""Messages that show that an earlier attempt took effect."""


def is_outcome_unknown(error: str) -> bool:
    """Return True if a command that failed with this error may still take effect."""
    return any(text in error for text in _MAY_TAKE_EFFECT)


def has_earlier_attempt_succeeded(command: Command, error: str) -> bool:
    """Return True if a retry's error shows that an earlier attempt of the command succeeded."""
    signs = _TOOK_EFFECT.get(type(command), ())
    return all(any(sign in line for sign in signs) for line in error.splitlines())
