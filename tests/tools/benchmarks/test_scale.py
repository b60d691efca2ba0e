"""The benchmark of a large swarm's phases, run on a small swarm."""

from __future__ import annotations

import pytest

from simswarm.swarm.model.objects import Node, NodeState
from tools.benchmarks import swarms
from tools.benchmarks.gossip_cost import measure_gossip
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
    text = page([small, large], [])
    assert f"| 10 | 40 | create | {large.phases[0].simulated:,.1f} |" in text


@pytest.mark.slow
def test_the_page_has_a_row_without_gossip_and_a_more_expensive_one_with_it():
    without, with_gossip = measure_gossip([4])
    assert with_gossip.steps > 2 * without.steps
    text = page([], [without, with_gossip])
    assert f"| off | 4 | {without.cpu:.1f} | {without.steps:,} |" in text
    assert f"| on | 4 | {with_gossip.cpu:.1f} | {with_gossip.steps:,} |" in text


def test_many_workers_join_in_waves(monkeypatch):
    monkeypatch.setattr(swarms, "WAVE", 2)
    swarm = swarms.Swarm(1, 4)
    assert swarm.world.now == 2 * swarms.FORMING
    manager = swarm.manager("m1")
    assert manager is not None
    assert [node.status.state for node in manager.store.find(Node)] == [NodeState.READY] * 5
