"""A connection between managers keeps its backoff, and probes its peer while it is idle."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.effects import Channel
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import Member
from simswarm.swarm.raft.messages import RequestVote
from simswarm.swarm.wire import codec
from simswarm.worlds.sim.network.profiles import perfect
from tests.worlds.sim.bench import Wires

VOTE_REQUEST = codec.encode(RequestVote(2, 2, 1, 0, 0))


class Managers(Wires):
    """The managers a and b, with open connections to each other."""

    def __init__(self, *, routed=False, seed=1):
        profile = replace(perfect(), link=replace(perfect().link, routed=routed))
        super().__init__("a", "b", profile=profile, seed=seed)
        self.members = (Member(1, "a", "a"), Member(2, "b", "b"))
        for end in self.ends.values():
            end.port.list_raft_members = lambda: self.members
            self.network.manager_connections.follow_membership(end.port)

    def send_heartbeats(self, seconds):
        for _ in range(seconds):
            self.send("a", "b", b"heartbeat", Channel.CONSENSUS)
            self.run(SECOND)

    def measure_first_arrival(self):
        """Send heartbeats, and return the time in seconds at which the first one reaches b."""
        self.send_heartbeats(125)
        return self["b"].got[0][0] / SECOND

    def cut(self):
        return self.network.faults.partition([["a"], ["b"]])


@given(outage=st.integers(4, 200), is_cut=st.booleans())
def test_a_peer_that_is_back_receives_nothing_until_the_next_retransmission(outage, is_cut):
    managers = Managers(routed=True)
    if is_cut:
        fault = managers.cut()
        managers.send_heartbeats(outage)
        managers.network.faults.heal(fault)
    else:
        managers.crash("b", silent=True)
        managers.send_heartbeats(outage)
        managers.boot("b")
    retry = next(at for at in (6.51, 13.24, 26.69, 53.6, 107.41, 215.03) if at > outage)
    assert retry <= managers.measure_first_arrival() <= retry + 1


def test_the_pause_stops_doubling_once_arp_fails():
    arrivals = set()
    for seed in range(30):
        managers = Managers(seed=seed)
        managers.crash("b", silent=True)
        managers.send_heartbeats(60)
        managers.boot("b")
        arrivals.add(int(managers.measure_first_arrival()))
    assert arrivals == {68, 81}  # pauses of 13 or 27 s, depending on the ARP entry's lifetime


@given(outage=st.integers(1, 100), seed=st.integers(0, 100))
def test_a_peer_that_refuses_connections_is_retried_within_ten_seconds(outage, seed):
    managers = Managers(seed=seed)
    managers.crash("b")
    managers.send_heartbeats(outage)
    assert len(managers["a"].lost_peers) >= outage  # Each call fails at once.
    managers.boot("b")
    assert int(managers.measure_first_arrival()) <= outage + 10


@pytest.mark.parametrize(("outage", "rest", "arrives"), [(20, 5, 0), (20, 15, 1), (155, 1, 1)])
def test_keep_alive_probes_close_an_idle_connection_to_a_rebooted_peer(outage, rest, arrives):
    managers = Managers()
    managers.crash("b", silent=True)
    managers.run(outage * SECOND)
    managers.boot("b")
    managers.run(rest * SECOND)
    managers.send_heartbeats(1)
    assert len(managers["b"].frames) == arrives


@pytest.mark.parametrize("on_demand", [True, False])
def test_only_an_old_engine_reconnects_with_nothing_to_send(on_demand):
    managers = Managers()
    managers["a"].port.reconnects_on_demand = on_demand
    managers.crash("b")
    managers.run(5 * SECOND)
    managers.boot("b")
    managers.run(10 * SECOND)
    assert bool(managers.records) != on_demand


def test_a_manager_ignores_a_candidate_until_it_can_call_it():
    managers = Managers()
    managers.crash("b", silent=True)
    managers.send_heartbeats(15)
    managers.boot("b")
    for expected in ([], [VOTE_REQUEST]):
        managers.send("b", "a", VOTE_REQUEST, Channel.CONSENSUS)
        managers.run(15 * SECOND)
        assert managers["a"].frames == expected


def test_a_node_that_joins_again_does_not_inherit_the_backoff():
    managers = Managers()
    managers.crash("b", silent=True)
    managers.send_heartbeats(30)
    managers.boot("b")
    managers.members = (managers.members[0], Member(3, "b", "b"))
    assert int(managers.measure_first_arrival()) == 30


def test_silence_drops_calls_one_by_one_and_breaks_no_stream():
    managers = Managers()
    fault = managers.cut()
    managers.send("a", "b", b"1", Channel.CALLS)
    managers.run(15 * SECOND)
    managers.send("a", "b", b"2", Channel.CALLS)
    managers.run(6 * SECOND)
    managers.network.faults.heal(fault)
    managers.run(10 * SECOND)
    assert managers["b"].frames == [b"2"]
    assert managers["a"].told == []
