"""Packs the paths of tasks for the script's `TaskPanel`."""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.report.story.service_story import SHORT_ID_LENGTH
from simswarm.report.task_path import PathStep, Progress, TaskPaths, describe_step
from simswarm.swarm.base.time import MILLISECOND

MAX_PATHS = 500
"""The limit for the paths in a page. Tasks that haven't ended come first, then the newest."""


def pack_task_paths(paths: TaskPaths, task_ids: Iterable[str]) -> dict[str, object]:
    """Return the paths of these tasks in the same order, ready for `json.dumps`.

    Many tasks have equal steps, so steps are stored without their time, in shared tables:

    - `steps`: `[component, status, node, text]`.
    - `remainders`: the steps that remain at some time, as indexes into `steps`.
    - `tasks`: `[id, name, [[time, step], …], [[time, remainder], …]]`, with times in milliseconds;
      only `[id]` if the path is omitted.
    """
    steps: dict[PathStep, int] = {}
    remainders: dict[Progress, int] = {}

    def pack_step(step: PathStep) -> int:
        return steps.setdefault(PathStep(0, *step[1:]), len(steps))

    def pack_progress(progress: Progress) -> int:
        return remainders.setdefault(Progress(0, *progress[1:]), len(remainders))

    by_priority = sorted(paths.paths.values(), key=lambda path: not path.has_ended)
    included = {path.id: path for path in by_priority[-MAX_PATHS:]}
    tasks: list[list[object]] = []
    for task_id in task_ids:
        task: list[object] = [task_id[:SHORT_ID_LENGTH]]
        if (path := included.get(task_id)) is not None:
            task += [
                path.name,
                [(round(step.t / MILLISECOND), pack_step(step)) for step in path.steps],
                [
                    (round(change.t / MILLISECOND), pack_progress(change))
                    for change in path.progress
                ],
            ]
        tasks.append(task)
    packed_remainders = [
        [pack_step(step) for step in progress.list_remaining_steps()] for progress in remainders
    ]
    return {
        "limit": MAX_PATHS,
        "steps": [[step.component, step.status, step.node, describe_step(step)] for step in steps],
        "remainders": packed_remainders,
        "tasks": tasks,
    }
