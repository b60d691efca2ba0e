"""Message kinds by name, for links that drop some kinds.

Not here: the messages themselves (`wire/`).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import get_args

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.wire.codec import Message, tags

_CLASSES: dict[str, type] = {cls.__name__: cls for cls in get_args(Message)}
KINDS: tuple[str, ...] = tuple(_CLASSES)
"""The names of all kinds: AppendEntries, LeaderHeartbeat, Assignments, …"""


def kind_tags(names: Iterable[str]) -> bytes:
    """Return the tags that frames of these kinds carry, one byte each.

    Raises:
        InvalidSpec: there is no such kind.
    """
    found = []
    for name in names:
        kind = _CLASSES.get(name)
        if kind is None:
            raise InvalidSpec(f"unknown kind of message '{name}'")
        found.append(kind)
    return tags(*found)
