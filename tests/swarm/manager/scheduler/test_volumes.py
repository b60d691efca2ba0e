"""The scheduler's selection, placement and release of cluster volumes."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.scheduler.scheduler import Scheduler
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Node, NodeDescription, Service, Task, TaskState, Volume
from simswarm.swarm.model.specs import Availability, ContainerSpec, Mount, Resources, TaskSpec
from simswarm.swarm.model.volumes import (
    AccessMode,
    Publication,
    PublishState,
    Scope,
    Sharing,
    VolumeAttachment,
    VolumeInfo,
    VolumePlugin,
    VolumeSpec,
    is_reachable,
)
from tests.swarm.manager.orchestrator.harness import ControlLoopHarness, node, service, task

PENDING, ASSIGNED, RUNNING = TaskState.PENDING, TaskState.ASSIGNED, TaskState.RUNNING
PUBLISHED = PublishState.PUBLISHED


def volume(id: str, *accessible, access: AccessMode | None = None, **fields) -> Volume:
    """A volume that is made; its name is its id."""
    publications = fields.pop("publications", ())
    spec = VolumeSpec(id, Driver("ebs"), access=access or AccessMode("mount"), **fields)
    return Volume(id, spec, info=VolumeInfo(f"vol-{id}", accessible), publications=publications)


def using(*sources: str, id: str = "web", read_only: bool = False, **fields) -> Service:
    mounts = tuple(Mount("cluster", source, f"/{source}", read_only) for source in sources)
    return service(id, task=TaskSpec(ContainerSpec("img:1", mounts=mounts), **fields))


def waiting(of: Service, slot: int = 1, **fields) -> Task:
    return task(f"{of.id}.{slot}", of, slot, state=PENDING, **fields)


def started(*items) -> ControlLoopHarness:
    bench = ControlLoopHarness()
    bench.load(*items)
    bench.start(Scheduler(bench.lead()))
    return bench


def settle(bench: ControlLoopHarness) -> None:
    bench.run(0.3)


def had(bench: ControlLoopHarness, id: str) -> list[str]:
    return [one.id for one in bench.task(id).volumes]


def publications(bench: ControlLoopHarness, id: str) -> dict[str, PublishState]:
    found = bench.store.get(Volume, id)
    assert found is not None
    return {publication.node_id: publication.state for publication in found.publications}


def in_zone(id: str, zone: str, plugin: str = "ebs") -> Node:
    plugins = (VolumePlugin(plugin, (("region", "r1"), ("zone", zone))),)
    resources = Resources(4_000_000_000, 8 << 30)
    return node(id, description=NodeDescription(id, resources=resources, volume_plugins=plugins))


R1, R2 = ("region", "r1"), ("region", "r2")
Z1, Z2 = ("zone", "z1"), ("zone", "z2")


@pytest.mark.parametrize(
    ("place", "accessible", "within"),
    [
        ((), ((R1,),), True),
        ((R1, Z1), (), True),
        ((R1, Z1), ((R1, Z1),), True),
        ((R1, Z1), ((R1, Z2),), False),
        ((R1, Z1), ((R2, Z1), (R1, Z2)), False),
        ((R1, Z1), ((R2, Z1), (R1, Z1)), True),
        ((R1, Z1), ((R1,),), True),
        ((R1,), ((R1, Z1),), False),
    ],
)
def test_sch35_a_node_reaches_a_volume_if_it_matches_a_whole_topology_of_it(
    place, accessible, within
):
    assert is_reachable(accessible, place) is within


def test_sch36_a_volume_is_chosen_by_name_and_its_publication_requested():
    web = using("data")
    bench = started(node("n1"), volume("data"), volume("logs"), web, waiting(web))
    placed = bench.task("web.1")
    assert (placed.node_id, placed.status.state) == ("n1", ASSIGNED)
    assert placed.volumes == (VolumeAttachment("data", "data", "/data"),)
    assert publications(bench, "data") == {"n1": PublishState.PENDING_PUBLISH}
    assert publications(bench, "logs") == {}


def test_sch36_tasks_take_volumes_of_a_group_until_none_is_left():
    web = using("group:fast")
    volumes = [
        volume(id, group=group) for id, group in (("a", "fast"), ("b", "slow"), ("c", "fast"))
    ]
    tasks = [waiting(web, slot) for slot in (1, 2, 3)]
    bench = started(node("n1"), node("n2"), *volumes, web, *tasks)
    assert [had(bench, f"web.{slot}") for slot in (1, 2, 3)] == [["a"], ["c"], []]
    left = bench.task("web.3").status
    text = "no suitable node (cannot fulfill requested CSI volume mounts on 2 nodes)"
    assert (left.state, left.error) == (PENDING, text)


def test_sch36_a_volume_for_one_node_keeps_its_tasks_together():
    web = using("data")
    shared = volume("data", access=AccessMode("mount", Scope.SINGLE, Sharing.ALL))
    bench = started(node("n1"), node("n2"), shared, web, *(waiting(web, n) for n in (1, 2, 3)))
    assert len({bench.task(f"web.{n}").node_id for n in (1, 2, 3)}) == 1
    assert len(publications(bench, "data")) == 1


@pytest.mark.parametrize(
    ("sharing", "writers", "readers"),
    [
        (Sharing.NONE, 1, 0),
        (Sharing.READ_ONLY, 0, 2),
        (Sharing.ONE_WRITER, 1, 2),
        (Sharing.ALL, 2, 2),
    ],
)
def test_sch36_no_more_tasks_share_a_volume_than_it_permits(sharing, writers, readers):
    access = AccessMode("mount", Scope.MULTI, sharing)
    write, read = using("data", id="write"), using("data", id="xread", read_only=True)
    bench = started(node("n1"), node("n2"), volume("data", access=access), write, read)
    for of in (write, read):
        bench.put(waiting(of, 1), waiting(of, 2))
        settle(bench)
    placed = [one.service_id for one in bench.tasks() if one.node_id]
    assert (placed.count("write"), placed.count("xread")) == (writers, readers)


def test_sch36_only_nodes_that_reach_a_volume_get_its_tasks():
    web = using("data")
    there = volume("data", (R1, ("zone", "b")))
    bench = started(
        in_zone("n1", "a"), in_zone("n2", "b"), in_zone("n3", "a"), there, web, waiting(web)
    )
    assert bench.task("web.1").node_id == "n2"
    strangers = started(in_zone("n1", "a", plugin="nfs"), there, web, waiting(web))
    assert strangers.task("web.1").node_id == "n1", "who lacks the plugin is held to reach it"


@pytest.mark.parametrize("availability", [Availability.PAUSE, Availability.DRAIN])
def test_sch36_paused_drained_and_uncreated_volumes_are_not_used(availability):
    web = using("data")
    made = volume("data")
    bench = started(node("n1"), replace(made, info=None), web, waiting(web))
    assert bench.task("web.1").node_id == ""
    bench.put(replace(made, spec=replace(made.spec, availability=availability)))
    settle(bench)
    assert bench.task("web.1").node_id == ""
    bench.put(made)
    settle(bench)
    assert bench.task("web.1").node_id == "n1"


def test_sch36_a_volume_is_free_again_when_its_task_is_over():
    web = using("data")
    there = volume("data", publications=(Publication("n1", PUBLISHED),))
    bench = started(
        node("n1"), there, web, waiting(web, 2),
        task("web.1", web, 1, state=RUNNING, node_id="n1",
             volumes=(VolumeAttachment("data", "data", "/data"),)),
    )  # fmt: skip
    assert bench.task("web.2").node_id == ""
    assert publications(bench, "data") == {"n1": PUBLISHED}, "it is used"
    bench.set_state(bench.task("web.1"), TaskState.FAILED)
    settle(bench)
    assert had(bench, "web.2") == ["data"]
    assert publications(bench, "data") == {"n1": PUBLISHED}, "the next task needs it there"
    bench.set_state(bench.task("web.2"), TaskState.COMPLETE)
    settle(bench)
    assert publications(bench, "data") == {"n1": PublishState.PENDING_NODE_UNPUBLISH}


def test_sch36_a_preassigned_task_reports_which_volume_is_missing():
    web = using("data", "logs")
    bench = started(node("n1"), volume("data"), web, waiting(web, node_id="n1"))
    waits = bench.task("web.1")
    assert waits.status.state == PENDING
    assert waits.status.error == "cannot find volume to satisfy mount with source logs"
    bench.put(volume("logs"))
    settle(bench)
    assert had(bench, "web.1") == ["data", "logs"]


def test_a_task_gets_no_volumes_if_only_one_of_them_is_available():
    web = using("data", "logs")
    bench = started(node("n1"), volume("data"), web, waiting(web))
    assert (bench.task("web.1").node_id, had(bench, "web.1")) == ("n1", [])
    assert publications(bench, "data") == {}
