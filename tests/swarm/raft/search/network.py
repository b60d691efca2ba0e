"""The messages between Raft members, and the faults that hold them up."""

from __future__ import annotations

from collections import deque

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft import Entry, RaftID, RaftMessage, Term

RECENT_PACKETS = 40
"""The number of packets that count as recent, and so may arrive late or again."""


class Acknowledgement(Value, frozen=True):
    """The part of its log that a follower claims to store."""

    last_term: Term | None
    entries: tuple[Entry, ...]
    """The acknowledged entries that are not compacted."""


class Packet(Value, frozen=True):
    """A message, with facts about its creation that the laws need later."""

    message: RaftMessage
    acknowledgement: Acknowledgement | None


class Filter(Value, frozen=True):
    """A rule that blocks messages. A field that is None matches every message."""

    source: RaftID | None
    target: RaftID | None
    kinds: tuple[type[RaftMessage], ...] | None

    def matches(self, message: RaftMessage) -> bool:
        return (
            self.source in (None, message.source)
            and self.target in (None, message.target)
            and (self.kinds is None or type(message) in self.kinds)
        )


class Network:
    """The active network faults, and the old packets that may still arrive."""

    def __init__(self) -> None:
        self.partition: set[RaftID] = set()
        """Members that reach each other, but none of the other members."""
        self.filters: list[Filter] = []
        self.blocked: list[Packet] = []
        self.sent: deque[Packet] = deque(maxlen=RECENT_PACKETS)

    def is_blocking(self, message: RaftMessage) -> bool:
        for rule in self.filters:
            if rule.matches(message):
                return True
        return (message.source in self.partition) != (message.target in self.partition)
