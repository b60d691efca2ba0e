"""Lost packets and paused connections between machines, with fake hosts and a fake clock."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from types import SimpleNamespace
from typing import Any, cast

import pytest

from simswarm.live.hosts.network import Gap, NetworkWatch
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.live.results import RealTimeResultBuilder
from simswarm.live.supervisor.following import TraceFollower
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.worlds.live.guest.commands import ProbeCounts

MACHINES = tuple(MachineRecord(name, (("DOCKER_HOST", f"ssh://{name}"),)) for name in "ab")
PLAN = HostPlan(MACHINES, ("m1", "w1", "w2", "w3"), "bookworm")
TICK = 50 * MILLISECOND
A_TO_B, B_TO_A = "the network from a to b lost packets", "the network from b to a lost packets"
Rule = Callable[[str, int], bool]
"""A condition on a host's name and the number of a tick; a second has 20."""


class FakeHost:
    def __init__(self) -> None:
        self.sent, self.received = 0, dict[int, tuple[int, int]]()
        self.asked: list[Future[ProbeCounts]] = []

    def ask(self, *_: object) -> Future[ProbeCounts]:
        self.asked.append(Future())
        return self.asked[-1]


class Swarm:
    def __init__(self) -> None:
        self.hosts = {name: FakeHost() for name in PLAN.names}
        self.gaps, self.pauses, self.tick = list[Gap](), list[tuple[str, int]](), 0
        self.watch = NetworkWatch(
            PLAN,
            cast("Any", self.hosts),
            self.gaps.append,
            lambda machine, duration: self.pauses.append((machine.name, duration // SECOND)),
        )

    def run(
        self,
        ticks: int,
        misses: Rule = lambda *_: False,
        is_mute: Rule = lambda *_: False,
        is_frozen: Rule = lambda *_: False,
    ) -> None:
        for _ in range(ticks):
            self.tick += 1
            for name, host in self.hosts.items():
                host.sent += not is_frozen(name, self.tick)
            for source, target in PLAN.list_probed_paths():
                if not misses(target, self.tick) and not is_frozen(source, self.tick):
                    received, number = self.hosts[target].received, PLAN.number(source)
                    received[number] = self.hosts[source].sent, received.get(number, (0, 0))[1] + 1
            for name, host in self.hosts.items():
                if host.asked and not is_mute(name, self.tick) and not is_frozen(name, self.tick):
                    host.asked.pop().set_result(ProbeCounts(host.sent, dict(host.received)))
            self.watch.step(self.tick * TICK)


@pytest.mark.parametrize(
    ("misses", "texts"),
    [
        pytest.param(lambda name, tick: 100 <= tick < 112, {A_TO_B, B_TO_A}, id="short"),
        pytest.param(lambda name, tick: tick >= 100, {A_TO_B, B_TO_A}, id="to the end"),
        pytest.param(lambda name, tick: tick >= 100 and name == "w3", {A_TO_B}, id="one port"),
        pytest.param(
            lambda name, tick: tick >= 100 and tick % 5 == 0 and name in ("m1", "w2"),
            {B_TO_A},
            id="a fifth, one way",
        ),
    ],
)
def test_a_gap_is_reported_with_its_direction_and_start(misses: Rule, texts: set[str]) -> None:
    swarm = Swarm()
    swarm.run(200, misses)
    assert {gap.text for gap in swarm.gaps} == texts
    assert 4 * SECOND < swarm.gaps[0].since <= 5 * SECOND


def test_occasional_loss_and_loss_before_the_run_are_no_gap() -> None:
    swarm = Swarm()
    for host in swarm.hosts.values():
        host.sent = 1000
    swarm.run(1000, lambda name, tick: tick % 50 == 0)
    assert swarm.gaps == []


def test_a_slow_host_is_neither_a_gap_nor_a_pause() -> None:
    swarm = Swarm()
    swarm.run(300, is_frozen=lambda name, tick: name == "w1" and 20 < tick < 200)
    assert swarm.gaps == swarm.pauses == []


def test_loss_while_a_machine_was_unplugged_is_found_afterwards() -> None:
    swarm = Swarm()
    swarm.run(100)
    swarm.run(250, lambda *_: True, is_mute=lambda name, tick: name in ("w1", "w3"))
    assert not swarm.watch.has_checked(6 * SECOND)
    swarm.run(20)
    assert swarm.watch.has_checked(350 * TICK)
    assert {gap.text for gap in swarm.gaps} == {A_TO_B, B_TO_A}
    assert max(gap.since for gap in swarm.gaps) <= 101 * TICK


def test_a_paused_connection_is_not_blamed_on_a_node() -> None:
    swarm, faults = Swarm(), list[str]()
    node = SimpleNamespace(name="w1", is_followed=True, stalled=0, read_trace=list, send=id)
    follower = TraceFollower(
        {"w1": cast("Any", node)},
        lambda *_: None,
        lambda template, seconds: faults.append(template),
        lambda name, since: swarm.watch.get_pause(name, 5 * SECOND),
    )
    swarm.run(100)
    swarm.run(250, is_mute=lambda name, tick: name in ("w1", "w3"))
    for silence in (250 * TICK, 0):
        node.silence = lambda now, silence=silence: silence
        follower.read()
        swarm.run(20)
    assert (swarm.pauses, swarm.gaps, faults) == ([("b", 12)], [], [])


@pytest.mark.parametrize(("at", "verdict"), [(4, "fail"), (5, "undecided"), (None, "undecided")])
def test_a_failure_is_undecided_from_the_start_of_a_gap(at: int | None, verdict: str) -> None:
    builder = SimpleNamespace(_live=SimpleNamespace(first_gap=Gap(105, A_TO_B), origin=100))
    failed = ExpectationResult("up", "always", "fail", at, None, None, "false", 1)
    assert RealTimeResultBuilder._review(cast("Any", builder), failed).verdict == verdict
