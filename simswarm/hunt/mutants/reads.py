"""Planted bugs of reads, leases, transfers, and answers to clients (group L).

`bug` replaces the functions named under `changes` by the one that it decorates, whose first
argument is the original. `caught_by` lists invariants; at least one should be violated.

Source: the reports named with each; THESIS 3.10, 6.3, 6.4; etcd-io/raft read_only.go.
"""

from __future__ import annotations

from typing import Any

from simswarm.hunt.mutants.patch import Patch, bug, patched_bug, then_set
from simswarm.hunt.raft.kv_state_machine import Done, KVStateMachine, entry_data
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

CLIENTS_SEE = (
    "reads see acknowledged writes",
    "linearizable",
    "exactly once",
    "applied entries match the log",
    "snapshots match the log",
)


@bug(
    "L10",
    "a write is answered before it is committed",
    caught_by=CLIENTS_SEE,
    changes="hunt.raft.node.HuntNode.on_call",
    rule="PAPER 5.3: respond after the entry is applied",
)
def _client_is_told_at_once(original: Any, node: HuntNode, call: Call) -> None:
    original(node, call)
    command = decode_command(entry_data(call.frame))
    if command.op in ("write", "append"):
        for index, (_, waiting) in list(node._waiting.items()):
            if waiting == call.id:
                del node._waiting[index]
                node._out.reply(call.id, Done(None, index))


bug(
    "L11",
    "sessions are not in the snapshot",
    caught_by=CLIENTS_SEE,
    changes="swarm.raft.sessions.SessionTable.snapshot",
    rule="THESIS 6.3: sessions are part of the replicated state",
)(lambda original, table: SessionSnapshot(original(table).clock, ()))


@patched_bug(
    "L12",
    "sessions end by each member's own clock",
    caught_by=CLIENTS_SEE,
    changes="swarm.raft.sessions.SessionTable._advance",
    rule="THESIS 6.3: all members expire a session at the same entry",
)
def _sessions_end_by_own_clock(patch: Patch) -> None:
    advance: Any = SessionTable._advance
    step = HuntNode.step
    clock = [0]

    def look(node: HuntNode, input: Input, now: Now) -> list[Effect]:
        clock[0] = now.wall // MILLISECOND
        return step(node, input, now)

    def mutant(table: SessionTable, stamp: int) -> None:
        advance(table, clock[0])

    patch.attribute(HuntNode, "step", look)
    patch.attribute(SessionTable, "_advance", mutant)


@bug(
    "L14",
    "a repeated command counts again",
    caught_by=CLIENTS_SEE,
    changes="hunt.raft.kv_state_machine.KVStateMachine.apply",
    rule="THESIS 6.3: a command that was applied is answered, not applied",
)
def _repeated_commands_count_again(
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


def _leads(raft: Raft) -> bool:
    return raft.role is Role.LEADER


bug(
    "L01",
    "reads are answered before the leader knows what is committed",
    caught_by=STALE,
    changes="swarm.raft.reads._knows_commit",
    rule="THESIS 6.4: wait for an entry of the own term to be committed",
    report="https://github.com/etcd-io/etcd/issues/7331",
)(lambda *_: True)


bug(
    "L02",
    "a leader answers reads without asking who still follows",
    caught_by=STALE,
    changes="swarm.raft.reads._take",
    rule="THESIS 6.4: exchange heartbeats with a majority first",
    rare=True,
)(lambda _, raft, read: reads._answer(raft, read, raft.log.committed))


@bug(
    "L03",
    "an answer to an earlier round counts for the present one",
    caught_by=STALE,
    changes="swarm.raft.reads.on_probe_reply",
    rule="THESIS 6.4: a round that began after the request",
    report="https://github.com/etcd-io/etcd/pull/10864",
)
def _any_round_counts(_: Any, raft: Raft, message: ReadProbeReply) -> None:
    progress = raft.progress[message.source]
    progress.heard = raft.ticks
    progress.read_round = raft.reads.number
    reads._confirm(raft)


@bug(
    "L04",
    "a read is answered before its index is applied",
    caught_by=STALE,
    changes="swarm.raft.reads.take_results",
    rule="THESIS 6.4: wait until the state machine has advanced that far",
)
def _read_does_not_wait(_: Any, raft: Raft) -> tuple[ReadState, ...]:
    mine = raft.reads
    results = [ReadState(request, None) for request in mine.failed]
    results += [ReadState(request, index) for index, request in mine.confirmed]
    mine.failed, mine.confirmed = [], []
    raft.holds_reads = False
    return tuple(results)


bug(
    "L05",
    "time in which a member was paused doesn't count against its lease",
    caught_by=STALE,
    changes="swarm.raft.rawnode.RawNode.report_missed_ticks",
    rule="THESIS 6.4.1: leases rest on clocks",
    report="https://github.com/etcd-io/etcd/issues/6005",
)(lambda *_: None)


@bug(
    "L06",
    "a lease counts from the answer, not from the question",
    caught_by=STALE,
    changes="swarm.raft.reads._confirm",
    rule="THESIS 6.4.1: from the start of the round",
    report="https://github.com/tikv/tikv/issues/964",
)
def _lease_from_the_answer(original: Any, raft: Raft) -> None:
    before = raft.reads.lease_from
    original(raft)
    if raft.reads.lease_from != before:
        raft.reads.lease_from = reads._clock(raft)


@bug(
    "L07",
    "a lease outlives a leadership transfer",
    caught_by=STALE,
    changes="swarm.raft.reads.has_lease",
    rule="no lease after another member was told to campaign",
    report="https://github.com/databendlabs/openraft/issues/1747",
)
def _lease_outlives_the_transfer(original: Any, raft: Raft) -> bool:
    handed, raft.sent_timeout_now = raft.sent_timeout_now, False
    try:
        return bool(original(raft))
    finally:
        raft.sent_timeout_now = handed


bug(
    "L08",
    "a transfer that fails never ends",
    caught_by=STUCK,
    changes="swarm.raft.leader.transfer",
    rule="THESIS 3.10: a transfer is aborted after an election timeout",
    report="https://github.com/hashicorp/raft/issues/696",
)(then_set(transfer_ends=1 << 60))


@bug(
    "L09",
    "proposals are taken during a transfer",
    caught_by=STUCK,
    changes="swarm.raft.rawnode.RawNode.propose",
    rule="THESIS 3.10: the prior leader stops accepting requests",
    report="https://github.com/hashicorp/raft/pull/487",
    equivalent="no promise is broken: entries that the target lacks make it lose its election, or "
    "it never has all of them and isn't asked; either way the transfer fails and is given up after "
    "an election time-out. Only how often transfers succeed is worse",
)
def _proposals_during_a_transfer(original: Any, node: RawNode, data: bytes) -> Any:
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
    changes="swarm.raft.reads._take",
    rule="every read is answered or fails",
    report="https://github.com/restatedev/restate/pull/2950",
)
def _early_read_is_dropped(original: Any, raft: Raft, read: PendingRead) -> None:
    if reads._knows_commit(raft):
        original(raft, read)


