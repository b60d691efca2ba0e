"""Opening a connection across a cut: the SYN's own timers, and ARP.

The times of SYNs are those of Linux 7.3 between two network namespaces, with a bridge port removed.
"""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.facts.knowledge import TaskListings
from simswarm.swarm.base.effects import Channel
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.profiles import perfect
from tests.worlds.sim.bench import Wires

GOSSIP = Channel.GOSSIP_STREAM


def cut(wires):
    return wires.network.faults.partition([["a"], ["b"]])


def arrival(wires, fault, channel, heal_after):
    """Send a frame, end the fault after some milliseconds; return when it arrives, or None."""
    sent = wires.env.now
    wires.send("a", "b", b"x", channel)
    wires.run(heal_after * MILLISECOND)
    wires.network.faults.heal(fault)
    wires.run(20 * SECOND)
    times = [(at - sent) // MILLISECOND for at, _, frame in wires["b"].got if frame == b"x"]
    return times[0] if times else None


def after_a_minute(wires, begin_fault):
    """Return `arrival` for an attempt a minute into a fault, 7.5 s before its end."""
    wires.send("a", "b", b"before", GOSSIP)
    wires.run(SECOND)
    fault = begin_fault(wires)
    wires.run(60 * SECOND)
    return arrival(wires, fault, GOSSIP, 7500)


@pytest.mark.parametrize(
    ("heal_after", "arrives"),
    [(500, 1000), (1500, 2000), (2500, 3000), (3500, 4000), (4500, 5000), (5500, 7000)],
)
def test_a_syn_is_repeated_each_second_and_then_less_often(heal_after, arrives):
    wires = Wires("a", "b")
    assert arrival(wires, cut(wires), GOSSIP, heal_after) == arrives


def test_an_attempt_times_out_if_the_next_syn_would_be_too_late():
    wires = Wires("a", "b")
    assert arrival(wires, cut(wires), GOSSIP, 7500) is None
    assert wires["a"].lost_peers == [("b", GOSSIP)]


def test_a_new_session_opens_a_connection():
    wires = Wires("a", "b")
    assert arrival(wires, cut(wires), Channel.CONTROL, 3500) == 4000


def test_raft_opens_a_connection_only_to_a_process_that_it_has_lost():
    kept, lost = Wires("a", "b"), Wires("a", "b")
    assert arrival(kept, cut(kept), Channel.CONSENSUS, 100) == 200
    lost.crash("b", silent=True)
    lost.env.call_in(50 * MILLISECOND, lost.boot, "b")
    assert arrival(lost, cut(lost), Channel.CONSENSUS, 100) == 1000


def test_the_response_to_a_rebooted_node_does_not_wait_behind_an_earlier_syn():
    wires = Wires("a", "b")
    wires.crash("b", silent=True)
    wires.send("a", "b", b"reconnect", GOSSIP)
    wires.run(7500 * MILLISECOND)
    wires.boot("b")
    wires.send("b", "a", b"join", GOSSIP)
    wires.run(MILLISECOND)
    wires.send("a", "b", b"answer", GOSSIP)
    wires.run(MILLISECOND)
    assert b"answer" in wires["b"].frames


@pytest.mark.parametrize("seed", range(5))
def test_after_a_long_cut_the_syn_leaves_with_the_response_to_arp(seed):
    assert 7500 < after_a_minute(Wires("a", "b", seed=seed), cut) <= 8500


def test_arp_does_not_cross_a_router():
    routed = replace(perfect(), link=replace(perfect().link, routed=True))
    assert after_a_minute(Wires("a", "b", profile=routed), cut) is None


def test_a_blocked_port_lets_arp_pass():
    def block(wires):
        faults = wires.network.faults
        return faults.shape(["a"], ["b"], LinkFault(loss=1_000_000), oneway=False, only=("gossip",))

    assert after_a_minute(Wires("a", "b"), block) is None


CUT_OFF = """
simswarm: 1
cluster: {managers: 3, workers: 3, gossip: true}
images: {"web:1": {pull: 0s, start: 1s}}
events:
  - {at: 0s, docker: network create -d overlay appnet}
  - {at: 1s, docker: "service create --name web --mode global --network appnet web:1"}
  - {at: 20s, partition: [[w2]], for: 30s}
until: 53s
"""


def has_all_names_back(seed):
    """True if w2 has had each name at some time in the 2.5 s after the heal."""
    records = simswarm.run(CUT_OFF, seed=seed).trace
    tasks = TaskListings(records).tasks.values()
    names = [task.listed["w2"] for task in tasks if task.node != "w2"]
    assert len(names) == 5
    return all(name.covers(50) or any(50 <= t <= 52.5 for t in name.starts) for name in names)


@pytest.mark.slow
def test_a_worker_has_its_names_back_about_two_seconds_after_a_long_cut():
    assert sum(map(has_all_names_back, range(1, 21))) >= 18
