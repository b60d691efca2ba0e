"""Link faults between hosts: the commands, the kernel's rules, and the relay."""

from __future__ import annotations

import random
import struct
from itertools import groupby

import pytest

from simswarm.live.hosts.links import Links, list_latency_probe_pairs
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.scenario.links import build_network_profile
from simswarm.scenario.model import Cluster
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MICROSECOND, MILLISECOND, SECOND
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.faults import sample_datagram_delay
from simswarm.worlds.live.guest.commands import IncomingFault
from simswarm.worlds.live.guest.faults import build_relay_ruleset, build_ruleset
from simswarm.worlds.live.guest.relay import ShapedLink, classify_packet, needs_relay
from simswarm.worlds.sim.distributions import MILLION, Fixed, Quantiles
from simswarm.worlds.sim.network.faults import LINK_KINDS, LinkFault, NetworkFaults
from simswarm.worlds.sim.network.profiles import LinkProfile, lan, wan

A, B = MachineRecord("a", ()), MachineRecord("b", ())
PLAN = HostPlan((A, B), ("m1", "w1", "w2"), "bookworm")
CUT = LinkFault(loss=MILLION)
TCP, UDP, ICMP = 6, 17, 1


def test_a_one_way_fault_of_one_kind_goes_only_to_the_host_that_receives():
    faults, links = NetworkFaults(), Links(PLAN, lan())
    faults.shape(["w1"], ["w2"], CUT, oneway=True, only=("gossip",))
    assert {name: list(links.list_incoming_faults(faults, name)) for name in PLAN.names} == {
        "m1": [],
        "w1": [],
        "w2": [IncomingFault(2, "gossip", CUT)],
    }
    faults.heal_all()
    assert list(links.list_incoming_faults(faults, "w2")) == []


def test_the_network_between_zones_adds_to_faults():
    profile = replace(lan(), between_zones=wan().link)
    faults, links = NetworkFaults(), Links(PLAN, profile, {"m1": "x", "w1": "x", "w2": "y"})
    faults.shape(["w2"], ["m1"], LinkFault(latency=SECOND), oneway=False)
    both = LinkFault(latency=SECOND, loss=wan().link.loss)
    assert list(links.list_incoming_faults(faults, "m1")) == [
        IncomingFault(3, kind, both, wan().link.latency) for kind in LINK_KINDS
    ]


def test_a_latency_that_the_machines_have_anyway_is_not_added_again():
    links = Links(PLAN, replace(lan(), link=LinkProfile(Fixed(5 * MILLISECOND))))
    links.set_measured_latency("m1", "w1", 4800 * MICROSECOND)
    links.set_measured_latency("m1", "w2", 100 * MICROSECOND)
    found = list(links.list_incoming_faults(NetworkFaults(), "m1"))
    assert {one.peer for one in found} == {3}
    assert ShapedLink(found[0], random.Random(1)).delays(100, 0) == [4900 * MICROSECOND]


def test_jitter_alone_delays_packets_although_the_median_stays_short():
    profile = build_network_profile(Cluster.model_validate({"network": {"jitter": "200ms"}}))
    found = list(Links(PLAN, profile).list_incoming_faults(NetworkFaults(), "m1"))
    assert {incoming.latency for incoming in found} == {profile.link.latency}


def test_round_trips_are_measured_within_and_between_machines():
    assert list(list_latency_probe_pairs(PLAN)) == [("m1", "w2"), ("m1", "w1")]
    assert list(list_latency_probe_pairs(HostPlan((A, B), ("m1",), "bookworm"))) == []


def chain(text: str, name: str) -> list[str]:
    body = text.partition(f"chain {name} {{")[2].partition("}")[0]
    return [line.strip() for line in body.strip().splitlines()]


