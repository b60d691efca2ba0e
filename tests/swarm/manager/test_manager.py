"""Leader-only control loops start and stop with the leadership."""

from __future__ import annotations

from simswarm.swarm.base.effects import Channel, TimerKey
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import Cluster, Node
from simswarm.swarm.wire.control import ListNodes
from tests.swarm.manager.manager_group import ManagerGroup, create


def test_loops_are_built_when_the_swarms_own_objects_are_stored():
    managers = ManagerGroup()
    (loop,) = managers["m1"].loops
    assert loop.lead.epoch == managers.manager("m1").replica.consensus.raw.raft.term
    assert loop.lead.store.find(Cluster)
    assert loop.lead.store.find(Node)
    assert loop.changes == [], "they begin with a full pass, so they are not told of what was there"
    assert not managers["m2"].loops
    assert not managers["m3"].loops


def test_loops_are_notified_of_every_entry_once():
    managers = ManagerGroup()
    for name in ("a", "b", "c"):
        managers.request("m2", create(name))
    indexes = [index for index, _ in managers["m1"].loops[0].changes]
    assert indexes == sorted(set(indexes))
    assert len(indexes) == 3


def test_loops_start_although_the_first_write_has_nothing_to_do():
    managers = ManagerGroup(1)
    managers.crash("m1")
    managers.boot("m1")
    managers.advance(25 * SECOND)
    assert managers.manager("m1").is_leader
    assert len(managers["m1"].loops) == 2


def test_loops_are_stopped_and_forgotten_on_loss():
    managers = ManagerGroup()
    others = {(a, b) for a in ("m2", "m3") for b in ("m1",)}
    managers.cut.update(others | {(b, a) for a, b in others})
    managers.advance(45 * SECOND)
    (old,) = managers["m1"].loops
    assert old.stopped
    assert not managers.manager("m1").is_leader
    assert len(managers[managers.leader].loops) == 1
    assert managers[managers.leader].loops[0].lead.epoch > old.lead.epoch
    told = len(old.changes)
    managers.cut.clear()
    managers.advance(60 * SECOND)
    managers.request(managers.leader, create())
    managers.advance(2 * SECOND)
    assert len(old.changes) == told


def test_timers_of_an_earlier_leadership_are_ignored():
    managers = ManagerGroup()
    (loop,) = managers["m1"].loops
    for key in (
        TimerKey("fake", loop.lead.epoch - 1, "beat"),
        TimerKey("other", loop.lead.epoch, "beat"),
        TimerKey("fake", 0, "beat"),
    ):
        managers.step("m1", lambda m, k=key: m.on_timer(k))
    assert loop.timers == []
    managers.step("m1", lambda m: m.on_timer(TimerKey("fake", loop.lead.epoch, "beat")))
    assert loop.timers == ["beat"]


def test_a_stale_timer_on_a_manager_that_lost_leadership_is_harmless():
    managers = ManagerGroup()
    (loop,) = managers["m1"].loops
    managers.cut.update({("m2", "m1"), ("m3", "m1")})
    managers.advance(20 * SECOND)
    assert loop.stopped
    managers.step("m1", lambda m: m.on_timer(TimerKey("fake", loop.lead.epoch, "beat")))
    assert loop.timers == []


def test_the_dispatcher_is_notified_of_broken_streams():
    managers = ManagerGroup()
    managers.step("m1", lambda m: m.on_peer_lost("w1", Channel.CONTROL))
    managers.step("m1", lambda m: m.on_peer_lost("w2", Channel.CONSENSUS))
    assert managers["m1"].loops[0].lost == ["w1"]


def test_api03_mgr01_managers_show_in_the_list_of_nodes():
    managers = ManagerGroup()
    listed = managers.request("m3", ListNodes())
    assert [(m.name, m.leader, m.reachable) for m in listed.managers] == [
        ("m1", True, True),
        ("m2", False, True),
        ("m3", False, True),
    ]
    assert [
        status.name for status in managers.request("m3", ListNodes(names=("m1",))).managers
    ] == ["m1"]


def test_shutdown_stops_everything():
    managers = ManagerGroup()
    managers.step("m1", lambda m: m.shutdown())
    assert managers["m1"].loops[0].stopped
    assert not [key for key in managers["m1"].timers if key.owner == "raft"]
    managers.advance(60 * SECOND)
    assert [name for name in ("m2", "m3") if managers.manager(name).is_leader]


def run(seed: int) -> list:
    managers = ManagerGroup(seed=seed)
    managers.request("m2", create())
    managers.crash("m1")
    managers.call("m3", create("later"))
    managers.advance(40 * SECOND)
    return [(source, send) for source, send in managers.sent]


def test_the_output_is_equal_only_for_equal_seeds():
    assert run(3) == run(3)
    assert run(3) != run(4)
