"""Stores the addresses of the managers that a machine knows, in the file `contacts`.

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
from simswarm.swarm.base.records import newest_value
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import NodeConfig

CONTACTS_FILE = "contacts"


class Contacts(Value, frozen=True):
    """The content of the file."""

    managers: tuple[Address, ...]
    config_replaced: bool = False
    """True if the configured join token and Raft members are no longer used."""

    def apply_to(self, config: NodeConfig) -> NodeConfig:
        """Return the configuration with these managers."""
        if not self.config_replaced:
            return replace(config, managers=self.managers)
        return with_managers(config, self.managers)


_decode = msgspec.msgpack.Decoder(Contacts).decode


def load_contacts(disk: Mapping[str, bytes]) -> Contacts | None:
    """Return the contacts of an earlier boot; raises `StorageCorrupt` if the file is damaged."""
    return newest_value(disk, CONTACTS_FILE, _decode)


def with_managers(
    config: NodeConfig, managers: tuple[Address, ...] = (), join_token: str = ""
) -> NodeConfig:
    """Return the configuration with other managers and another join token.

    Without either, the machine doesn't join a swarm by itself.
    """
    return replace(config, managers=managers, members=(), campaign=False, join_token=join_token)
