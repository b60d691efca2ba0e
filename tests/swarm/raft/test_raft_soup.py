"""Raft is safe under any network and disk faults, and converges once they end."""

from __future__ import annotations

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.swarm.raft.soup import EVENTS, Soup, run_random_events

happenings = st.lists(
    st.tuples(st.sampled_from(sorted(EVENTS)), st.integers(0, 1 << 12)), max_size=250
)


@pytest.mark.slow
@settings(max_examples=300)
@given(size=st.integers(1, 5), check_quorum=st.booleans(), events=happenings)
def test_no_order_of_events_breaks_safety(size, check_quorum, events):
    soup = Soup(size, seed=1, check_quorum=check_quorum)
    for event, number in events:
        getattr(soup, event)(number)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(40))
def test_a_group_with_random_faults_is_safe_and_converges_afterwards(seed):
    soup = run_random_events(seed)
    soup.run_without_faults(rounds=120)
    soup.check_agreement()


def test_random_faults_cause_enough_elections_commits_and_crashes_to_be_meaningful():
    """The soup is not thin: leaders change, entries commit and conflict, members come back."""
    soups = [run_random_events(seed) for seed in range(20)]
    assert sum(len(soup.observer.leaders) for soup in soups) > 100
    assert sum(len(soup.observer.committed) for soup in soups) > 500
    assert sum(host.boots - 1 for soup in soups for host in soup.hosts) > 200
    replaced = [
        index
        for soup in soups
        for index in range(1, 200)
        if len([1 for term, at in soup.observer.entries if at == index]) > 1
    ]
    assert len(replaced) > 80


@pytest.mark.soak
@settings(max_examples=3000, phases=(Phase.generate,))
@given(seed=st.integers(0, 2**32))
def test_thousands_of_groups_with_random_faults_are_safe_and_converge(seed):
    soup = run_random_events(seed)
    soup.run_without_faults(rounds=250)
    soup.check_agreement()
