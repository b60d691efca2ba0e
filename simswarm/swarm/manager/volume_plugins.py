"""Has CSI plugins create cluster volumes, publish them to nodes, unpublish and delete them.

    no info yet            ──create──>    info
    PENDING_PUBLISH        ──publish──>   PUBLISHED
    PENDING_UNPUBLISH      ──unpublish──> (no publication)
    pending_delete         ──delete──>    (no volume)

Failed commands are repeated forever (`base/volume_queue.py`). The error is shown in the publication
and in the trace. A volume that is removed before it was created is created first.

Invariants:
    I1. A plugin is asked only for what the stored volume requires.
    I2. A plugin's result is written once, and only if the volume still is in the state that
        required it.

Source: swarmkit manager/csi/manager.go. There the list of publications is written back as it was
read, which can undo changes that the scheduler made meanwhile. Here only the requested publications
change.
Not here: which node needs a volume (`scheduler`), nodes that release one (`dispatcher`), what a
plugin does with secrets.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import ClassVar

from simswarm.swarm.base.engine import CallVolumePlugin, Done, Failed, Outcome, VolumeOperation
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.base.volume_queue import Answer, VolumeQueue
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership
from simswarm.swarm.model.objects import Node, Volume
from simswarm.swarm.model.volumes import Publication, PublishState, VolumeInfo
from simswarm.swarm.store import Change, Deleted, Tx, Write
from simswarm.swarm.store import Outcome as WriteOutcome


class WritePluginResults(Value, frozen=True):
    """Stores what a plugin has done for a volume, or its error."""

    name: ClassVar[str] = "volumeplugins.answers"
    id: str
    answers: tuple[Answer, ...]

    def __call__(self, tx: Tx) -> None:
        volume = tx.get(Volume, self.id)
        if volume is None:
            return
        new = volume
        for command, outcome in self.answers:
            if command.operation == "delete":
                if isinstance(outcome, Done):
                    tx.delete(Volume, self.id)
                return
            if command.operation == "create":
                if isinstance(outcome, Done):
                    new = replace(new, info=VolumeInfo(command.volume))
            else:
                new = _with_result(new, command, outcome)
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
        """Repeat a command, or stop waiting for one."""
        self._volume_queue.on_timer(name)

    def on_result(self, id: int, outcome: Outcome) -> None:
        self._volume_queue.on_result(id, outcome)

    def stop(self) -> None:
        self._volume_queue.stop()

    def volume_commands(self, id: str) -> Sequence[CallVolumePlugin]:
        """Return the commands that a volume needs now."""
        volume = self._store.get(Volume, id)
        if volume is None:
            return ()
        assert volume.spec.driver is not None, "the control API requires a driver"
        plugin, name = volume.spec.driver.name, volume.spec.name
        if volume.info is None:
            return (CallVolumePlugin(plugin, "create", name),)
        if volume.pending_delete:
            return (CallVolumePlugin(plugin, "delete", name),)
        return [
            CallVolumePlugin(plugin, _COMMANDS[publication.state], name, publication.node_id)
            for publication in volume.publications
            if publication.state in _COMMANDS
        ]

    def on_answers(self, id: str, answers: tuple[Answer, ...]) -> None:
        """Record and store a plugin's results."""
        for command, outcome in answers:
            node = self._store.get(Node, command.node)
            name = None if node is None else node.name
            self._volume_queue.observe(command, outcome, name)
        self._store.update(WritePluginResults(id, answers), self)

    def on_outcome(self, write: Write, outcome: WriteOutcome) -> None:
        """Continue with the next volume.

        The change made by this write doesn't queue the volume again, as it may in Swarm.
        """
        assert isinstance(write, WritePluginResults)
        failed = any(isinstance(answer, Failed) for _, answer in write.answers)
        self._volume_queue.done(failed=failed or outcome.error is not None)


_COMMANDS: Mapping[PublishState, VolumeOperation] = {
    PublishState.PENDING_PUBLISH: "publish",
    PublishState.PENDING_UNPUBLISH: "unpublish",
}


def _with_result(volume: Volume, command: CallVolumePlugin, outcome: Outcome) -> Volume:
    """Return the volume after a plugin has tried to publish or unpublish it."""
    known = volume.publication_on(command.node)
    if known is None or _COMMANDS.get(known.state) != command.operation:
        return volume
    after: tuple[Publication, ...]
    if isinstance(outcome, Failed):
        action = f"{command.operation}ing"
        after = (replace(known, message=f"error {action} volume: {outcome.error}"),)
    elif command.operation == "publish":
        after = (Publication(command.node, PublishState.PUBLISHED),)
    else:
        after = ()
    kept = [
        after if publication is known else (publication,) for publication in volume.publications
    ]
    return replace(volume, publications=tuple(publication for part in kept for publication in part))
