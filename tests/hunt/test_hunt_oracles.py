"""Every oracle can fail: each gets a violation from a planted bug or from explicit state."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any

import pytest

from simswarm.check.raft.ballots import Ballot, VoteTracker
from simswarm.hunt.planfile import Finding, write
from simswarm.hunt.raft import oracles as oracles_module
from simswarm.hunt.raft import run as run_module
from simswarm.hunt.raft import watchdog as watchdog_module
from simswarm.hunt.raft.clients import Clients
from simswarm.hunt.raft.draw import generate_plan
from simswarm.hunt.raft.kv_state_machine import Done, KVStateMachine, encode_with_timestamp
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.oracles import Oracles
from simswarm.hunt.raft.plan import (
    Campaign,
    Change,
    Crash,
    Isolate,
    Link,
    Pause,
    Plan,
    PowerLoss,
    Replay,
    Transfer,
)
from simswarm.hunt.raft.reference import ReferenceModel
from simswarm.hunt.raft.run import PASSED, play
from simswarm.hunt.raft.violations import Checks, InvariantViolated, violated
from simswarm.hunt.raft.watchdog import watchdog
from simswarm.hunt.register_commands import Command
from simswarm.hunt.result import HuntRun
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.effects import SetTimer
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import (
    Entry,
    EntryKind,
    Raft,
    RawNode,
    Role,
    candidate,
    leader,
    quorum,
    reconfigure,
)
from simswarm.swarm.raft import reads as reads_module
from simswarm.swarm.raft import step as step_module
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.membership import ChangeKind, ConfChange, MemberChange, encode_change
from simswarm.swarm.raft.messages import AppendEntriesReply, HardState, LeaderHeartbeat, Membership
from simswarm.swarm.raft.sessions import SessionTable
from simswarm.swarm.raft.step import RULES
from simswarm.swarm.raftmember import consensus as consensus_module
from simswarm.swarm.raftmember.snapshots import Snapshotter
from simswarm.swarm.raftmember.wal import StoredLog, WriteAheadLog

QUIET = Plan()


@contextmanager
def planted(owner: Any, name: str, wrong: Any) -> Iterator[None]:
    """Something wrong in place of something right."""
    right = getattr(owner, name)
    setattr(owner, name, wrong)
    try:
        yield
    finally:
        setattr(owner, name, right)


def found_in(plan: Plan) -> str:
    return play(plan).invariant


@pytest.mark.slow
def test_without_a_planted_bug_the_same_plans_pass():
    for plan in (QUIET, SNAPSHOTS, CHANGES, READS):
        assert play(plan).verdict == PASSED, plan


SNAPSHOTS = Plan(snapshot_every=10, faults=(Crash(500, "leader", "unsynced", 300),))
CHANGES = Plan(
    spares=1,
    fault_phase=2000,
    faults=(Change(500, "add", "m4"), Change(1200, "remove", "m1", span=400)),
)
STALE = Plan(
    clients=8,
    think=20,
    reads="index",
    share_of_reads=90,
    pinned=True,
    retry=False,
    check_quorum=False,
    faults=(Isolate(500, 1500, "leader"),),
)
READS = Plan(reads="index", share_of_reads=60, faults=(Isolate(500, 800, "leader"),))


def test_a_duplicate_numbered_command_is_detected():
    def wrong(self: SessionTable, session: int, number: int, reply: bytes) -> None:
        """Nothing is remembered."""

    faults = (Link(0, 3000, "any", "any", latency=150), Isolate(700, 300, "leader"))
    with planted(SessionTable, "record", wrong):
        assert found_in(Plan(clients=4, think=20, faults=faults)) == "applied entries match the log"


def test_a_command_applied_twice_from_the_log_is_detected():
    reference = ReferenceModel((1, 2, 3), 500, snapshots=False)
    opened = Command(1, 0, "open", "", stamp=0)
    first = Command(1, 1, "append", "k1", "a ", session=1, stamp=10)
    late = replace(first, stamp=2000)
    for index, command in enumerate((opened, first, late), 1):
        reference.apply(Entry(1, index, _data(command)))
    assert reference.ended == 1
    assert not reference.duplicate_effect
    again = replace(first, session=4, stamp=2000)
    for index, command in enumerate((replace(opened, stamp=2000), again), 4):
        reference.apply(Entry(1, index, _data(command)))
    assert "took effect at entry 2 and at entry 5" in reference.duplicate_effect


def _data(command: Command) -> bytes:
    return encode_with_timestamp(command, command.stamp)


def test_misbehaving_registers_are_detected():
    perform = KVStateMachine.perform
    count = iter(range(1 << 30))

    def wrong(self: KVStateMachine, command: Command) -> Any:
        output = perform(self, command)
        if next(count) % 20 == 19:
            self.values[command.key] = "wrong"
        return output

    with planted(KVStateMachine, "perform", wrong):
        assert found_in(QUIET) == "applied entries match the log"


def test_a_snapshot_without_sessions_is_detected():
    original = KVStateMachine.snapshot

    def wrong(self: KVStateMachine) -> bytes:
        sessions, self.sessions = self.sessions, KVStateMachine().sessions
        data = original(self)
        self.sessions = sessions
        return data

    with planted(KVStateMachine, "snapshot", wrong):
        assert found_in(SNAPSHOTS) == "snapshots match the log"


def test_a_snapshot_with_wrong_members_is_detected():
    right = consensus_module.Snapshotter.begin

    def wrong(self: Any, index: int, term: int, membership: Membership, capture: Any) -> None:
        right(self, index, term, Membership((1, 2)), capture)

    with planted(consensus_module.Snapshotter, "begin", wrong):
        assert found_in(SNAPSHOTS) == "snapshots match the log"


def test_a_wrong_snapshot_is_compared_with_the_members_of_its_own_entry():
    reference = ReferenceModel((1, 2, 3), 500, snapshots=False)
    reference.apply(Entry(1, 1, b""))
    remove = ConfChange((MemberChange(ChangeKind.REMOVE, 3),))
    reference.apply(Entry(1, 2, encode_change(remove), EntryKind.CONFIG))
    assert reference.config == Membership((1, 2))
    seen = SimpleNamespace(
        name="m1",
        raft=SimpleNamespace(snapshot=SimpleNamespace(index=1, membership=Membership((1,)))),
        node=SimpleNamespace(wal=SimpleNamespace(is_deferring=False)),
    )
    oracles = SimpleNamespace(
        reference=reference,
        count=lambda name: None,
        _require=Checks("snapshots match the log").require,
    )
    message = r"entry 1 has the configuration \{m1\}; expected \{m1 m2 m3\}"
    with pytest.raises(InvariantViolated, match=message):
        Oracles._on_snapshot(oracles, seen)


def test_two_votes_in_a_term_are_detected():
    ballots = VoteTracker(violated)
    ballots.count_or_defer_vote("m1", Ballot(3, 1, 0), 0)
    ballots.count_or_defer_vote("m1", Ballot(3, 2, 7), 0)
    with pytest.raises(InvariantViolated, match="one vote per term"):
        ballots.on_write_completed("m1", 7)


def test_a_vote_that_is_written_stays_as_long_as_its_term():
    ballots = VoteTracker(violated)
    ballots.on_write_requested("m1", HardState(3, 2, 0), 1)
    ballots.on_write_requested("m1", HardState(4, 0, 0), 2)
    ballots.on_write_requested("m1", HardState(4, 1, 0), 3)
    with pytest.raises(InvariantViolated, match="one vote per term"):
        ballots.on_write_requested("m1", HardState(4, 0, 0), 4)
    with pytest.raises(InvariantViolated, match="terms never decrease"):
        ballots.on_write_requested("m1", HardState(3, 1, 0), 4)


def test_a_member_starts_with_the_vote_that_was_durable():
    ballots = VoteTracker(violated)
    ballots.on_write_requested("m1", HardState(3, 2, 0), 1)
    ballots.on_write_completed("m1", 1)
    ballots.on_write_requested("m1", HardState(4, 1, 0), 2)
    ballots.on_boot("m1", 3, 2)
    with pytest.raises(InvariantViolated, match="one vote per term"):
        ballots.on_boot("m1", 3, 0)
    with pytest.raises(InvariantViolated, match="terms never decrease"):
        ballots.on_boot("m1", 2, 2)


def test_a_vote_that_waited_for_its_write_when_its_member_crashed_was_never_cast():
    ballots = VoteTracker(violated)
    ballots.count_or_defer_vote("m1", Ballot(3, 1, 7), 0)
    ballots.on_crash("m1")
    ballots.on_write_completed("m1", 7)
    ballots.count_or_defer_vote("m1", Ballot(3, 2, 8), 8)
    with pytest.raises(InvariantViolated, match="m1 voted for m2 and for m3"):
        ballots.count_or_defer_vote("m1", Ballot(3, 3, 8), 8)


def test_an_election_with_one_vote_of_three_is_detected():
    with planted(quorum, "majority", lambda voters: 1):
        assert found_in(QUIET) == "elected by a majority"


def test_a_leader_that_truncates_its_log_is_detected():
    right = leader.tick

    def wrong(raft: Raft) -> None:
        right(raft)
        if raft.role is Role.LEADER and raft.log.last_index > max(5, raft.log.committed):
            raft.log._truncate(raft.log.last_index)

    with (
        planted(RawNode, "tick", lambda self: _tick(self, wrong)),
        planted(Raft, "check_invariants", lambda self: None),
    ):
        plan = Plan(network="slow", think=10, clients=4)
        assert found_in(plan) == "leader append-only"


def test_a_follower_that_commits_before_its_leader_is_detected():
    right = Log.merge

    def wrong(self: Log, entries: Any) -> None:
        right(self, entries)
        self.commit_to(self.last_index)

    with planted(Log, "merge", wrong):
        assert found_in(QUIET) == "log indexes never decrease"


def test_commits_without_a_majority_are_detected():
    def wrong(raft: Raft) -> None:
        if raft.log.commit_to(max(seen.match for seen in raft.progress.values())):
            raft.append_due = True

    with planted(leader, "maybe_commit", wrong):
        assert found_in(QUIET) == "committed entries are durable"


@pytest.mark.slow
def test_committing_earlier_terms_by_counting_replicas_is_detected():
    def wrong(raft: Raft) -> None:
        if raft.log.commit_to(quorum.committed_index([seen.match for seen in raft.voting])):
            raft.append_due = True

    with planted(leader, "maybe_commit", wrong):
        plans = (generate_plan(seed, "replication") for seed in range(3000, 3060))
        assert "commits need a current-term entry" in map(found_in, plans)


def test_treating_unwritten_entries_as_durable_is_detected():
    right = RawNode.ready

    def wrong(self: RawNode) -> Any:
        ready = right(self)
        if self.raft.role is not Role.LEADER:
            self.raft.log.persisted = self.raft.log.submitted_index
        return ready

    with planted(RawNode, "ready", wrong):
        assert found_in(Plan(network="slow")) in (
            "durable index is correct",
            "durable before acknowledged",
        )


def test_a_match_index_that_is_too_high_is_detected():
    right = leader.on_append_reply

    def wrong(raft: Raft, message: Any) -> None:
        right(raft, message)
        progress = raft.progress.get(message.source)
        if progress is not None and raft.log.last_index > 5:
            progress.match = raft.log.last_index
            progress.next = progress.match + 1
            progress.inflight.clear()

    rules: Any = RULES[Role.LEADER]
    rules[AppendEntriesReply] = wrong
    try:
        assert found_in(Plan(network="slow", think=10)) == "follower progress is correct"
    finally:
        rules[AppendEntriesReply] = right


def test_a_log_that_lost_its_tail_on_restart_is_detected():
    right = consensus_module.read

    def wrong(*given: Any) -> StoredLog:
        image = right(*given)
        return replace(image, entries=image.entries[:-1], payloads=image.payloads[:-2])

    with planted(consensus_module, "read", wrong):
        plan = Plan(faults=(Crash(800, "m1", "unsynced", 100),))
        assert found_in(plan) in (
            "durable data is read back",
            "terms never decrease",
            "no impossible state (StorageCorrupt)",
        )


@pytest.mark.usefixtures("without_step_rules")
def test_a_member_that_restarts_in_an_old_term_is_detected():
    right = consensus_module.read

    def wrong(*given: Any) -> StoredLog:
        image = right(*given)
        hard = image.hard_state
        return replace(image, hard_state=None if hard is None else replace(hard, term=0, vote=0))

    plan = Plan(clients=0, faults=(Campaign(300, "m2"), PowerLoss(1200, ("m1", "m2", "m3"), 100)))
    with planted(consensus_module, "read", wrong), planted(Log, "last_term", 0):
        assert found_in(plan) == "terms never decrease"


def test_a_diverging_configuration_on_one_member_is_detected():
    right = reconfigure.compute_next_config

    def wrong(raft: Raft, before: Membership, entry: Entry) -> Any:
        after = right(raft, before, entry)
        return before if raft.id == 2 else after

    with planted(reconfigure, "compute_next_config", wrong):
        assert found_in(CHANGES) in (
            "members agree on the configuration",
            "no impossible state (AssertionError)",
        )


def test_a_membership_change_before_a_commit_in_the_leaders_term_is_detected():
    refusal = reconfigure.get_refusal_reason

    def wrong(raft: Raft, wanted: Any) -> str:
        said = refusal(raft, wanted)
        return (
            "" if "commits need a current-term entry" in said or "another change" in said else said
        )

    faults = (
        Change(0, "add", "m4", span=1500),
        Change(10, "learn", "m5", span=1500),
        Link(0, 1500, "any", "any", latency=40),
    )
    with planted(reconfigure, "get_refusal_reason", wrong):
        assert (
            found_in(Plan(spares=2, fault_phase=1600, faults=faults))
            == "one membership change at a time"
        )


def test_disjoint_quorums_are_detected():
    oracle = oracles_module
    assert oracle.quorums_overlap(Membership((1, 2, 3)), Membership((1, 2, 3, 4)))
    assert not oracle.quorums_overlap(Membership((1, 2, 3)), Membership((1, 2, 3, 4, 5)))
    assert oracle.quorums_overlap(Membership((1, 2, 3, 4, 5), (1, 2, 3)), Membership((1, 2, 3)))
    assert not oracle.quorums_overlap(Membership((1, 2), (1, 3)), Membership((4, 5)))


def test_an_election_in_a_configuration_unrelated_to_the_committed_one_is_detected():
    with planted(oracles_module, "quorums_overlap", lambda one, other: False):
        assert found_in(QUIET) == "quorums overlap"


@pytest.mark.usefixtures("without_step_rules")
def test_a_stale_read_is_detected():
    def wrong(raft: Raft, ticket: Any) -> None:
        reads_module._send_read_index(raft, ticket, raft.log.committed)

    with planted(reads_module, "_accept_read", wrong):
        assert found_in(STALE) == "reads see acknowledged writes"


def test_a_dropped_read_is_detected():
    with planted(reads_module, "_accept_read", lambda raft, ticket: None):
        assert found_in(READS) == "every read is answered"


def test_a_learner_that_campaigns_is_detected():
    faults = (Change(300, "learn", "m4", span=200), Isolate(800, 1000, "m4"))
    plan = Plan(spares=1, fault_phase=2000, faults=faults)
    assert play(plan).verdict == PASSED
    with planted(candidate, "may_campaign", lambda raft: bool(raft.membership.voters)):
        assert found_in(plan) == "only voters start elections"


def test_a_lease_that_never_expires_is_detected():
    def wrong(raft: Raft) -> bool:
        return raft.role is Role.LEADER and raft.reads.lease_from > 0

    faults = (Pause(600, "leader", 900),)
    plan = Plan(clients=4, think=20, reads="lease", share_of_reads=60, pinned=True, faults=faults)
    with planted(reads_module, "has_lease", wrong):
        found = {found_in(replace(plan, seed=seed)) for seed in range(6)}
    assert found & {"a lease is exclusive", "reads see acknowledged writes"}


def test_a_response_below_an_earlier_acknowledgement_is_detected():
    clients = Clients.__new__(Clients)
    clients.checks_indexes, clients.acknowledged, clients.read_only = True, 9, range(0)
    clients.checks = Checks("reads see acknowledged writes")
    with pytest.raises(InvariantViolated, match="reads see acknowledged writes"):
        clients.check(Command(1, 1, "read", "k1"), Done("x", 7), 9)


def test_endless_steps_are_detected():
    assert found_in(Plan(max_steps=200)) == "no endless loop"


def test_a_step_that_never_returns_is_detected():
    def wrong(raft: Raft, *, send_commit: bool) -> None:
        while raft.term < 1 << 60:
            pass

    def spin() -> None:
        while True:
            pass

    with pytest.raises(InvariantViolated, match="no endless loop"), watchdog(0.05):
        spin()
    quickly = planted(run_module, "watchdog", lambda: watchdog(0.2))
    with planted(leader, "replicate", wrong), quickly:
        assert found_in(QUIET) == "no endless loop"


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_an_endless_loop_ends_though_the_first_alarm_is_lost():
    class Heavy:
        def __del__(self):
            while True:  # what is raised here is only printed
                pass

    def spin():
        Heavy()
        while True:
            pass

    again = planted(watchdog_module, "REPEAT_AFTER", 0.05)
    with again, pytest.raises(InvariantViolated, match="no endless loop"), watchdog(0.05):
        spin()


def test_unbounded_growth_of_messages_in_flight_is_detected():
    with planted(watchdog_module, "MAX_PENDING", 5):
        assert found_in(QUIET) == "no endless loop"


def test_a_group_without_candidates_is_detected():
    with planted(candidate, "campaign", lambda raft: None):
        assert found_in(Plan(fault_phase=200)) == "election timeouts start elections"


@pytest.mark.usefixtures("without_step_rules")
def test_elections_without_a_winner_are_detected():
    with planted(quorum, "tally", lambda votes, membership: quorum.VoteResult.PENDING):
        assert found_in(Plan(fault_phase=200)) == "a leader is elected"


@pytest.mark.usefixtures("without_step_rules")
def test_a_leader_that_accepts_no_writes_is_detected():
    with planted(RawNode, "propose", lambda self, data: None):
        assert found_in(Plan(fault_phase=200)) == "progress"


@pytest.mark.usefixtures("without_step_rules")
def test_a_transfer_that_never_ends_is_detected():
    def wrong(raft: Raft, target: int) -> None:
        raft.transferee, raft.transfer_ends = target, 1 << 60

    with (
        planted(leader, "transfer", wrong),
        planted(leader, "_maybe_send_timeout_now", lambda raft: None),
    ):
        plan = Plan(fault_phase=600, faults=(Transfer(500, "m1"), Transfer(501, "m2")))
        assert found_in(plan) in ("progress", "leadership transfers end")


@pytest.mark.slow
def test_a_joint_configuration_that_is_never_left_is_detected():
    change = Change(500, "replace", "m1", "m4", joint=True)
    by_itself, by_order = (
        Plan(spares=1, faults=(replace(change, stay=stay),)) for stay in (False, True)
    )
    with planted(reconfigure, "leave_joint", lambda raft: None):
        assert found_in(by_itself) == "joint configurations end"
        assert play(by_order).verdict == PASSED  # the operator sees to it
    with planted(reconfigure, "get_refusal_reason", _no_leaving(reconfigure.get_refusal_reason)):
        assert found_in(by_order) == "joint configurations end"


def _no_leaving(right: Any) -> Any:
    def wrong(raft: Raft, wanted: Any) -> str:
        return right(raft, wanted) or ("" if wanted.changes else "no")

    return wrong


def test_a_learner_that_is_never_promoted_is_detected():
    right = reconfigure.get_refusal_reason

    def refuse(raft: Raft, wanted: Any) -> str:
        promotes = any(change.id in raft.membership.learners for change in wanted.changes)
        return right(raft, wanted) or ("no" if promotes else "")

    with planted(reconfigure, "get_refusal_reason", refuse):
        plan = Plan(spares=1, faults=(Change(500, "learn", "m4"),))
        assert found_in(plan) == "learners are promoted"


def test_members_that_never_catch_up_are_detected():
    right = leader._send_append

    def wrong(raft: Raft, peer: int, progress: Any) -> bool:
        return peer != 3 and right(raft, peer, progress)

    with planted(leader, "_send_append", wrong):
        assert (
            found_in(Plan(fault_phase=300, faults=(Isolate(0, 250, "m3"),))) == "members catch up"
        )


def test_a_lost_message_that_is_never_resent_is_detected():
    def wrong(raft: Raft) -> None:
        for peer in raft.peers:
            raft.send(LeaderHeartbeat(raft.term, raft.id, peer, 0))

    plans = [Plan(seed=seed, transport="datagram", fault_phase=300) for seed in range(12)]
    with planted(leader, "_send_heartbeats", wrong):
        assert "members catch up" in map(found_in, plans)


def test_an_acknowledgement_from_a_past_term_is_detected():
    right = step_module._on_stale_term_message

    def wrong(raft: Raft, message: Any) -> None:
        if isinstance(message, AppendEntriesReply) and raft.role is Role.LEADER:
            leader.on_append_reply(raft, message)
        else:
            right(raft, message)

    faults = (
        Campaign(1, "m1"),
        Replay(0, 500, "AppendEntriesReply", 700),
        Transfer(520, "m2"),
        Isolate(600, 900, "m3"),
        Transfer(650, "m1"),
    )
    with planted(step_module, "_on_stale_term_message", wrong):
        assert found_in(Plan(members=5, faults=faults)) == "follower progress is correct"


def test_a_leader_that_steps_down_without_cause_is_detected():
    right = leader.tick

    def wrong(raft: Raft) -> None:
        right(raft)
        if raft.role is Role.LEADER and raft.ticks == 12:
            raft.become_follower(raft.term, 0)

    with planted(RawNode, "tick", lambda self: _tick(self, wrong)):
        assert found_in(Plan(fault_phase=300, stable=True)) == "leaders step down for a reason"


@pytest.mark.usefixtures("without_step_rules")
def test_an_election_without_cause_is_detected():
    right = leader.tick

    def wrong(raft: Raft) -> None:
        right(raft)
        if raft.role is Role.LEADER and raft.ticks == 12:
            raft.become_follower(raft.term + 1, 0)

    with planted(RawNode, "tick", lambda self: _tick(self, wrong)):
        assert found_in(Plan(fault_phase=300, stable=True)) == "a stable leader"


def _tick(node: RawNode, of_leader: Any) -> None:
    if node.raft.role is Role.LEADER:
        of_leader(node.raft)
    else:
        candidate.tick(node.raft)


def test_client_oracles_detect_client_visible_bugs_on_their_own():
    def wrong(raft: Raft, ticket: Any) -> None:
        reads_module._send_read_index(raft, ticket, raft.log.committed)

    with planted(reads_module, "_accept_read", wrong):
        outcome = play(STALE, oracles="clients")
    assert outcome.invariant == "linearizable"
    assert outcome.wrong_response.op == "read"
    run = HuntRun(load_scenario(write(Finding(STALE))), Finding(STALE), outcome, 0)
    (violation,) = [found for check in run.result["invariants"] for found in check["violations"]]
    assert round(violation["at"] * 1e9) == outcome.wrong_response.end < outcome.at_ns
    with planted(KVStateMachine, "snapshot", lambda self: b""):
        assert play(QUIET, oracles="clients").verdict == PASSED


def test_a_step_without_effects_is_checked():
    step = HuntNode.step

    def follow_a_stranger_while_quiet(node: HuntNode, given: Any, now: Any) -> Any:
        raft = node.raw.raft
        raft.leader = 0 if raft.leader == 9 else raft.leader
        effects = step(node, given, now)
        if not raft.leader and all(isinstance(effect, SetTimer) for effect in effects):
            raft.leader = 9
        return effects

    with planted(HuntNode, "step", follow_a_stranger_while_quiet):
        assert found_in(QUIET) == "only elected leaders are followed"


@pytest.mark.parametrize("oracles", ["all", "clients"])
@pytest.mark.parametrize("reads", ["index", "lease"])
def test_reads_that_never_complete_are_detected(reads, oracles):
    plan = Plan(reads=reads, fault_phase=0, election_ticks=7, tick=20)
    with planted(reads_module, "_complete_confirmed_reads", lambda raft: None):
        outcome = play(plan, oracles=oracles)
    assert outcome.invariant == "progress"
    assert outcome.message.startswith("no read has completed at m1")


def test_reads_that_only_the_leader_serves_are_enough_for_clients():
    start_read = reads_module.start_read
    plan = Plan(reads="index", fault_phase=0)

    def wrong(raft: Raft, request: int) -> bool:
        return raft.role is Role.LEADER and start_read(raft, request)

    with planted(reads_module, "start_read", wrong):
        assert found_in(plan) == "progress"
        assert play(plan, oracles="clients").verdict == PASSED


def test_the_deletion_of_a_needed_segment_is_detected_without_a_crash():
    drop = WriteAheadLog.drop_segments_before
    plan = Plan(snapshot_every=5, segment_bytes=200, clients=4, think=10, network="slow")
    with planted(WriteAheadLog, "drop_segments_before", lambda wal, index: drop(wal, index + 9)):
        outcome = play(plan)
    assert outcome.invariant == "durable data is read back"
    assert "couldn't start if it crashed now" in outcome.message


def test_a_leader_that_stays_without_a_quorum_is_detected():
    plan = Plan(fault_phase=1500, faults=(Campaign(1, "m1"), Isolate(300, 700, "m1")))
    assert play(plan).verdict == PASSED
    with planted(leader, "_check_quorum_active", lambda raft: True):
        outcome = play(plan)
    assert outcome.invariant == "leaders without a quorum step down"
    assert "m1 remains the leader" in outcome.message


def test_a_bare_assertion_is_reported_with_its_line(tmp_path):
    # In a file of its own, because pytest would give the assertion a message.
    # Since Python 3.15, a traceback through code from `runpy.run_path` causes a warning.
    path, names = tmp_path / "bug.py", {}
    path.write_text("def wrong(raft):\n    assert raft.term < 0\n")
    exec(compile(path.read_text(), path, "exec"), names)
    with planted(Raft, "become_leader", names["wrong"]):
        outcome = play(QUIET)
    assert outcome.invariant == "no impossible state (AssertionError)"
    assert outcome.message == "assert raft.term < 0 (bug.py, wrong)"


@pytest.mark.parametrize(
    ("owner", "name", "reason"),
    [
        (Snapshotter, "encode", "hasn't finished its snapshot"),
        (Snapshotter, "begin", "has made no snapshot since entry 0"),
        (RawNode, "compact", "keeps the entries of its snapshot"),
        (Snapshotter, "_remove_files", "hasn't deleted the obsolete file"),
    ],
)
def test_a_log_that_is_never_compacted_is_detected(owner, name, reason):
    with planted(owner, name, lambda *arguments: None):
        outcome = play(Plan(members=1, snapshot_every=5, fault_phase=900))
    assert outcome.invariant == "logs are compacted"
    assert reason in outcome.message


def test_an_election_without_the_pre_votes_of_a_quorum_is_detected():
    plan = Plan(members=5, pre_vote=True, fault_phase=0)
    assert play(plan).verdict == PASSED

    def wrong(raft: Raft, message: Any) -> None:
        if raft.role is Role.PRECANDIDATE:
            candidate.start_election(raft)

    with planted(candidate, "on_pre_vote_reply", wrong):
        assert found_in(plan) == "elections follow a pre-vote"
