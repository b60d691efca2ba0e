"""Chooses the moment that shows why a limit on requests was exceeded.

Invariant: at that moment, a failed request of the flow is under way or has just failed, and the
event that has caused its failure has happened.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from typing import NamedTuple

from simswarm.runner.expectations.downtime import PAUSE_INTERVALS
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.time import Instant


class FailureMoment(NamedTuple):
    """The time at which a check went wrong, and the flow whose requests show it, if any."""

    at: Instant
    flow: str | None = None


def find_failure_moment(
    view: ClusterView, flow: str, send_times: Sequence[Instant]
) -> FailureMoment | None:
    """Return the start of the largest burst of a flow's failed requests, or None without any."""
    bursts: list[list[Instant]] = []
    pause = PAUSE_INTERVALS * view.flows[flow].rate.interval
    for sent in sorted(send_times):
        if not bursts or sent - bursts[-1][-1] > pause:
            bursts.append([])
        bursts[-1].append(sent)
    if not bursts:
        return None
    burst = max(bursts, key=len)
    first_failure = min(view.requests.failure_times.get((flow, sent), sent) for sent in burst)
    # A long timeout may expire only after the outage, which lasts at least until its last request.
    # That request may have been under way when the fault came.
    changes = view.event_times.changes
    following = changes[bisect_right(changes, burst[-1]) :][:1]
    last = next((time for time in following if time - burst[-1] <= pause), burst[-1])
    return FailureMoment(min(first_failure, last), flow)
