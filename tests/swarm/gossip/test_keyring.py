"""Nodes can communicate as long as they are at most one key rotation apart."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.gossip.keyring import NO_KEY, KeyRing
from simswarm.swarm.gossip.memberlist import MemberState
from tools.gossip_group import GossipGroup


def ring_after(*rotations: int) -> KeyRing:
    """Return a ring that was told the keys after each of these numbers of rotations."""
    ring = KeyRing()
    for count in rotations:
        ring.follow([count + 3, count + 1, count + 2])
    return ring


def test_the_primary_key_must_be_installed_and_cannot_be_removed():
    ring = KeyRing()
    for key in (7, 8, 8):
        ring.add(key)
    ring.set_primary(9)
    ring.remove(7)
    assert (ring.primary, ring.installed) == (7, [7, 8])
    ring.set_primary(8)
    ring.remove(7)
    assert (ring.primary, ring.installed) == (8, [8])


def test_only_a_node_without_keys_reads_plaintext_messages():
    assert [KeyRing().can_read(key) for key in (NO_KEY, 2)] == [True, False]
    assert [ring_after(0).can_read(key) for key in (NO_KEY, 2)] == [False, True]


def test_a_rotation_replaces_the_oldest_key_and_the_middle_one_is_primary():
    ring = ring_after(0, 1)
    assert (ring.primary, ring.installed) == (3, [2, 3, 4])
    assert not ring.follow([2, 3, 4])
    assert not ring.follow([])


@pytest.mark.parametrize("missed", [2, 3, 10])
def test_a_node_that_missed_rotations_needs_one_more_to_get_the_primary_key(missed):
    assert ring_after(0, missed).primary == 2
    assert ring_after(0, missed, missed + 1).primary == ring_after(missed + 1).primary


@pytest.mark.parametrize(("behind", "informed", "dead"), [(1, 3, 0), (2, 2, 6)])
def test_a_node_is_cut_off_if_it_is_two_rotations_behind(behind, informed, dead):
    group = GossipGroup(4, 1)
    for name, node in group.nodes.items():
        node.keys = ring_after(0) if name == "n3" else ring_after(*range(behind + 1))
    group.create("n0", "key")
    group.run(70 * SECOND)
    assert len(group.entry_changes) == informed
    deaths = [news for news in group.member_changes if news.state is MemberState.DEAD]
    assert len(deaths) == dead
    assert all("n3" in (news.node, news.member) for news in deaths)


def test_a_refused_join_is_repeated_within_a_second():
    group = GossipGroup(2, 1)
    first, second = group.nodes.values()
    first.keys = ring_after(0)
    group.run(12 * SECOND)
    assert first.db.active_nodes == 1
    second.keys = ring_after(0)
    group.run(2 * SECOND)
    assert first.db.active_nodes == second.db.active_nodes == 2
