"""Dense plans make rare situations coincide, and four checks judge a duty when it arises."""

from __future__ import annotations

from collections import Counter
from hashlib import sha256
from types import SimpleNamespace

import msgspec
import pytest

from simswarm.hunt.mutants import planted
from simswarm.hunt.planfile import Finding, read, write
from simswarm.hunt.raft import node as node_module
from simswarm.hunt.raft.draw import DENSE_TICKS, generate_plan
from simswarm.hunt.raft.missed_faults import FaultTracker
from simswarm.hunt.raft.plan import ANY, LEADER, BadClock, Campaign, Crash, Isolate, Plan, Replay
from simswarm.hunt.raft.replays import MessageReplayer
from simswarm.hunt.raft.run import PASSED, play
from simswarm.lab.planning import PlanOptions, generate_plan_for_seed
from simswarm.swarm.base.effects import Written
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import LeaderHeartbeatReply, RaftConfig, Role, leader
from simswarm.swarm.raft.step import RULES
from simswarm.swarm.raftmember.group import GroupSettings
from tests.hunt.raft_mutants import RAFT_MUTANTS

ELECT_M1 = Campaign(1, "m1")


def is_dense(plan: Plan) -> bool:
    return plan.fault_phase == DENSE_TICKS * plan.tick and plan.election_ticks in (3, 7)


def test_half_of_the_default_plans_are_dense_and_a_quarter_transfer_to_all():
    plans = [generate_plan(seed) for seed in range(400)]
    assert 160 < sum(map(is_dense, plans)) < 240
    assert 70 < sum(plan.transfer_to_all for plan in plans) < 130
    assert not any(is_dense(generate_plan(seed, "snapshots")) for seed in range(100))


@pytest.mark.slow
def test_most_dense_runs_install_a_snapshot_and_many_enter_a_joint_configuration():
    plans = [plan for seed in range(60) if is_dense(plan := generate_plan(seed))]
    seen = Counter(name for plan in plans for name in play(plan, digest=False).counters)
    assert seen["snapshot installed"] > len(plans) / 2
    assert seen["joint configuration entered"] > len(plans) / 4


def test_every_size_and_limit_of_a_member_is_drawn():
    config = SimpleNamespace(name="m1", raft=SimpleNamespace(tick=1))
    drawn = []
    for seed in range(300):
        plan = generate_plan(seed)
        config.members = node_module.build_members(plan)
        drawn.append(node_module._build_settings(plan, config, pre_vote=False))
    for kind, values in ((GroupSettings, drawn), (RaftConfig, [each.raft for each in drawn])):
        sizes = [field.name for field in msgspec.structs.fields(kind) if field.type is int]
        constant = [name for name in sizes if len({getattr(each, name) for each in values}) == 1]
        assert len(sizes) > 3
        assert constant in (["tick"], ["id"])  # Both come from `config`.


def test_the_lab_keeps_its_plans():
    plans = [write(Finding(generate_plan_for_seed(seed, PlanOptions()))) for seed in range(100)]
    assert sha256("".join(plans).encode()).hexdigest()[:16] == "641973321735a686"


def test_faulty_clocks_stay_within_the_tolerance_of_leases():
    drifting = Plan(reads="lease", faults=(BadClock(0, 100, "m1", 20),))
    replace(drifting, lease_tolerance=50).validate()
    with pytest.raises(InvalidSpec, match="drift is 20"):
        replace(drifting, lease_tolerance=49).validate()


# ── the checks ───────────────────────────────────────────────────────────────────────────────


def test_a_leader_that_commits_late_is_detected(monkeypatch):
    def on_persisted_without_commit(raft):
        raft.term_unwritten = False
        raft.progress[raft.id].match = raft.log.persisted

    monkeypatch.setattr(leader, "on_persisted", on_persisted_without_commit)
    assert play(Plan(network="slow")).invariant == "leaders commit what a quorum stores"


def test_a_leader_that_checks_its_quorum_too_early_is_detected(monkeypatch):
    tick = leader.tick

    def impatient_tick(raft):
        tick(raft)
        if raft.role is Role.LEADER and raft.ticks - raft.progress[2].last_contact > 1:
            raft.become_follower(raft.term, 0)

    plan = Plan(election_ticks=10, faults=(ELECT_M1, Isolate(200, 2000, "m1")))
    assert play(plan).verdict == PASSED
    monkeypatch.setattr(leader, "tick", impatient_tick)
    assert play(plan).invariant == "leaders step down for a reason"


def test_a_member_that_catches_up_only_with_the_next_write_is_detected(monkeypatch):
    def reply_without_append(raft, message):
        progress = raft.progress[message.source]
        progress.last_contact = raft.ticks
        progress.paused = False

    faults = (ELECT_M1, Crash(200, "m3", "nothing", 2000))
    plan = Plan(transport="datagram", fault_phase=1000, clients=1, think=200, faults=faults)
    assert play(plan).verdict == PASSED
    monkeypatch.setitem(RULES[Role.LEADER], LeaderHeartbeatReply, reply_without_append)
    outcome = play(plan)
    assert outcome.invariant == "members catch up"
    assert outcome.message.startswith("m3 hasn't applied entry")


def test_a_transfer_that_always_fails_is_detected():
    plan = Plan(pre_vote=True, fault_phase=0, transfer_to_all=True)
    assert play(plan).checked["every voter can lead"] == 3
    with planted("E34"):
        assert play(plan).invariant in RAFT_MUTANTS["E34"].caught_by
        assert play(replace(plan, transfer_to_all=False)).verdict == PASSED


def test_the_final_transfers_do_not_count_as_coverage():
    plan = Plan(fault_phase=500)
    assert play(replace(plan, transfer_to_all=True)).counters == play(plan).counters


# ── replays ──────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("target", "receivers"), [(ANY, {"m1", "m2", "m3"}), ("m2", {"m2"}), (LEADER, {"m1"})]
)
def test_a_replay_duplicates_the_messages_to_its_target(monkeypatch, target, receivers):
    copied = set()
    monkeypatch.setattr(MessageReplayer, "_deliver_copy", lambda _, c: copied.add(c.send.target))
    plan = Plan(fault_phase=600, faults=(ELECT_M1, Replay(100, 300, ANY, 10, node=target)))
    assert read(write(Finding(plan))).plan == plan
    play(plan)
    assert copied == receivers


def test_a_message_is_replayed_only_if_its_own_write_became_durable():
    delivered = []
    hosts = {
        name: SimpleNamespace(name=name, boot_number=1, up=True, deliver_input=delivered.append)
        for name in ("m1", "m2")
    }
    world = SimpleNamespace(hosts=hosts, message_tap=None, now=0)
    fault = Replay(0, 100, ANY, 10)
    replayer = MessageReplayer(world, Entropy(1), FaultTracker(Plan(faults=(fault,))))
    replayer._is_link_blocked = lambda _: False
    replayer.on_step(hosts["m1"], Written(2), [])  # a later write to another file
    for token in (1, 2):
        send = SimpleNamespace(target="m2", frame=bytes([token]), after=token)
        replayer._deliver_copy(SimpleNamespace(source="m1", boot=1, send=send, fault=fault))
    assert [delivery.frame for delivery in delivered] == [bytes([2])]
