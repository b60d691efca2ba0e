"""Each update draws the order of its slots, as Swarm does by iterating over a Go map."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

import simswarm
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.manager.orchestrator.updates import draw_slot_order


def build_slots(count):
    return [[SimpleNamespace(id=f"{number:02}")] for number in range(count)]


@pytest.mark.parametrize(
    ("count", "share"), [(1, 1), (2, 7 / 8), (5, 4 / 8), (8, 1 / 8), (10, 0.1)]
)
def test_the_lowest_id_comes_first_as_often_as_in_go(count, share):
    slots = build_slots(count)
    orders = [draw_slot_order(slots, slots, Entropy(seed)) for seed in range(2000)]
    assert all(sorted(order, key=lambda slot: slot[0].id) == slots for order in orders)
    assert sum(order[0] == slots[0] for order in orders) / 2000 == pytest.approx(share, abs=0.03)


@pytest.mark.parametrize("count", [5, 12])
def test_current_slots_do_not_change_the_order_of_the_outdated_ones(count):
    slots = build_slots(count)
    for seed in range(20):
        whole = draw_slot_order(slots, slots, Entropy(seed))
        part = draw_slot_order(slots[::2], slots, Entropy(seed))
        assert part == [slot for slot in whole if slot in slots[::2]]


INTERRUPTED = """\
simswarm: 1
begin: converged
cluster: {managers: 3, workers: 1}
stack:
  services:
    web:
      image: "web:1"
      healthcheck: {test: /bin/check, interval: 3s, start_period: 2m}
      deploy:
        replicas: 10
        placement: {constraints: [node.role == worker]}
        update_config: {order: start-first}
images: {"web:2": {listen: 80s}}
events:
  - {at: 0s, update: {service: web, image: "web:2"}}
  - {at: 5s, crash: leader}
expect: [{running: {service: web, at_least: 10}}]
until: 40s
"""


@pytest.mark.slow
def test_a_new_leader_seldom_begins_with_the_interrupted_slot_of_ten():
    """If it does, it stops the old task before the new one is healthy."""
    assert [simswarm.run(INTERRUPTED, seed).verdict for seed in (1, 2, 3)].count("pass") >= 2
