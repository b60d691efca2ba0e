"""Raft's four safety properties, tested with the logs and roles of faulty members."""

from __future__ import annotations

from types import SimpleNamespace

from simswarm.check.invariant import MAX_VIOLATIONS, Invariant
from simswarm.check.raft.durability import DurableBeforeAcknowledged
from simswarm.check.raft.safety import RaftSafety, decode_record_headers
from simswarm.swarm.base.effects import Channel, Send, Write, WriteMode, Written
from simswarm.swarm.raft.messages import (
    AppendEntriesReply,
    Entry,
    HardState,
    LeaderHeartbeat,
    RequestVoteReply,
)
from simswarm.swarm.raft.ready import Role
from simswarm.swarm.store import Created
from simswarm.swarm.wire import codec
from tests.check.objects import node, task


def clock() -> int:
    return 7


def records(*entries: tuple[int, int, str]) -> tuple[bytes, ...]:
    return tuple(codec.encode_record(Entry(t, i, data.encode())) for t, i, data in entries)


def write(*entries: tuple[int, int, str], token: int = 1) -> Write:
    return Write("wal", WriteMode.APPEND, records(*entries), token)


def request(checker, manager: str, write: Write) -> None:
    checker.on_write_requested(manager, write, decode_record_headers(write.records))


def member(term: int, commit: int, role: Role = Role.FOLLOWER):
    return SimpleNamespace(term=term, role=role, log=SimpleNamespace(committed=commit))


def watch(*members: str) -> RaftSafety:
    safety = RaftSafety(clock)
    for name in members or ("m1", "m2", "m3"):
        safety.on_boot(name, ())
    return safety


def test_two_leaders_of_one_term_are_caught():
    safety = watch()
    safety.on_step("m1", member(2, 0, Role.LEADER))
    safety.on_step("m1", member(2, 0, Role.LEADER))
    safety.on_step("m2", member(3, 0, Role.LEADER))
    assert safety.election.holds
    safety.on_step("m3", member(3, 0, Role.LEADER))
    assert safety.election.violations[0].message == "m3 and m2 were both elected leader in term 3"


def test_logs_with_the_same_entry_but_different_earlier_ones_are_caught():
    safety = watch()
    request(safety, "m1", write((1, 1, "a"), (2, 2, "b")))
    request(safety, "m2", write((1, 1, "a"), (2, 2, "b")))
    assert safety.matching.holds
    request(safety, "m3", write((1, 1, "x"), (2, 2, "b")))
    assert "entry 1 of term 1" in safety.matching.violations[0].message


def test_a_conflicting_tail_that_is_overwritten_is_fine():
    safety = watch()
    request(safety, "m1", write((1, 1, "a"), (1, 2, "b"), (1, 3, "c")))
    request(safety, "m1", write((2, 2, "d")))
    request(safety, "m2", write((1, 1, "a"), (2, 2, "d")))
    for name in ("m1", "m2"):
        safety.on_step(name, member(2, 2))
    assert all(invariant.holds for invariant in safety.invariants)


def test_a_gap_in_a_log_is_caught():
    safety = watch()
    request(safety, "m1", write((1, 2, "b")))
    assert "wrote entry 2, but its log ends at 0" in safety.matching.violations[0].message


def test_a_leader_without_a_committed_entry_is_caught_and_counted():
    safety = watch()
    request(safety, "m1", write((1, 1, "a"), (1, 2, "b"), (1, 3, "c")))
    safety.on_step("m1", member(1, 3, Role.LEADER))
    request(safety, "m2", write((1, 1, "a")))
    safety.on_step("m2", member(2, 0, Role.LEADER))
    assert safety.completeness.violations[0].message.startswith(
        "m2 became leader in term 2 without the committed entry 2"
    )
    assert safety.committed_lost == 2


def test_a_leader_of_an_old_term_needs_no_entries_of_newer_terms():
    safety = watch()
    request(safety, "m1", write((3, 1, "a")))
    safety.on_step("m1", member(3, 1, Role.LEADER))
    safety.on_step("m2", member(2, 0, Role.LEADER))
    assert safety.completeness.holds


def test_members_that_commit_different_entries_are_caught():
    safety = watch()
    request(safety, "m1", write((1, 1, "a"), (1, 2, "b")))
    safety.on_step("m1", member(1, 2, Role.LEADER))
    request(safety, "m2", write((1, 1, "a"), (2, 2, "z")))
    safety.on_step("m2", member(2, 2))
    assert "m2 overwrote the committed entry 2" in safety.machines.violations[0].message
    assert safety.committed_lost == 1


