"""The queue of messages that wait to be gossiped, each a limited number of times.

A message that was sent less often comes first, then the longest one that still fits into the
packet, then the newest. After `compute_retransmit_limit` packets it leaves the queue.

Messages have sequence numbers, which start again at 1 whenever the queue runs empty. As in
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
"""Weights that pack (transmissions, -size, -sequence number) into one integer sort key."""
_place = attrgetter("place")


def compute_retransmit_limit(members: int) -> int:
    """Return the number of packets in which a message is sent in a group of this size."""
    # The number of decimal digits equals memberlist's ceil(log10(members + 1)).
    return RETRANSMIT_MULTIPLIER * (len(str(members)) if members else 0)


@dataclass(slots=True, eq=False)
class QueuedBroadcast(Generic[MessageT]):
    """A message in the queue. A newer message with the same `key` replaces it."""

    message: MessageT
    size: int
    key: str
    place: int
    """The sort key: the message with the lowest value is sent first."""


class BroadcastQueue(Generic[MessageT]):
    """A priority queue of gossip messages, each of which is sent a limited number of times."""

    __slots__ = ("_by_key", "_is_named", "_last_number", "waiting")

    def __init__(self, *, is_named: bool = False) -> None:
        """Create an empty queue.

        Args:
            is_named: If True, look up the message to replace in an index by key, as memberlist does
                for its own broadcasts; that index still lists messages that the queue has lost. If
                False, replace only messages that are still queued, as NetworkDB does.
        """
        self._is_named = is_named
        self.waiting: list[QueuedBroadcast[MessageT]] = []
        """The queued messages, sorted by `place`, which is unique."""
        self._by_key: dict[str, QueuedBroadcast[MessageT]] = {}
        self._last_number = 0

    def __len__(self) -> int:
        return len(self.waiting)

    @property
    def messages(self) -> list[MessageT]:
        """All queued messages, in order of priority."""
        return [queued.message for queued in self.waiting]

    def add(self, message: MessageT, size: int, key: str = "") -> list[MessageT]:
        """Queue a message for broadcast.

        Args:
            message: The message.
            size: Its encoded size in bytes.
            key: If not empty, the message replaces an older message with the same key.

        Returns:
            A list with the replaced message, or an empty list.
        """
        self._last_number += 1
        queued = QueuedBroadcast(message, size, key, -size * _PER_BYTE - self._last_number)
        replaced = self._by_key.get(key)
        if replaced is not None and not self._is_named and replaced not in self.waiting:
            replaced = None
        if replaced is not None:
            self._remove_by_sort_key(replaced.place)
            if not self.waiting:
                self._last_number = 0
        self.waiting.insert(self._remove_by_sort_key(queued.place), queued)
        if key:
            self._by_key[key] = queued
        return [] if replaced is None else [replaced.message]

    def take(
        self, members: int, overhead: int, limit: int
    ) -> tuple[list[MessageT], list[MessageT]]:
        """Select the messages for one packet, and count one transmission for each.

        Args:
            members: The size of the group, which determines the retransmit limit.
            overhead: The additional bytes that each message needs in the packet.
            limit: The space available in the packet, in bytes.

        Returns:
            The messages to send, and the subset of them that reached the retransmit limit and were
            removed from the queue.
        """
        taken: list[MessageT] = []
        finished: list[MessageT] = []
        requeued: list[QueuedBroadcast[MessageT]] = []
        skipped: list[QueuedBroadcast[MessageT]] = []
        last_place = (compute_retransmit_limit(members) - 1) * _PER_TRANSMISSION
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
                requeued.append(queued)
        if skipped:
            by_place = {queued.place: queued for queued in skipped + requeued}
            self.waiting = sorted(by_place.values(), key=_place)
        else:
            self.waiting = requeued
            self._last_number = 0
        return taken, finished

    def _remove_by_sort_key(self, sort_key: int) -> int:
        """Remove the message with this sort key, if any; return the key's index in the queue."""
        index = bisect_left(self.waiting, sort_key, key=_place)
        if index < len(self.waiting) and self.waiting[index].place == sort_key:
            del self.waiting[index]
        return index
