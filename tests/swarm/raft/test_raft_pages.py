"""Committed entries are returned in batches that respect the size limit."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.raft import Entry, LeaderHeartbeat, Log
from tests.swarm.raft.harness import Group, member, settle


def log_with(sizes: list[int], committed: int) -> Log:
    entries = tuple(Entry(1, index, b"x" * size) for index, size in enumerate(sizes, 1))
    return Log(entries, committed)


@given(st.lists(st.integers(0, 9), max_size=12), st.integers(1, 20), st.data())
def test_batches_fit_the_limit_and_cover_all_committed_entries(sizes, limit, data):
    committed = data.draw(st.integers(0, len(sizes)))
    log = log_with(sizes, committed)
    handed: list[Entry] = []
    while portion := log.take_committed(limit):
        assert len(portion) == 1 or sum(len(entry.data) for entry in portion) <= limit
        following = len(handed) + len(portion)
        if following < committed:
            more = sum(len(entry.data) for entry in portion) + sizes[following]
            assert more > limit, "no smaller than need be"
        handed += portion
        assert log.applied == len(handed)
    assert handed == list(log.entries(1, committed))


def test_without_a_limit_all_comes_at_once():
    log = log_with([5, 5, 5, 5], 3)
    assert [entry.index for entry in log.take_committed()] == [1, 2, 3]
    assert log.take_committed() == ()


def test_an_owner_that_takes_all_batches_gets_everything_in_order():
    node = member(terms=(1, 1, 1, 1), max_apply_bytes=6)
    node.step(LeaderHeartbeat(1, 2, 1, 4))
    batches = [[e.index for e in batch.committed] for batch in settle(node) if batch.committed]
    assert batches == [[1, 2], [3, 4]]


def test_followers_learn_of_a_commit_that_is_returned_in_batches():
    group = Group.of(3, max_apply_bytes=4)
    group.elect(1)
    for text in (b"one", b"two", b"three"):
        group[1].propose(text)
    group.deliver_all()
    for id in group.nodes:
        assert [entry.data for entry in group.applied[id]] == [b"", b"one", b"two", b"three"]
