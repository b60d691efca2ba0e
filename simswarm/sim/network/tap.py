"""Record every message in the trace (`net.sent`, `net.delivered`, `net.dropped`) at level full.

Not here: counting or checking messages (checkers observe steps instead).
"""

from __future__ import annotations

from collections import defaultdict
from itertools import count

from simswarm.base.errors import RemoteProtocolError
from simswarm.sim.network.streams import Datagrams, Stream
from simswarm.sim.recorder import Recorder
from simswarm.wire import codec
from simswarm.wire.summaries import raft_summary

_Frames = dict[tuple[Stream | Datagrams, bytes], list[tuple[bytes, int]]]
"""Equal frames of one flow, such as heartbeats, each with its id, oldest first."""


class MessageTap:
    """Records messages, with an id that pairs the sending of each with its delivery or loss."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self._ids = count(1)
        self._under_way: _Frames = defaultdict(list)
        self._ended: _Frames = defaultdict(list)
        """Datagrams that have arrived or were dropped; a duplicate may still follow."""

    def __call__(self, kind: str, flow: Stream | Datagrams, frame: bytes, why: str) -> None:
        """Record the fate of a frame; `why` it was dropped, or empty."""
        name, summary = describe_frame(frame)
        sent = kind == "net.sent"
        fields = (
            ("source", flow.source.name),
            ("target", flow.target.name),
            ("message", name),
            ("size", len(frame)),
            ("why", why),
            ("id", self._new_id(flow, frame) if sent else self._find_id(flow, frame)),
            ("summary", summary),
        )
        self._recorder.record((flow.source if sent else flow.target).name, kind, fields)

    def _new_id(self, flow: Stream | Datagrams, frame: bytes) -> int:
        number = next(self._ids)
        self._under_way[flow, frame].append((frame, number))
        return number

    def _find_id(self, flow: Stream | Datagrams, frame: bytes) -> int | None:
        # Equal datagrams may overtake each other, so frames are compared by identity.
        key = flow, frame
        waiting = self._under_way.get(key, [])
        for position, (sent, number) in enumerate(waiting):
            if sent is frame:
                del waiting[position]
                if not waiting:
                    del self._under_way[key]
                if isinstance(flow, Datagrams):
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
