"""Collect from a growing trace what the page's gossip and request layers draw."""

from __future__ import annotations

from collections import defaultdict, deque

from simswarm.report.viewer.tracks import Track, natural_sort_key, to_milliseconds
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord
from simswarm.worlds.sim.traffic.requests import NO_ROUTE, TIMED_OUT

MAX_REQUESTS = 500
"""The number of requests that are kept; a loop of `curl` would let the data grow without limit."""
_GOSSIP_ENDS = ("process.crash", "node.stopping", "node.left", FORCED_NEW_CLUSTER)
"""The kinds of records with which a node forgets its gossip group."""


class NetworkHistory:
    """The nodes' beliefs about each other over time, and the newest single requests."""

    def __init__(self, *, has_gossip: bool) -> None:
        self._has_gossip = has_gossip
        self._beliefs: dict[str, dict[str, Track[str]]] = defaultdict(lambda: defaultdict(list))
        """The gossip states, by the node that believes them and then by their subject."""
        self._requests: deque[dict[str, object]] = deque(maxlen=MAX_REQUESTS)

    def on_record(self, record: TraceRecord) -> None:
        """Process the next record of the trace."""
        if record.kind == "gossip.member":
            track = self._beliefs[record.node][record.get("subject")]
            track.append((to_milliseconds(record.t_ns), record.get("to")))
        elif record.kind in _GOSSIP_ENDS:
            for track in self._beliefs[record.node].values():
                track.append((to_milliseconds(record.t_ns), None))
        elif record.kind == "traffic.response":
            self._requests.append(_pack_request(record))

    def build(self) -> dict[str, object]:
        """Return the data for `json.dumps`. `gossip` is None if the scenario has no gossip."""
        gossip = [
            (node, subject, tracks[subject])
            for node, tracks in self._beliefs.items()
            for subject in sorted(tracks, key=natural_sort_key)
        ]
        return {"gossip": gossip if self._has_gossip else None, "requests": list(self._requests)}


def _pack_request(record: TraceRecord) -> dict[str, object]:
    """Return the fields of a response. `is_lost` means that the last hop got no reply."""
    fields: dict[str, object] = dict(record.fields)
    # With an address but no node for it, the request has reached its entry node and not left it.
    is_stuck = record.get("address") and not record.get("target")
    is_silent = record.get("error") in (TIMED_OUT, NO_ROUTE) and not record.get("answerer")
    is_lost = is_silent and not is_stuck
    return fields | {"t": to_milliseconds(record.t_ns), "entry": record.node, "is_lost": is_lost}
