"""Follows each task through the components of the swarm, using only the trace.

trace ──> follower.py ──> path.py: steps, with time and decision ──> text.py, the viewer
             └── context.py: the requests, nodes and leaders that explain the steps
"""

from simswarm.report.task_path.follower import TaskPaths
from simswarm.report.task_path.path import COMPONENTS, PathStep, Progress, TaskPath
from simswarm.report.task_path.text import (
    describe_step,
    explain_task_path,
    format_task_path,
    summarize_task,
)

__all__ = [
    "COMPONENTS",
    "PathStep",
    "Progress",
    "TaskPath",
    "TaskPaths",
    "describe_step",
    "explain_task_path",
    "format_task_path",
    "summarize_task",
]
