"""Listing a service that no event touches under `unless_down` changes no verdict."""

from __future__ import annotations

import json
from random import Random
from typing import Any

import pytest

import simswarm

Document = dict[str, Any]

NODES = {"db": "w1", "web": "w2", "idle": "m1"}
LIMITS = (
    {"flow": "web", "failed_requests": 0},
    {"flow": "web", "failed_requests": "7%"},
    {"flow": "web", "max_downtime": "4s"},
    {"service": "web", "max_downtime": "4s"},
)


def generate_event(random: Random, service: str) -> Document:
    """Return an event that disturbs a service or its node."""
    node = NODES[service]
    duration = random.choice(["3s", "10s", "25s"])
    actions: list[Document] = [
        {"crash": node, "for": duration},
        {"partition": [[node]], "for": duration},
        {"pause": node, "for": duration},
        {"drain": node, "for": duration},
        {"update": {"service": service, "force": True}},
        {"container": {"target": f"{service}.1", "exit": 1}},
    ]
    return {"at": f"{random.randint(10, 35)}s", **random.choice(actions)}


def generate_scenario(random: Random) -> Document:
    """Return a scenario with pairs of expectations, of which the second also lists `idle`."""
    services: Document = {
        name: {
            "image": f"{name}:1",
            "deploy": {"placement": {"constraints": [f"node.hostname == {node}"]}},
        }
        for name, node in NODES.items()
    }
    services["web"]["ports"] = ["80:80"]
    services["web"]["deploy"]["replicas"] = random.randint(1, 2)
    needs = random.choice([{}, {"db": "exit"}, {"idle": "exit"}])
    victims = random.choice([["db"], ["web"], ["db", "web"], ["db", "web"]])
    has_traffic = random.random() < 0.7
    during = random.choice(["9s..end", "9s..70s"])
    scenario = {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": services},
        "applications": {"web": {"calls": ["db"], "needs": needs}},
        "events": [generate_event(random, service) for service in victims],
        "until": "100s",
        "expect": [
            {"availability": {**limit, "during": during, "unless_down": listed}}
            for limit in LIMITS
            if has_traffic or "flow" not in limit
            for listed in ([], ["idle"], ["db"], ["db", "idle"])
        ],
    }
    if has_traffic:
        scenario["traffic"] = [{"name": "web", "to": "web", "rate": "1/s", "entry": "m1"}]
    if random.random() < 0.5:
        scenario["begin"] = "converged"
    return scenario


@pytest.mark.slow
@pytest.mark.parametrize("scenarios", [5, pytest.param(500, marks=pytest.mark.soak)])
def test_listing_an_untouched_service_changes_no_verdict(scenarios):
    seen = set()
    for number in range(scenarios):
        scenario = generate_scenario(Random(number))
        verdicts = [result.verdict for result in simswarm.run(scenario, seed=number).expectations]
        assert verdicts[1::2] == verdicts[::2], f"seed {number}: {json.dumps(scenario)}"
        seen.update(verdicts)
    assert seen >= {"pass", "fail"}
