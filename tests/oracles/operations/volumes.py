"""Checks that cluster volumes are created, published, unpublished and deleted.

Source: swarmkit manager/csi/manager.go, agent/csi/volumes.go.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.swarm.base.volume_queue import TIME_LIMIT
from simswarm.swarm.model.objects import Volume
from simswarm.swarm.model.volumes import Publication, PublishState
from tests.oracles.operations.durations import compute_max_plugin_time
from tests.oracles.operations.goals import Goal, GoalCheck, State, Verdict
from tests.oracles.operations.machines import Machines
from tests.oracles.operations.obstacles import has_working_volume_plugin


class VolumeOperationsFinish(GoalCheck):
    """Checks that every operation on a cluster volume finishes, provided that its plugin works."""

    rule = "operations on volumes end"

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        volumes, time = self.run.monitor.history.volumes, compute_max_plugin_time(self.run)
        if not machines.is_steady or time >= 3 * TIME_LIMIT:
            return
        # Plugin requests are sent one at a time.
        time_needed = time * sum(1 + len(volume.publications) for volume in volumes.values())
        for id, volume in volumes.items():
            if has_working_volume_plugin(self.run, volume):
                yield Goal(id, self._evaluate_volume(volume, machines), time_needed)

    def _evaluate_volume(self, volume: Volume, machines: Machines) -> State:
        name = volume.spec.name
        if volume.info is None or volume.pending_delete:
            return f"volume {name} isn't {'created' if volume.info is None else 'deleted'}"
        for publication in volume.publications:
            if not self._is_publication_settled(volume, publication, machines):
                node = self.view.committed.node_name(publication.node_id) or "a removed node"
                state = publication.state.name.lower().replace("_", " ")
                return f"volume {name} is still '{state}' on {node}"
        return Verdict.REACHED

    def _is_publication_settled(
        self, volume: Volume, publication: Publication, machines: Machines
    ) -> bool:
        if publication.state is PublishState.PENDING_NODE_UNPUBLISH:
            return publication.node_id not in machines.working  # only the node can release it
        return publication.state is PublishState.PUBLISHED and any(
            attached.id == volume.id
            for task in self.run.monitor.history.get_active_node_tasks(publication.node_id)
            for attached in task.volumes
        )
