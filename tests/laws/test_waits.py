"""A wait for convergence agrees with the expectation `converged` after the same action."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

import simswarm
from simswarm.runner.interactive import NotConverged
from simswarm.worlds.sim.network.profiles import PROFILES
from tests.laws.scenarios import Document
from tests.searches import sample

TIMEOUT = 90
STABLE = 5
ACTIONS = (
    {"update": {"service": "web", "image": "web:2"}},
    {"update": {"service": "web", "image": "web:broken"}},
    {"scale": {"web": 3}},
    {"drain": "w1"},
    {"label": {"w1": {"unused": "yes"}}},
    {"crash": "w1"},
    {"crash": {"target": "w1", "graceful": True}},
    {"crash": "leader"},
    {"partition": [["w1"]]},
    {"pause": "w1", "for": "3s"},
    {"container": {"target": "web.1", "exit": 1}},
    {"slow": {"target": "w1", "service_time": "20s"}},
)


def generate_swarm(random: Random, network: str) -> Document:
    """Return a scenario without events, whose service may be unable to recover."""
    constraints = random.choice([["node.hostname == w1"], ["node.role == worker"]])
    deploy = {
        "replicas": 2,
        "placement": {"constraints": constraints},
        "restart_policy": {"condition": random.choice(["any", "any", "none"])},
    }
    return {
        "simswarm": 1,
        "seed": random.randint(1, 1000),
        "begin": "converged",
        "cluster": {"managers": random.choice([1, 3]), "workers": 2, "network": network},
        "stack": {"services": {"web": {"image": "web:1", "deploy": deploy}}},
        "images": {"web:broken": {"start": "fail"}},
    }


@pytest.mark.slow
@pytest.mark.parametrize("network", sample(PROFILES))
@pytest.mark.parametrize("rounds", [1, pytest.param(10, marks=pytest.mark.soak)])
def test_a_wait_agrees_with_the_expectation(network, rounds):
    verdicts = Counter()
    for number, action in enumerate(ACTIONS * rounds):
        scenario = generate_swarm(Random(f"{network} {number}"), network)
        swarm = simswarm.Cluster.load(scenario)
        start = swarm.advance(10)
        swarm.act(**action)
        try:
            waited = swarm.advance(TIMEOUT, until="converged") - start
        except NotConverged:
            waited = None
        scenario["events"] = [{"id": "it", "at": "10s", **action}]
        scenario["expect"] = [{"converged": {"after": "it", "within": f"{TIMEOUT}s"}}]
        (result,) = simswarm.run(scenario).expectations
        verdicts[result.verdict] += 1
        assert (waited is not None) == (result.verdict == "pass"), (scenario, result.message)
        if waited is not None:
            assert waited >= result.measured + STABLE - 0.001, scenario
    assert min(verdicts["pass"], verdicts["fail"]) >= 2 * rounds
