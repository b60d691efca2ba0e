"""Words the cause of a failed request so that it doesn't call a running service down.

The trace says `db is down` when no task of db can get requests. That includes a task that the
managers have told to stop but whose container still serves, such as one beyond a partition.
"""

from __future__ import annotations

from simswarm.report.facts.history import RunHistory
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.traffic import FlowStateChanged, RequestFailed


def describe_cause(failure: RequestFailed | FlowStateChanged, history: RunHistory) -> str:
    """Return the cause in the record of a failure, or "" without one.

    `history` must contain the trace up to that record.
    """
    cause = failure.cause or ""
    callee = failure.callee
    if not failure.callee_down:
        return cause
    age = failure.age if isinstance(failure, FlowStateChanged) else failure.duration
    began = failure.t_ns - round(age * SECOND)
    has_served_throughout = any(
        container.is_listening and container.is_healthy and container.changed_at <= began
        for container in history.running.values()
        if container.service == callee
    )
    return f"{callee} has no reachable task" if has_served_throughout else cause
