"""Runs recorded test cases for the control loops, one loop at a time and step by step."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.manager.scheduler.scheduler import Scheduler
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership
from simswarm.swarm.model.constraints import node_matches, parse
from simswarm.swarm.model.objects import STATE_NAMES, Service, Task
from tools.components import objects
from tools.components.bench import Bench, Case, cluster

_SCHEDULER_QUIET = 0.6
"""Seconds without changes after which the scheduler has placed all that it had collected."""


def orchestrator(
    kind: Callable[[Leadership], ControlLoop],
    data: JsonMapping,
    *,
    step_seconds: float = 0.15,
    with_texts: bool = False,
) -> JsonMapping:
    """Run one control loop; return a snapshot after its start and after each step.

    Args:
        kind: the class of the loop.
        data: the case.
        step_seconds: the seconds between two steps.
        with_texts: include the tasks' messages and errors.
    """
    bench = Bench()
    case = Case(bench)
    bench.load(cluster(data.get("task_history_retention_limit") or 0))
    case.load(data)
    bench.start(kind(bench.lead()))
    bench.run(step_seconds)
    outcome = [_snapshot(case, with_texts=with_texts)]
    for step in data.get("steps") or ():
        case.step(step)
        bench.run(step_seconds)
        outcome.append(_snapshot(case, with_texts=with_texts))
    return {"outcome": outcome}


def constraints(case: JsonMapping) -> JsonMapping:
    """Return which nodes satisfy all constraints, or why the constraints can't be parsed."""
    try:
        parsed = parse(case.get("constraints") or ())
    except InvalidSpec as error:
        return {"error": error.message, "matches": None}
    nodes = [objects.node(item) for item in case.get("nodes") or ()]
    return {"error": None, "matches": [node_matches(parsed, node) for node in nodes]}


def scheduler(data: JsonMapping) -> JsonMapping:
    """Run the scheduler; return where each task was placed, or why it wasn't."""
    bench = Bench()
    case = Case(bench)
    case.load(data)
    bench.start(Scheduler(bench.lead()))
    bench.run(_SCHEDULER_QUIET)
    for step in data.get("then") or ():
        case.step(step)
        bench.run(_SCHEDULER_QUIET)
    return {"tasks": {task.id: _facts(task) for task in bench.tasks()}}


def _snapshot(case: Case, *, with_texts: bool) -> JsonMapping:
    tasks: list[dict[str, Any]] = []
    for task in case.bench.tasks():
        known: dict[str, Any] = {
            "id": task.id if task.id in case.defined else "new",
            "service_id": task.service_id,
            "slot": task.slot,
            "node_id": task.node_id,
            "state": STATE_NAMES[task.status.state],
            "desired_state": STATE_NAMES[task.desired_state],
            "spec_version": task.spec_version,
            "job_iteration": task.job_iteration,
        }
        if with_texts:
            known |= {"message": task.status.message, "err": task.status.error}
        tasks.append(known)
    states = {
        service.id: service.update_status.state.name.lower() if service.update_status else ""
        for service in case.bench.store.find(Service)
    }
    return {"tasks": tasks, "update_states": states}


def _facts(task: Task) -> dict[str, str]:
    assigned = sorted(f"{piece.kind}={piece.value or piece.count}" for piece in task.generic)
    return {
        "node_id": task.node_id,
        "state": STATE_NAMES[task.status.state],
        "message": task.status.message,
        "err": task.status.error,
        "generic": ",".join(assigned),
    }
