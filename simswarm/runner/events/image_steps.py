"""Counts the steps in which nodes use images, to detect an `image` event that affects nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Literal

from simswarm.runner.state.ground_truth import runs_image
from simswarm.swarm.base.trace.committed import TaskStateChanged
from simswarm.swarm.base.trace.containers import ContainerChanged
from simswarm.swarm.base.trace.nodes import PullRequested
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import CallEnded

ImageStep = Literal["pull", "reject", "create", "start"]


def _list_steps_that_use(setting: str) -> tuple[ImageStep, ...]:
    """Return the steps that show that a setting of an image was used.

    A slow or failing step leaves no record when it begins, so the step before it counts too. Real
    Docker swarms don't report pulls, only the tasks that a failed pull has rejected.
    """
    match setting:
        case "pull":
            return ("pull", "reject")
        case "create":
            return ("pull", "reject", "create")
        case "start":
            return ("create", "start")
        case _:
            return ("start",)


class ImageSteps:
    """The number of pulls, rejected tasks, and created and started containers of each image."""

    def __init__(self) -> None:
        self._counts = Counter[tuple[ImageStep, str]]()

    def on_record(self, record: TraceRecord) -> None:
        """Apply a trace record; ignore irrelevant kinds."""
        match record:
            case TaskStateChanged(to="rejected") if record.previous != "rejected":
                self._counts["reject", record.image] += 1
            case ContainerChanged(action="create" | "start" as step):
                self._counts[step, record.image] += 1
            case PullRequested():
                self._counts["pull", record.image] += 1
            case CallEnded() if "pull" in (words := record.method.split()):
                self._counts["pull", words[-1]] += 1

    def count_uses(self, image: str, settings: Iterable[str]) -> int:
        """Return the number of steps so far that have used any of these settings of an image."""
        steps = {step for setting in settings for step in _list_steps_that_use(setting)}
        return sum(
            count
            for (step, used), count in self._counts.items()
            if step in steps and runs_image(used, image)
        )
