"""Maps message type names to wire tags, for link faults that drop selected message types.

The messages are defined in `wire/`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import get_args

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.wire.codec import Message, tags

_CLASSES: dict[str, type] = {cls.__name__: cls for cls in get_args(Message)}
KINDS: tuple[str, ...] = tuple(_CLASSES)
"""The names of all kinds: AppendEntries, LeaderHeartbeat, Assignments, …"""


def get_message_tags(names: Iterable[str]) -> bytes:
    """Return the one-byte wire tags of the message types with the given names.

    Raises:
        InvalidSpec: there is no such kind.
    """
    classes = []
    for name in names:
        kind = _CLASSES.get(name)
        if kind is None:
            raise InvalidSpec(f"unknown kind of message '{name}'")
        classes.append(kind)
    return tags(*classes)