def test_the_kernel_cuts_loses_and_limits_packets_by_their_kind():
    text = build_ruleset(
        [
            IncomingFault(1, "raft", CUT),
            IncomingFault(2, "gossip", LinkFault(loss=300_000)),
            IncomingFault(3, "gossip", LinkFault(loss=300_000, burst=5)),
            IncomingFault(3, "overlay", LinkFault(mtu=1000)),
        ]
    )
    assert [chain(text, f"{kind}_packets") for kind in LINK_KINDS] == [
        ["ip saddr 198.19.0.1 drop"],
        ["ip saddr 198.19.0.2 numgen random mod 1000000 < 300000 drop"],
        ["ip saddr 198.19.0.3 meta length > 1050 drop"],
    ]


def test_only_peers_with_a_delay_pass_the_relay():
    faults = [
        IncomingFault(1, "raft", CUT),
        IncomingFault(2, "raft", LinkFault(loss=5, mtu=300)),
        IncomingFault(3, "gossip", LinkFault(latency=1)),
    ]
    redirected = [
        rule for rule in chain(build_relay_ruleset(faults), "incoming") if " set " in rule
    ]
    assert redirected == ["udp dport 14789 @th,208,16 3 udp dport set 14790"]


def packet(protocol: int, source: int, target: int, fragment: int = 0) -> bytes:
    header = struct.pack("!B5xHxB10x", 0x45, fragment, protocol)
    return bytes(22) + header + struct.pack("!HH", source, target)


@pytest.mark.parametrize(
    ("data", "kind"),
    [
        (packet(TCP, 40000, 2377), "raft"),
        (packet(TCP, 2378, 40000), "raft"),
        (packet(UDP, 2377, 2377, fragment=0x2000), "gossip"),
        (packet(TCP, 7946, 40000), "gossip"),
        (packet(UDP, 40000, 4789), "overlay"),
        (packet(TCP, 40000, 8080), "overlay"),
        (packet(ICMP, 0, 2377), "overlay"),
        (b"short", "overlay"),
        (packet(UDP, 2377, 2377, fragment=180), None),
    ],
)
def test_the_relay_classifies_packets_by_port(data, kind):
    assert classify_packet(data) == kind


def delays(fault: LinkFault, count: int) -> list[list[int]]:
    link = ShapedLink(IncomingFault(1, "raft", fault), random.Random(1))
    return [link.delays(1000, 0) for _ in range(count)]


def test_jitter_is_around_the_latency():
    found = [one for (one,) in delays(LinkFault(latency=50, jitter=10), 1000)]
    assert (min(found), max(found)) == (40, 60)


def test_the_relay_and_the_transport_sample_quantiles():
    fault = LinkFault(quantiles=(Quantiles(1000, 50_000),))
    entropy = Entropy(1)
    relayed = [one for (one,) in delays(fault, 4000)]
    sent = [sample_datagram_delay(fault, 1, entropy) for _ in range(4000)]
    assert needs_relay(IncomingFault(1, "raft", fault))
    for found in map(sorted, (relayed, sent)):
        assert (found[2000], found[3960]) == pytest.approx((1000, 50_000), rel=0.3)


def test_packets_are_duplicated_and_reordered():
    assert delays(LinkFault(latency=5, duplicate=MILLION), 1) == [[5, 5]]
    assert delays(LinkFault(latency=SECOND, reorder=MILLION), 1) == [[3 * SECOND]]


def test_a_throttled_link_queues_packets_and_then_drops_them():
    assert delays(LinkFault(bandwidth=25_000), 4) == [
        [40 * MILLISECOND],
        [80 * MILLISECOND],
        [120 * MILLISECOND],
        [],
    ]


def test_losses_come_in_bursts():
    lost = [not copies for copies in delays(LinkFault(loss=200_000, burst=10), 20_000)]
    bursts = [len(list(run)) for is_lost, run in groupby(lost) if is_lost]
    assert sum(lost) / len(lost) == pytest.approx(0.2, abs=0.03)
    assert sum(bursts) / len(bursts) == pytest.approx(10, abs=1.5)
