"""Detects outages from the request outcomes of a traffic flow, and records them in the trace.

An outage begins with a failed request. It ends when requests have succeeded for `RECOVERED`, so
that failures in quick succession are one outage. Requests end out of order: a span counts as free
of failures only when all requests that were sent in it have ended.

The downtime that expectations limit is measured separately, in `expectations/downtime.py`.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from dataclasses import dataclass, field
from typing import TypedDict

from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.traffic import Culprit, FlowStateChanged
from simswarm.worlds.sim.traffic.requests import RequestOutcome
from simswarm.worlds.world import World

RECOVERED: Duration = 5 * SECOND
RECOVERED_AT_THE_END: Duration = SECOND
RECOVERED_REQUESTS = 10
"""The number of consecutive successful requests that ends an outage at the end of a run, provided
that they span `RECOVERED_AT_THE_END`.
"""


@dataclass(slots=True, eq=False)
class _Outage:
    service: str
    first: Instant
    last: Instant
    """The times at which the first and the last failed request were sent."""
    failed: int = 0
    served: deque[tuple[Instant, Instant]] = field(default_factory=deque)
    """The completion and send times of the successful requests, ordered by completion time.

    The first of these requests was sent after the last failed request.
    """
    edges: set[tuple[str, str]] = field(default_factory=set)
    """The callers and callees whose failure has been recorded."""

    def forget_earlier_successes(self) -> None:
        while self.served and self.served[0][1] <= self.last:
            self.served.popleft()


class FailureFields(TypedDict):
    """The fields with which trace records explain a failed request."""

    cause: str | None
    caller: str | None
    callee: str | None
    callee_down: bool
    culprit: Culprit | None


def build_failure_fields(outcome: RequestOutcome) -> FailureFields:
    """Return the trace fields for a failed request: the cause, the caller and the callee."""
    origin = outcome.root_cause_outcome
    cause = f"{origin.callee} is down" if origin.is_callee_down else origin.cause
    return {
        "cause": cause or None,
        "caller": origin.caller or None,
        "callee": origin.callee or None,
        "callee_down": origin.is_callee_down,
        "culprit": None if origin.is_callee_down else origin.culprit,
    }


class OutageDetector:
    """Detects the start and end of outages in one traffic flow."""

    def __init__(self, world: World, flow: str) -> None:
        self._world = world
        self._flow = flow
        self._under_way: OrderedDict[int, Instant] = OrderedDict()
        """The send times of in-flight requests, by request number, oldest first."""
        self._outage: _Outage | None = None

    def begin(self, number: int, sent: Instant) -> None:
        """Record that a request was sent."""
        self._under_way[number] = sent

    def cancel(self, number: int) -> None:
        """Forget a request that has no outcome."""
        del self._under_way[number]

    def add(self, number: int, service: str, outcome: RequestOutcome) -> None:
        """Record the outcome of a request."""
        sent = self._under_way.pop(number)
        if outcome.error:
            self._on_failure(sent, service, outcome)
        elif self._outage is not None:
            self._outage.served.append((self._world.t, sent))
            self._outage.forget_earlier_successes()
            self._end_outage(RECOVERED)

    def finish(self) -> None:
        """Record the end of an outage from which the flow recovered just before the run ended."""
        if self._outage is not None and len(self._outage.served) >= RECOVERED_REQUESTS:
            self._end_outage(RECOVERED_AT_THE_END)

    def _on_failure(self, sent: Instant, service: str, outcome: RequestOutcome) -> None:
        outage = self._outage = self._outage or _Outage(service, sent, sent)
        outage.service = service
        outage.failed = outage.failed + 1
        outage.first, outage.last = min(outage.first, sent), max(outage.last, sent)
        outage.forget_earlier_successes()
        origin = outcome.root_cause_outcome
        if (origin.caller, origin.callee) not in outage.edges:
            outage.edges.add((origin.caller, origin.callee))
            since = max(sent, origin.stuck_since - self._world.origin)
            record = FlowStateChanged(
                flow=self._flow,
                service=service,
                state="failing",
                message=outcome.error,
                **build_failure_fields(outcome),
                age=(self._world.t - since) / SECOND,
            )
            self._world.observe("", record)

    def _end_outage(self, quiet: Duration) -> None:
        """End the outage if requests have been succeeding for at least the duration `quiet`."""
        outage = self._outage
        if outage is None or not outage.served:
            return
        known_until = next(iter(self._under_way.values()), self._world.t)
        if known_until - outage.last >= quiet:
            self._outage = None
            since, _ = outage.served[0]
            record = FlowStateChanged(
                flow=self._flow,
                service=outage.service,
                state="ok",
                failed=outage.failed,
                duration=(outage.last - outage.first) / SECOND,
                age=(self._world.t - since) / SECOND,
            )
            self._world.observe("", record)
