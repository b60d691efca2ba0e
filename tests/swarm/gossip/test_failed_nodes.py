"""From Engine 29.8 on, NetworkDB hides the entries of a failed node until it returns."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.gossip.networkdb import (
    NODE_LIFE,
    NODE_SWEEP_PERIOD,
    SWEEP_PERIOD,
    TOMBSTONE_LIFE,
    BulkSync,
    Change,
    Key,
    NetworkDB,
    NetworkEvent,
    NodeEvent,
    TableEvent,
)

NETWORK, TABLE = "front", "endpoints"
PEER = ("peer", "10.0.0.2")
"""The name and the address of the node that fails."""


@dataclass
class Tables:
    """The entries that are in effect, according to the notifications of a NetworkDB."""

    values: dict[str, str] = field(default_factory=dict)

    def on_entry(self, change: Change, entry_key: Key, value: str) -> None:
        if change is Change.DELETE:
            del self.values[entry_key.key]  # Nothing may be withdrawn twice.
        else:
            self.values[entry_key.key] = value

    def on_node(self, address: str, *, is_up: bool) -> None:
        """Ignore the members."""


def create_database(*, remembers: bool = True) -> tuple[NetworkDB, Tables]:
    """Return a node that shares a network with the peer, and knows the peer's entry `a`."""
    tables = Tables()
    db = NetworkDB("me", "10.0.0.1", tables, remembers_failed_nodes=remembers)
    db.join_network(NETWORK)
    db.joined(NETWORK)
    db.on_member_up(*PEER)
    db.receive(NetworkEvent("peer", NETWORK, False, 1))
    db.receive(build_event(Change.CREATE, "a", 1))
    return db, tables


def build_event(change: Change, key: str, time: int) -> TableEvent:
    return TableEvent(change, "peer", NETWORK, TABLE, key, f"version {time}", time)


@given(st.lists(st.sampled_from(["fail", "return", "a", "b", "delete a", "delete b", "sweep"])))
def test_the_newest_entries_are_in_effect_exactly_while_their_owner_is_active(steps):
    db, tables = create_database()
    newest, is_active = {"a": "version 1"}, True
    for time, step in enumerate(steps, start=2):
        match step.split():
            case ["fail"]:
                db.on_member_down(*PEER)
                is_active = False
            case ["return"] if not is_active:
                db.on_member_up(*PEER)
                is_active = True
            case ["a" | "b" as key]:
                db.receive(
                    build_event(Change.UPDATE if key in newest else Change.CREATE, key, time)
                )
                newest[key] = f"version {time}"
            case ["delete", key] if key in newest:
                db.receive(build_event(Change.DELETE, key, time))
                del newest[key]
            case ["sweep"]:
                db.sweep()
        assert tables.values == (newest if is_active else {})
        assert ("peer" in db.peers[NETWORK]) == is_active


@given(
    st.lists(
        st.sampled_from(["fail", "return", "leave", "detach", "attach", "restart", "write"]),
        max_size=12,
    )
)
def test_no_order_of_events_leaves_an_entry_in_effect_after_its_owner_has_gone(steps):
    db, tables = create_database()
    for time, step in enumerate([*steps, "fail"], start=2):
        match step:
            case "fail":
                db.on_member_down(*PEER)
            case "return":
                db.on_member_up(*PEER)
            case "leave":
                db.receive(NodeEvent("peer", True, time))
            case "detach" | "attach":
                db.receive(NetworkEvent("peer", NETWORK, step == "detach", time))
            case "restart":
                db.on_member_up(f"successor {time}", PEER[1])
            case "write":
                db.receive(build_event(Change.CREATE, f"key {time}", time))
    assert tables.values == {}
    assert db.peers[NETWORK] == ["me"]
    db.leave_network(NETWORK)
    assert db.entries == {}


@pytest.mark.parametrize("remembers", [False, True])
def test_only_a_node_that_remembers_passes_on_and_answers_for_a_failed_peer(remembers):
    db, tables = create_database(remembers=remembers)
    db.on_member_down(*PEER)
    queued = len(db.table_queues[NETWORK])
    db.receive(build_event(Change.CREATE, "b", 2))
    assert len(db.table_queues[NETWORK]) == queued + remembers
    assert (db.on_bulk_sync(BulkSync("peer", 2, (NETWORK,), ())) is not None) == remembers
    db.on_member_up(*PEER)
    assert sorted(tables.values) == (["a", "b"] if remembers else [])


@pytest.mark.parametrize(("sweeps_left", "restored"), [(1, ["a"]), (0, [])])
def test_a_hidden_entry_expires_like_a_tombstone(sweeps_left, restored):
    db, tables = create_database()
    db.on_member_down(*PEER)
    for _ in range(TOMBSTONE_LIFE // SWEEP_PERIOD - sweeps_left):
        assert db.needs_sweep
        db.sweep()
    db.on_member_up(*PEER)
    db.sweep()
    assert list(tables.values) == restored
    assert [entry_key.key for entry_key in db.entries] == restored
    assert not db.needs_sweep


@pytest.mark.parametrize("end", ["leaves", "restarts", "never returns"])
def test_a_node_that_will_not_return_is_forgotten(end):
    db, tables = create_database()
    if end == "leaves":
        db.receive(NodeEvent("peer", True, 2))
    db.on_member_down(*PEER)
    if end == "restarts":
        db.on_member_up("successor", PEER[1])
    elif end == "never returns":
        for _ in range(NODE_LIFE // NODE_SWEEP_PERIOD):
            db.sweep_nodes()
    assert (db.entries, tables.values, list(db.attachments)) == ({}, {}, ["me"])
