"""The queue of messages that wait to be gossiped, each a limited number of times.

A message that was sent less often comes first, then the longest one that still fits into the
packet, then the newest. After `retransmit_limit` packets it leaves the queue.

Messages have running numbers, which start again at 1 whenever the queue runs empty. As in
memberlist, a message can therefore take the place of an older one that has the same length and was
sent equally often. The older one is lost; only an exchange of full state repairs that.

Source: hashicorp/memberlist v0.4.0 queue.go, util.go (retransmitLimit).
"""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import dataclass
from operator import attrgetter
from typing import Generic, TypeVar

MessageT = TypeVar("MessageT")

RETRANSMIT_MULTIPLIER = 4
_PER_BYTE = 1 << 32
_PER_TRANSMISSION = 1 << 56
"""Weights in a message's place: transmissions count most, then size, then the running number."""
_place = attrgetter("place")


def retransmit_limit(members: int) -> int:
    """Return the number of packets in which a message is sent in a group of this size."""
    return RETRANSMIT_MULTIPLIER * (len(str(members)) if members else 0)


@dataclass(slots=True, eq=False)
class Queued(Generic[MessageT]):
    """A message in the queue. `key`: a newer message with the same key replaces it."""

    message: MessageT
    size: int
    key: str
    place: int
    """The message with the lowest place is sent first."""


class BroadcastQueue(Generic[MessageT]):
    """Messages that wait to be gossiped."""

    __slots__ = ("_by_key", "_is_named", "_last_number", "waiting")

    def __init__(self, *, is_named: bool = False) -> None:
        """`is_named`: find replaced messages in an index, as memberlist does for its own; it still
        lists those that were lost. NetworkDB searches the queue itself."""
        self._is_named = is_named
        self.waiting: list[Queued[MessageT]] = []
        """Sorted by place; no two have the same."""
        self._by_key: dict[str, Queued[MessageT]] = {}
        self._last_number = 0

    def __len__(self) -> int:
        return len(self.waiting)

    @property
    def messages(self) -> list[MessageT]:
        """All messages, the next one first."""
        return [queued.message for queued in self.waiting]

    def add(self, message: MessageT, size: int, key: str = "") -> list[MessageT]:
        """Add a message of `size` bytes; return the older one with this key, which it replaces."""
        self._last_number += 1
        queued = Queued(message, size, key, -size * _PER_BYTE - self._last_number)
        replaced = self._by_key.get(key)
        if replaced is not None and not self._is_named and replaced not in self.waiting:
            replaced = None
        if replaced is not None:
            self._vacate(replaced.place)
            if not self.waiting:
                self._last_number = 0
        self.waiting.insert(self._vacate(queued.place), queued)
        if key:
            self._by_key[key] = queued
        return [] if replaced is None else [replaced.message]

    def take(
        self, members: int, overhead: int, limit: int
    ) -> tuple[list[MessageT], list[MessageT]]:
        """Fill one packet; return its messages, and those that have now been sent often enough.

        Args:
            members: the size of the group.
            overhead: bytes that each message needs beside its own.
            limit: the size of the packet in bytes.
        """
        taken: list[MessageT] = []
        finished: list[MessageT] = []
        again: list[Queued[MessageT]] = []
        skipped: list[Queued[MessageT]] = []
        last_place = (retransmit_limit(members) - 1) * _PER_TRANSMISSION
        free = limit - overhead
        for queued in self.waiting:
            if queued.size > free or free <= 0:
                skipped.append(queued)
                continue
            free -= queued.size + overhead
            taken.append(queued.message)
            queued.place += _PER_TRANSMISSION
            if queued.place > last_place:
                finished.append(queued.message)
                self._by_key.pop(queued.key, None)
            else:
                again.append(queued)
        if skipped:
            by_place = {queued.place: queued for queued in skipped + again}
            self.waiting = sorted(by_place.values(), key=_place)
        else:
            self.waiting, self._last_number = again, 0
        return taken, finished

    def _vacate(self, place: int) -> int:
        """Remove the message at a place, if there is one; return the index of that place."""
        index = bisect_left(self.waiting, place, key=_place)
        if index < len(self.waiting) and self.waiting[index].place == place:
            del self.waiting[index]
        return index
