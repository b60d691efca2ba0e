"""Raft is safe under membership changes, compaction, leadership transfers and lost writes."""

from __future__ import annotations

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.swarm.raft.reconfiguring_soup import STORM, Storm, rage

happenings = st.lists(
    st.tuples(st.sampled_from(sorted(STORM)), st.integers(0, 1 << 12)), max_size=200
)


@settings(max_examples=150)
@given(size=st.integers(1, 4), pre_vote=st.booleans(), events=happenings)
def test_no_order_of_events_breaks_safety(size, pre_vote, events):
    storm = Storm(size, seed=1, pre_vote=pre_vote)
    for event, number in events:
        getattr(storm, event)(number)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(40))
def test_a_group_in_a_storm_is_safe_and_agrees_once_left_alone(seed):
    storm = rage(seed)
    storm.calm(rounds=120)
    storm.check_agreement()


def test_storms_change_members_compact_and_hand_over_enough_to_be_meaningful():
    storms = [rage(seed) for seed in range(30)]
    configs = [config for storm in storms for _, config in storm.observer.configs]
    assert len(configs) - len(storms) > 50
    assert sum(bool(config.outgoing) for config in configs) > 20
    assert sum(bool(config.learners) for config in configs) > 20
    assert sum(storm.compactions for storm in storms) > 300
    assert sum(storm.installed for storm in storms) > 30
    assert sum(storm.sent_timeout_now for storm in storms) > 60
    assert sum(storm.answers for storm in storms) > 200
    assert sum(len(storm.hosts) - len(storm.members) for storm in storms) > 60


@pytest.mark.soak
@settings(max_examples=3000, phases=(Phase.generate,))
@given(seed=st.integers(0, 2**32))
def test_thousands_of_groups_in_storms_are_safe_and_agree(seed):
    storm = rage(seed)
    storm.calm(rounds=250)
    storm.check_agreement()
