"""Regression tests for bugs that property-based tests of a full swarm found."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.interactive import NotConverged

RELAYED_ASSIGNMENT_LOST = """
simswarm: 1
name: relayed-assignment-lost
title: A worker's manager loses the way to it, and an assignment on it
cluster: {managers: 3, workers: 2}
events:
  - {at: 1us, docker: service create --name web --replicas 1 app:1}
  - {at: 2us, partition: [[m1, m2]]}
  - {at: 6s3us, heal: all}
expect:
  - {converged: {after: 6s, within: 10m}}
until: 10m6s
"""


@pytest.mark.slow
@pytest.mark.parametrize("seed", [3, 1, 2, 4, 5])
def test_an_assignment_that_a_relaying_manager_lost_is_sent_again(seed):
    run = simswarm.run(RELAYED_ASSIGNMENT_LOST, seed=seed)
    assert run.verdict == "pass", run.expectations


def test_a_forced_update_replaces_the_tasks_that_the_scheduler_has_dropped():
    swarm = simswarm.Cluster(1, 1, seed=0)
    flags = "--update-failure-action continue --rollback-failure-action continue"
    swarm.act(drain=["m1", "w1"])
    swarm.act(docker=f"service create --name web --replicas 2 {flags} app:1")
    swarm.advance("5s")
    swarm.act(update={"service": "web", "image": "app:2"})
    swarm.advance("5s")
    swarm.act(rollback="web")
    swarm.act(activate=["m1", "w1"])
    with pytest.raises(NotConverged, match="web 1/2"):
        swarm.advance(until="converged")
    swarm.act(update={"service": "web", "force": True})
    swarm.advance(until="converged")
