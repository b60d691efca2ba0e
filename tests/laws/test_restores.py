"""Generated restores violate no invariant, and go back exactly to their backup."""

from __future__ import annotations

import json
from random import Random

import pytest

import simswarm
from tests.laws.restores import generate_restore


def check_restore(number: int) -> bool:
    """Check one generated restore, and return True if the invariants stayed in force."""
    scenario = generate_restore(Random(number))
    run = simswarm.run(scenario)
    context = f"restore {number}: {json.dumps(scenario)}"
    assert [item.name for item in run.invariants if item.violations] == [], context
    (backup,) = run.trace.records("disk.backup")
    (restore,) = run.trace.records("disk.restore")
    for rollback in run.trace.records("raft.alone"):
        assert rollback.get("index") >= backup.get("index"), context

    reasons = {item.stopped for item in run.invariants} - {""}
    for reason in reasons:
        assert reason.startswith(f"after the restore of {restore.node}"), context
        managers = {record.node for record in run.trace.records("raft.role")}
        assert managers - {restore.node}, context
    return not reasons


@pytest.mark.slow
@pytest.mark.parametrize("count", [20, pytest.param(500, marks=pytest.mark.soak)])
def test_generated_restores_violate_no_invariant(count):
    in_force = sum(map(check_restore, range(count)))
    assert in_force >= 0.85 * count


@pytest.mark.slow
@pytest.mark.parametrize(
    "number",
    [
        pytest.param(112, id="force reruns a task that the restored manager has just started"),
        pytest.param(128, id="a leader halts in the step in which it is deposed"),
    ],
)
def test_a_rare_restore_raises_no_false_alarm(number):
    assert check_restore(number)
