"""Explains why a task was placed on its node, or is pending, at any time of a run.

The task's state comes from the run's trace. The run is repeated only up to just before the task was
assigned, where the scheduler repeats its decision (`manager/scheduler/explain.py`). For a pending
task the decision is repeated at the given time.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TypeAlias

from simswarm.report.facts.history import RunHistory
from simswarm.report.task_path import TaskPath, TaskPaths
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.runner.seek import replay_until
from simswarm.runner.support import require_supported_scenario
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.committed import TaskMessageChanged, TaskStateChanged
from simswarm.swarm.base.trace.consensus import NewClusterForced
from simswarm.swarm.base.trace.nodes import TaskAwaitsVolumes
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.manager.scheduler.explain import Decision
from simswarm.swarm.model.objects import Task, TaskState

AFTERMATH: Duration = 30 * SECOND
"""The time after a request within which gossip usually repairs a stale routing table."""
_StatusRecord: TypeAlias = TaskStateChanged | TaskMessageChanged | TaskAwaitsVolumes


@dataclass(frozen=True)
class Explanation:
    """A task's state at a certain time, and the scheduler's decision that placed it."""

    name: str
    id: str
    at: Instant
    state: str
    desired: str
    node: str
    """Empty if the task has no node yet."""
    message: str
    error: str
    since: Instant
    """The time at which the task reached its state."""
    decided: Instant
    """The time at which the task was assigned; for an unassigned task, `at`."""
    decision: Decision | None
    """None if there is no leader, the task isn't pending yet, or the decision can't be repeated."""
    path: TaskPath
    is_container_gone: bool = False
    """True if the managers believe that the task runs, although its container doesn't."""
    others: tuple[TaskPath, ...] = ()
    """The slot's other tasks that haven't ended, such as a task that a rollback has kept."""


def explain_task(
    scenario: Scenario, stored: Iterable[TraceRecord], name: str, at: Instant
) -> Explanation:
    """Explain a task's state at a time, and replay the scenario up to the task's placement.

    Args:
        scenario: The run's own scenario, with its seed.
        stored: The run's trace.
        name: `SERVICE.SLOT`, `SERVICE.NODE` for global services, or the beginning of an id.
        at: The time to explain, in nanoseconds since time 0.

    Raises:
        ScenarioError: The task doesn't exist at that time, or the scenario is a hunt.
    """
    require_supported_scenario(scenario, planted=None)
    trace = [record for record in stored if record.t_ns <= at]
    paths = TaskPaths(trace)
    path = paths.find(name)
    records = _list_task_records(trace, path)
    changes = [record for record in records if isinstance(record, TaskStateChanged)]
    last = changes[-1]
    placed = next((change for change in changes if change.to == "assigned"), None)
    decided = at if placed is None else placed.t_ns - 1
    decision = None
    if placed is not None or last.to == "pending":
        decision = _compute_scheduling_decision(replay_until(scenario, decided), path.id)
    if placed is None and decision is not None:
        # The repeated decision may find a node that the scheduler has never chosen.
        candidates = tuple(node._replace(chosen=False) for node in decision.candidates)
        decision = decision._replace(candidates=candidates)
    elif placed is not None and decision is not None:
        chosen = [candidate.node for candidate in decision.candidates if candidate.chosen]
        if chosen and chosen != [placed.assigned]:
            decision = None  # The state has changed in between, so this table would mislead.
    entered = next(change for change in changes if change.to == last.to)
    awaits = [record.volumes for record in records if isinstance(record, TaskAwaitsVolumes)]
    waits = last.to == "preparing" and awaits and awaits[-1]
    latest = [record for record in records if not isinstance(record, TaskAwaitsVolumes)][-1]
    node = last.assigned or ""
    return Explanation(
        name=name,
        id=path.id,
        at=at,
        state=last.to,
        desired=last.desired,
        node=node,
        message=latest.message,
        error=f"waits for volume {awaits[-1]}" if waits else latest.error,
        since=entered.t_ns,
        decided=at if placed is None else placed.t_ns,
        decision=decision,
        path=path,
        is_container_gone=last.to == "running" and path.id not in RunHistory(trace).running,
        others=tuple(
            other
            for other in paths.paths.values()
            if other.name == path.name and other is not path and not other.has_ended
        ),
    )


def _list_task_records(trace: Iterable[TraceRecord], path: TaskPath) -> list[_StatusRecord]:
    """Return a task's status records, without the changes that a forced new cluster has discarded.

    A lost task keeps all its records, because nothing else is known about it.
    """
    records: list[_StatusRecord] = []
    for record in trace:
        if isinstance(record, _StatusRecord) and record.task == path.id:
            records.append(record)
        elif isinstance(record, NewClusterForced) and not path.is_lost:
            records = [
                earlier
                for earlier in records
                if isinstance(earlier, TaskAwaitsVolumes) or earlier.index <= record.index
            ]
    return records


def trace_request(scenario: Scenario, number: int, end: Instant) -> Sequence[TraceRecord]:
    """Rerun a scenario with tracing enabled for one request and its downstream calls.

    The run continues until the request has ended and the tables have changed.
    """
    runner = ScenarioRunner(scenario, RunOptions(digest=False))
    traffic = runner.simulation.traffic
    traffic.traced = number
    runner.form()
    while traffic.traced and runner.end < end:
        runner.advance(runner.end + SECOND)
    runner.advance(min(end, runner.end + AFTERMATH))
    return runner.world.trace


def _compute_scheduling_decision(runner: ScenarioRunner, id: str) -> Decision | None:
    """Return the leader's scheduling decision for a pending task, or None if there is none."""
    # A deposed leader behind a partition still considers itself the leader, so the term decides.
    leader = runner.state.find_simulated_leader()
    if leader is None or not leader.is_leader:
        return None
    task = leader.store.get(Task, id)
    if task is None or task.status.state != TaskState.PENDING:
        return None
    return leader.explain(task)
