"""The terminal's story merges what happens to many flows or services at once."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.cli.app import run
from simswarm.report.story.condensing import condense_story, select_headlines
from simswarm.report.story.lines import (
    FlowFailure,
    FlowRecovery,
    Line,
    ServiceRecovery,
    TaskExit,
)
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.scenario import EventFired


def fail(t, flow, cause="db is down"):
    return Line(t * SECOND, f"requests to {flow} fail", topic=FlowFailure(flow, cause))


def succeed(t, flow):
    topic = FlowRecovery(flow, failed=3, began=0, ended=t * SECOND)
    return Line(t * SECOND, f"requests to {flow} succeed again", topic=topic)


def restart(t, service):
    return Line(t * SECOND, f"{service} runs", topic=ServiceRecovery(service))


def condense(*lines, events=()):
    records = [EventFired(t_ns=t * SECOND, id=None, action="", targets=(), text="") for t in events]
    return [(line.t // SECOND, line.text) for line in condense_story(lines, records)]


def test_flows_that_fail_in_one_outage_share_their_lines():
    lines = (
        fail(0, "b"),
        fail(1, "a", "w1 is down"),
        fail(2, "a"),
        succeed(20, "a"),
        succeed(22, "b"),
    )
    assert condense(*lines) == [
        (0, "requests to a and b fail: db is down; w1 is down"),
        (22, "requests to a and b succeed again: 6 failed within 22.0 s"),
    ]


def test_a_single_flow_keeps_its_lines():
    assert len(condense(fail(0, "a"), fail(1, "a", "w1 is down"), succeed(2, "a"))) == 3


def test_a_pause_or_an_event_separates_lines():
    assert len(condense(fail(0, "a"), fail(6, "b"))) == 2
    assert len(condense(fail(0, "a"), fail(2, "b"), events=[1])) == 2


def test_services_that_recover_together_share_a_line_unless_one_has_failed_again():
    assert condense(restart(1, "b"), restart(2, "a")) == [(2, "all tasks of a and b are running")]
    ends = Line(2 * SECOND, "b.1 fails", topic=TaskExit("b"))
    assert len(condense(restart(1, "b"), ends, restart(3, "a"))) == 3


@given(st.lists(st.tuples(st.integers(0, 7), st.sampled_from("xyz")), max_size=30))
def test_the_failures_and_recoveries_of_each_flow_keep_their_order(changes):
    lines = []
    failing = set()
    t = 0
    for delay, flow in changes:
        t += delay
        lines.append(succeed(t, flow) if flow in failing else fail(t, flow))
        failing ^= {flow}
    for flow in "xyz":
        told = ["succeed" in text for _, text in condense(*lines) if flow in text]
        assert told == ["succeed" in line.text for line in lines if flow in line.text]


SCENARIO = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    a: {image: "a:1", deploy: &deploy {replicas: 6, placement: {constraints: [node.role==worker]}}}
    b: {image: "b:1", deploy: *deploy}
events:
  - {at: 1s, crash: w1, for: 30s}
  - {at: 60s, container: {target: a.1, exit: 3}}
expect:
  - {name: impossible, at_end: "services.a.running == 7"}
"""


@pytest.mark.parametrize("is_verbose", [False, True])
def test_only_a_verbose_report_has_the_details(is_verbose, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    passes = (f'  - {{name: fine-{n}, at_end: "services.a.running == 6"}}\n' for n in range(9))
    Path("s.yaml").write_text(SCENARIO + "".join(passes))
    assert run(["run", "s.yaml", *(["-v"] if is_verbose else [])]) == 1
    output = capsys.readouterr().out
    for detail in ("reported only now", "all 6 b tasks are running", "PASS  fine-8"):
        assert (detail in output) is is_verbose
    for summary in ("all tasks of a and b are running", "PASS  9 expectations; -v lists them"):
        assert (summary in output) is not is_verbose
    assert "a.1 fails on w1: task: non-zero exit (3)" in output
    assert "FAIL  impossible" in output


def test_an_alarm_in_the_outline_has_its_time_if_its_cause_is_left_out():
    lines = [
        Line(SECOND, "m1 loses power"),
        Line(SECOND, "no leader", alarm=True),
        Line(9 * SECOND, "m2 steps down"),
        Line(9 * SECOND, "no leader again", alarm=True),
    ]
    event = EventFired(t_ns=SECOND, id=None, action="", targets=(), text="")
    assert [(line.text, line.is_timed) for line in select_headlines(lines, [event])] == [
        ("m1 loses power", False),
        ("no leader", False),
        ("no leader again", True),
    ]