@patched_bug(
    "L15",
    "a read round counts learners",
    caught_by=STALE,
    changes="swarm.raft.reads._confirm",
    rule="THESIS 6.4: a majority of the voters",
    report="https://github.com/etcd-io/etcd/pull/10864",
)
def _half_confirms_a_read(patch: Patch) -> None:
    confirm: Any = reads._confirm

    def mutant(raft: Raft) -> None:
        voting, voters = raft.voting, raft.membership.voters
        learners = tuple(raft.progress[id] for id in raft.membership.learners)
        newest = sorted((seen.read_round for seen in (*voting, *learners)), reverse=True)
        enough = newest[quorum.majority(len(voters)) - 1]
        for seen in voting:
            seen.read_round = max(seen.read_round, enough)
        confirm(raft)

    def send_to_all(raft: Raft) -> None:
        for peer in raft.peers:
            if raft.progress[peer].read_round < raft.reads.number:
                raft.send(ReadProbe(raft.term, raft.id, peer, raft.reads.number))

    patch.attribute(reads, "_confirm", mutant)
    patch.attribute(reads, "_send_probes", send_to_all)


bug(
    "L16",
    "a change of membership leaves the lease as it was",
    caught_by=STALE,
    changes="swarm.raft.reads.on_members_changed",
    rule="a new configuration needs a new lease",
    equivalent="any quorum of the new configuration has a member of the majority that promised: "
    "quorums of neighbours meet. A second change is committed by a majority that heard the leader "
    "after the first was applied, and each heartbeat renews a promise, so that later ones don't "
    "outrun the lease either. To void it is to be on the safe side",
)(lambda _, raft: reads._confirm(raft))


@bug(
    "L17",
    "a lease has no end",
    caught_by=STALE,
    changes="swarm.raft.reads.has_lease",
    rule="THESIS 6.4.1: an election timeout, less the clock drift",
    report="https://github.com/tikv/tikv/issues/964",
)
def _lease_has_no_end(_: Any, raft: Raft) -> bool:
    granted = raft.reads.lease_from > NO_LEASE
    return raft.config.lease_reads and _leads(raft) and granted


@bug(
    "L18",
    "members that promised a lease vote all the same once they were restarted",
    caught_by=STALE,
    changes="swarm.raft.raft.Raft.in_lease",
    rule="the promise of a lease binds across restarts and terms",
)
def _promise_of_a_lease_is_forgotten(_: Any, raft: Raft) -> bool:
    return (
        raft.config.check_quorum
        and raft.leader != NO_LEADER
        and raft.election_elapsed < raft.config.election_ticks
    )


@bug(
    "L19",
    "a follower that is asked to pass a read on answers with what it knows to be committed",
    caught_by=STALE,
    changes="swarm.raft.reads.start_read",
    rule="THESIS 6.4: a follower asks the leader for a read index",
)
def _follower_answers_reads(original: Any, raft: Raft, request: int) -> bool:
    if _leads(raft) or raft.leader == NO_LEADER:
        return bool(original(raft, request))
    raft.reads.forwarded.append(request)
    raft.reads_busy = True
    reads.on_reply(raft, ReadReply(raft.term, raft.leader, raft.id, request, raft.log.committed))
    return True
