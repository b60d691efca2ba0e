"""The keys with which a node encrypts and decrypts gossip.

The managers keep three keys and replace the oldest every 12 hours. A node encrypts with the middle
one, its primary key, and decrypts with all three:

    up to date              3  [4]  5
    one rotation behind  2 [3]  4           each has the other's primary key
    two behind        1 [2] 3               neither has

As in Docker, a node installs only one new key for each announcement (moby/swarmkit#1954). After two
missed rotations that isn't the new primary key. So the node stays isolated even after it has
reconnected to a manager, until the next rotation or until its daemon restarts.

Source: hashicorp/memberlist v0.4.0 keyring.go; libnetwork networkdb/cluster.go (SetKey,
SetPrimaryKey, RemoveKey), agent.go (handleKeyChange).
Simplified: nothing is encrypted. A key is known by its Lamport time, and a message names the key
that it needs. If several keys are dropped at once, the newest of them is removed; in Docker the
order of a list decides which one.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, TypeAlias

KeyTag: TypeAlias = int
"""The identifier of a gossip key: its Lamport time, starting at 1."""
NO_KEY: Final[KeyTag] = 0


class KeyRing:
    """The gossip encryption keys of one node, each identified by its Lamport time.

    A node without keys sends and accepts only unencrypted messages.

    Attributes:
        installed: The keys with which the node can decrypt messages.
        primary: The key with which the node encrypts messages, or 0 if it has no keys.
    """

    def __init__(self) -> None:
        self.installed: list[KeyTag] = []
        self.primary: KeyTag = NO_KEY
        self._announced: list[KeyTag] = []

    def can_read(self, key: KeyTag) -> bool:
        """Return True if this node can decrypt a message.

        Args:
            key: The key with which the message was encrypted, or 0 if it is unencrypted.
        """
        return key == self.primary or key in self.installed

    def add(self, key: KeyTag) -> None:
        """Install a key. The first key that is installed becomes the primary key.

        Args:
            key: The key's Lamport time, at least 1.
        """
        if key not in self.installed:
            self.installed.append(key)
            self.primary = self.primary or key

    def set_primary(self, key: KeyTag) -> None:
        """Encrypt with another key from now on.

        Args:
            key: The new primary key. It is ignored if it isn't installed.
        """
        if key in self.installed:
            self.primary = key

    def remove(self, key: KeyTag) -> None:
        """Uninstall a key.

        Args:
            key: The key to remove. The primary key and unknown keys are ignored.
        """
        if key in self.installed and key != self.primary:
            self.installed.remove(key)

    def follow(self, keys: Iterable[KeyTag]) -> bool:
        """Apply a key announcement from the managers, as Docker does.

        The first announcement installs all keys. A later one installs at most one key and removes
        at most one. The second oldest announced key becomes the primary key if it is installed.

        Args:
            keys: The keys that the managers currently hold, in any order.

        Returns:
            True if the announcement contained a new key; otherwise False, and nothing changes.
        """
        before = self._announced
        announced = sorted(keys)
        added = [key for key in announced if key not in before]
        if not added:
            return False
        self._announced = announced
        for key in added[-1:] if before else added:
            self.add(key)
        self.set_primary(announced[:2][-1])  # the second oldest, or the only one
        if dropped := [key for key in before if key not in announced]:
            self.remove(dropped[-1])
        return True
