"""Record every message in the trace (`net.sent`, `net.delivered`, `net.dropped`) at level full.

Not here: counting or checking messages (checkers observe steps instead).
"""

from __future__ import annotations

from collections import defaultdict
from itertools import count

from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.summaries import raft_summary
from simswarm.worlds.sim.network.streams import Datagrams, Stream
from simswarm.worlds.sim.recorder import Recorder

_Key = tuple[str, str, bytes]
"""Source, target and frame."""
_Frames = dict[_Key, list[tuple[bytes, int]]]
"""Equal frames between two nodes, such as heartbeats, each with its id, oldest first."""


class MessageTap:
    """Records messages, with an id that pairs the sending of each with its delivery or loss."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self._ids = count(1)
        self._in_flight: _Frames = defaultdict(list)
        self._ended: _Frames = defaultdict(list)
        """Frames that have arrived or were dropped; a duplicate or a replay may still follow."""

    def __call__(self, kind: str, flow: Stream | Datagrams, frame: bytes, why: str) -> None:
        self.record(kind, flow.source.name, flow.target.name, frame, why)

    def record(self, kind: str, source: str, target: str, frame: bytes, why: str = "") -> None:
        """Record a sent, delivered or dropped frame (encoded message); `why` explains a drop."""
        name, summary = describe_frame(frame)
        key, sent = (source, target, frame), kind == "net.sent"
        fields = (
            ("source", source),
            ("target", target),
            ("message", name),
            ("size", len(frame)),
            ("why", why),
            ("id", self._new_id(key, frame) if sent else self._find_id(key, frame)),
            ("summary", summary),
        )
        self._recorder.record(source if sent else target, kind, fields)

    def _new_id(self, key: _Key, frame: bytes) -> int:
        number = next(self._ids)
        self._in_flight[key].append((frame, number))
        return number

    def _find_id(self, key: _Key, frame: bytes) -> int | None:
        # Equal datagrams may overtake each other, so frames are compared by identity.
        waiting = self._in_flight.get(key, [])
        for position, (sent, number) in enumerate(waiting):
            if sent is frame:
                del waiting[position]
                if not waiting:
                    del self._in_flight[key]
                self._ended[key].append((frame, number))
                return number
        ended = reversed(self._ended.get(key, []))
        return next((number for sent, number in ended if sent is frame), None)


def describe_frame(frame: bytes) -> tuple[str, str | None]:
    """Return the name of a frame's message (`?` if it can't be read), and its summary if it is a
    Raft message."""
    try:
        message = codec.decode(frame)
    except RemoteProtocolError:
        return "?", None
    return type(message).__name__, raft_summary(message)
