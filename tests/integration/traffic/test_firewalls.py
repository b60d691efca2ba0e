"""A firewall between two nodes can block one kind of traffic and let the rest pass."""

from __future__ import annotations

import pytest

from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario

SCENARIO = """
simswarm: 1
name: firewall
cluster: {{managers: 1, workers: 2}}
stack:
  services:
    web:
      image: "web:1"
      ports: ["8080:80"]
      deploy: {{placement: {{constraints: [node.hostname == w2]}}}}
traffic: [{{to: web, rate: 20/s}}]
events:
  - {{id: blocked, at: 20s, partition: {{groups: [[w1], [m1, w2]], only: {only}}}}}
until: 50s
"""


def run(only: str) -> Run:
    return play(load_scenario(SCENARIO.format(only=only), runnable=True))


def failures(done: Run) -> int:
    return sum(record.kind == "request.failed" and record.t_ns > 20e9 for record in done.trace)


def is_down(done: Run, node: str) -> bool:
    return any(
        record.kind == "node.state" and record.get("subject") == node and record.get("to") == "down"
        for record in done.trace
    )


@pytest.mark.parametrize(
    ("only", "fail", "down"),
    [("overlay", True, False), ("raft", False, True), ("gossip", True, False)],
)
@pytest.mark.slow
def test_each_port_has_its_own_effect(only, fail, down):
    """The only task is on w2. Without port 4789 requests that enter at w1 time out; without 7946 w1
    forgets the task and refuses them; without 2377 only the managers notice."""
    done = run(only)
    assert (failures(done) > 0, is_down(done, "w1")) == (fail, down)
