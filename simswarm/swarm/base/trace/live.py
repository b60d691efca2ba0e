"""Records that only live runs have."""

from __future__ import annotations

from simswarm.swarm.base.trace.record import Seconds, TraceRecord


class StepWasSlow(TraceRecord, frozen=True, kw_only=True, tag="live.slow_step"):
    """A step took more than 50 ms."""

    input: str
    duration: Seconds


class ResourceAwaited(TraceRecord, frozen=True, kw_only=True, tag="live.waited"):
    """A node had to wait for a file descriptor, or more than 1 s for its disk."""

    what: str
    duration: Seconds


class RoundTripsMeasured(TraceRecord, frozen=True, kw_only=True, tag="live.round_trips"):
    """Before t = 0, this host has pinged another 20 times, without the scenario's `network`.

    There is one record for each pair of machines, and for each machine with several hosts.
    """

    target: str
    seconds: tuple[Seconds, ...]
    lost: int


class WritesKept(TraceRecord, frozen=True, kw_only=True, tag="live.nothing_lost"):
    """This node's crash kept its unsynced writes, because its host has no loop device."""

    reason: str


class HostFaulted(TraceRecord, frozen=True, kw_only=True, tag="live.host_fault"):
    """A [fault of the machine itself](reference/live.md#when-the-machine-fails) first occurs."""

    text: str
