"""Keep the viewer's data up to date with a running session, at a limited cost."""

from __future__ import annotations

import json
import time
from collections.abc import Callable

from simswarm.play.phase_history import PhaseHistory
from simswarm.play.web.network_history import NetworkHistory
from simswarm.report.viewer import RunDataBuilder
from simswarm.report.viewer.tracks import to_milliseconds
from simswarm.serve.session import Session
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import CallEnded, EventFired
from simswarm.swarm.base.trace.traffic import ResponseReceived

MAX_TIME_SHARE = 0.2
"""The largest share of real time that is spent on building the data."""
CREDIT_SECONDS = 1.0
"""The real time for which an unused share is kept, so that a click need not wait for a build."""
IDLE_PERIOD: Duration = SECOND
"""The interval between builds without new records; a few story lines appear by time alone."""


class RunFeed:
    """The data of the viewer's `RunView` as JSON, with a version that changes when it does."""

    def __init__(self, read_clock: Callable[[], float] = time.monotonic) -> None:
        """Create an empty feed. `read_clock` returns the real time in seconds."""
        self.version = 0
        self.json = b"null"
        self._read_clock = read_clock
        self._source: tuple[Session, RunDataBuilder] | None = None
        self._network = NetworkHistory(has_gossip=False)
        self._built_until: Instant = 0
        self._next_build = 0.0

    def refresh(self, session: Session, phases: PhaseHistory) -> None:
        """Rebuild the data if it is out of date, unless the builds have used up their share."""
        if self._source is None or self._source[0] is not session:
            # Reading a whole trace after a rewind is slow, but must not delay the next builds.
            self._source = session, RunDataBuilder(session.runner.scenario, _is_narrated)
            self._network = NetworkHistory(has_gossip=session.runner.scenario.cluster.gossip)
            self._build(*self._source, phases)
            return
        builder = self._source[1]
        start = self._read_clock()
        has_grown = len(session.world.trace) > builder.record_count
        is_outdated = has_grown or session.now >= self._built_until + IDLE_PERIOD
        if is_outdated and start >= self._next_build:
            self._build(session, builder, phases)
            cost = self._read_clock() - start
            self._next_build = max(self._next_build, start - CREDIT_SECONDS) + cost / MAX_TIME_SHARE

    def _build(self, session: Session, builder: RunDataBuilder, phases: PhaseHistory) -> None:
        records = session.world.trace[builder.record_count :]
        builder.add(records)
        for record in records:
            self._network.on_record(record)
        self._built_until = session.now
        # The page sets `end` from the clock, so that the passing of time alone is not a change.
        run = builder.build(session.now) | self._network.build() | {"end": None}
        run["phases"] = [
            (to_milliseconds(start), None if end is None else to_milliseconds(end), phase.label)
            for phase, start, end in phases.list_periods(session.now)
        ]
        encoded = json.dumps(run, separators=(",", ":")).encode()
        if encoded != self.json:
            self.version = self.version + 1
            self.json = encoded


def _is_narrated(record: TraceRecord) -> bool:
    """Return False for the commands and requests that the terminal already shows.

    A prompt adds `--host` to each command. The story keeps failed requests, to name their cause.
    """
    match record:
        case EventFired(action="request"):
            return bool(record.remark)
        case EventFired():
            return not record.text.startswith("docker --host ")
        case CallEnded():
            return not record.method.startswith("--host ")
        case ResponseReceived():
            return bool(record.error)
        case _:
            return True
