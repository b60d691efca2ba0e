"""The keys with which a node encrypts and decrypts gossip.

The managers keep three keys and replace the oldest every 12 hours. A node sends with the middle
one, its primary key, and reads with all three:

    up to date              3  [4]  5
    one rotation behind  2 [3]  4           each has the other's primary key
    two behind        1 [2] 3               neither has

As in Docker, a node installs only one new key for each announcement (moby/swarmkit#1954). After two
missed rotations that isn't the new primary key. So the node stays apart even when it has a manager
again, until the next rotation or until its daemon restarts.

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
"""The Lamport time of a key, from 1 on."""
NO_KEY: Final[KeyTag] = 0


class KeyRing:
    """The keys of one node. Without keys it sends in clear, and reads only what is in clear."""

    def __init__(self) -> None:
        self.installed: list[KeyTag] = []
        self.primary: KeyTag = NO_KEY
        """The key for sending."""
        self._announced: list[KeyTag] = []

    def can_read(self, key: KeyTag) -> bool:
        """True if a message that was sent with this key can be decrypted."""
        return key == self.primary or key in self.installed

    def add(self, key: KeyTag) -> None:
        """Install a key; the first one becomes the primary key."""
        if key not in self.installed:
            self.installed.append(key)
            self.primary = self.primary or key

    def set_primary(self, key: KeyTag) -> None:
        """Send with this key from now on, if it is installed."""
        if key in self.installed:
            self.primary = key

    def remove(self, key: KeyTag) -> None:
        """Remove a key, unless it is the primary key."""
        if key in self.installed and key != self.primary:
            self.installed.remove(key)

    def follow(self, keys: Iterable[KeyTag]) -> bool:
        """Take the keys that the managers announce; return False if none of them is new."""
        before, announced = self._announced, sorted(keys)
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
