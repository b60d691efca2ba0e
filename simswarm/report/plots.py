"""The figures that need only the trace of one run and its end in seconds, by their kind.

They loop over the records more than once: pass a list or a bundle, not an iterator.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from simswarm.report.figure import Drawing
from simswarm.report.gossip_plots import spread, stale_entries, views
from simswarm.report.timeline import Record, exposure, failed_requests, roles, running_tasks

PLOTS: dict[str, Callable[[Iterable[Record], float], Drawing]] = {
    "tasks": running_tasks,
    "roles": roles,
    "requests": failed_requests,
    "exposure": exposure,
    "spread": spread,
    "views": views,
    "stale": stale_entries,
}
