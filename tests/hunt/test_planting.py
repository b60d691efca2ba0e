"""A full swarm with a planted bug claims no more than its run shows."""

import pytest

import simswarm

LOST_WRITE = """
simswarm: 1
x-mutant: R20
begin: converged
cluster: {managers: 3, workers: 0}
stack: {services: {pay: {image: "pay:1"}}}
events:
  - {at: 1s, partition: [[m1]]}
  - {at: 2s, docker: --host m1 service scale -d pay=2}
expect:
  - {eventually: "services.pay.desired == 2", within: 5s}
  - {at_end: "services.pay.desired == 2"}
  - {at_end: "services.pay.desired == 1"}
  - {at_end: "nodes.m2.up"}
until: 30s
"""


@pytest.mark.slow
def test_the_managers_view_decides_nothing_once_their_committed_logs_differ():
    results = simswarm.run(LOST_WRITE).expectations
    assert [result.verdict for result in results] == ["pass", "undecided", "undecided", "pass"]
    assert "disagree on the committed log" in results[1].message
