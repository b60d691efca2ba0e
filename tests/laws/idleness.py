"""Derives from a run's trace whether Swarm still works on an event, without the checkers' code."""

from __future__ import annotations

from collections import Counter

from simswarm.runner.results.run import Run

STARTING = ("assigned", "accepted", "preparing", "ready", "starting")
ENDED_BY_ITSELF = ("complete", "failed", "rejected")


def is_busy(run: Run, service: str, time: float) -> bool:
    """Return True if Swarm isn't idle for a service, at a time after the run's only event."""
    return (
        _is_command_in_flight(run, time)
        or _has_undetected_loss(run, time)
        or _is_updating(run, service, time)
        or _has_changing_task(run, service, time)
    )


def _is_command_in_flight(run: Run, time: float) -> bool:
    calls = (record for record in run._records if record.kind == "call" and record.get("event"))
    return any(call.t - call.get("duration") < time < call.t for call in calls)


def _has_undetected_loss(run: Run, time: float) -> bool:
    """Return True if Swarm has yet to mark a node as down, which only the event can have caused."""
    return any(
        record.kind == "node.state" and record.get("to") == "down" and record.t > time
        for record in run._records
    )


def _is_updating(run: Run, service: str, time: float) -> bool:
    states = [
        record.get("to")
        for record in run._records
        if record.kind == "service.update" and record.get("service") == service and record.t < time
    ]
    return bool(states) and states[-1] in ("updating", "rollback_started")


def _has_changing_task(run: Run, service: str, time: float) -> bool:
    """Return True if a task starts or stops, on a node that isn't down and outside a crash loop."""
    tasks = {}
    nodes = {}
    exits = Counter[int | str]()
    for record in run._records:
        if record.t >= time:
            break
        if record.kind == "node.state":
            nodes[record.get("subject")] = record.get("to")
        elif record.kind == "task.removed":
            tasks.pop(record.get("task"), None)
        elif record.kind == "task.state" and record.get("service") == service:
            slot = record.get("slot") or record.get("assigned")
            tasks[record.get("task")] = slot, record
            if record.get("to") in ENDED_BY_ITSELF and record.get("to") != record.get("from"):
                exits[slot] += 1
    return any(
        task.get("to") in STARTING or task.get("to") == "running" != task.get("desired")
        for slot, task in tasks.values()
        if nodes.get(task.get("assigned")) != "down" and exits[slot] < 2
    )
