"""Reports of failures name what was observed, and claim nothing that didn't happen."""

from __future__ import annotations

import json

import pytest

import simswarm
from simswarm.report.request import explain_request
from simswarm.report.story.story import Story
from simswarm.scenario.loading.load import resolve_scenario
from tests.report.records import FLOW, manager_record

SWARM_UP = manager_record(0, "swarm.up", leader="m1", term=1)


def episode(start, failed, duration):
    end = start + duration
    return [
        manager_record(start, "traffic.state", **FLOW, state="failing", message="refused", age=0),
        manager_record(start, "request.failed", **FLOW, error="refused", duration=0),
        manager_record(end, "request.failed", **FLOW, error="refused", duration=0),
        manager_record(
            end + 5, "traffic.state", **FLOW, state="ok", failed=failed, duration=duration, age=4.5
        ),
    ]


def list_recoveries(*records):
    stack = {"services": {"web": {"image": "nginx", "ports": ["80:80"]}}}
    traffic = [{"name": "web", "to": "web", "rate": "2/s"}]
    scenario = resolve_scenario(
        json.dumps({"simswarm": 1, "stack": stack, "traffic": traffic}), None
    )
    lines = Story(scenario).tell([SWARM_UP, *records])
    return [line.text.partition(": ")[2] for line in lines if "succeed again" in line.text]


def test_a_chance_gap_does_not_split_a_partial_outage():
    assert list_recoveries(*episode(10, 35, 50), *episode(66, 7, 10)) == ["42 failed within 66.0 s"]


@pytest.mark.parametrize(
    "records",
    [
        [*episode(10, 95, 50), *episode(66, 7, 10)],
        [*episode(10, 35, 50), *episode(120, 7, 10)],
        [*episode(10, 35, 50), manager_record(65.5, "process.pause"), *episode(66, 7, 10)],
    ],
    ids=["nearly all failed", "long gap", "fault in the gap"],
)
def test_other_gaps_separate_outages(records):
    assert len(list_recoveries(*records)) == 2


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (manager_record(3, "expect"), "db has no reachable task"),
        (manager_record(3, "engine.listen", task="t", listening=False), "db is down"),
        (manager_record(3, "engine.container", task="t", action="die"), "db is down"),
    ],
)
def test_a_service_is_not_called_down_while_its_container_serves(change, cause):
    failure = {**FLOW, "cause": "db is down", "callee": "db", "callee_down": True}
    request = {"request": 1, "via": "vip", "attempts": 1, "error": "refused", "duration": 0}
    records = [
        manager_record(1, "engine.container", task="t", service="db", action="start"),
        manager_record(2, "engine.listen", task="t", listening=True),
        change,
        manager_record(5, "traffic.state", **failure, state="failing", message="refused", age=0),
        manager_record(5, "request.failed", **failure, **request),
    ]
    assert Story().tell([SWARM_UP, *records])[-1].text.endswith(f"fail: {cause} (refused)")
    assert explain_request(records, 1)[0].endswith(f"because {cause}")


def run_with_failed_command(*expect):
    events = [{"at": "1s", "docker": "service rm nothing", "may_fail": True}]
    scenario = {"cluster": {"managers": 1, "workers": 0}, "events": events, "until": "3s"}
    return simswarm.run(json.dumps({"simswarm": 1, **scenario, "expect": list(expect)}))


def test_a_failed_run_shows_failed_commands_and_observed_values():
    condition = "raft.members == 3"
    run = run_with_failed_command({"at_end": condition}, {"eventually": condition})
    assert all(result.message.endswith("raft.members is 1") for result in run.expectations)
    assert any("service rm nothing failed: " in line.text for line in run._story_lines())
