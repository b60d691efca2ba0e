"""Finds the outages of a flow in the outcomes of its requests, and records them for the story.

An outage begins with a failed request. It ends when requests have succeeded for `RECOVERED`, so
that failures in quick succession are one outage. Requests end out of order: a span counts as free
of failures only when all requests that were sent in it have ended.

Not here: downtime, which expectations measure (`state/requests.py`).
"""

from __future__ import annotations

from collections import OrderedDict, deque
from dataclasses import dataclass, field

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.worlds.sim.traffic.requests import Outcome
from simswarm.worlds.sim.world import World

RECOVERED: Duration = 5 * SECOND
RECOVERED_AT_THE_END: Duration = SECOND
RECOVERED_REQUESTS = 10
"""At the end of a run, this shorter time and so many successes in a row end an outage."""


@dataclass(slots=True, eq=False)
class _Outage:
    service: str
    first: Instant
    last: Instant
    """The times at which the first and the last failed request were sent."""
    failed: int = 0
    served: deque[tuple[Instant, Instant]] = field(default_factory=deque)
    """The times at which successful requests ended and were sent, in order of their ends. The first
    was sent after `last`."""
    edges: set[tuple[str, str]] = field(default_factory=set)
    """The callers and callees whose failure has been recorded."""

    def forget_earlier_successes(self) -> None:
        while self.served and self.served[0][1] <= self.last:
            self.served.popleft()


def failure_fields(outcome: Outcome) -> dict[str, Field]:
    """Return the fields of a record that say why a request failed, and between which services."""
    origin = outcome.origin_of_error
    cause = f"{origin.callee} is down" if origin.is_callee_down else origin.cause
    return {
        "cause": cause or None,
        "caller": origin.caller or None,
        "callee": origin.callee or None,
    }


class Outages:
    """The outages of one flow."""

    def __init__(self, world: World, flow: str) -> None:
        self._world, self._flow = world, flow
        self._under_way: OrderedDict[int, Instant] = OrderedDict()
        """By number: the times at which the open requests were sent, in order."""
        self._outage: _Outage | None = None

    def begin(self, number: int, sent: Instant) -> None:
        """Note that a request was sent."""
        self._under_way[number] = sent

    def cancel(self, number: int) -> None:
        """Forget a request that has no outcome."""
        del self._under_way[number]

    def add(self, number: int, service: str, outcome: Outcome) -> None:
        """Note that a request has ended."""
        sent = self._under_way.pop(number)
        if outcome.error:
            self._on_failure(sent, service, outcome)
        elif self._outage is not None:
            self._outage.served.append((self._world.t, sent))
            self._outage.forget_earlier_successes()
            self._end_outage(RECOVERED)

    def finish(self) -> None:
        """Record the end of an outage that was over shortly before the end of the run."""
        if self._outage is not None and len(self._outage.served) >= RECOVERED_REQUESTS:
            self._end_outage(RECOVERED_AT_THE_END)

    def _on_failure(self, sent: Instant, service: str, outcome: Outcome) -> None:
        outage = self._outage = self._outage or _Outage(service, sent, sent)
        outage.service, outage.failed = service, outage.failed + 1
        outage.first, outage.last = min(outage.first, sent), max(outage.last, sent)
        outage.forget_earlier_successes()
        origin = outcome.origin_of_error
        if (origin.caller, origin.callee) not in outage.edges:
            outage.edges.add((origin.caller, origin.callee))
            fields = {"message": outcome.error, **failure_fields(outcome)}
            since = max(sent, origin.stuck_since - self._world.origin)
            self._observe(service, "failing", since, fields)

    def _end_outage(self, quiet: Duration) -> None:
        """End the outage if requests have succeeded for `quiet` since its last failure."""
        outage = self._outage
        if outage is None or not outage.served:
            return
        known_until = next(iter(self._under_way.values()), self._world.t)
        if known_until - outage.last >= quiet:
            self._outage = None
            fields: dict[str, Field] = {
                "failed": outage.failed,
                "duration": (outage.last - outage.first) / SECOND,
            }
            since, _ = outage.served[0]
            self._observe(outage.service, "ok", since, fields)

    def _observe(self, service: str, state: str, since: Instant, fields: dict[str, Field]) -> None:
        age = (self._world.t - since) / SECOND
        self._world.observe(
            "", "traffic.state", flow=self._flow, service=service, state=state, **fields, age=age
        )
