"""The file `contacts`, in which a node persists the addresses of the known managers.

A machine's configuration lists managers and may contain a join token. The file takes precedence:
the managers may have changed since. Once a client has made the machine init, join or leave a swarm,
the configured join token and Raft members are no longer used.

Source: swarmkit node/node.go (state.json), moby daemon/cluster/cluster.go (docker-state.json). The
join token is never stored: if a machine goes down before it has joined, a client must repeat the
command.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from simswarm.swarm.base.effects import Address
from simswarm.swarm.base.records import read_last_record
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import NodeConfig

CONTACTS_FILE = "contacts"


class Contacts(Value, frozen=True):
    """The content of the `contacts` file: the last known manager addresses."""

    managers: tuple[Address, ...]
    config_replaced: bool = False
    """True if the configured join token and Raft members are no longer used."""

    def apply_to(self, config: NodeConfig) -> NodeConfig:
        """Return a copy of the node configuration that uses the saved manager addresses."""
        if not self.config_replaced:
            return replace(config, managers=self.managers)
        return with_managers(config, self.managers)


_decode = msgspec.msgpack.Decoder(Contacts).decode


def load_contacts(disk: Mapping[str, bytes]) -> Contacts | None:
    """Load the saved contacts, if any. Raise `StorageCorrupt` if the file is damaged."""
    return read_last_record(disk, CONTACTS_FILE, _decode)


def with_managers(
    config: NodeConfig, managers: tuple[Address, ...] = (), join_token: str = ""
) -> NodeConfig:
    """Return a copy of the node configuration with the given managers and join token.

    Without either, the machine doesn't join a swarm by itself.
    """
    return replace(config, managers=managers, members=(), campaign=False, join_token=join_token)
