"""Tells apart the runs of a job.

Every update of a job starts a new run, but the trace has a `service.spec` record only if the spec
has changed. Other runs are recognized by what the orchestrator does to the job's tasks.
"""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.swarm.base.trace import TraceRecord


class JobRuns:
    """Tracks which tasks of one job belong to its current run."""

    def __init__(self) -> None:
        self._first_index = 0
        """The Raft index at which the current run began."""
        self._is_global = False
        self._created: dict[str, int] = {}
        """Task → the Raft index at which it was created."""
        self._completed_slots: set[int] = set()

    def begin_run(self, record: TraceRecord) -> None:
        """Begin a new run with the change in this record."""
        self._first_index = record.get("index", 0)
        self._completed_slots.clear()

    def on_task(self, record: TraceRecord) -> bool:
        """Process a `task.state` record, and return True if it reveals a new run."""
        task, slot, desired = record.get("task"), record.get("slot"), record.get("desired")
        self._is_global = slot is None
        if record.get("from") is None:
            self._created[task] = record.get("index", 0)
            is_new_run = desired == "complete" and slot in self._completed_slots
        else:
            is_new_run = desired == "remove" and self._is_current(task)
        if is_new_run:
            self.begin_run(record)
        elif record.get("to") == "complete" and slot is not None and self._is_current(task):
            self._completed_slots.add(slot)
        return is_new_run

    def count_completed(self, tasks: Mapping[str, tuple[str, str]]) -> int:
        """Count the current run's complete tasks, given each task's state and desired state."""
        # A global job marks all tasks of earlier runs for removal; a replicated job keeps them.
        return sum(
            state == "complete"
            and desired != "remove"
            and (self._is_global or self._is_current(task))
            for task, (state, desired) in tasks.items()
        )

    def _is_current(self, task: str) -> bool:
        return self._created.get(task, -1) >= self._first_index
