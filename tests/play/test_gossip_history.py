"""The history behind the Gossip layer's arrows follows whole probes, one at a time."""

from __future__ import annotations

from contextlib import closing

from simswarm.play.gossip_history import GossipHistory
from simswarm.scenario.loading.load import load_scenario
from simswarm.serve.session import MANUAL, Session
from simswarm.swarm.base.time import SECOND


def list_probes(event):
    """Return the last state of each followed probe."""
    history = GossipHistory()
    cluster = "{managers: 1, workers: 3, gossip: true}"
    scenario = load_scenario(f"simswarm: 1\ncluster: {cluster}\nevents: [{{at: 5s, {event}}}]")
    with closing(Session(scenario, MANUAL, history.attach)) as session:
        session.runner.advance(15 * SECOND)
    probes = filter(None, (history.read(tenths * SECOND // 10) for tenths in range(150)))
    return list({probe.number: probe for probe in probes}.values())[:-1]


def list_hops(probe):
    return [(sent.source, sent.target, sent.kind, sent.fate) for sent in probe.messages]


def test_only_pings_across_a_broken_link_are_relayed():
    probes = list_probes("link: {from: w1, to: w2, loss: 100%}")
    assert {len(probe.messages) > 2 for probe in probes} == {False, True}
    for probe in probes:
        prober = probe.prober
        target = probe.target
        (*first, fate), *others = list_hops(probe)
        assert first == [prober, target, "ping"]
        if fate == "arrived":
            assert others == [(target, prober, "ack", "arrived")]
            continue
        assert {prober, target} == {"w1", "w2"}
        relays = {node for hop in others for node in hop[:2]} - {prober, target}
        assert relays
        for relay in relays:
            assert [hop for hop in others if relay in hop] == [
                (prober, relay, "ping-request", "arrived"),
                (relay, target, "relay", "arrived"),
                (target, relay, "ack", "arrived"),
                (relay, prober, "ack", "arrived"),
            ]


def test_the_relays_of_a_ping_to_a_crashed_node_send_nacks():
    probes = list_probes("crash: w3")
    failed = [probe for probe in probes if probe.messages[0].fate == "lost"]
    assert {probe.target for probe in failed} == {"w3"}
    assert {hop[2:] for hop in list_hops(failed[0])} == {
        ("ping", "lost"),
        ("ping-request", "arrived"),
        ("relay", "lost"),
        ("nack", "arrived"),
    }
