"""Further rules of Raft, tested with members that break them one by one."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from simswarm.check.raft.durability import DurableBeforeAcknowledged
from simswarm.check.raft.rules import RaftRules, quorums_overlap
from simswarm.check.raft.safety import RaftSafety, decode_record_headers
from simswarm.swarm.base.effects import Channel, Send, Write, WriteMode, Written
from simswarm.swarm.raft.messages import (
    AppendEntriesReply,
    Entry,
    HardState,
    Membership,
    RequestVote,
    RequestVoteReply,
    Snapshot,
)
from simswarm.swarm.raft.ready import Role
from simswarm.swarm.wire import codec

THREE = Membership((1, 2, 3))


def clock() -> int:
    return 7


def request(checker, manager: str, write: Write) -> None:
    checker.on_write_requested(manager, write, decode_record_headers(write.records))


class Bench:
    """Three managers with adjustable logs and states."""

    def __init__(self) -> None:
        self.safety = RaftSafety(clock)
        self.durability = DurableBeforeAcknowledged(clock)
        self.rules = RaftRules(self.safety, self.durability)
        self.members = {}
        self.tokens = 0
        for number in (1, 2, 3):
            self.boot(number)

    def boot(self, number: int, records: tuple[bytes, ...] = (), kept: int = 0) -> None:
        name = f"m{number}"
        self.safety.on_boot(name, records)
        self.durability.on_boot(name, records)
        log = SimpleNamespace(committed=0, applied=0, last_index=0, term_at=lambda index: 1)
        raft = SimpleNamespace(
            id=number,
            role=Role.FOLLOWER,
            term=1,
            commit=0,
            applied=0,
            log=log,
            membership=THREE,
            snapshot=None,
            progress={},
            config=SimpleNamespace(max_inflight=4),
        )
        self.members[name] = self.rules.on_boot(name, raft, kept)

    def raft(self, name: str):
        return self.members[name].raft

    def writes(self, name: str, *indexes: int, durable: bool = True, term: int = 1) -> int:
        self.tokens += 1
        records = tuple(codec.encode_record(Entry(term, index, b"x")) for index in indexes)
        write = Write("wal", WriteMode.APPEND, records, self.tokens)
        request(self.safety, name, write)
        request(self.durability, name, write)
        self.raft(name).log.last_index = max(indexes, default=0)
        if durable:
            self.rules.on_write_completed(name, Written(self.tokens))
        return self.tokens

    def looks(self, name: str, commit: int, *, leads: bool = False, term: int = 1) -> None:
        raft = self.raft(name)
        raft.role = Role.LEADER if leads else Role.FOLLOWER
        raft.term = term
        raft.log.committed = raft.log.applied = commit
        self.safety.on_step(name, raft)
        self.rules.check_after_step(self.members[name])

    def votes(self, name: str, term: int, candidate: int, after: int = 0) -> None:
        frame = codec.encode(RequestVoteReply(term, int(name[1:]), candidate, True))
        self.rules.on_send(name, Send(f"m{candidate}", frame, Channel.CONSENSUS, after))

    def broken(self) -> dict[str, str]:
        return {
            invariant.name: invariant.violations[0].message
            for invariant in self.rules.invariants
            if invariant.violations
        }


def test_a_correct_group_violates_no_rule():
    bench = Bench()
    for name in ("m1", "m2"):
        bench.writes(name, 1, 2)
    bench.votes("m2", 1, 1)
    bench.looks("m1", 2, leads=True)
    bench.looks("m2", 2)
    assert not bench.broken()
    checked = {invariant.name for invariant in bench.rules.invariants if invariant.checked}
    assert checked >= {
        "committed entries are durable",
        "commits need a current-term entry",
        "log indexes never decrease",
        "one vote per term",
    }


def test_a_leader_that_shortens_its_log_is_caught():
    bench = Bench()
    bench.writes("m1", 1, 2)
    bench.looks("m1", 0, leads=True)
    bench.raft("m1").log.last_index = 1
    bench.looks("m1", 0, leads=True)
    message = "m1 is the leader of term 1 but truncated its log from 2 to 1"
    assert bench.broken() == {"leader append-only": message}


def test_a_leader_of_a_later_term_may_have_a_shorter_log():
    bench = Bench()
    bench.writes("m1", 1, 2)
    bench.looks("m1", 0, leads=True)
    bench.looks("m1", 0)
    bench.raft("m1").log.last_index = 1
    bench.looks("m1", 0, leads=True, term=3)
    assert not bench.broken()


def test_a_decreasing_commit_index_is_caught():
    bench = Bench()
    for name in ("m1", "m2"):
        bench.writes(name, 1, 2)
    bench.looks("m1", 2, leads=True)
    bench.looks("m1", 1, leads=True)
    message = "m1 moved backwards: commit index 2 to 1, applied index 2 to 1"
    assert bench.broken() == {"log indexes never decrease": message}


def test_a_follower_that_commits_what_no_leader_has_is_caught():
    bench = Bench()
    bench.writes("m2", 1)
    bench.looks("m2", 1)
    message = "m2 committed entry 1, which no leader has committed"
    assert bench.broken() == {"log indexes never decrease": message}


def test_an_entry_committed_on_a_single_disk_is_caught():
    bench = Bench()
    bench.writes("m1", 1)
    bench.writes("m2", 1, durable=False)
    bench.looks("m1", 1, leads=True)
    message = "m1 committed entry 1 without a quorum (durable on: m1)"
    assert bench.broken() == {"committed entries are durable": message}


def test_a_commit_needs_both_halves_of_a_joint_configuration():
    bench = Bench()
    for name in ("m1", "m2"):
        bench.writes(name, 1)
    bench.raft("m1").membership = Membership((1, 2, 3), (3, 4, 5))
    bench.looks("m1", 0, leads=True)
    bench.looks("m1", 1, leads=True)
    message = "m1 committed entry 1 without a quorum (durable on: m1, m2)"
    assert bench.broken()["committed entries are durable"] == message


def test_a_leader_that_counts_an_entry_of_an_earlier_term_is_caught():
    bench = Bench()
    for name in ("m1", "m2"):
        bench.writes(name, 1)
    bench.looks("m1", 1, leads=True, term=2)
    message = "m1, leader of term 2, committed entry 1 of term 1"
    assert bench.broken() == {"commits need a current-term entry": message}


def test_two_votes_in_a_term_are_caught_across_a_restart():
    bench = Bench()
    bench.votes("m3", 2, 1)
    bench.rules.on_crash("m3")
    bench.boot(3)
    bench.votes("m3", 2, 2)
    assert bench.broken() == {"one vote per term": "m3 voted for m1 and for m2 in term 2"}


def test_a_vote_that_was_never_sent_does_not_count():
    bench = Bench()
    token = bench.writes("m3", durable=False)
    bench.votes("m3", 2, 1, after=token)
    bench.rules.on_crash("m3")
    bench.boot(3)
    bench.votes("m3", 2, 2)
    assert not bench.broken()


def test_a_candidate_that_votes_for_another_is_caught_when_its_write_ends():
    bench = Bench()
    token = bench.writes("m3", durable=False)
    frame = codec.encode(RequestVote(2, 3, 1, 0, 0))
    bench.rules.on_send("m3", Send("m1", frame, Channel.CONSENSUS, token))
    bench.votes("m3", 2, 1)
    assert not bench.broken()
    bench.rules.on_write_completed("m3", Written(token))
    assert bench.broken() == {"one vote per term": "m3 voted for m1 and for m3 in term 2"}


def test_snapshots_of_one_index_that_differ_are_caught():
    bench = Bench()
    for name, data in (("m1", b"a"), ("m2", b"a"), ("m3", b"b")):
        bench.raft(name).snapshot = Snapshot(5, 1, THREE, data)
        bench.rules.check_after_step(bench.members[name])
    message = "m3's snapshot of entry 5 differs from m1's"
    assert bench.broken() == {"snapshots match the log": message}


def test_configurations_without_a_common_voter_are_caught():
    bench = Bench()
    bench.raft("m1").membership = Membership((1, 4, 5, 6, 7))
    bench.looks("m1", 0)
    assert set(bench.broken()) == {"quorums overlap"}


@pytest.mark.parametrize(
    ("one", "other", "overlap"),
    [
        (Membership((1, 2, 3)), Membership((1, 2, 3, 4)), True),
        (Membership((1, 2, 3)), Membership((2, 3)), True),
        (Membership((1, 2, 3)), Membership((3, 4, 5)), False),
        (Membership((1, 2)), Membership((1, 2, 3, 4)), True),
        (Membership((1, 2, 3)), Membership((1, 4, 5)), False),
        (Membership((4, 5, 6), (1, 2, 3)), Membership((1, 2, 3)), True),
        (Membership((4, 5, 6), (1, 2, 3)), Membership((4, 5, 6)), True),
        (Membership((1,)), Membership((2,)), False),
    ],
)
def test_overlapping_and_disjoint_majorities_are_distinguished(one, other, overlap):
    assert quorums_overlap(one, other) is overlap
    assert quorums_overlap(other, one) is overlap


def acknowledged(bench: Bench, match: int, *, next: int = 9, inflight: int = 0) -> None:
    bench.looks("m1", 0, leads=True)
    seen = SimpleNamespace(match=match, next=next, inflight=[0] * inflight)
    bench.raft("m1").progress[2] = seen
    bench.rules.on_acknowledgement(bench.members["m1"], "m2", 1)


@pytest.mark.parametrize(
    ("given", "broken"),
    [
        ({"match": 2}, False),
        ({"match": 3}, True),
        ({"match": 2, "next": 2}, True),
        ({"match": 2, "inflight": 5}, True),
    ],
)
def test_a_leader_with_a_wrong_match_index_is_caught(given, broken):
    bench = Bench()
    bench.writes("m2", 1, 2)
    bench.writes("m2", 3, durable=False)
    acknowledged(bench, **given)
    assert ("follower progress is correct" in bench.broken()) is broken


def test_a_leader_may_not_know_yet_that_a_disk_is_lost():
    bench = Bench()
    bench.writes("m2", 1, 2)
    bench.rules.on_crash("m2")
    bench.boot(2, kept=2)
    acknowledged(bench, match=2)
    assert not bench.broken()


# ── logs that begin behind a snapshot ────────────────────────────────────────────────────────


def test_a_log_after_a_snapshot_of_committed_entries_is_correct():
    bench = Bench()
    for name in ("m1", "m2"):
        bench.writes(name, 1, 2, 3)
    bench.looks("m1", 3, leads=True)
    begins = codec.encode_log_start(2, 1)
    bench.boot(3, (begins, codec.encode_record(Entry(1, 3, b"x"))))
    assert bench.safety.has_committed_prefix("m3", 2)
    assert bench.safety.has_committed_prefix("m3", 3)
    assert bench.durability.get_durable_index("m3") == 3
    bench.looks("m3", 3)
    assert all(invariant.holds for invariant in bench.safety.invariants)


def test_another_entry_after_a_snapshot_is_caught():
    bench = Bench()
    for name in ("m1", "m2"):
        bench.writes(name, 1, 2, 3)
    bench.looks("m1", 3, leads=True)
    bench.boot(3, (codec.encode_log_start(2, 1), codec.encode_record(Entry(1, 3, b"other"))))
    assert not bench.safety.matching.holds
    bench.looks("m3", 3)
    assert bench.safety.committed_lost == 1


def test_a_snapshot_of_an_uncommitted_entry_is_caught():
    bench = Bench()
    bench.writes("m3", 1, term=2)
    for name in ("m1", "m2"):
        bench.writes(name, 1)
    bench.looks("m1", 1, leads=True)
    bench.boot(3, (codec.encode_log_start(1, 2),))
    assert not bench.safety.machines.holds


def test_entries_before_the_snapshot_only_cut_later_ones():
    bench = Bench()
    for name in ("m1", "m2"):
        bench.writes(name, 1, 2, 3)
    bench.looks("m1", 3, leads=True)
    entries = [Entry(1, 1, b"x"), Entry(1, 3, b"y"), Entry(1, 2, b"x"), Entry(1, 3, b"x")]
    records = [codec.encode_record(entry) for entry in entries]
    bench.boot(3, (codec.encode_log_start(2, 1), records[0], records[2], records[3]))
    bench.looks("m3", 3)
    assert bench.safety.machines.holds
    assert bench.safety.matching.holds


def test_an_acknowledgement_of_a_snapshot_waits_for_the_log_behind_it():
    bench = Bench()
    begins = Write("wal", WriteMode.REPLACE, (codec.encode_log_start(5, 1),), 9)
    request(bench.durability, "m2", begins)
    frame = codec.encode(AppendEntriesReply(1, 2, 1, 5))
    bench.durability.on_send("m2", Send("m1", frame, Channel.CONSENSUS, after=9))
    assert bench.durability.holds
    bench.durability.on_send("m2", Send("m1", frame, Channel.CONSENSUS))
    message = bench.durability.violations[0].message
    assert message == "m2 acknowledged entry 5 before it was durable"


def test_a_state_after_a_snapshot_counts_as_written():
    bench = Bench()
    records = (codec.encode_log_start(5, 1), codec.encode_record(HardState(3, 1, 5)))
    request(bench.durability, "m2", Write("wal", WriteMode.REPLACE, records, 9))
    frame = codec.encode(RequestVoteReply(3, 2, 1, True))
    bench.durability.on_send("m2", Send("m1", frame, Channel.CONSENSUS, after=9))
    assert bench.durability.holds


def test_a_reply_counts_even_if_its_sender_is_down_when_it_arrives():
    bench = Bench()
    bench.writes("m2", 1)
    progress = SimpleNamespace(match=1, next=2, inflight=())
    bench.raft("m1").progress[2] = progress
    bench.rules.on_crash("m2")
    bench.rules.on_acknowledgement(bench.members["m1"], "m2", 1)
    bench.rules.on_acknowledgement(bench.members["m1"], "m2", 0)
    assert not bench.broken()
    progress.match = 2
    bench.rules.on_acknowledgement(bench.members["m1"], "m2", 0)
    message = "m1 has match index 2 for m2, but the acknowledgement is from term 0"
    assert bench.broken() == {"follower progress is correct": message}
