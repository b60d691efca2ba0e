"""Formats the path of a task as lines of text."""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.report.task_path.follower import TaskPaths
from simswarm.report.task_path.path import COMPONENTS, PathStep, TaskPath
from simswarm.swarm.base.trace.record import TraceRecord


def explain_task_path(records: Iterable[TraceRecord], reference: str) -> list[str]:
    """Return a heading and the steps of the task that `reference` names (see `TaskPaths.find`).

    Raises:
        ScenarioError: The trace has no such task.
    """
    path = TaskPaths(records).find(reference)
    return [summarize_task(path), *format_task_path(path)]


def summarize_task(path: TaskPath) -> str:
    """Return a task's name, id and last committed state."""
    where = f" on {path.node}" if path.node else ""
    state = "deleted" if path.is_deleted else f"{path.state}{where}"
    if path.is_lost:
        state = "unknown to the new cluster"
    return f"{path.name} (task {path.id}): {state}"


def format_task_path(path: TaskPath) -> list[str]:
    """Return one indented line for each step: its time, component, node and decision."""
    rows = [(_format_time(step), step) for step in path.list_steps()]
    time_width = max(len(time) for time, _ in rows)
    component_width = max(map(len, COMPONENTS))
    node_width = max(len(step.node) for _, step in rows)
    return [
        f"  {time:>{time_width}}  {step.component:{component_width}}  "
        f"{step.node:{node_width}}  {describe_step(step)}"
        for time, step in rows
    ]


def describe_step(step: PathStep) -> str:
    """Return a step's decision, or the reason why it has none."""
    match step.status:
        case "done" | "failed":
            return step.text
        case "waiting":
            return f"waiting: {step.text}" if step.text else "waiting"
        case "unrecorded":
            return "not recorded in this trace"
        case "unreached":
            return "not reached"


def _format_time(step: PathStep) -> str:
    return f"{step.t / 1e9:.3f} s" if step.is_recorded else "-"
