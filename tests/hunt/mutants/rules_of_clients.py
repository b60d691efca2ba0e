"""Rules that planted bugs of reads, leadership transfers and client sessions break (group L)."""

from __future__ import annotations

from msgspec import msgpack

from simswarm.hunt.raft.kv_state_machine import KVStateMachine
from simswarm.hunt.raft.node import MemberBooter
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.register_commands import Command
from simswarm.swarm.base.effects import Call, Reply
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Now
from simswarm.swarm.model.config import Member, NodeConfig, RaftSettings
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.raft import Membership, Role, reads
from simswarm.swarm.raft.messages import ReadProbeReply, RequestVoteReply
from simswarm.swarm.raft.ready import NO_LEASE
from simswarm.swarm.raft.sessions import SessionTable, Verdict
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import Group, deliver, drain, member, settle


def leading(size=3, **settings):
    group = Group.of(size, **settings)
    # who may have promised a lease doesn't stand before that is over
    group.tick_all(10)
    assert group.leaders() == [1]
    return group


def new_leader():
    """One that doesn't know yet what its predecessors committed."""
    node = member(1, (1, 2, 3), terms=(1, 1))
    node.campaign()
    drain(node)
    deliver(node, RequestVoteReply(node.raft.term, 2, 1, True))
    return node


def answered(node):
    return [state.request for batch in settle(node) for state in batch.read_states]


@rule("L01")
def a_new_leader_does_not_know_yet():
    node = new_leader()
    node.read_index(1)
    drain(node)
    node.step(ReadProbeReply(node.raft.term, 2, 1, 1))
    return answered(node) == []


@rule("L02")
def a_leader_asks_who_follows():
    group = leading()
    group.isolate(1)
    group[1].read_index(1)
    return answered(group[1]) == []


@rule("L03")
def an_earlier_round_confirms_no_later_read():
    node = leading()[1]
    for request in (1, 2):
        node.read_index(request)
        drain(node)
    node.step(ReadProbeReply(node.raft.term, 2, 1, 1))
    return answered(node) == [1]


@rule("L04")
def a_read_waits_for_its_index():
    raft = leading()[1].raft
    raft.reads.confirmed = [(99, 1)]
    return reads.take_finished_reads(raft) == ()


@rule("L05")
def time_that_was_slept_through_counts():
    group = leading(lease_reads=True)
    group.tick_all(2)
    assert group[1].has_lease
    group[1].report_missed_ticks(50)
    return not group[1].has_lease


@rule("L06")
def a_lease_counts_from_its_question():
    group = leading(lease_reads=True)
    group.isolate(1)
    group.tick(1)
    raft = group[1].raft
    first = raft.reads.rounds[0]
    group.tick(1, 3)
    group[1].step(ReadProbeReply(raft.term, 2, 1, first.number))
    return raft.reads.lease_from == first.began


@rule("L07")
def a_leader_that_transfers_has_no_lease():
    group = leading(lease_reads=True)
    group.tick_all(2)
    assert group[1].has_lease
    group[1].raft.sent_timeout_now = True
    return not group[1].has_lease


@rule("L08")
def a_transfer_ends():
    group = leading()
    group.isolate(3)
    group[1].transfer_leadership(3)
    group.tick(1, 15)
    return group[1].raft.transferee == 0


@rule("L09")
def a_leader_that_transfers_refuses_proposals():
    group = leading()
    group.isolate(3)
    group[1].transfer_leadership(3)
    return group[1].propose(b"x") is None


@rule("L13")
def an_early_read_waits():
    node = new_leader()
    node.read_index(1)
    return len(node.raft.reads.waiting) == 1


@rule("L15")
def learners_confirm_no_read():
    node = leading(dynamic=True)[1]
    raft = node.raft
    raft.adopt(Membership((1, 2, 3), (), (4,)))
    raft.track_members()
    node.read_index(1)
    drain(node)
    node.step(ReadProbeReply(raft.term, 4, 1, raft.reads.number))
    return answered(node) == []


@rule("L16")
def new_members_void_the_lease():
    group = leading(lease_reads=True, dynamic=True)
    group.tick_all(2)
    raft = group[1].raft
    assert raft.reads.lease_from > NO_LEASE
    reads.on_members_changed(raft)
    return raft.reads.lease_from == NO_LEASE


@rule("L17")
def a_lease_ends():
    group = leading(lease_reads=True)
    group.tick_all(2)
    group[1].raft.reads.lease_from -= 100
    return not group[1].has_lease


@rule("L18")
def a_member_keeps_to_a_granted_lease():
    return member(lease_reads=True).raft.in_lease


@rule("L19")
def a_follower_asks_its_leader():
    group = leading()
    group[2].read_index(1)
    return answered(group[2]) == []


def leading_alone():
    me = (Member(1, "m1", "m1"),)
    config = NodeConfig("m1", "m1", NodeRole.MANAGER, (), me, raft=RaftSettings())
    node, _ = MemberBooter(Plan(members=1)).boot(config, {}, Entropy(1), Now(0, 0))
    node.raw.campaign()
    node.consensus.process_ready()
    assert node.raw.raft.role is Role.LEADER
    return node


@rule("L10")
def a_client_is_told_when_it_is_done():
    frame = b"\x01\x00" + msgpack.encode(Command(1, 1, "write", "k", "x"))
    effects = leading_alone().step(Call(7, "", frame), Now(0, 0))
    return not any(isinstance(effect, Reply) for effect in effects)


@rule("L11")
def sessions_are_in_the_snapshot():
    table = SessionTable(100, 10)
    table.open(1, 0)
    return len(table.snapshot().sessions) == 1


@rule("L12")
def sessions_end_by_stamps():
    table = SessionTable(100, 10)
    table.open(1, 0)
    return table.check(1, 1, 1000)[0] is Verdict.EXPIRED


@rule("L14")
def a_repeated_command_counts_once():
    registers = KVStateMachine()
    data = msgpack.encode(Command(1, 1, "append", "k", "x"))
    registers.apply(1, data)
    registers.apply(2, data)
    return registers.values == {"k": "x"}
