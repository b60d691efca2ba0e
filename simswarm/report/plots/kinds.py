"""Maps plot names such as `tasks` and `roles` to the functions that draw them from a trace.

Each function takes the trace records and the run's end time in seconds. It iterates over the
records more than once: pass a sequence, not an iterator. It draws on `ax` if that is given.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.report.plots.figure import Drawing
from simswarm.report.plots.gossip import plot_node_views, plot_propagation, plot_stale_entries
from simswarm.report.plots.timeline import (
    plot_failed_requests,
    plot_raft_roles,
    plot_running_tasks,
    plot_secret_exposure,
)

PLOTS: dict[str, Callable[..., Drawing]] = {
    "tasks": plot_running_tasks,
    "roles": plot_raft_roles,
    "requests": plot_failed_requests,
    "exposure": plot_secret_exposure,
    "spread": plot_propagation,
    "views": plot_node_views,
    "stale": plot_stale_entries,
}
