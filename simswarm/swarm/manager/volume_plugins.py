"""Calls CSI plugins to create, publish, unpublish and delete cluster volumes.

    no info yet            ──create──>    info
    PENDING_PUBLISH        ──publish──>   PUBLISHED
    PENDING_UNPUBLISH      ──unpublish──> (no publication)
    pending_delete         ──delete──>    (no volume)

Failed commands are retried forever (`base/volume_queue.py`). The error is shown in the publication
and in the trace. A volume that is removed before it was created is created first.

Invariants:
    I1. A plugin is asked only for what the stored volume requires.
    I2. A plugin's result is written once, and only if the volume still is in the state that
        required it.

Source: swarmkit manager/csi/manager.go. There the list of publications is written back as it was
read, which can undo changes that the scheduler made meanwhile. Here only the requested publications
change.
The `scheduler` decides which nodes need a volume, and the `dispatcher` records its release by a
node. A plugin's use of secrets is not modeled.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import ClassVar

from simswarm.swarm.base.engine import CallVolumePlugin, Done, EngineOutcome, Failed
from simswarm.swarm.base.trace.nodes import VolumeOperation
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.base.volume_queue import PluginResult, VolumeQueue
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership
from simswarm.swarm.model.objects import Node, Volume
from simswarm.swarm.model.volumes import Publication, PublishState, VolumeInfo
from simswarm.swarm.store import Change, Deleted, Outcome, Tx, Write


class PluginResultsWrite(Value, frozen=True):
    """A store write that records the results of CSI plugin calls for one volume."""

    name: ClassVar[str] = "volumeplugins.answers"
    id: str
    results: tuple[PluginResult, ...]

    def __call__(self, tx: Tx) -> None:
        volume = tx.get(Volume, self.id)
        if volume is None:
            return
        new = volume
        for command, outcome in self.results:
            if command.operation == "delete":
                if isinstance(outcome, Done):
                    tx.delete(Volume, self.id)
                return
            if command.operation == "create":
                if isinstance(outcome, Done):
                    new = replace(new, info=VolumeInfo(command.volume))
            else:
                new = _apply_publish_result(new, command, outcome)
        if new != volume:
            tx.update(new)


class VolumePlugins(ControlLoop):
    """Runs plugin commands for cluster volumes; a control loop of the leader."""

    owner = "volumeplugins"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._volume_queue = VolumeQueue(self._out, self.owner, self._epoch, self)

    def start(self) -> None:
        for volume in self._store.find(Volume):
            self._volume_queue.put(volume.id)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            if isinstance(change.object, Volume) and not isinstance(change, Deleted):
                self._volume_queue.put(change.object.id)

    def on_timer(self, name: str) -> None:
        """Retry a failed plugin command, or time out a pending command."""
        self._volume_queue.on_timer(name)

    def on_result(self, id: int, outcome: EngineOutcome) -> None:
        self._volume_queue.on_result(id, outcome)

    def stop(self) -> None:
        self._volume_queue.stop()

    def get_volume_commands(self, id: str) -> Sequence[CallVolumePlugin]:
        """Return the CSI plugin commands that the volume's current state requires."""
        volume = self._store.get(Volume, id)
        if volume is None:
            return ()
        assert volume.spec.driver is not None, "expected the cluster volume to have a driver"
        plugin = volume.spec.driver.name
        name = volume.spec.name
        if volume.info is None:
            return (CallVolumePlugin(plugin, "create", name),)
        if volume.pending_delete:
            return (CallVolumePlugin(plugin, "delete", name),)
        return [
            CallVolumePlugin(plugin, _COMMANDS[publication.state], name, publication.node_id)
            for publication in volume.publications
            if publication.state in _COMMANDS
        ]

    def on_results(self, id: str, results: tuple[PluginResult, ...]) -> None:
        """Record and store a plugin's results."""
        for command, outcome in results:
            node = self._store.get(Node, command.node)
            name = None if node is None else node.name
            self._volume_queue.observe(command, outcome, name)
        self._store.update(PluginResultsWrite(id, results), self)

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        """Continue with the next volume after the plugin's results were committed or refused."""
        assert isinstance(write, PluginResultsWrite)
        failed = any(isinstance(result, Failed) for _, result in write.results)
        self._volume_queue.done(failed=failed or outcome.error is not None)


_COMMANDS: Mapping[PublishState, VolumeOperation] = {
    PublishState.PENDING_PUBLISH: "publish",
    PublishState.PENDING_UNPUBLISH: "unpublish",
}


def _apply_publish_result(
    volume: Volume, command: CallVolumePlugin, outcome: EngineOutcome
) -> Volume:
    """Return the volume after a plugin has tried to publish or unpublish it."""
    target = volume.find_publication(command.node)
    if target is None or _COMMANDS.get(target.state) != command.operation:
        return volume
    publications = list(volume.publications)
    position = publications.index(target)
    if isinstance(outcome, Failed):
        action = f"{command.operation}ing"
        publications[position] = replace(target, message=f"error {action} volume: {outcome.error}")
    elif command.operation == "publish":
        publications[position] = Publication(command.node, PublishState.PUBLISHED)
    else:
        del publications[position]
    return replace(volume, publications=tuple(publications))
