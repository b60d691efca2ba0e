"""Names the states of a service's update, and recognizes the change that hides a rollback.

An updater that finishes sets the state `completed`, unless it finds `rollback_started`. A paused
rollback therefore ends as `completed`. So does a completed rollback if the updater runs again to
clean up a slot, for example a slot in which `start-first` has left two tasks.

Source: swarmkit manager/orchestrator/update/updater.go (completeUpdate).
"""

from __future__ import annotations

from simswarm.swarm.model.objects import UpdateState, UpdateStatus


def format_update_state(update: UpdateStatus | None) -> str:
    """Return Docker's name for an update's state, or "" if there was no update."""
    if update is None or update.state is UpdateState.UNKNOWN:
        return ""
    return update.state.name.lower()


def is_rollback_overwritten(old_state: str | None, new_state: str | None) -> bool:
    """Return True if `completed` replaces the state of a rollback, although no update began."""
    return old_state in ("rollback_completed", "rollback_paused") and new_state == "completed"
