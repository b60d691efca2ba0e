"""Collect from a growing trace what the page's gossip and request layers draw."""

from __future__ import annotations

from collections import defaultdict, deque

from simswarm.report.viewer.tracks import Track, natural_sort_key, to_milliseconds
from simswarm.swarm.base.trace.consensus import NewClusterForced
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.gossip import MemberStateChanged
from simswarm.swarm.base.trace.nodes import NodeLeft, NodeStopping
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import ResponseReceived
from simswarm.worlds.sim.traffic.requests import NO_ROUTE, TIMED_OUT

MAX_REQUESTS = 500
"""The number of requests that are kept; a loop of `curl` would let the data grow without limit."""


class NetworkHistory:
    """The nodes' beliefs about each other over time, and the newest single requests."""

    def __init__(self, *, has_gossip: bool) -> None:
        self._has_gossip = has_gossip
        self._beliefs: dict[str, dict[str, Track[str]]] = defaultdict(lambda: defaultdict(list))
        """The gossip states, by the node that believes them and then by their subject."""
        self._requests: deque[dict[str, object]] = deque(maxlen=MAX_REQUESTS)

    def on_record(self, record: TraceRecord) -> None:
        """Process the next record of the trace."""
        match record:
            case MemberStateChanged():
                track = self._beliefs[record.node][record.subject]
                track.append((to_milliseconds(record.t_ns), record.to))
            case ProcessCrashed() | NodeStopping() | NodeLeft() | NewClusterForced():
                for track in self._beliefs[record.node].values():  # The node forgets its group.
                    track.append((to_milliseconds(record.t_ns), None))
            case ResponseReceived():
                self._requests.append(_pack_request(record))

    def build(self) -> dict[str, object]:
        """Return the data for `json.dumps`. `gossip` is None if the scenario has no gossip."""
        gossip = [
            (node, subject, tracks[subject])
            for node, tracks in self._beliefs.items()
            for subject in sorted(tracks, key=natural_sort_key)
        ]
        return {"gossip": gossip if self._has_gossip else None, "requests": list(self._requests)}


def _pack_request(record: ResponseReceived) -> dict[str, object]:
    """Return the fields of a response. `is_lost` means that the last hop got no reply."""
    fields: dict[str, object] = dict(record.fields)
    # With an address but no node for it, the request has reached its entry node and not left it.
    is_stuck = record.address and not record.target
    is_silent = record.error in (TIMED_OUT, NO_ROUTE) and not record.answerer
    is_lost = is_silent and not is_stuck
    return fields | {"t": to_milliseconds(record.t_ns), "entry": record.node, "is_lost": is_lost}
