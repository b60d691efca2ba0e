"""Each link fault has its specified effect on the delivery and timing of messages."""

from __future__ import annotations

from itertools import groupby, pairwise

import pytest

from simswarm.scenario.links import convert_link_fault
from simswarm.scenario.model import actions
from simswarm.swarm.base.effects import Channel
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.dispatcher import Heartbeat, OpenAssignments
from simswarm.worlds.sim.network.faults import LinkFault, NetworkFaults
from simswarm.worlds.sim.network.kinds import KINDS
from simswarm.worlds.sim.network.streams import STREAM_TIMEOUT
from tests.worlds.sim.bench import Wires, gossiping

LATENCY = 100 * MICROSECOND
CONTROL, DATAGRAM, CONSENSUS = Channel.CONTROL, Channel.DATAGRAM, Channel.CONSENSUS
COUNT = 4000
GAP = 20 * MILLISECOND


def fed(fault, channel=DATAGRAM, *, count=COUNT, gap=GAP, oneway=True, seed=1):
    """A link with this fault, and `count` frames sent over it at even distances."""
    wires = Wires("a", "b", seed=seed)
    id = wires.network.faults.shape(["a"], ["b"], fault, oneway=oneway)
    for number in range(count):
        wires.send("a", "b", number.to_bytes(4, "big"), channel)
        wires.run(gap)
    wires.run(10 * SECOND)
    return wires, id


def numbers(wires, end="b"):
    return [int.from_bytes(frame, "big") for frame in wires[end].frames]


def delays(wires):
    return [at - int.from_bytes(frame, "big") * GAP for at, _, frame in wires["b"].got]


# ── what a file's `link` has ────────────────────────────────────────────────────────────────


def test_latency_and_jitter_are_added_evenly_around():
    wires, _ = fed(LinkFault(latency=80 * MILLISECOND, jitter=60 * MILLISECOND))
    found = [delay - LATENCY for delay in delays(wires)]
    assert len(found) == COUNT
    assert 20 * MILLISECOND <= min(found) < 21 * MILLISECOND
    assert 139 * MILLISECOND < max(found) <= 140 * MILLISECOND
    assert abs(sum(found) / COUNT - 80 * MILLISECOND) < 2 * MILLISECOND


