"""The first ticks after a join come when Docker's do."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.gossip.agent import StateExchange
from simswarm.swarm.gossip.networkdb import BulkSync
from tools.gossip_group import GossipGroup

JOIN = 7 * SECOND


class Listening(GossipGroup):
    """Keeps the seconds after `JOIN` at which n0 begins an exchange or a sync by itself."""

    def __init__(self, size, seed):
        self.exchanges, self.syncs, self.joins = [], [], []
        super().__init__(size, seed)

    def send(self, source, target, message, is_stream):
        since = (self.now - JOIN) / SECOND
        if source == "n0" and since > 0:
            if isinstance(message, StateExchange) and not message.is_reply:
                (self.joins if message.joins else self.exchanges).append(since)
            elif isinstance(message, BulkSync) and not message.is_reply:
                self.syncs.append(since)
        if target in self.nodes:
            super().send(source, target, message, is_stream)


def joined(seed, size=3):
    group = Listening(size, seed)
    group.run(JOIN)
    group.nodes["n0"].join(["gone"], JOIN)
    group.schedule("n0")
    group.run(95 * SECOND)
    return group


@pytest.mark.parametrize("seed", range(5))
def test_syncs_and_rejoins_come_full_intervals_after_the_join(seed):
    group = joined(seed)
    assert (group.syncs, group.joins) == ([30, 60, 90], [60])


def test_the_first_exchange_comes_after_a_random_sleep_and_a_full_interval():
    exchanges = [joined(seed).exchanges for seed in range(12)]
    firsts = sorted(times[0] for times in exchanges)
    assert 30 < firsts[0] < 40 < 50 < firsts[-1] <= 60
    assert [times[1] - times[0] for times in exchanges] == pytest.approx([30] * 12)
