"""A replica upholds Raft's guarantees toward its disk, its peers and its store."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Channel, Outbox
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec, NotLeader, ProposalTooLarge, StorageCorrupt
from simswarm.swarm.base.records import frame, frame_file
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.manager.replica import LOST_LEADERSHIP, TOO_LARGE
from simswarm.swarm.model.defaults import MAX_PROPOSAL_BYTES
from simswarm.swarm.model.objects import Service
from simswarm.swarm.pki.datakeys import decode_keys
from simswarm.swarm.pki.encryption import KeyEncrypter
from simswarm.swarm.raft import AppendEntries, Entry, HardState
from simswarm.swarm.raftmember.keys import KEYS_FILE
from simswarm.swarm.raftmember.wal import WriteAheadLog, segment_file_name
from simswarm.swarm.store import by_name
from simswarm.swarm.store.tables import KINDS
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed, ServiceResult
from tests.swarm.manager.manager_group import ManagerGroup, build_service_spec, create

LOG = segment_file_name(1)


class Put:
    """A write of a service, and its owner."""

    name = "test.put"

    def __init__(self, service: str, image: str = "nginx") -> None:
        self.spec = build_service_spec(service, image=image)
        self.outcomes: list = []

    def __call__(self, tx) -> None:
        tx.create(Service(f"id-{self.spec.name}", self.spec))

    def on_outcome(self, write, outcome) -> None:
        self.outcomes.append(outcome)


def tables(managers: ManagerGroup, name: str):
    return [managers.manager(name).store.find(kind) for kind in KINDS.values()]


def put(managers: ManagerGroup, name: str, write: Put) -> None:
    managers.step(
        name, lambda m: (m.store.update(write, write), m.replica.consensus.process_ready())
    )


def test_mgr04_a_write_commits_on_every_manager_at_the_same_index():
    managers = ManagerGroup()
    for number in range(20):
        write = Put(f"s{number}")
        put(managers, "m1", write)
        managers.settle()
        assert [outcome.error for outcome in write.outcomes] == [None]
    managers.advance(2 * SECOND)
    indexes = {name: managers.manager(name).store.index for name in managers.hosts}
    assert len(set(indexes.values())) == 1, indexes
    assert tables(managers, "m1") == tables(managers, "m2") == tables(managers, "m3")
    assert len(managers.manager("m2").store.find(Service)) == 20


def test_writes_queued_together_commit_one_entry_each_in_order():
    managers = ManagerGroup()
    before = managers.manager("m1").replica.commit_index()
    writes = [Put("a"), Put("a"), Put("b")]
    for write in writes:
        put(managers, "m1", write)
    managers.settle()
    assert [bool(write.outcomes[0].error) for write in writes] == [False, True, False]
    versions = [service.meta.version for service in managers.manager("m1").store.find(Service)]
    assert versions == [before, before + 1]
    assert managers.manager("m1").replica.commit_index() == before + 2


def test_nothing_that_depends_on_a_write_is_sent_before_it_is_durable():
    managers = ManagerGroup()
    managers["m2"].held = True
    put(managers, "m1", Put("a"))
    while managers.wire:
        managers._deliver(*managers.wire.popleft())
    assert [type(codec.decode(s.frame)).__name__ for s in managers["m2"].waiting] == [
        "AppendEntriesReply"
    ]
    managers["m2"].held = False
    managers.settle()
    assert not managers["m2"].waiting


def test_a_repeated_append_is_not_acknowledged_before_the_first_ones_write():
    """The answer to an append that brings nothing new rests on a write that is still under way."""
    managers = ManagerGroup()
    managers["m2"].held = True
    put(managers, "m1", Put("a"))
    managers.settle()
    append = [
        send
        for source, send in managers.sent
        if send.target == "m2"
        and isinstance(message := codec.decode(send.frame), AppendEntries)
        and message.entries
    ][-1]
    waiting = len(managers["m2"].waiting)
    managers._deliver("m1", append)
    assert len(managers["m2"].waiting) == waiting + 1
    assert {send.after for send in managers["m2"].waiting} == {managers["m2"].unsynced[-1].token}


def test_the_leader_counts_itself_only_when_its_own_write_is_durable():
    managers = ManagerGroup()
    managers["m1"].held = managers["m3"].held = True
    write = Put("a")
    put(managers, "m1", write)
    managers.settle()
    assert write.outcomes == [], "one durable copy of three is no majority"
    managers["m1"].held = False
    managers.settle()
    assert len(write.outcomes) == 1


def test_a_failed_write_halts_the_node():
    managers = ManagerGroup()
    managers["m1"].failing = "EIO"
    put(managers, "m1", Put("a"))
    managers.settle()
    assert managers["m1"].halted == "raft log: write or fsync failed: EIO"
    assert managers["m1"].manager is None


def test_a_lone_manager_leads_and_commits_by_itself():
    managers = ManagerGroup(1)
    assert isinstance(managers.request("m1", create()), ServiceResult)
    managers.crash("m1")
    managers.boot("m1")
    managers.advance(25 * SECOND)
    assert [service.spec.name for service in managers.manager("m1").store.find(Service)] == ["web"]


def test_mgr08_a_restarted_manager_has_its_log_again_and_catches_up():
    managers = ManagerGroup()
    for number in range(5):
        put(managers, "m1", Put(f"before{number}"))
    managers.settle()
    managers.crash("m3")
    put(managers, "m1", Put("meanwhile"))
    managers.advance(3 * SECOND)
    managers.boot("m3")
    assert managers.manager("m3").replica.consensus.raw.raft.last_index > 5
    managers.advance(3 * SECOND)
    assert tables(managers, "m3") == tables(managers, "m1")


def test_mgr10_all_managers_restarted_have_everything_that_was_committed():
    managers = ManagerGroup()
    put(managers, "m1", Put("a"))
    managers.advance(2 * SECOND)
    for name in managers.hosts:
        managers.crash(name)
    for name in managers.hosts:
        managers.boot(name)
    managers.advance(60 * SECOND)
    assert len(managers.manager(managers.leader).store.find(Service)) == 1
    assert tables(managers, "m1") == tables(managers, "m2") == tables(managers, "m3")


def test_m1_campaigns_at_once_only_in_a_new_swarm():
    managers = ManagerGroup()
    assert managers.leader == "m1"
    assert managers.now == 0
    for name in managers.hosts:
        managers.crash(name)
    for name in managers.hosts:
        managers.boot(name)
    managers.settle()
    assert not any(host.manager and host.manager.is_leader for host in managers.hosts.values())


def test_a_vote_survives_a_crash():
    managers = ManagerGroup()
    managers.crash("m2")
    managers.boot("m2")
    raft = managers.manager("m2").replica.consensus.raw.raft
    assert (raft.term, raft.vote) == (1, 1)


def test_a_torn_tail_is_cut_off_on_disk_before_anything_is_appended():
    managers = ManagerGroup()
    for number in range(3):
        put(managers, "m1", Put(f"s{number}"))
    managers.advance(2 * SECOND)
    managers.crash("m3")
    whole = managers["m3"].read_disk()
    managers["m3"].image = {**whole, LOG: whole[LOG] + frame(b"nobody was told of it")[:-1]}
    managers.boot("m3")
    managers.advance(3 * SECOND)
    assert tables(managers, "m3") == tables(managers, "m1")
    put(managers, "m1", Put("after"))
    managers.advance(2 * SECOND)
    managers.crash("m3")
    managers.boot("m3")
    managers.advance(3 * SECOND)
    assert tables(managers, "m3") == tables(managers, "m1")


def test_a_damaged_log_refuses_to_boot():
    managers = ManagerGroup()
    for number in range(3):
        put(managers, "m1", Put(f"s{number}"))
    managers.advance(2 * SECOND)
    managers.crash("m3")
    image = bytearray(managers["m3"].read_disk()[LOG])
    image[20] ^= 0xFF
    managers["m3"].image = {**managers["m3"].read_disk(), LOG: bytes(image)}
    with pytest.raises(StorageCorrupt):
        managers.boot("m3")


def test_an_entry_of_an_unknown_kind_halts_the_node():
    managers = ManagerGroup()
    managers.crash("m3")
    keys = decode_keys(managers["m3"].disk[KEYS_FILE][0], b"")
    out = Outbox(codec.encode, Now(0, 0))
    entries = Entry(1, 1, b""), Entry(1, 2, b"\x93\x01\xa1x\x91\x92\x63\xc0")
    WriteAheadLog(out, KeyEncrypter(keys.readable, Entropy(7))).append(entries, HardState(1, 0, 2))
    (write,) = out.drain()
    managers["m3"].image = {**managers["m3"].read_disk(), LOG: frame_file(write.records)}
    managers.boot("m3")
    assert managers["m3"].halted is not None
    assert "raft entry 2: log entry of an unknown kind" in managers["m3"].halted


def test_losing_leadership_refuses_the_queue_and_the_entry_may_still_commit():
    managers = ManagerGroup()
    others = [("m1", "m2"), ("m1", "m3"), ("m2", "m1"), ("m3", "m1")]
    appends_only = others[:2]
    # The append reaches m2 and m3, their answers don't reach m1.
    managers.cut.update(others[2:])
    writes = [Put("a"), Put("b")]
    for write in writes:
        put(managers, "m1", write)
    managers.settle()
    managers.cut.update(appends_only)
    managers.advance(45 * SECOND)
    assert [type(write.outcomes[0].error) for write in writes] == [NotLeader, NotLeader]
    assert writes[0].outcomes[0].error.message == LOST_LEADERSHIP
    assert managers.leader in ("m2", "m3")
    managers.cut.clear()
    managers.advance(60 * SECOND)
    names = [service.spec.name for service in managers.manager("m1").store.find(Service)]
    assert names == ["a"], "the one under way committed later, the queued one never existed"
    assert len(writes[0].outcomes) == 1
    assert tables(managers, "m1") == tables(managers, "m2") == tables(managers, "m3")


def test_a_write_too_large_for_the_log_is_refused_and_the_next_one_runs():
    managers = ManagerGroup()
    large, small = Put("large", "x" * MAX_PROPOSAL_BYTES), Put("small")
    put(managers, "m1", large)
    put(managers, "m1", small)
    managers.settle()
    assert isinstance(large.outcomes[0].error, ProposalTooLarge)
    assert large.outcomes[0].error.message == TOO_LARGE
    assert small.outcomes[0].error is None


def test_leadership_is_announced_only_when_earlier_entries_are_applied():
    managers = ManagerGroup()
    put(managers, "m1", Put("a"))
    managers.settle()
    managers.crash("m1")
    managers["m3"].held = True
    managers.advance(60 * SECOND)
    elected = [
        host
        for host in managers.hosts.values()
        if host.manager and host.manager.replica.consensus.raw.raft.role.name == "LEADER"
    ]
    assert all(not host.manager.is_leader for host in elected), "its no-op is not committed yet"
    managers["m3"].held = False
    managers.advance(60 * SECOND)
    leader = managers.manager(managers.leader)
    assert leader.store.find(Service, by_name("a"))


def test_followers_decode_their_own_objects_from_an_entry():
    managers = ManagerGroup()
    put(managers, "m1", Put("a"))
    managers.advance(2 * SECOND)
    first, *others = (managers.manager(name).store.find(Service)[0] for name in ("m1", "m2", "m3"))
    assert all(other == first and other is not first for other in others)


def test_requests_are_cluster_unique():
    managers = ManagerGroup()
    put(managers, "m1", Put("a"))
    put(managers, "m1", Put("b"))
    managers.settle()
    managers.crash("m1")
    managers.advance(30 * SECOND)
    put(managers, managers.leader, Put("c"))
    managers.settle()
    log = managers.manager(managers.leader).replica.consensus.raw.raft.log.entries()
    requests = [codec.decode_proposal(entry.data).request for entry in log if entry.data]
    assert len(set(requests)) == len(requests) == 6, (
        "the first networks, two new leaders', and three"
    )


def test_heartbeats_share_the_stream_of_appends_and_votes():
    managers = ManagerGroup()
    managers.sent.clear()
    managers.advance(3 * SECOND)
    kinds = {(type(codec.decode(send.frame)).__name__, send.channel) for _, send in managers.sent}
    assert kinds == {
        ("LeaderHeartbeat", Channel.CONSENSUS),
        ("LeaderHeartbeatReply", Channel.CONSENSUS),
    }


def test_a_message_with_a_forged_sender_is_dropped():
    managers = ManagerGroup()
    term = managers.manager("m2").replica.consensus.raw.raft.term
    stranger = AppendEntries(term + 5, 1, 2, 0, 0, 0)
    managers.send_message("w1", "m2", stranger)
    managers.send_message("m3", "m2", stranger)
    assert managers.manager("m2").replica.consensus.raw.raft.term == term
    managers.send_message("m1", "m2", stranger)
    assert managers.manager("m2").replica.consensus.raw.raft.term == term + 5


def test_managers_booted_together_do_not_tick_together():
    managers = ManagerGroup()
    phases = {
        host.timers[key]
        for host in managers.hosts.values()
        for key in host.timers
        if key.owner == "raft"
    }
    assert len(phases) == 3


def test_ticks_keep_their_rhythm_over_a_pause():
    managers = ManagerGroup(1)
    key = next(key for key in managers["m1"].timers if key.owner == "raft")
    first = managers["m1"].timers[key]
    managers.advance(first)
    managers.now = first + 5 * SECOND + 300_000_000
    del managers["m1"].timers[key]
    managers.step("m1", lambda m: m.on_timer(key))
    assert managers["m1"].timers[key] == first + 6 * SECOND


def test_a_manager_that_is_not_among_the_members_does_not_boot():
    managers = ManagerGroup(1)
    config = replace(managers["m1"].config, name="m9")
    out = Outbox(codec.encode, Now(0, 0))
    with pytest.raises(InvalidSpec, match="m9 is not in its own member list"):
        Manager(config, {}, out, Entropy(1), node_id="id-m9")


def test_a_role_is_recorded_when_it_changes_and_every_win_once():
    managers = ManagerGroup()
    managers.advance(60 * SECOND)
    roles = [(record["role"], record["leader"]) for record in managers["m1"].records("raft.role")]
    assert roles == [("follower", None), ("candidate", None), ("leader", "m1")]
    managers.crash("m1")
    managers.advance(60 * SECOND)
    wins = [
        (record["term"], record["leader"])
        for host in managers.hosts.values()
        for record in host.records("raft.role")
        if record["role"] == "leader"
    ]
    assert len(wins) == len({term for term, _ in wins}) == 2


def test_the_leader_records_commits_and_every_manager_its_applied_entries():
    managers = ManagerGroup()
    put(managers, "m1", Put("a"))
    managers.advance(2 * SECOND)
    assert managers["m1"].records("raft.commit") == managers["m1"].records("raft.apply")
    for host in managers.hosts.values():
        assert bool(host.records("raft.commit")) == (host.name == "m1")
        indexes = [record["index"] for record in host.records("raft.apply")]
        assert indexes == sorted(set(indexes))
        assert indexes[-1] == managers.manager("m1").replica.commit_index()


def test_a_silent_member_is_unreachable_until_its_next_message():
    managers = ManagerGroup()
    status = {s.name: s for s in managers.manager("m1").manager_statuses()}
    assert [status[name].reachable for name in ("m1", "m2", "m3")] == [True, True, True]
    assert [status[name].leader for name in ("m1", "m2", "m3")] == [True, False, False]
    managers.cut.update({("m3", "m1"), ("m1", "m3")})
    managers.advance(5 * SECOND)
    assert [s.reachable for s in managers.manager("m1").manager_statuses()] == [True, True, False]
    managers.cut.clear()
    managers.advance(2 * SECOND)
    assert [s.reachable for s in managers.manager("m1").manager_statuses()] == [True, True, True]
    managers.crash("m2")
    assert [s.reachable for s in managers.manager("m1").manager_statuses()] == [True, False, True]


def test_a_call_to_a_leader_that_steps_down_fails_with_its_error():
    managers = ManagerGroup()
    managers.advance(9 * SECOND)
    managers.cut.update({("m2", "m1"), ("m3", "m1")})
    number = managers.call("m1", create())
    managers.advance(19 * SECOND)
    assert not managers.manager("m1").is_leader
    assert managers["m1"].replies[number] == CallFailed("unknown", LOST_LEADERSHIP)
