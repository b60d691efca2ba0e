"""The path of one task: the steps that components have taken, and those that remain."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal, NamedTuple, get_args

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.committed import TaskStateName

Component = Literal[
    "API", "orchestrator", "allocator", "scheduler", "dispatcher", "worker", "executor"
]
COMPONENTS: tuple[Component, ...] = get_args(Component)
"""The components, in the order in which a task passes through them."""

Status = Literal["done", "failed", "unrecorded", "waiting", "unreached"]
"""The status of a step.

- `unrecorded`: a later component has acted, but the trace has no record of this one.
- `waiting`: the component hasn't acted yet.
- `unreached`: the task ended before it reached the component.
"""

_ENDED: tuple[TaskStateName, ...] = (
    "complete",
    "shutdown",
    "failed",
    "rejected",
    "remove",
    "orphaned",
)


class PathStep(NamedTuple):
    """One component's decision about a task."""

    t: Instant
    """The time of the step. For a step that wasn't taken or recorded, the time of the next record
    or of the last change.
    """
    component: Component
    status: Status
    node: str = ""
    """The node on which the component ran; empty if it is unknown."""
    text: str = ""

    @property
    def is_recorded(self) -> bool:
        """True if the trace shows this step, so that `t` is the time at which it was taken."""
        return self.status in ("done", "failed")


class Progress(NamedTuple):
    """The components that a task still has to pass, from a certain time on."""

    t: Instant
    remaining: tuple[Component, ...]
    reason: str
    """The reason why the first remaining component hasn't finished; empty if it is unknown."""
    has_ended: bool

    def list_remaining_steps(self) -> list[PathStep]:
        """Return a step for each remaining component."""
        status: Status = "unreached" if self.has_ended else "waiting"
        return [
            PathStep(self.t, component, status, text=self.reason if position == 0 else "")
            for position, component in enumerate(self.remaining)
        ]


@dataclass
class TaskPath:
    """A task's identity, its last committed state, and its steps in the order of the trace."""

    id: str
    service: str
    slot: int | None
    node: str = ""
    state: TaskStateName = "new"
    desired: TaskStateName = "new"
    is_deleted: bool = False
    is_lost: bool = False
    """True if `--force-new-cluster` has discarded the task's creation."""
    oom_kill: str | None = None
    """The description of the OOM kill that ended its container, if there was one."""
    steps: list[PathStep] = field(default_factory=list)
    progress: list[Progress] = field(default_factory=list)
    """Each change of what the task is waiting for, oldest first."""
    reached: int = 0
    """The number of components that the task has reached."""

    @property
    def name(self) -> str:
        """`SERVICE.SLOT`, or `SERVICE.NODE` for a task of a global service."""
        return f"{self.service}.{self.node if self.slot is None else self.slot}"

    @property
    def has_ended(self) -> bool:
        """True if the task is in a terminal state, or was deleted or lost."""
        return self.is_deleted or self.is_lost or self.state in _ENDED

    @property
    def is_wanted(self) -> bool:
        """True unless the task is supposed to stop."""
        return self.desired not in ("shutdown", "remove")

    def list_steps(self) -> list[PathStep]:
        """Return the steps so far, followed by the remaining ones."""
        return [*self.steps, *self.progress[-1].list_remaining_steps()]

    def advance(self, step: PathStep) -> None:
        """Add a step that takes the task to its component, and mark skipped ones as unrecorded."""
        position = COMPONENTS.index(step.component)
        for skipped in COMPONENTS[self.reached : position]:
            self.steps.append(PathStep(step.t, skipped, "unrecorded"))
        if position < self.reached:
            # In a live run, the records of different nodes can arrive out of order.
            self.steps = [
                earlier
                for earlier in self.steps
                if (earlier.component, earlier.status) != (step.component, "unrecorded")
            ]
        self.reached = max(self.reached, position + 1)
        self.steps.append(step)
