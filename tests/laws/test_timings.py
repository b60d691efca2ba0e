"""The laws for timings hold for one fault in a small swarm, where they are easiest to break."""

from __future__ import annotations

import json
from random import Random

import pytest

import simswarm
from tests.laws.scenarios import Document
from tests.laws.timings import check_closed_window, check_end, check_missing_deadline


def generate_fault(random: Random) -> Document:
    """Return a scenario with windows that close before the recovery, and uneven distributions."""
    workers = random.randint(1, 3)
    node = random.choice(["w1", f"w{workers}"])
    fault = random.choice(
        [
            {"crash": {"target": "w1", "lose": "disk"}, "for": "8s"},
            {"crash": node},
            {"crash": "m1", "for": "2s"},
            {"partition": [[node]]},
            {"drain": node},
        ]
    )
    constraints = random.choice([[], ["node.role == worker"]])
    web = {"replicas": random.randint(1, 5), "placement": {"constraints": constraints}}
    db = {"placement": {"constraints": ["node.hostname == w1"]}}
    deadline = {"after": random.choice(["fault", "fault + 1s"]), "within": "40s"}
    window = {"during": "fault..fault + 5s"}
    expectations = [
        {"spread": {"service": "web", "by": "node", "max_difference": 0, **deadline}},
        {"spread": {"service": "web", "by": "zone", "max_difference": 0, **deadline}},
        {"placement": {"service": "web", "never": "managers", **deadline}},
        {"placement": {"service": "db", "only": "w1", **deadline}},
        {"running": {"service": "db", "at_least": 1, **deadline}},
        {"eventually": "services.db.healthy == 1", **deadline},
        {"data_kept": {"service": "db", **window}},
        {"availability": {"service": "db", "max_downtime": "2s", **window}},
        {"raft": {"leader_changes": 0, **window}},
    ]
    return {
        "simswarm": 1,
        "seed": random.randint(1, 1000),
        "begin": "converged",
        "cluster": {"managers": 1, "workers": workers, "zones": ["a", "b"]},
        "stack": {
            "services": {
                "web": {"image": "web:1", "deploy": web},
                "db": {"image": "db:1", "volumes": ["data:/data"], "deploy": db},
            },
            "volumes": {"data": {}},
        },
        "events": [{"id": "fault", "at": "2s", **fault}],
        "expect": [{"name": f"x{n}", **entry} for n, entry in enumerate(expectations)],
    }


@pytest.mark.slow
@pytest.mark.parametrize("law", [check_closed_window, check_missing_deadline, check_end])
@pytest.mark.parametrize("scenarios", [15, pytest.param(200, marks=pytest.mark.soak)])
def test_the_timings_of_an_expectation_agree(law, scenarios):
    for number in range(scenarios):
        random = Random(number)
        scenario = generate_fault(random)
        assert list(law(scenario, simswarm.run(scenario), random)) == [], json.dumps(scenario)


def test_a_deadline_in_the_middle_of_an_update_says_nothing_about_the_end():
    deploy = {"mode": "global", "restart_policy": {"condition": "none"}}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"web": {"image": "web:1", "deploy": deploy}}},
        "events": [
            {"at": "1s", "container": {"target": "web.w1", "exit": 1}},
            {"id": "release", "at": "5s", "update": {"service": "web", "image": "web:2"}},
        ],
        "expect": [
            {
                "name": "early",
                "placement": {"service": "web", "never": "w1", "after": "release", "within": "1s"},
            },
            {"name": "late", "placement": {"service": "web", "never": "w1", "during": "end"}},
        ],
        "until": "30s",
    }
    run = simswarm.run(scenario)
    assert [result.verdict for result in run.expectations] == ["pass", "fail"]
    assert list(check_end(scenario, run, Random(1))) == []
