"""A node publishes cluster volumes before their tasks start, and reports their release."""

from __future__ import annotations

from simswarm.swarm.base.engine import CallVolumePlugin, Failed, PullImage
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import TaskState as S
from simswarm.swarm.model.specs import ContainerSpec, Mount
from simswarm.swarm.model.volumes import VolumeAttachment
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    AssignTask,
    AssignVolume,
    ReleaseVolume,
    VolumesReleased,
)
from tests.swarm.agent.harness import WorkerHarness, build_task

HERE, GOING = (kind("v1", "ebs", "data") for kind in (AssignVolume, ReleaseVolume))
MOUNT, UNMOUNT = (CallVolumePlugin("ebs", act, "data") for act in ("mount", "unmount"))
MOUNTS = (Mount("cluster", "data", "/data"),)
TASK = replace(
    build_task(container=ContainerSpec("web:1", mounts=MOUNTS)),
    volumes=(VolumeAttachment("v1", "data", "/data"),),
)


def told(worker: WorkerHarness, *changes) -> None:
    worker.results += 1
    number = str(worker.results)
    worker.deliver(
        Assignments("s1", AssignmentsKind.INCREMENTAL, str(worker.results - 1), number, changes)
    )


def test_a_task_waits_for_its_volume_before_anything_is_pulled():
    worker = WorkerHarness().start()
    told(worker, AssignTask(TASK))
    assert (worker.status().state, worker.commands) == (S.PREPARING, {})
    told(worker, HERE)
    assert worker.complete_command(Failed("not yet")) == MOUNT
    assert worker.status().state == S.PREPARING
    (retry,) = [key for key in worker.timers if key.owner == "volume"]
    worker.agent.on_timer(retry)
    worker.step()
    assert worker.complete_command() == MOUNT
    assert list(worker.commands.values()) == [PullImage("web:1", "t1")]
    worker.complete_all_commands()
    assert worker.status().state == S.RUNNING


def test_a_released_volume_is_reported_once():
    worker = WorkerHarness().start()
    told(worker, HERE)
    worker.complete_command()
    told(worker, GOING)
    assert worker.take(VolumesReleased) == []
    assert worker.complete_command() == UNMOUNT
    assert worker.take(VolumesReleased) == [VolumesReleased("n1", "s1", ("v1",))]
    told(worker, AssignTask(TASK))
    assert worker.status().state == S.PREPARING, "it is there for nobody any more"
    assert worker.take(VolumesReleased) == []


def test_a_node_releases_a_volume_that_it_does_not_know():
    worker = WorkerHarness().start()
    told(worker, GOING)
    assert worker.complete_command() == UNMOUNT
    assert len(worker.take(VolumesReleased)) == 1


def test_a_volume_wanted_again_meanwhile_is_not_reported_as_gone():
    worker = WorkerHarness().start()
    told(worker, HERE)
    told(worker, GOING)
    told(worker, HERE)
    assert worker.complete_command() == MOUNT
    assert worker.complete_command() == MOUNT
    told(worker, GOING)
    told(worker, HERE)
    assert worker.complete_command() == UNMOUNT
    assert worker.complete_command() == MOUNT
    assert worker.take(VolumesReleased) == []


def test_a_task_that_was_given_no_volume_is_rejected():
    worker = WorkerHarness().start()
    told(worker, AssignTask(replace(TASK, volumes=())))
    worker.complete_all_commands()
    status = worker.status()
    text = 'invalid mount config for type "bind": field Source must not be empty'
    assert (status.state, status.error) == (S.REJECTED, text)
