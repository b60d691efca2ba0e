"""Planted bugs in Raft's reads, leases, leadership transfer and client sessions (group L).

`@bug` replaces the functions listed in `changes` with the decorated function, which receives the
original as its first argument. `caught_by` lists the invariants that should detect the bug.

Source: the report linked from each bug; THESIS 3.10, 6.3, 6.4; etcd-io/raft read_only.go.
"""

from __future__ import annotations

from typing import Any

from simswarm.hunt.mutants.patch import Patch, bug, patched_bug
from simswarm.hunt.raft.kv_state_machine import Done, KVStateMachine, frame_to_entry_data
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.register_commands import decode_command
from simswarm.swarm.base.effects import Call, Effect, Input
from simswarm.swarm.base.time import MILLISECOND, Now
from simswarm.swarm.raft import Role, quorum, reads
from simswarm.swarm.raft.messages import NO_LEADER, ReadProbe, ReadProbeReply, ReadReply
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.rawnode import RawNode
from simswarm.swarm.raft.ready import NO_LEASE, PendingRead, ReadState
from simswarm.swarm.raft.sessions import SessionSnapshot, SessionTable
from tests.hunt.raft_mutants.helpers import set_attributes_after_call

CLIENT_VISIBLE = (
    "reads see acknowledged writes",
    "linearizable",
    "exactly once",
    "applied entries match the log",
    "snapshots match the log",
)


@bug(
    "L10",
    "a write is answered before it is committed",
    caught_by=CLIENT_VISIBLE,
    changes="hunt.raft.node.HuntNode.on_call",
    rule="PAPER 5.3: respond after the entry is applied",
)
def _acknowledge_write_before_commit(original: Any, node: HuntNode, call: Call) -> None:
    original(node, call)
    command = decode_command(frame_to_entry_data(call.frame))
    if command.op in ("write", "append"):
        for index, (_, waiting) in list(node._waiting.items()):
            if waiting == call.id:
                del node._waiting[index]
                node._out.reply(call.id, Done(None, index))


bug(
    "L11",
    "sessions are not in the snapshot",
    caught_by=CLIENT_VISIBLE,
    changes="swarm.raft.sessions.SessionTable.snapshot",
    rule="THESIS 6.3: sessions are part of the replicated state",
)(lambda original, table: SessionSnapshot(original(table).clock, ()))


@patched_bug(
    "L12",
    "sessions expire by each member's local clock",
    caught_by=CLIENT_VISIBLE,
    changes="swarm.raft.sessions.SessionTable._expire_sessions",
    rule="THESIS 6.3: all members expire a session at the same entry",
)
def _expire_sessions_by_local_clock(patch: Patch) -> None:
    advance: Any = SessionTable._expire_sessions
    step = HuntNode.step
    clock = [0]

    def record_clock(node: HuntNode, input: Input, now: Now) -> list[Effect]:
        clock[0] = now.wall // MILLISECOND
        return step(node, input, now)

    def mutant(table: SessionTable, stamp: int) -> None:
        advance(table, clock[0])

    patch.attribute(HuntNode, "step", record_clock)
    patch.attribute(SessionTable, "_expire_sessions", mutant)


@bug(
    "L14",
    "a retried command is applied twice",
    caught_by=CLIENT_VISIBLE,
    changes="hunt.raft.kv_state_machine.KVStateMachine.apply",
    rule="THESIS 6.3: a command that was applied is answered, not applied",
)
def _apply_retried_command_again(
    original: Any, registers: KVStateMachine, index: int, data: bytes
) -> Any:
    command = decode_command(data)
    if command.op == "open":
        return original(registers, index, data)
    registers.index = index
    return registers.perform(command)


STALE = (
    "linearizable",
    "a lease is exclusive",
    "reads see acknowledged writes",
    "commits need a current-term entry",
)
STUCK = (
    "progress",
    "every read is answered",
    "leadership transfers end",
    "members catch up",
    "a leader is elected",
)


def _is_leader(raft: Raft) -> bool:
    return raft.role is Role.LEADER


