"""A snapshot arrives intact or not at all, even if chunks are lost, duplicated or reordered."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import InstallSnapshot, Membership, Snapshot
from simswarm.swarm.raftmember.snapshots import SnapshotReceiver, split_snapshot
from simswarm.swarm.wire import codec


def message(data: bytes, *, index: int = 9, term: int = 3, source: int = 1) -> InstallSnapshot:
    return InstallSnapshot(term, source, 2, Snapshot(index, 2, Membership((1, 2, 3)), data))


def arrived(receiver: SnapshotReceiver, chunks) -> list[InstallSnapshot | None]:
    whole = [receiver.add_chunk(chunk) for chunk in chunks]
    return [one.message() for one in whole if one is not None]


@given(st.binary(max_size=60), st.integers(1, 20), st.randoms())
def test_mgr14_duplicated_and_reordered_chunks_give_the_snapshot(data, size, random):
    sent = message(data)
    chunks = split_snapshot(sent, size)
    assert all(codec.decode(codec.encode(chunk)) == chunk for chunk in chunks)
    under_way = [*chunks, *random.choices(chunks, k=3)]
    random.shuffle(under_way)
    first = arrived(SnapshotReceiver(), under_way)
    assert first
    assert first[0] == sent


@given(st.binary(min_size=1, max_size=60), st.integers(1, 20), st.data())
def test_mgr14_a_lost_chunk_leaves_the_snapshot_incomplete(data, size, draw):
    chunks = split_snapshot(message(data), size)
    del chunks[draw.draw(st.integers(0, len(chunks) - 1))]
    assert arrived(SnapshotReceiver(), chunks) == []


def test_a_newer_snapshot_takes_the_place_of_one_that_is_incomplete():
    old, new = (
        split_snapshot(message(b"old state"), 4),
        split_snapshot(message(b"new state", index=12), 4),
    )
    receiver = SnapshotReceiver()
    assert arrived(receiver, [old[0], new[0], old[1], new[1], old[2], new[2]]) == [
        message(b"new state", index=12)
    ]


def test_snapshots_of_two_senders_dont_mix():
    mine, theirs = (
        split_snapshot(message(b"abcdef"), 2),
        split_snapshot(message(b"ghijkl", source=3), 2),
    )
    found = arrived(
        SnapshotReceiver(), [mine[0], theirs[1], mine[1], theirs[0], theirs[2], mine[2]]
    )
    assert [one.snapshot.data for one in found if one] == [b"ghijkl", b"abcdef"]


def test_mgr14_a_changed_chunk_is_detected():
    chunks = split_snapshot(message(b"abcdef"), 2)
    chunks[1] = replace(chunks[1], data=b"xx")
    assert arrived(SnapshotReceiver(), chunks) == [None]
