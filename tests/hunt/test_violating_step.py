"""The report and the page of a counterexample show the step that caused it, and all its faults."""

from __future__ import annotations

import json
import re

import pytest

import simswarm
from simswarm.hunt.planfile import Finding, write
from simswarm.hunt.raft.draw import generate_plan
from simswarm.hunt.raft.plan import Late, Plan
from simswarm.hunt.raft.run import play
from simswarm.hunt.raft.steps.checked_node import CheckedNode
from simswarm.hunt.result import MAX_STORY_LINES, perform
from simswarm.report.viewer.raft_trace import extract_raft_steps
from simswarm.swarm.raft import ReadProbeReply, Role, candidate, reads
from simswarm.swarm.raft.step import RULES

STALE_READ = """
simswarm: 1
name: stale-read
seed: 2085724082
cluster: {managers: 3, workers: 0, network: lan, raft: {tick: 20ms, election_tick: 4}}
events:
- {at: 400ms, replay: {message: ReadProbeReply, delay: 280ms}, for: 100ms}
- {at: 420ms, link: {from: all, to: leader, drop: [ReadProbeReply], oneway: true}, for: 140ms}
- {at: 560ms, raft: {do: transfer, target: m1}}
- {at: 561ms, partition: leader, for: 400ms}
x-hunt: {fault_phase: 717ms, clients: 1, reads: lease}
"""
GROUP = """
simswarm: 1
cluster: {managers: 3, workers: 0, network: perfect, raft: {tick: 50ms, election_tick: 4}}
x-hunt: {fault_phase: 5s, clients: 0}
"""


@pytest.fixture
def stale_reads(monkeypatch):
    """Credit an old response to the newest round of probes."""

    def on_probe_reply(raft, message):
        newest = ReadProbeReply(message.term, message.source, message.target, raft.reads.number)
        reads.on_probe_reply(raft, newest)

    monkeypatch.setitem(RULES[Role.LEADER], ReadProbeReply, on_probe_reply)


def describe(run):
    return "\n".join(run.describe_failure())


def list_page_steps(run):
    html = run.view().html
    return json.JSONDecoder().raw_decode(html, html.index('"steps":') + len('"steps":'))[0]


@pytest.mark.usefixtures("stale_reads")
@pytest.mark.parametrize(
    ("checks", "invariant"), [("all", "served reads are confirmed"), ("clients", "linearizable")]
)
def test_a_stale_read_is_traced_to_the_replayed_message(checks, invariant):
    run = perform(simswarm.load_scenario(STALE_READ), checks=checks)
    assert run.outcome.invariant == invariant
    story, step = describe(run).split("the violating step\n")
    assert re.match(
        r" +0.696s  m2  from m1 \(sent 0.416s.*\): ReadProbeReply: .* \(replayed\)\n"
        r" +before: leader in term 1; .*\n +after:  unchanged\n +to a client: .* at index 7 ",
        step,
    )
    for fault in ("is replayed to m2", "are dropped", "transfer leadership", "network splits"):
        assert fault in story
    assert "accepts a proposal" not in story, "the writes of the new leader explain nothing"
    (shown,) = [step for step in list_page_steps(run) if step.get("origin") and step["t"] > 0.696][
        :1
    ]
    assert (shown["node"], shown["key"]) == ("m2", True)


def test_a_step_without_a_message_or_a_traced_change_is_shown(monkeypatch):
    monkeypatch.setattr(candidate, "may_campaign", lambda raft: False)
    report = describe(simswarm.run(GROUP))
    assert re.search(
        r"violating step\n.* handles its tick timer\n"
        r" +before: follower .* timer (\d) of (\d);.*\n +after: .* timer \2 of \2;",
        report,
    )


def test_a_step_that_raises_is_shown(monkeypatch):
    monkeypatch.setattr(candidate, "campaign", lambda raft: 1 / 0)
    run = simswarm.run(GROUP)
    assert run.outcome.invariant == "no impossible state (ZeroDivisionError)"
    assert re.search(r"violating step\n.* handles its tick timer\n +before: ", describe(run))


def test_a_long_story_keeps_its_first_fault():
    requests = [
        {"at": f"{time}ms", "raft": {"do": "transfer", "target": f"m{number % 2 + 1}"}}
        for number, time in enumerate(range(1000, 4000, 300))
    ]
    events = [{"at": "400ms", "crash": "m3", "for": "100ms"}, *requests]
    scenario = simswarm.load_scenario(GROUP, set={"events": events})
    run = perform(scenario, invariant=lambda members: members["m1"].term < 8)
    assert len(run.story()) > MAX_STORY_LINES
    assert "0.400s  m3 loses power" in describe(run).split("last steps")[0]


def test_only_faults_that_occurred_are_repaired():
    plan = Plan(fault_phase=1000, faults=(Late(400, 100, "m1", 20),))
    run = simswarm.run(write(Finding(plan)), set={"x-trace": "full"})
    faults = [step.text for step in extract_raft_steps(run.outcome.records) if step.fault]
    for lines in faults, run.story():
        repairs = [line for line in lines if "on time" in line or "heals" in line]
        assert len(repairs) == 1
        assert repairs[0].endswith("timers of m1 are on time")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_the_step_rules_and_the_witness_change_no_step(seed, monkeypatch):
    plan = generate_plan(seed)
    checked = play(plan, level="full")
    monkeypatch.setattr(CheckedNode, "_check", lambda *arguments, **keywords: None)
    assert play(plan).digest == checked.digest