bug(
    "L01",
    "a new leader serves reads before it has committed an entry of its term",
    caught_by=("forwarded reads are confirmed", "served reads are confirmed", *STALE),
    changes="swarm.raft.reads._has_committed_in_term",
    rule="THESIS 6.4: wait for an entry of the own term to be committed",
    report="https://github.com/etcd-io/etcd/issues/7331",
)(lambda *_: True)


bug(
    "L02",
    "a leader serves reads without confirming its leadership",
    caught_by=("forwarded reads are confirmed", "served reads are confirmed", *STALE),
    changes="swarm.raft.reads._accept_read",
    rule="THESIS 6.4: exchange heartbeats with a majority first",
    rare=True,
)(lambda _, raft, read: reads._send_read_index(raft, read, raft.log.committed))


@bug(
    "L03",
    "a response to an earlier heartbeat round counts for the current round",
    caught_by=("forwarded reads are confirmed", "served reads are confirmed", *STALE),
    changes="swarm.raft.reads.on_probe_reply",
    rule="THESIS 6.4: only a heartbeat round that began after the read request counts",
    report="https://github.com/etcd-io/etcd/pull/10864",
)
def _accept_stale_heartbeat_response(_: Any, raft: Raft, message: ReadProbeReply) -> None:
    progress = raft.progress[message.source]
    progress.last_contact = raft.ticks
    progress.read_round = raft.reads.number
    reads._complete_confirmed_reads(raft)


@bug(
    "L04",
    "a read is answered before its index is applied",
    caught_by=("served reads are confirmed", *STALE),
    changes="swarm.raft.reads.take_finished_reads",
    rule="THESIS 6.4: wait until the state machine has advanced that far",
)
def _serve_read_before_apply(_: Any, raft: Raft) -> tuple[ReadState, ...]:
    read_tracker = raft.reads
    results = [ReadState(request, None) for request in read_tracker.failed]
    results += [ReadState(request, index) for index, request in read_tracker.confirmed]
    read_tracker.failed, read_tracker.confirmed = [], []
    raft.has_confirmed_reads = False
    return tuple(results)


bug(
    "L05",
    "time in which a member was paused doesn't count against its lease",
    caught_by=("a quorum grants each lease", *STALE),
    changes="swarm.raft.rawnode.RawNode.report_missed_ticks",
    rule="THESIS 6.4.1: leases depend on accurate clocks",
    report="https://github.com/etcd-io/etcd/issues/6005",
)(lambda *_: None)


@bug(
    "L06",
    "a lease starts at the response instead of the request",
    caught_by=("a quorum grants each lease", *STALE),
    changes="swarm.raft.reads._complete_confirmed_reads",
    rule="THESIS 6.4.1: a lease is measured from the start of the heartbeat round",
    report="https://github.com/tikv/tikv/issues/964",
)
def _start_lease_at_response(original: Any, raft: Raft) -> None:
    before = raft.reads.lease_from
    original(raft)
    if raft.reads.lease_from != before:
        raft.reads.lease_from = reads._get_elapsed_ticks(raft)


@bug(
    "L07",
    "a lease outlives a leadership transfer",
    caught_by=("a quorum grants each lease", *STALE),
    changes="swarm.raft.reads.has_lease",
    rule="no lease after another member was told to campaign",
    report="https://github.com/databendlabs/openraft/issues/1747",
)
def _keep_lease_after_transfer(original: Any, raft: Raft) -> bool:
    handed, raft.sent_timeout_now = raft.sent_timeout_now, False
    try:
        return bool(original(raft))
    finally:
        raft.sent_timeout_now = handed


bug(
    "L08",
    "a transfer that fails never ends",
    caught_by=("active leaders accept proposals", *STUCK),
    changes="swarm.raft.leader.transfer",
    rule="THESIS 3.10: a transfer is aborted after an election timeout",
    report="https://github.com/hashicorp/raft/issues/696",
)(set_attributes_after_call(transfer_ends=1 << 60))


