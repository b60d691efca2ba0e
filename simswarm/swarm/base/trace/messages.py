"""Records of single messages between nodes."""

from __future__ import annotations

from typing import ClassVar

from simswarm.swarm.base.trace.record import Bytes, TraceRecord


class FrameRecord(TraceRecord, frozen=True, kw_only=True):
    """A record about a frame, which is one encoded message."""

    is_full_only: ClassVar[bool] = True
    source: str
    target: str
    message: str
    size: Bytes
    why: str
    id: int | None
    summary: str | None


class FrameSent(FrameRecord, frozen=True, kw_only=True, tag="net.sent"):
    """A frame was sent."""


class FrameDelivered(FrameRecord, frozen=True, kw_only=True, tag="net.delivered"):
    """A frame arrived."""


class FrameDropped(FrameRecord, frozen=True, kw_only=True, tag="net.dropped"):
    """A frame was lost; `why` is the reason."""
