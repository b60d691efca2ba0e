"""The volume enforcer: what swarmkit's own test asserts."""

from __future__ import annotations

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.enforcers import VolumeEnforcer
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Task, TaskState, Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.volumes import (
    AccessMode,
    Publication,
    PublishState,
    VolumeAttachment,
    VolumeInfo,
    VolumeSpec,
)
from tests.swarm.manager.orchestrator.harness import ControlLoopHarness, service, task

RUNNING, REJECTED = TaskState.RUNNING, TaskState.REJECTED


def volume(id: str, availability: Availability = Availability.ACTIVE) -> Volume:
    spec = VolumeSpec(id, Driver("ebs"), access=AccessMode("mount"), availability=availability)
    return Volume(
        id, spec, info=VolumeInfo(id), publications=(Publication("n1", PublishState.PUBLISHED),)
    )


def having(id: str, volume_id: str, **fields) -> Task:
    fields.setdefault("state", RUNNING)
    attached = VolumeAttachment(volume_id, volume_id, "/data")
    return task(id, service(), node_id="n1", volumes=(attached,), **fields)


def started(*items) -> ControlLoopHarness:
    bench = ControlLoopHarness()
    bench.load(*items)
    bench.start(VolumeEnforcer(bench.lead()))
    return bench


def rejected(bench: ControlLoopHarness) -> list[str]:
    return [one.id for one in bench.tasks() if one.status.state == REJECTED]


def test_enf07_a_drained_volume_takes_its_unfinished_tasks_with_it():
    bench = started(
        volume("data"), volume("logs"),
        having("t1", "data"), having("t2", "logs"), having("t3", "data", state=TaskState.COMPLETE),
        having("t4", "data", desired_state=TaskState.SHUTDOWN),
        having("t5", "data", state=TaskState.ASSIGNED),
    )  # fmt: skip
    assert rejected(bench) == []
    bench.put(volume("data", Availability.PAUSE))
    assert rejected(bench) == []
    bench.put(volume("data", Availability.DRAIN))
    assert rejected(bench) == ["t1", "t5"]
    status = bench.task("t1").status
    assert status.message == "task rejected by volume enforcer"
    assert status.error == "attached to volume which is being drained"
    assert bench.task("t1").desired_state == RUNNING, "the orchestrator decides what follows"


def test_enf07_a_volume_that_was_drained_earlier_is_enforced_at_startup():
    drained = volume("data", Availability.DRAIN)
    bench = started(drained, replace(volume("logs"), publications=()), having("t1", "data"))
    assert rejected(bench) == ["t1"]


def test_a_task_is_rejected_even_if_the_volume_is_not_published_on_its_node():
    unpublished = replace(volume("data", Availability.DRAIN), publications=())
    assert rejected(started(unpublished, having("t1", "data", state=TaskState.PREPARING))) == ["t1"]
