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
from simswarm.swarm.raft import Role
from simswarm.swarm.raft.messages import ReadProbeReply
from simswarm.swarm.raft.sessions import SessionTable, Verdict
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import Group, member


def create_group_with_leader(size=3, **settings):
    group = Group.of(size, **settings)
    # who may have promised a lease doesn't stand before that is over
    group.tick_all(10)
    assert group.leaders() == [1]
    return group


@rule("L05")
def is_lease_expired_after_missed_ticks():
    group = create_group_with_leader(lease_reads=True)
    group.tick_all(2)
    assert group[1].has_lease
    group[1].report_missed_ticks(50)
    return not group[1].has_lease


@rule("L06")
def is_lease_counted_from_probe():
    group = create_group_with_leader(lease_reads=True)
    group.isolate(1)
    group.tick(1)
    raft = group[1].raft
    first = raft.reads.rounds[0]
    group.tick(1, 3)
    group[1].step(ReadProbeReply(raft.term, 2, 1, first.number))
    return raft.reads.lease_from == first.began


@rule("L07")
def is_lease_revoked_by_transfer():
    group = create_group_with_leader(lease_reads=True)
    group.tick_all(2)
    assert group[1].has_lease
    group[1].raft.sent_timeout_now = True
    return not group[1].has_lease


@rule("L18")
def is_lease_respected_after_restart():
    return member(lease_reads=True).raft.in_lease


def boot_single_leader():
    me = (Member(1, "m1", "m1"),)
    config = NodeConfig("m1", "m1", NodeRole.MANAGER, (), me, raft=RaftSettings())
    node, _ = MemberBooter(Plan(members=1)).boot(config, {}, Entropy(1), Now(0, 0))
    node.raw.campaign()
    node.consensus.process_ready()
    assert node.raw.raft.role is Role.LEADER
    return node


@rule("L10")
def is_response_delayed_until_commit():
    frame = b"\x01\x00" + msgpack.encode(Command(1, 1, "write", "k", "x"))
    effects = boot_single_leader().step(Call(7, "", frame), Now(0, 0))
    return not any(isinstance(effect, Reply) for effect in effects)


@rule("L11")
def has_snapshot_all_sessions():
    table = SessionTable(100, 10)
    table.open(1, 0)
    return len(table.snapshot().sessions) == 1


@rule("L12")
def is_session_expired_by_log_timestamp():
    table = SessionTable(100, 10)
    table.open(1, 0)
    return table.check(1, 1, 1000)[0] is Verdict.EXPIRED


@rule("L14")
def is_repeated_command_applied_once():
    registers = KVStateMachine()
    data = msgpack.encode(Command(1, 1, "append", "k", "x"))
    registers.apply(1, data)
    registers.apply(2, data)
    return registers.values == {"k": "x"}
