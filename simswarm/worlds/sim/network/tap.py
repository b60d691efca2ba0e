"""Records every sent, delivered and dropped network message, if full tracing is on.

The invariant checkers don't use these records; they observe steps instead.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import count

from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.trace.messages import FrameRecord, FrameSent
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.summaries import summarize_raft_message
from simswarm.worlds.sim.network.streams import Flow
from simswarm.worlds.sim.recorder import Recorder

_Key = tuple[str, str, bytes]
"""Source, target and frame."""
_Frames = dict[_Key, list[tuple[bytes, int]]]
"""Equal frames between two nodes, such as heartbeats, each with its id, oldest first."""


class MessageTap:
    """Traces network messages, with ids that match each send to its delivery or loss."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self._ids = count(1)
        self._in_flight: _Frames = defaultdict(list)
        self._ended: _Frames = defaultdict(list)
        """Frames that have arrived or were dropped; a duplicate or a replay may still follow."""

    def __call__(self, kind: type[FrameRecord], flow: Flow, frame: bytes, why: str) -> None:
        self.record(kind, flow.source.name, flow.target.name, frame, why)

    def record(
        self, kind: type[FrameRecord], source: str, target: str, frame: bytes, reason: str = ""
    ) -> None:
        """Record a sent, delivered or dropped frame (encoded message); `reason` explains a drop."""
        name, summary = describe_frame(frame)
        key = (source, target, frame)
        sent = kind is FrameSent
        id = self._assign_message_id(key, frame) if sent else self._find_message_id(key, frame)
        record = kind(
            source=source,
            target=target,
            message=name,
            size=len(frame),
            why=reason,
            id=id,
            summary=summary,
        )
        self._recorder.record(source if sent else target, record)

    def _assign_message_id(self, key: _Key, frame: bytes) -> int:
        number = next(self._ids)
        self._in_flight[key].append((frame, number))
        return number

    def _find_message_id(self, key: _Key, frame: bytes) -> int | None:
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
    """Return the name of a frame's message and, for a Raft message, its summary.

    The name is `?` if the frame can't be decoded.
    """
    try:
        message = codec.decode(frame)
    except RemoteProtocolError:
        return "?", None
    return type(message).__name__, summarize_raft_message(message)
