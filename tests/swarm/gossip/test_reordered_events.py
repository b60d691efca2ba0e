"""In Engine 25.0.13 and from 29.0 on, a node's tables recover from events that arrive late."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from simswarm.swarm.gossip.networkdb import Change, Key, NetworkDB, NetworkEvent, TableEvent

NETWORK, TABLE = "front", "endpoints"
A = Key(NETWORK, TABLE, "a")


@dataclass
class Tables:
    """The entries that are in effect; every notification must fit the earlier ones."""

    values: dict[str, str] = field(default_factory=dict)

    def on_entry(self, change: Change, entry_key: Key, value: str) -> None:
        assert (entry_key.key in self.values) == (change is not Change.CREATE)
        if change is Change.DELETE:
            assert self.values.pop(entry_key.key) == value
        else:
            self.values[entry_key.key] = value

    def on_node(self, address: str, *, is_up: bool) -> None:
        """Ignore the members."""


class Silent(Tables):
    def on_entry(self, change: Change, entry_key: Key, value: str) -> None:
        """Ignore the entries."""


def create_pair(tables: Tables, *, is_fixed: bool = True) -> tuple[NetworkDB, NetworkDB]:
    """Return an owner of entries, and a peer on its network that reports to `tables`."""
    owner = NetworkDB("owner", "10.0.0.1", Silent(), tolerates_reordering=is_fixed)
    peer = NetworkDB("peer", "10.0.0.2", tables, tolerates_reordering=is_fixed)
    owner.on_member_up("peer", "10.0.0.2")
    peer.on_member_up("owner", "10.0.0.1")
    for db in (owner, peer):
        db.join_network(NETWORK)
        db.joined(NETWORK)
    peer.merge(owner.state(joins=False))
    return owner, peer


def perform(owner: NetworkDB, steps: list[str]) -> list[NetworkEvent | TableEvent]:
    """Let the owner write, delete and rejoin; return the events that it gossips."""
    events: list[NetworkEvent | TableEvent] = []
    for number, step in enumerate(steps):
        if step == "rejoin":
            owner.leave_network(NETWORK)
            events.append(NetworkEvent("owner", NETWORK, True, owner.network_clock.time))
            owner.join_network(NETWORK)
            events.append(NetworkEvent("owner", NETWORK, False, owner.network_clock.time))
            continue
        action, name = step.split()
        key = Key(NETWORK, TABLE, name)
        entry = owner.entries.get(key)
        if action == "write":
            change = Change.CREATE if entry is None else Change.UPDATE
            (owner.create if entry is None else owner.update)(key, f"version {number}")
        elif entry is not None and not entry.is_deleted:
            change = Change.DELETE
            owner.delete(key)
        else:
            continue
        entry = owner.entries[key]
        events.append(TableEvent(change, "owner", *key, entry.value, entry.time))
    return events


def synchronize(owner: NetworkDB, peer: NetworkDB) -> None:
    peer.merge(owner.state(joins=False))
    peer.on_bulk_sync(owner.bulk_sync("peer", [NETWORK]))


@given(
    st.lists(st.sampled_from(["write a", "write b", "delete a", "delete b", "rejoin"]), min_size=1),
    st.lists(st.integers(0, 30)),
)
@example(["rejoin", "write a"], [2, 0, 1])
def test_one_sync_repairs_any_loss_repetition_and_order_of_events(steps, arrivals):
    tables = Tables()
    owner, peer = create_pair(tables)
    events = perform(owner, steps)
    for index in arrivals:
        if index < len(events):
            peer.receive(events[index])
    synchronize(owner, peer)
    live = {key.key: entry.value for key, entry in owner.entries.items() if not entry.is_deleted}
    assert tables.values == live


@pytest.mark.parametrize("is_fixed", [False, True])
def test_a_late_leave_event_leaves_a_false_tombstone_only_without_the_fix(is_fixed):
    owner, peer = create_pair(Tables(), is_fixed=is_fixed)
    leave, join, create = perform(owner, ["rejoin", "write a"])
    for event in (create, leave, join):
        peer.receive(event)
    synchronize(owner, peer)
    assert peer.entries[A].is_deleted != is_fixed


@pytest.mark.parametrize("is_fixed", [False, True])
def test_a_creation_that_arrives_after_its_deletion_takes_effect_only_without_the_fix(is_fixed):
    tables = Tables()
    owner, peer = create_pair(tables, is_fixed=is_fixed)
    for event in reversed(perform(owner, ["write a", "delete a"])):
        peer.receive(event)
    assert ("a" in tables.values) != is_fixed


def test_a_node_that_leaves_gives_its_tombstones_a_fresh_time():
    owner, _ = create_pair(Tables())
    *_, newest = perform(owner, ["write a", "write b", "write b"])
    owner.leave_network(NETWORK)
    assert owner.entries[A].is_deleted
    assert owner.entries[A].time > newest.time
