"""The story says when failures have stopped."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story.story import Story
from simswarm.swarm.base.time import SECOND
from tests.report.records import FLOW, manager_record


def tell(*records):
    lines = Story().tell([manager_record(0, "swarm.up", leader="m1", term=1), *records])
    return [(line.t / SECOND, line.text, line.remark) for line in lines[1:]]


def call(seconds, event, error=None):
    return manager_record(seconds, "call", method="secret rm key", event=event, error=error)


def test_a_success_is_reported_once_after_failed_attempts_of_the_same_event():
    failures = [call(second, "rm", "no leader") for second in range(1, 8)]
    lines = tell(*failures, call(8, "other"), call(9, "rm"), call(10, "rm"))
    assert [line for line in lines if "no leader" not in line[1]] == [
        (9, "secret rm key: succeeds after 7 failed attempts", "event rm")
    ]


OUTAGE = (
    manager_record(1, "traffic.state", **FLOW, state="failing", message="refused", age=0),
    manager_record(1, "request.failed", **FLOW, error="refused", duration=0),
    manager_record(4, "request.failed", **FLOW, error="refused", duration=0),
)


def test_the_story_ends_with_the_last_failure_of_an_outage_that_may_be_over():
    text = "no requests to web have failed since 4.0s, but a recovery isn't confirmed"
    assert tell(*OUTAGE, manager_record(7, "expect"))[-1] == (7, text, "")


def test_an_outage_that_continues_or_has_ended_gets_no_closing_line():
    assert tell(*OUTAGE, manager_record(4.5, "expect"))[-1][1] == "requests to web fail: refused"
    recovery = manager_record(9, "traffic.state", **FLOW, state="ok", failed=2, duration=3, age=4)
    assert "succeed again" in tell(*OUTAGE, recovery, manager_record(20, "expect"))[-1][1]


@pytest.mark.parametrize(
    ("mode", "ended", "failed"), [("replicas: 2", "1", "2"), ("mode: global", "w1", "m1")]
)
def test_no_recovery_is_reported_while_a_task_is_not_restarted(mode, ended, failed):
    run = simswarm.run(
        f"""
        simswarm: 1
        begin: converged
        until: 20s
        cluster: {{managers: 1, workers: 1}}
        stack:
          services:
            web: {{image: "web:1", deploy: {{{mode}, restart_policy: {{condition: on-failure}}}}}}
        events:
          - {{at: 1s, container: {{target: web.{ended}, exit: 0}}}}
          - {{at: 2s, container: {{target: web.{failed}, exit: 1}}}}
        """,
        seed=1,
    )
    story = [line.text for line in Story(run.scenario).tell(run.trace)]
    assert any("is not restarted" in text for text in story)
    assert run.result["impact"]["web"]["lowest"] == 0
    assert not any(text.endswith("running") for text in story)
