"""A budget for an event includes the recovery from it (law 10)."""

from __future__ import annotations

import json
from random import Random

import pytest

from tests.laws.scenarios import Document
from tests.laws.timings import compare_budgets


def generate_outage(random: Random) -> Document:
    """Return one fault with a short or a long `for`, and budgets of every kind."""
    node = random.choice(["w1", "w1", "running(db)", "leader"])
    port = random.choice(["raft", "gossip", "overlay"])
    fault = random.choice(
        [
            {"crash": node},
            {"crash": {"target": node, "graceful": True}},
            {"pause": node},
            {"partition": [[node]]},
            {"partition": {"groups": [[node]], "only": port}},
        ]
    )
    places = [["node.hostname == w1"], ["node.role == worker"]]
    web = {"image": "web:1", "ports": ["80:80"], "healthcheck": {"test": "check", "interval": "5s"}}
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    for service in (web, db):
        service["deploy"] = {"placement": {"constraints": random.choice(places)}}
    budgets = [
        {"availability": {"service": "web", "max_downtime": random.choice(["5s", "20s"])}},
        {"availability": {"service": "web", "failed_requests": random.choice([0, 20, "10%"])}},
        {"availability": {"service": "web", "min": 1}},
        {"data_kept": {"service": "db"}},
        {"raft": {"leader_changes": random.choice([0, 1])}},
    ]
    return {
        "simswarm": 1,
        "seed": random.randint(1, 1000),
        "begin": "converged",
        "cluster": {"managers": 3, "workers": 2},
        "stack": {"services": {"web": web, "db": db}, "volumes": {"data": {}}},
        "images": {"web:1": {"healthy": random.choice(["1s", "12s"])}},
        "traffic": [{"to": "web", "rate": "1/s"}],
        "events": [{"id": "it", "at": "2s", "for": random.choice(["3s", "15s", "60s"]), **fault}],
        "expect": [{"name": f"x{n}", **entry} for n, entry in enumerate(budgets)],
    }


@pytest.mark.slow
@pytest.mark.parametrize("scenarios", [4, pytest.param(300, marks=pytest.mark.soak)])
def test_a_budget_that_fails_until_the_end_also_fails_for_the_event(scenarios):
    failures = 0
    for number in range(scenarios):
        scenario = generate_outage(Random(number))
        messages = list(compare_budgets(scenario))
        assert list(filter(None, messages)) == [], json.dumps(scenario)
        failures += len(messages)
    assert failures >= scenarios
