"""Follow the traces of all running nodes, and determine up to which time they are complete.

    supervisor ── Mark ──> node ── Watermark ──> its trace ──> observed until

In the file, a quiet node looks the same as one whose trace has stopped. So each node is regularly
asked to write how far its trace is complete, and the observed time waits for the slowest node. A
disk or a process that hangs for some seconds delays the run, but nothing is checked without its
records.

Invariants:
    I1. Everything that a running node observed before `observed_until` has been read.
    I2. A node that writes nothing for `LONGEST_SILENCE` ends the observation.

`world.py` handles nodes whose process has ended, and merges the traces by time.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from simswarm.live.supervisor.node import LiveNode
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.live import ResourceAwaited
from simswarm.worlds.live.control import Mark
from simswarm.worlds.live.traces import Entry, Observed, Watermark

MARK_PERIOD: Duration = 25 * MILLISECOND
"""The interval between trace flush (`Mark`) requests while the supervisor has pending work."""
IDLE_MARK_PERIOD: Duration = 250 * MILLISECOND
STALL: Duration = SECOND
"""The time without trace output after which a node is reported as stalled."""
LONGEST_SILENCE: Duration = 30 * SECOND


class ObservationLostError(Unavailable):
    """Raised when a node can no longer be fully observed, so the run can't be evaluated."""


@dataclass(eq=False, repr=False)
class TraceFollower:
    """Reads the traces of all nodes."""

    _hosts: Mapping[str, LiveNode]
    _add: Callable[[str, Entry], None]
    """Callback that receives each trace entry and the name of its node."""
    _on_host_fault: Callable[[str, float], None]
    """Callback that receives a description of each unplanned fault of the local machine."""
    _get_pause: Callable[[str, Instant], Duration] = lambda name, since: 0
    """Callback that returns for how long the connection to a node has paused since a time."""
    _asked: Instant = 0

    def read(self, *, is_urgent: bool = True) -> None:
        """Read the new trace lines of all nodes, and request progress markers from the nodes.

        Set `is_urgent` if a due callback is waiting for the observed time to advance.
        """
        now = time.monotonic_ns()
        asks = now - self._asked >= (MARK_PERIOD if is_urgent else IDLE_MARK_PERIOD)
        for host in self._hosts.values():
            self.read_node_trace(host)
            if host.is_followed:
                silence = host.silence(now)
                # A node isn't to blame for the time in which its records couldn't arrive.
                silence -= self._get_pause(host.name, now - silence)
                self._check_trace_inactivity(host, silence)
                if asks:
                    host.send(Mark())
        if asks:
            self._asked = now

    def read_node_trace(self, host: LiveNode) -> bool:
        """Read one node's new trace lines; return False if there are none."""
        entries = host.read_trace()
        for entry in entries:
            host.reached = max(host.reached, entry.at)
            if isinstance(entry, Watermark):
                continue
            self._add(host.name, entry)
            match entry:
                case Observed(record=ResourceAwaited(what=resource, duration=seconds)):
                    self._on_host_fault(f"{host.name} waited {{}} for {resource}", seconds)
        return bool(entries)

    def observed_until(self, now: Instant) -> Instant:
        """Return the time (CLOCK_MONOTONIC) up to which all traces are complete, at most `now`."""
        reached = [host.reached for host in self._hosts.values() if host.is_followed]
        return min(now, *reached) if reached else now

    def _check_trace_inactivity(self, host: LiveNode, silence: Duration) -> None:
        if silence > LONGEST_SILENCE:
            raise ObservationLostError(
                f"{host.name} has written nothing to its trace for {silence // SECOND} s although "
                f"its process is running: its disk hangs, or the process is suspended"
            )
        if silence > STALL:
            host.stalled = silence
        elif host.stalled:
            template = f"{host.name} was stalled for {{}} by a slow disk or a blocked process"
            self._on_host_fault(template, host.stalled / SECOND)
            host.stalled = 0
