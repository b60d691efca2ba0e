"""Repeat a command whose answer was lost: docker's error may show that it took effect.

    service create   no answer in time │ again: the name exists       → it was created
    service rm       no answer in time │ again: there is no such name → it was removed

Not here: when a command is repeated (`runner/client.py`).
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
"""Messages that leave open whether the command takes effect."""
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


def is_undecided(error: str) -> bool:
    """Tell whether a command that failed with this message may take effect nevertheless."""
    return any(text in error for text in _MAY_TAKE_EFFECT)


def took_effect(command: Command, error: str) -> bool:
    """Tell whether this message shows that an earlier, undecided attempt took effect."""
    signs = _TOOK_EFFECT.get(type(command), ())
    return all(any(sign in line for sign in signs) for line in error.splitlines())
