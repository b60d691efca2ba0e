"""Crashes at the nth effect of a node, and timers that fire late."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Channel, TimerFired, TimerKey, WriteMode
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.worlds.sim.distributions import Fixed, Uniform
from simswarm.worlds.sim.machine.disk import DiskFault
from simswarm.worlds.sim.world import SimulatedWorld
from tests.worlds.sim.bench import FakeNode, config, gossiping

TICK = TimerKey("late", 0, "tick")


class Chatter(FakeNode):
    """At its timer: three numbered messages and a write, in one step."""

    def on_boot(self):
        if self.config.name == "m1":
            self.out.set_timer(TICK, SECOND)

    def react(self, given):
        if isinstance(given, TimerFired):
            for number in b"123":
                self.out.send_frame("m2", bytes([number]), Channel.CONTROL)
            self.out.write("log", WriteMode.APPEND, (b"word",))


def chatting():
    world = SimulatedWorld(1, boot=Chatter.boot)
    for name in ("m1", "m2"):
        world.add(config(name, ["m1", "m2"]))
        world.boot(name)
    world.mark_origin()
    return world


def heard(world):
    return bytes(frame[0] for _, frame in _frames(world))


def _frames(world):
    return [
        (now, given.frame)
        for now, given in world.host("m2").node.given
        if type(given).__name__ == "Deliver"
    ]


@pytest.mark.parametrize("count", [1, 2, 3, 4])
def test_a_node_crashes_instead_of_its_nth_effect(count):
    world = chatting()
    world.run(SECOND // 2)
    assert world.crash_at_effect("m1", count)
    world.run(5 * SECOND)
    assert not world.host("m1").up
    assert heard(world) == b"123"[: count - 1]
    crashes = [record for record in world.trace if record.kind == "process.crash"]
    assert [(record.node, record.get("lose")) for record in crashes] == [("m1", "nothing")]
    assert world.host("m1").disk.load() == {}


def test_an_effect_that_never_comes_leaves_the_node_alone():
    world = chatting()
    assert world.crash_at_effect("m1", 50)
    world.run(5 * SECOND)
    assert world.host("m1").up
    assert heard(world) == b"123"


def test_counting_continues_from_step_to_step_and_a_crash_cancels_it():
    world = gossiping()
    world.crash_at_effect("m1", 20, "unsynced")
    world.run(SECOND)
    assert not world.host("m1").up
    world.boot("m1")
    world.run(5 * SECOND)
    assert world.host("m1").up
    world.crash_at_effect("m2", 10_000)
    world.crash("m2")
    assert not world.crash_at_effect("m2", 3)
    world.boot("m2")
    world.run(60 * SECOND)
    assert world.host("m2").up


def test_effects_are_counted_from_one():
    with pytest.raises(InvalidSpec, match="at least 1"):
        gossiping().crash_at_effect("m1", 0)


# ── late timers ─────────────────────────────────────────────────────────────────────────────


class Ticker(FakeNode):
    """Ticks every 100 ms."""

    def on_boot(self):
        self.due = []
        self.set()

    def set(self):
        self.due.append(self.out.now.mono + 100 * MILLISECOND)
        self.out.set_timer(TICK, 100 * MILLISECOND)

    def react(self, given):
        if isinstance(given, TimerFired):
            self.set()


def ticking(lateness):
    world = SimulatedWorld(1, boot=Ticker.boot)
    world.add(config("m1", ["m1"]))
    world.boot("m1")
    world.mark_origin()
    if lateness is not None:
        world.set_timer_lateness("m1", lateness)
    world.run(300 * SECOND)
    node = world.host("m1").node
    fired = [now.mono for now, given in node.given if isinstance(given, TimerFired)]
    return world, [at - due for at, due in zip(fired, node.due, strict=False)]


def test_timers_are_late_within_their_range():
    _, late = ticking(Uniform(10 * MILLISECOND, 200 * MILLISECOND))
    assert len(late) > 1000
    assert 10 * MILLISECOND <= min(late) < 12 * MILLISECOND
    assert 198 * MILLISECOND < max(late) <= 200 * MILLISECOND
    assert abs(sum(late) / len(late) - 105 * MILLISECOND) < 8 * MILLISECOND


def test_timers_are_on_time_otherwise():
    _, late = ticking(None)
    assert set(late) == {0}


def test_lateness_ends():
    world, _ = ticking(Fixed(SECOND))
    node = world.host("m1").node
    world.set_timer_lateness("m1", None)
    world.run(302 * SECOND)
    node.given.clear()
    del node.due[:-1]
    world.run(400 * SECOND)
    fired = [now.mono for now, given in node.given if isinstance(given, TimerFired)]
    assert fired == node.due[: len(fired)]
    assert len(fired) > 900
    kinds = [record.get("lateness") for record in world.trace if record.kind == "process.late"]
    assert kinds == ["1s", ""]


def test_a_disk_fault_is_recorded_with_its_settings():
    world = gossiping()
    world.set_disk_fault("m1", DiskFault(slower=Uniform(MILLISECOND, SECOND)))
    record = world.trace[-2]  # `fault.begin` follows.
    fields = dict(record.fields)
    assert fields == {
        "targets": ("m1",),
        "slow": 0,
        "full": False,
        "error": False,
        "slower": "1ms..1s",
    }