@bug(
    "L09",
    "a leader accepts proposals during a leadership transfer",
    caught_by=("only active leaders accept proposals",),
    changes="swarm.raft.rawnode.RawNode.propose",
    rule="THESIS 3.10: the prior leader stops accepting requests",
    report="https://github.com/hashicorp/raft/pull/487",
)
def _accept_proposals_during_transfer(original: Any, node: RawNode, data: bytes) -> Any:
    raft = node.raft
    target, raft.transferee = raft.transferee, NO_LEADER
    try:
        return original(node, data)
    finally:
        raft.transferee = target


@bug(
    "L13",
    "a read at a new leader gets no answer",
    caught_by=STUCK,
    changes="swarm.raft.reads._accept_read",
    rule="every read is answered or fails",
    report="https://github.com/restatedev/restate/pull/2950",
)
def _drop_read_at_new_leader(original: Any, raft: Raft, read: PendingRead) -> None:
    if reads._has_committed_in_term(raft):
        original(raft, read)


@patched_bug(
    "L15",
    "learners count toward the quorum that confirms a read",
    caught_by=("served reads are confirmed", *STALE),
    changes="swarm.raft.reads._complete_confirmed_reads",
    rule="THESIS 6.4: a majority of the voters",
    report="https://github.com/etcd-io/etcd/pull/10864",
)
def _count_learners_for_read_quorum(patch: Patch) -> None:
    confirm: Any = reads._complete_confirmed_reads

    def mutant(raft: Raft) -> None:
        voting, voters = raft.voting, raft.membership.voters
        learners = tuple(raft.progress[id] for id in raft.membership.learners)
        newest = sorted((member.read_round for member in (*voting, *learners)), reverse=True)
        enough = newest[quorum.majority(len(voters)) - 1]
        for member in voting:
            member.read_round = max(member.read_round, enough)
        confirm(raft)

    def send_to_all(raft: Raft) -> None:
        for peer in raft.peers:
            if raft.progress[peer].read_round < raft.reads.number:
                raft.send(ReadProbe(raft.term, raft.id, peer, raft.reads.number))

    patch.attribute(reads, "_complete_confirmed_reads", mutant)
    patch.attribute(reads, "_send_probes", send_to_all)


bug(
    "L16",
    "a membership change doesn't invalidate the lease",
    caught_by=("a quorum grants each lease",),
    changes="swarm.raft.reads.on_members_changed",
    rule="a new configuration needs a new lease",
)(lambda _, raft: reads._complete_confirmed_reads(raft))


@bug(
    "L17",
    "a lease never expires",
    caught_by=("a quorum grants each lease", *STALE),
    changes="swarm.raft.reads.has_lease",
    rule="THESIS 6.4.1: a lease lasts an election timeout minus the clock drift",
    report="https://github.com/tikv/tikv/issues/964",
)
def _never_expire_lease(_: Any, raft: Raft) -> bool:
    granted = raft.reads.lease_from > NO_LEASE
    return raft.config.lease_reads and _is_leader(raft) and granted


@bug(
    "L18",
    "restarted members grant votes during a lease that they had granted",
    caught_by=("live leaders keep their followers", *STALE),
    changes="swarm.raft.raft.Raft.in_lease",
    rule="a granted lease remains binding across restarts and terms",
)
def _forget_granted_lease_on_restart(_: Any, raft: Raft) -> bool:
    return (
        raft.config.check_quorum
        and raft.leader != NO_LEADER
        and raft.election_elapsed < raft.config.election_ticks
    )


@bug(
    "L19",
    "a follower serves a read at its own commit index instead of forwarding it",
    caught_by=("served reads are confirmed", *STALE),
    changes="swarm.raft.reads.start_read",
    rule="THESIS 6.4: a follower asks the leader for a read index",
)
def _serve_read_at_follower(original: Any, raft: Raft, request: int) -> bool:
    if _is_leader(raft) or raft.leader == NO_LEADER:
        return bool(original(raft, request))
    raft.reads.forwarded.append(request)
    raft.reads_active = True
    reads.on_reply(raft, ReadReply(raft.term, raft.leader, raft.id, request, raft.log.committed))
    return True
