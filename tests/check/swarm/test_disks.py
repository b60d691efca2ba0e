"""A node may refuse to load its disk only if a fault has damaged it."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.hunt.mutants import planted

RULE = "nodes refuse only damaged disks"
SCENARIO = """
simswarm: 1
cluster: {managers: 3, workers: 1}
until: 60s
events:
  - {at: 0s, docker: "service create --name web --mode global web:1"}
"""


def verdict(*events):
    """Return the run's verdict, the rule's number of checks, and whether a node has refused."""
    text = SCENARIO + "".join(f"  - {event}\n" for event in events)
    run = simswarm.run(text)
    (rule,) = (invariant for invariant in run.result["invariants"] if invariant["name"] == RULE)
    return run.verdict, rule["checked"], any(record.kind == "node.failed" for record in run.trace)


def test_a_node_that_reads_its_disk_is_checked_at_each_restart():
    assert verdict("{at: 8s, crash: w1, for: 1s}") == ("pass", 1, False)


@pytest.mark.usefixtures("swarm_mutants")
def test_a_node_that_cannot_read_what_it_wrote_is_found():
    with planted("O105"):
        assert verdict("{at: 8s, crash: w1, for: 1s}") == ("fail", 1, True)


def test_a_damaged_disk_may_be_refused():
    damage = "{at: 7s, disk: {target: m3, corrupt: 50%}}"
    assert verdict(damage, "{at: 8s, crash: m3, for: 1s}") == ("pass", 1, True)
