"""Regression tests for bugs that the state machine found, as the scenarios that it printed."""

from __future__ import annotations

import pytest

import simswarm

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
