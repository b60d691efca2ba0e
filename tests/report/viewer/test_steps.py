"""The trace has what a protocol page needs, and steps are read from it."""

from __future__ import annotations

from collections import Counter
from unittest.mock import ANY

import pytest

import simswarm
from simswarm.report.viewer.raft_trace import extract_raft_steps
from simswarm.report.viewer.steps import (
    DOWN,
    NodeState,
    ProtocolStep,
    SentMessage,
    describe_state_changes,
    find_key_steps,
)
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.effects import Channel
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.messages import FrameDelivered, FrameSent
from simswarm.swarm.raft import EntryKind
from simswarm.worlds.sim.network.streams import Datagrams
from simswarm.worlds.sim.recorder import trace_digest

DIVERGING = """\
simswarm: 1
name: diverging
x-trace: full
cluster: {managers: 3, workers: 0, raft: {log_entries_for_slow_followers: 1}}
stack: {services: {web: {image: "web:1"}}}
events:
  - {at: 5s, partition: [[m1], [m2, m3]], for: 45s}
  - {at: 6s, docker: --host m1 service scale -d web=2}
  - {at: 70s, crash: m2, for: 2s}
"""


def formed(**settings):
    runner = ScenarioRunner(simswarm.load_scenario(DIVERGING, settings))
    runner.form()
    return runner


def test_followers_have_the_term_of_their_leader(outage):
    terms = {record.node: record.get("term") for record in outage.trace.records("raft.role")}
    assert terms == dict.fromkeys(("m1", "m2", "m3"), outage.result["raft"]["term"])


def test_each_message_ends_once_under_the_id_with_which_it_was_sent(outage):
    sent = {record.get("id"): record for record in outage.trace.records("net.sent")}
    ended = outage.trace.records("net.d*")
    assert set(Counter(record.get("id") for record in ended).values()) == {1}
    for record in ended:
        origin = sent[record.get("id")]
        assert origin.fields[:4] == record.fields[:4]
        assert origin.t_ns <= record.t_ns
    summaries = {record.get("summary") for record in ended}
    assert f"term {outage.result['raft']['term']}, granted" in summaries


def test_equal_datagrams_keep_their_ids_when_reordered_and_duplicated():
    world = formed().world
    tap = world.message_tap
    flow = Datagrams(world.env, world.host("m1").port, world.host("m2").port, Channel.DATAGRAM, tap)
    first, second = bytes(bytearray(b"same")), bytes(bytearray(b"same"))
    for frame in (first, second):
        tap(FrameSent, flow, frame, "")
    for frame in (second, first, second):
        tap(FrameDelivered, flow, frame, "")
    a, b, *delivered = (record.get("id") for record in world.trace[-5:])
    assert a != b
    assert delivered == [b, a, b]


@pytest.mark.parametrize(("interval", "change"), [(10_000, "deletes entr"), (5, "has a snapshot")])
@pytest.mark.slow
def test_logs_that_are_read_from_the_trace_are_those_of_the_members(interval, change):
    runner = formed(**{"cluster.raft.snapshot_interval": interval})
    for second in (10, 49, 69, 150):
        runner.advance(second * SECOND)
        steps = extract_raft_steps(runner.world.trace)
        states = {step.node: step.state for step in steps if step.state}
        for name, host in runner.world.hosts.items():
            raft = host.node.manager.replica.consensus.raw.raft
            log, role = tuple(entry.term for entry in raft.log.entries()), raft.role.name.lower()
            assert states[name] == NodeState(
                role,
                raft.term,
                log,
                raft.commit,
                raft.log.compacted_index,
                "voters m1 m2 m3",
                ANY,
            )
            configs = [
                entry.index for entry in raft.log.entries() if entry.kind is EntryKind.CONFIG
            ]
            assert [index for index, _ in states[name].config_entries] == configs
            assert not any("#" in text for _, text in states[name].config_entries)
    assert any(change in words for words in describe_state_changes(steps))


@pytest.mark.parametrize(
    ("after", "words"),
    [
        (NodeState("follower", 2, (1, 1, 2), 1), ""),
        (NodeState(DOWN), ""),
        (NodeState("leader", 3, (1, 1, 2, 3), 1), "becomes leader in term 3, appends entry 4"),
        (
            NodeState("follower", 3, (1, 3), 1),
            "enters term 3, deletes entries 2–3, appends entry 2",
        ),
        (NodeState("follower", 2, (1, 1, 2), 0), "lowers its commit index from 1 to 0"),
        (NodeState("follower", 2, (), 9, 9), "has a snapshot up to 9, commits up to 9"),
    ],
)
def test_a_change_of_state_is_described(after, words):
    steps = [
        ProtocolStep(0, "a", "", NodeState("follower", 2, (1, 1, 2), 1)),
        ProtocolStep(1, "a", "", after),
    ]
    assert describe_state_changes(steps)[1] == words


def test_steps_are_folded_unless_they_change_a_state_or_cause_a_change():
    steps = [
        ProtocolStep(0, "b", "boots", NodeState("follower")),
        ProtocolStep(1, "a", "timer", sent=(SentMessage(0, "b", "vote"),)),
        ProtocolStep(2, "a", "timer", sent=(SentMessage(1, "b", "ping"),)),
        ProtocolStep(3, "b", "ping", NodeState("follower"), received=1),
        ProtocolStep(4, "b", "vote", NodeState("follower", 1), received=0),
        ProtocolStep(5, "", "partition", fault=True),
        ProtocolStep(6, "a", "timer"),
        ProtocolStep(7, "a", "timer"),
    ]
    assert find_key_steps(steps) == [0, 1, 4, 5, 7]


def test_the_steps_of_a_hunt_include_faults_replays_and_responses_to_clients():
    run = simswarm.run(
        "simswarm: 1\ncluster: {workers: 0, network: perfect, raft: {tick: 50ms}}\n"
        "events: [{at: 2s, crash: m2, for: 200ms},\n"
        "  {at: 1s, replay: {share: 50%, delay: 100ms}, for: 1s}]\nx-hunt: {violated: ''}\n"
    )
    records = run._recording().records
    assert trace_digest(records) == run.result["trace_digest"]
    steps = extract_raft_steps(records)
    assert [step.node for step in steps if step.fault and step.state] == ["m2"]
    deliveries = Counter(step.received for step in steps if step.received is not None)
    assert max(deliveries.values()) == 2
    assert any(step.text.startswith("answers client 1: ") for step in steps)


def test_the_steps_of_a_hunt_show_a_membership_change_from_request_to_effect():
    run = simswarm.run(
        "simswarm: 1\ncluster: {workers: 0, network: perfect, raft: {tick: 50ms}}\n"
        "events: [{at: 1s, raft: {do: replace, target: m2, by: m4}}]\n"
        "x-hunt: {fault_phase: 1100ms, clients: 0, spares: 1}\n"
    )
    steps = extract_raft_steps(run._recording().records)
    assert "is asked by the operator to remove m2 and add voter m4" in [step.text for step in steps]
    changes = "\n".join(describe_state_changes(steps))
    assert "appends entry 2 (remove m2 and add voter m4)" in changes
    assert "now has voters m1 m3 m4, outgoing voters m1 m2 m3" in changes
    assert "(leave the joint configuration)" in changes
