"""Choose the next step for a task from its state and its desired state.

Source: swarmkit agent/exec/controller.go (Do). Not here: carrying a step out (`task.py`).
"""

from __future__ import annotations

from enum import Enum

from simswarm.swarm.model.objects import TaskState


class Step(Enum):
    """The next step for a task."""

    NOTHING = 0
    ACCEPT = 1
    BEGIN_PREPARE = 2
    PREPARE = 3
    BEGIN_START = 4
    START = 5
    WATCH = 6
    """The container runs: wait until it exits."""
    SHUT_DOWN = 7


def next_step(state: TaskState, desired: TaskState) -> Step:
    """Return the next step for a task with these states, as swarmkit's `Do`.

    desired ≥ SHUTDOWN:  state ≥ COMPLETE → nothing           else → shut down
    state > desired:     nothing
    PREPARING → prepare, STARTING → start, RUNNING → watch    (they may pass the desired state)
    state = desired:     nothing (so a task waits at READY for its delayed start)
    up to ASSIGNED → accept, ACCEPTED → begin to prepare, READY → begin to start
    """
    if desired >= TaskState.SHUTDOWN:
        return Step.NOTHING if state >= TaskState.COMPLETE else Step.SHUT_DOWN
    if state > desired:
        return Step.NOTHING
    if state in _UNDER_WAY:
        return _UNDER_WAY[state]
    if state == desired:
        return Step.NOTHING
    if state <= TaskState.ASSIGNED:
        return Step.ACCEPT
    return _BEGIN.get(state, Step.NOTHING)


_UNDER_WAY = {
    TaskState.PREPARING: Step.PREPARE,
    TaskState.STARTING: Step.START,
    TaskState.RUNNING: Step.WATCH,
}
_BEGIN = {TaskState.ACCEPTED: Step.BEGIN_PREPARE, TaskState.READY: Step.BEGIN_START}
