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
from tests.swarm.agent.harness import Rig, a_task

HERE, GOING = (kind("v1", "ebs", "data") for kind in (AssignVolume, ReleaseVolume))
MOUNT, UNMOUNT = (CallVolumePlugin("ebs", act, "data") for act in ("mount", "unmount"))
MOUNTS = (Mount("cluster", "data", "/data"),)
TASK = replace(
    a_task(container=ContainerSpec("web:1", mounts=MOUNTS)),
    volumes=(VolumeAttachment("v1", "data", "/data"),),
)


def told(rig: Rig, *changes) -> None:
    rig.results += 1
    number = str(rig.results)
    rig.hear(Assignments("s1", AssignmentsKind.INCREMENTAL, str(rig.results - 1), number, changes))


def test_a_task_waits_for_its_volume_before_anything_is_pulled():
    rig = Rig().ready()
    told(rig, AssignTask(TASK))
    assert (rig.status().state, rig.commands) == (S.PREPARING, {})
    told(rig, HERE)
    assert rig.answer(Failed("not yet")) == MOUNT
    assert rig.status().state == S.PREPARING
    (retry,) = [key for key in rig.timers if key.owner == "volume"]
    rig.agent.on_timer(retry)
    rig.step()
    assert rig.answer() == MOUNT
    assert list(rig.commands.values()) == [PullImage("web:1", "t1")]
    rig.work()
    assert rig.status().state == S.RUNNING


def test_a_released_volume_is_reported_once():
    rig = Rig().ready()
    told(rig, HERE)
    rig.answer()
    told(rig, GOING)
    assert rig.take(VolumesReleased) == []
    assert rig.answer() == UNMOUNT
    assert rig.take(VolumesReleased) == [VolumesReleased("n1", "s1", ("v1",))]
    told(rig, AssignTask(TASK))
    assert rig.status().state == S.PREPARING, "it is there for nobody any more"
    assert rig.take(VolumesReleased) == []


def test_a_node_releases_a_volume_that_it_does_not_know():
    rig = Rig().ready()
    told(rig, GOING)
    assert rig.answer() == UNMOUNT
    assert len(rig.take(VolumesReleased)) == 1


def test_a_volume_wanted_again_meanwhile_is_not_reported_as_gone():
    rig = Rig().ready()
    told(rig, HERE)
    told(rig, GOING)
    told(rig, HERE)
    assert rig.answer() == MOUNT
    assert rig.answer() == MOUNT
    told(rig, GOING)
    told(rig, HERE)
    assert rig.answer() == UNMOUNT
    assert rig.answer() == MOUNT
    assert rig.take(VolumesReleased) == []


def test_a_task_that_was_given_no_volume_is_rejected():
    rig = Rig().ready()
    told(rig, AssignTask(replace(TASK, volumes=())))
    rig.work()
    status = rig.status()
    text = 'invalid mount config for type "bind": field Source must not be empty'
    assert (status.state, status.error) == (S.REJECTED, text)
