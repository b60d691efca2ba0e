"""Records when a rolling update begins to wait for a task that will never run."""

from __future__ import annotations

from simswarm.runner.progress.waits import find_awaited_lost_tasks
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.trace.scenario import UpdateStuck
from simswarm.swarm.model.objects import STATE_NAMES
from simswarm.worlds.world import World


class StuckUpdates:
    """Writes the trace records `update.stuck`."""

    def __init__(self, world: World, view: ClusterView) -> None:
        self._world = world
        self._view = view
        self._lost_tasks: set[str] = set()
        """The ids of the tasks that have an `update.stuck` record."""

    def on_committed(self) -> None:
        """Check the updates in progress, after the view has applied a committed log entry."""
        for service in self._view.committed.services.values():
            if service.updating:
                self._record_if_stuck(service)

    def _record_if_stuck(self, service: ServiceFacts) -> None:
        lost = find_awaited_lost_tasks(self._view, service)
        if not lost or any(task.id in self._lost_tasks for task in lost):
            return
        task = lost[0]
        self._lost_tasks.add(task.id)
        self._world.observe(
            "",
            UpdateStuck(
                task=task.id,
                service=service.name,
                slot=task.slot or None,
                assigned=self._view.committed.node_names.get(task.node_id),
                state=STATE_NAMES[task.status.state],
            ),
        )
