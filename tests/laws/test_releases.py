"""No run passes with a broken release that it doesn't allow to fail (law 11)."""

from __future__ import annotations

import json
from random import Random

import pytest

import simswarm
from tests.laws.scenarios import Document

DEFECTS = {
    "no image": {"pull": "missing"},
    "no start": {"start": "fail"},
    "never healthy": {"healthy": "never"},
    "early crash": {"exit": {"after": "2s", "code": 1}},
    "late crash": {"exit": {"after": "90s", "code": 1}},
    "leak": {"memory": {"from": "100M", "to": "2G", "over": "10m"}},
    "no room": {},
}
"""The behavior of each broken image. `no room` lies in the reservation of the release."""
ACTIONS = ["pause", "rollback", "continue"]
GATES = [
    {"converged": {"after": "release"}},
    {"update": {"service": "web", "state": "completed", "after": "release"}},
    {"running": {"service": "web", "at_least": 1, "after": "release", "within": "5m"}},
    {"running": {"service": "web", "at_most": 9}},
    {"raft": {"leader_changes": 0}},
]
"""Expectations that a sound release meets. The last two hold whatever becomes of the release."""


def generate_release(random: Random, defect: str | None, action: str) -> Document:
    """Return a scenario with one release, and sometimes a later event."""
    update = {
        "failure_action": action,
        "order": random.choice(["stop-first", "start-first"]),
        "parallelism": random.choice([1, 2]),
        "monitor": random.choice(["5s", "30s"]),
        "max_failure_ratio": random.choice([0, 0, 1]),
    }
    deploy = {
        **random.choice([{"replicas": 1}, {"replicas": 3}, {"mode": "global"}]),
        "update_config": update,
        "restart_policy": random.choice([{}, {}, {"max_attempts": 2}]),
        "resources": {"limits": {"memory": "512M"}},
    }
    web = {"image": "web:1", "healthcheck": {"test": "check", "interval": "3s"}, "deploy": deploy}
    options = " --limit-memory 900G --reserve-memory 900G" if defect == "no room" else ""
    events = [{"id": "release", "at": "2s", "docker": f"service update --image web:2{options} web"}]
    later = [{"label": {"w1": {"unused": "yes"}}}, {"crash": "w2", "for": "10s"}]
    events += [{"at": "4m", **event} for event in random.sample(later, random.randint(0, 1))]
    return {
        "simswarm": 1,
        "seed": random.randint(1, 1000),
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"web": web}},
        "images": {"web:2": {} if defect is None else DEFECTS[defect]},
        "events": events,
        "expect": [random.choice(GATES)],
    }


@pytest.mark.slow
@pytest.mark.parametrize("action", ACTIONS)
@pytest.mark.parametrize("defect", DEFECTS)
@pytest.mark.parametrize("scenarios", [1, pytest.param(40, marks=pytest.mark.soak)])
def test_a_broken_release_never_passes(scenarios, defect, action):
    for number in range(scenarios):
        scenario = generate_release(Random(f"{number} {defect} {action}"), defect, action)
        run = simswarm.run(scenario)
        assert run.verdict != "pass", json.dumps(scenario)
        assert [premise.cause for premise in run.unmet_premises] == ["release"], json.dumps(
            scenario
        )


@pytest.mark.slow
@pytest.mark.parametrize("scenarios", [5, pytest.param(300, marks=pytest.mark.soak)])
def test_a_sound_release_passes_despite_a_later_event(scenarios):
    for number in range(scenarios):
        random = Random(number)
        scenario = generate_release(random, None, random.choice(ACTIONS))
        assert simswarm.run(scenario).verdict == "pass", json.dumps(scenario)