def test_a_latency_given_as_quantiles_has_these_quantiles():
    written = actions.LinkFault.model_validate({"latency": {"p50": "20ms", "p99": "500ms"}})
    found = sorted(delays(fed(convert_link_fault(written))[0]))
    assert found[COUNT // 2] == pytest.approx(20 * MILLISECOND, rel=0.1)
    assert found[COUNT * 99 // 100] == pytest.approx(500 * MILLISECOND, rel=0.25)


@pytest.mark.parametrize("loss", [1_000, 50_000, 300_000])
def test_loss_loses_its_share(loss):
    wires, _ = fed(LinkFault(loss=loss))
    assert abs(1 - len(numbers(wires)) / COUNT - loss / 1e6) < 0.02
    assert numbers(wires) == sorted(set(numbers(wires)))


def test_duplicates_are_doubled_and_no_more():
    wires, _ = fed(LinkFault(duplicate=200_000))
    found = numbers(wires)
    assert set(found) == set(range(COUNT))
    assert abs(len(found) / COUNT - 1.2) < 0.02


def test_reordered_messages_come_after_later_ones():
    wires = Wires("a", "b")
    wires.network.faults.shape(["a"], ["b"], LinkFault(reorder=100_000, latency=GAP), oneway=True)
    for number in range(COUNT):
        wires.send("a", "b", number.to_bytes(4, "big"), DATAGRAM)
        wires.run(GAP)
    wires.run(SECOND)
    found = numbers(wires)
    late = sum(a > b for a, b in pairwise(found))
    assert sorted(found) == list(range(COUNT))
    assert abs(late / COUNT - 0.1) < 0.02


def test_bandwidth_limits_the_bytes_per_second():
    wires = Wires("a", "b")
    wires.network.faults.shape(["a"], ["b"], LinkFault(bandwidth=10_000), oneway=True)
    for _ in range(50):
        wires.send("a", "b", bytes(1000), Channel.BULK)
    wires.run(10 * SECOND)
    arrivals = [at - LATENCY for at, _, _ in wires["b"].got]
    assert arrivals == [(number + 1) * 100 * MILLISECOND for number in range(50)]


def test_gossips_tables_are_lost_if_they_need_more_than_ten_seconds():
    wires = Wires("a", "b")
    wires.network.faults.shape(["a"], ["b"], LinkFault(bandwidth=1000), oneway=True)
    for size in (11_000, 9000):
        wires.send("a", "b", bytes(size), Channel.GOSSIP_STREAM)
    wires.run(30 * SECOND)
    assert [at - LATENCY for at, _, _ in wires["b"].got] == [9 * SECOND]


def test_one_way_leaves_the_other_way_alone():
    wires, _ = fed(LinkFault(loss=1_000_000), count=10)
    assert numbers(wires) == []
    wires.send("b", "a", b"back", DATAGRAM)
    wires.run(SECOND)
    assert wires["a"].frames == [b"back"]


def test_a_two_way_fault_affects_both_directions():
    wires, _ = fed(LinkFault(loss=1_000_000), count=10, oneway=False)
    wires.send("b", "a", b"back", DATAGRAM)
    wires.run(SECOND)
    assert wires["a"].frames == []


# ── losses in runs ──────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(("loss", "burst"), [(50_000, 10), (200_000, 25)])
@pytest.mark.slow
def test_losses_in_bursts_are_as_many_and_come_in_runs(loss, burst):
    lost, runs = 0, []
    for seed in range(5):
        wires, _ = fed(LinkFault(loss=loss, burst=burst), seed=seed, gap=MILLISECOND)
        got = set(numbers(wires))
        gone = [number not in got for number in range(COUNT)]
        lost += sum(gone)
        runs += [len(list(run)) for is_gone, run in groupby(gone) if is_gone]
    assert abs(lost / (5 * COUNT) - loss / 1e6) < 0.25 * loss / 1e6
    assert abs(sum(runs) / len(runs) - burst) < 0.25 * burst


def test_losses_without_bursts_are_mostly_alone():
    wires, _ = fed(LinkFault(loss=50_000))
    got = set(numbers(wires))
    runs = [
        len(list(run))
        for gone, run in groupby(number not in got for number in range(COUNT))
        if gone
    ]
    assert sum(runs) / len(runs) < 1.2


# ── links that hold ─────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("channel", [CONTROL, CONSENSUS, DATAGRAM])
def test_a_holding_link_delivers_everything_in_order_when_the_fault_ends(channel):
    wires = Wires("a", "b")
    wires.send("a", "b", b"0", channel)
    wires.run(SECOND)
    id = wires.network.faults.shape(["a"], ["b"], LinkFault(hold=True), oneway=True)
    for frame in (b"1", b"2", b"3"):
        wires.send("a", "b", frame, channel)
        wires.run(20 * SECOND)
    assert wires["b"].frames == [b"0"]
    assert wires["a"].told == []
    wires.network.faults.heal(id)
    wires.send("a", "b", b"4", channel)
    wires.run(SECOND)
    assert wires["b"].frames == [b"0", b"1", b"2", b"3", b"4"]


def test_held_messages_of_a_crashed_sender_are_dropped():
    wires = Wires("a", "b")
    id = wires.network.faults.shape(["a"], ["b"], LinkFault(hold=True), oneway=True)
    wires.send("a", "b", b"x")
    wires.crash("a")
    wires.boot("a")
    wires.network.faults.heal(id)
    wires.send("a", "b", b"y")
    wires.run(SECOND)
    assert wires["b"].frames == [b"y"]


def test_a_link_that_holds_and_is_cut_delivers_when_both_faults_end():
    wires = Wires("a", "b")
    hold = wires.network.faults.shape(["a"], ["b"], LinkFault(hold=True), oneway=True)
    wires.send("a", "b", b"1")
    cut = wires.network.faults.partition([["a"], ["b"]])
    wires.send("a", "b", b"2")
    wires.network.faults.heal(hold)
    wires.run(SECOND)
    assert wires["b"].frames == []
    wires.network.faults.heal(cut)
    wires.run(2 * SECOND)
    assert wires["b"].frames == [b"1", b"2"]


# ── gray links: some messages pass, others don't ────────────────────────────────────────────


def test_large_messages_block_their_stream_and_small_ones_pass_elsewhere():
    wires = Wires("a", "b")
    wires.network.faults.shape(["a"], ["b"], LinkFault(mtu=100), oneway=True)
    wires.send("a", "b", b"before", CONSENSUS)
    wires.send("a", "b", bytes(101), CONSENSUS)
    wires.send("a", "b", b"behind", CONSENSUS)
    wires.send("a", "b", bytes(100), Channel.HEARTBEAT)
    wires.send("a", "b", bytes(101), DATAGRAM)
    wires.run(SECOND)
    assert wires["b"].frames == [b"before", bytes(100)]
    assert wires["a"].told == []
    wires.run(STREAM_TIMEOUT[CONSENSUS])
    assert wires["a"].lost_peers == [("b", CONSENSUS)]


def test_a_blocked_stream_continues_when_large_messages_pass_again():
    wires = Wires("a", "b")
    id = wires.network.faults.shape(["a"], ["b"], LinkFault(mtu=100), oneway=True)
    for frame in (bytes(101), b"behind"):
        wires.send("a", "b", frame, CONTROL)
    wires.run(SECOND)
    wires.network.faults.heal(id)
    wires.run(2 * SECOND)
    assert wires["b"].frames == [bytes(101), b"behind"]
    assert wires["a"].told == []


def test_a_kind_of_message_vanishes_and_others_pass_it():
    wires = Wires("a", "b")
    wires.network.faults.shape(["a"], ["b"], LinkFault(drop=("Heartbeat",)), oneway=True)
    beat, hello = codec.encode(Heartbeat("n", "s")), codec.encode(OpenAssignments("n", "s"))
    for channel in (CONTROL, DATAGRAM):
        wires.send("a", "b", beat, channel)
        wires.send("a", "b", hello, channel)
    wires.run(SECOND)
    assert wires["b"].frames == [hello, hello]
    assert wires["a"].told == []


def test_dropped_messages_free_capacity_in_the_stream():
    wires = Wires("a", "b")
    wires.network.faults.shape(["a"], ["b"], LinkFault(drop=("Heartbeat",)), oneway=True)
    beat = codec.encode(Heartbeat("n", "s"))
    for _ in range(10_000):
        wires.send("a", "b", beat)
    wires.run(SECOND)
    assert wires["a"].lost_peers == []


def test_an_unknown_kind_is_refused():
    assert "AppendEntries" in KINDS
    with pytest.raises(InvalidSpec, match="unknown kind of message 'AppendEntry'"):
        gossiping().set_link("m1", "m2", LinkFault(drop=("AppendEntry",)))


def test_rarer_faults_add_up_like_the_others():
    book = NetworkFaults()
    book.shape(["a"], ["b"], LinkFault(mtu=100, burst=5, drop=("Heartbeat",)), oneway=True)
    book.shape(["a"], ["b"], LinkFault(mtu=50, hold=True, drop=("AppendEntries",)), oneway=True)
    expected = LinkFault(mtu=50, burst=5, hold=True, drop=("AppendEntries", "Heartbeat"))
    assert book.condition("a", "b").fault == expected


# ── connections ─────────────────────────────────────────────────────────────────────────────


def test_a_reset_drops_frames_in_flight_and_notifies_both_ends():
    wires = Wires("a", "b")
    wires.send("a", "b", b"1")
    wires.send("b", "a", b"2")
    wires.run(LATENCY // 2)
    assert wires.network.reset("a", "b", half_open=False) == 2
    wires.run(SECOND)
    assert wires["a"].frames == wires["b"].frames == []
    assert wires["a"].lost_peers == [("b", CONTROL)]
    assert wires["b"].lost_peers == [("a", CONTROL)]
    wires.send("a", "b", b"3")
    wires.run(SECOND)
    assert wires["b"].frames == [b"3"]


def test_half_open_the_sender_learns_only_by_sending():
    wires = Wires("a", "b")
    wires.send("a", "b", b"1")
    wires.run(SECOND)
    assert wires.network.reset("a", "b", half_open=True) == 1
    wires.run(60 * SECOND)
    assert wires["a"].told == []
    wires.send("a", "b", b"2")
    wires.run(SECOND)
    assert wires["b"].frames == [b"1"]
    assert wires["a"].lost_peers == [("b", CONTROL)]
    wires.send("a", "b", b"3")
    wires.run(SECOND)
    assert wires["b"].frames == [b"1", b"3"]


def test_there_may_be_no_connection_to_reset():
    assert Wires("a", "b").network.reset("a", "b", half_open=False) == 0


def test_a_world_records_rare_link_faults_and_resets():
    world = gossiping()
    world.set_link("m1", ["m2"], LinkFault(burst=3, loss=1000, drop=("Heartbeat",)))
    assert world.trace[-2].get("burst") == 3
    assert world.trace[-2].get("drop") == ("Heartbeat",)
    world.set_link("m1", ["m2"], LinkFault(loss=1000))
    assert world.trace[-2].get("burst") is None
    world.run(5 * SECOND)
    count = world.reset_connections("m1", "m2")
    assert count >= 1
    record = next(one for one in world.trace if one.kind == "network.reset")
    assert (record.get("targets"), record.get("count")) == (("m1", "m2"), count)
