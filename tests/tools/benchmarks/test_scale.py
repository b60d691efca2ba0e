"""The benchmark of a large swarm's phases, run on a small swarm."""

from __future__ import annotations

import pytest

from simswarm.swarm.model.objects import Node, NodeState
from tools.benchmarks import swarms
from tools.benchmarks.scale import TINY, growth, measure, page


@pytest.mark.slow
def test_all_phases_are_measured_and_their_growth_reported():
    small, large = (measure(*size) for size in TINY)
    names = [phase.name for phase in small.phases]
    assert names == ["create", "update", "outage", "recovery", "quiet"]
    assert all(phase.steps > 0 for phase in small.phases)
    rows = growth(small, large)
    assert [name for name, *_ in rows] == names
    for (_, steps, _, allowed), phase, more in zip(rows, small.phases, large.phases, strict=True):
        assert steps == more.steps / phase.steps
        assert 2 < allowed < 3  # twice as many, and a little
    text = page([small, large])
    assert f"| 10 | 40 | create | {large.phases[0].simulated:,.1f} |" in text


def test_many_workers_join_in_waves(monkeypatch):
    monkeypatch.setattr(swarms, "WAVE", 2)
    swarm = swarms.Swarm(1, 4)
    assert swarm.world.now == 2 * swarms.FORMING
    manager = swarm.manager("m1")
    assert manager is not None
    assert [node.status.state for node in manager.store.find(Node)] == [NodeState.READY] * 5
