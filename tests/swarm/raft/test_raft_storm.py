"""Raft is safe under membership changes, compaction, leadership transfers and lost writes."""

from __future__ import annotations

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.swarm.raft.reconfiguring_soup import (
    RECONFIGURATION_EVENTS,
    ReconfiguringSoup,
    run_random_reconfigurations,
)

happenings = st.lists(
    st.tuples(st.sampled_from(sorted(RECONFIGURATION_EVENTS)), st.integers(0, 1 << 12)),
    max_size=200,
)


@settings(max_examples=150)
@given(size=st.integers(1, 4), pre_vote=st.booleans(), events=happenings)
def test_no_order_of_events_breaks_safety(size, pre_vote, events):
    soup = ReconfiguringSoup(size, seed=1, pre_vote=pre_vote)
    for event, number in events:
        getattr(soup, event)(number)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(40))
def test_a_group_in_a_storm_is_safe_and_agrees_once_left_alone(seed):
    soup = run_random_reconfigurations(seed)
    soup.run_without_faults(rounds=120)
    soup.check_agreement()


@pytest.mark.slow
def test_storms_change_members_compact_and_hand_over_enough_to_be_meaningful():
    soups = [run_random_reconfigurations(seed) for seed in range(30)]
    configs = [config for soup in soups for _, config in soup.observer.configs]
    assert len(configs) - len(soups) > 50
    assert sum(bool(config.outgoing) for config in configs) > 20
    assert sum(bool(config.learners) for config in configs) > 20
    assert sum(soup.compactions for soup in soups) > 300
    assert sum(soup.installed for soup in soups) > 30
    assert sum(soup.sent_timeout_now for soup in soups) > 60
    assert sum(soup.completed_reads for soup in soups) > 200
    assert sum(len(soup.hosts) - len(soup.members) for soup in soups) > 60


@pytest.mark.soak
@settings(max_examples=3000, phases=(Phase.generate,))
@given(seed=st.integers(0, 2**32))
def test_thousands_of_groups_in_storms_are_safe_and_agree(seed):
    soup = run_random_reconfigurations(seed)
    soup.run_without_faults(rounds=250)
    soup.check_agreement()
