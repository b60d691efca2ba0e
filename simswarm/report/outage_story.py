"""Tells the outages of flows: each cause once, and the end.

Not here: finding outages (`runner/outages.py`), explaining one request (`request.py`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable

from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace import TraceRecord


class OutageStory:
    """Turns `traffic.state` records into lines."""

    def __init__(self, say: Callable[[Instant, str, str], None]) -> None:
        """`say` takes a time, a text, and the id of the event that caused it."""
        self._say = say
        self._told: defaultdict[str, set[str]] = defaultdict(set)
        """By flow: the causes of its present outage."""

    def on_record(self, record: TraceRecord) -> None:
        """Tell the beginning of an outage, another cause of it, or its end."""
        since = record.t - round(record.get("age") * SECOND)
        subject, told = _subject(record), self._told[record.get("flow")]
        if record.get("state") == "ok":
            told.clear()
            failed, duration = record.get("failed"), record.get("duration")
            spell = f"{failed} failed within {duration:.1f} s" if duration else f"{failed} failed"
            self._say(since, f"{subject} succeed again: {spell}", "")
            return
        error = record.get("message")
        cause = record.get("cause") or error
        if cause not in told:
            told.add(cause)
            why = error if cause == error else f"{cause} ({error})"
            self._say(since, f"{subject} fail: {why}", "")


def _subject(record: TraceRecord) -> str:
    """Name the requests of a flow: `customers of web`, `requests to web via vip`."""
    flow, service = str(record.get("flow")), record.get("service")
    if " via " in flow:  # the default name
        return f"requests to {flow.removesuffix(' via ingress')}"
    return f"{flow} of {service}" if flow.endswith("s") else f"{flow} requests to {service}"