def test_a_lost_entry_is_counted_once_however_often_its_loss_is_seen():
    safety = watch()
    request(safety, "m1", write((1, 1, "a"), (1, 2, "b")))
    safety.on_step("m1", member(1, 2, Role.LEADER))
    for name, role in (("m2", Role.LEADER), ("m3", Role.FOLLOWER)):
        request(safety, name, write((1, 1, "a"), (2, 2, "z")))
        safety.on_step(name, member(2, 2, role))
    assert len(safety.machines.violations) == 2
    assert safety.committed_lost == 1


def test_a_commit_beyond_the_log_is_caught():
    safety = watch()
    safety.on_step("m1", member(1, 4))
    assert "committed up to 4, but its log ends at 0" in safety.machines.violations[0].message


def test_managers_that_apply_different_changes_are_caught():
    safety = watch()
    safety.on_applied("m1", [Created(task("t1"))], 4)
    safety.on_applied("m2", [Created(task("t1"))], 4)
    assert safety.machines.holds
    safety.on_applied("m3", [Created(task("t2"))], 4)
    safety.on_applied("m1", [Created(node())], 5)
    assert len(safety.machines.violations) == 1


def test_changes_are_compared_long_after_the_first_manager_has_applied_them():
    safety = watch()
    for manager in ("m1", "m2"):
        for index in range(1, 200):
            safety.on_applied(manager, [Created(task(f"t{index}"))], index)
    assert safety.machines.holds
    safety.on_applied("m3", [Created(task("t2"))], 1)
    assert len(safety.machines.violations) == 1


def test_a_reboot_takes_the_log_from_the_disk():
    safety = watch()
    request(safety, "m1", write((1, 1, "a"), (1, 2, "b")))
    safety.on_boot("m1", records((1, 1, "a")))
    request(safety, "m1", write((2, 2, "c")))
    safety.on_step("m1", member(2, 2))
    assert all(invariant.holds for invariant in safety.invariants)


def send(message, after: int = 0) -> Send:
    return Send("m2", codec.encode(message), Channel.CONSENSUS, after)


def acknowledging() -> DurableBeforeAcknowledged:
    invariant = DurableBeforeAcknowledged(clock)
    invariant.on_boot("m1", ())
    request(invariant, "m1", write((1, 1, "a"), token=4))
    request(
        invariant,
        "m1",
        Write("wal", WriteMode.APPEND, (codec.encode_record(HardState(2, 3, 0)),), 5),
    )
    return invariant


def test_an_acknowledgement_that_waits_for_its_write_is_fine():
    invariant = acknowledging()
    invariant.on_send("m1", send(AppendEntriesReply(1, 1, 2, 1), after=4))
    invariant.on_send("m1", send(RequestVoteReply(2, 1, 3, True), after=5))
    assert invariant.holds
    assert invariant.checked == 2


def test_an_acknowledgement_after_its_write_has_ended_needs_no_waiting():
    invariant = acknowledging()
    invariant.on_write_completed("m1", Written(4))
    invariant.on_send("m1", send(AppendEntriesReply(1, 1, 2, 1)))
    assert invariant.holds


def test_an_entry_acknowledged_before_it_is_durable_is_caught():
    invariant = acknowledging()
    invariant.on_send("m1", send(AppendEntriesReply(1, 1, 2, 1)))
    assert invariant.violations[0].message == "m1 acknowledged entry 1 before it was durable"


def test_a_failed_write_makes_nothing_durable():
    invariant = acknowledging()
    invariant.on_write_completed("m1", Written(4, "Input/output error"))
    invariant.on_send("m1", send(AppendEntriesReply(1, 1, 2, 1)))
    assert not invariant.holds


def test_a_vote_that_waits_for_the_wrong_write_is_caught():
    invariant = acknowledging()
    invariant.on_send("m1", send(RequestVoteReply(2, 1, 3, True), after=4))
    assert "its vote in term 2 before it was durable" in invariant.violations[0].message


def test_a_vote_that_was_never_written_is_caught():
    invariant = acknowledging()
    invariant.on_send("m1", send(RequestVoteReply(3, 1, 2, True), after=5))
    assert "which it never wrote" in invariant.violations[0].message


def test_messages_without_a_promise_are_not_decoded():
    invariant = acknowledging()
    invariant.on_send("m1", send(LeaderHeartbeat(1, 1, 2, 0)))
    invariant.on_send("m1", send(RequestVoteReply(2, 1, 3, False)))
    invariant.on_send("m1", send(AppendEntriesReply(1, 1, 2, 9, rejected=True)))
    assert invariant.holds
    assert invariant.checked == 0


def test_the_number_of_kept_violations_is_limited():
    invariant, told = Invariant("something", lambda: 0), []
    invariant.announce = lambda broken, violation: told.append(violation)
    for _ in range(MAX_VIOLATIONS + 5):
        invariant.fail("broken")
    assert (len(invariant.violations), invariant.suppressed) == (MAX_VIOLATIONS, 5)
    assert len(told) == MAX_VIOLATIONS
