"""The correct code passes under every profile, and generated plans cover every mechanism."""

from __future__ import annotations

from collections import Counter
from typing import get_args

import pytest

from simswarm.hunt.raft.draw import PROFILES, generate_plan
from simswarm.hunt.raft.fault_generators import KINDS
from simswarm.hunt.raft.plan import (
    ANY,
    LEADER,
    BadClock,
    Change,
    Corrupt,
    Crash,
    CrashOnEvent,
    Fault,
    Plan,
    Replay,
    targets,
)
from simswarm.hunt.raft.run import NOT_RECOVERABLE, PASSED, UNKNOWN, play
from simswarm.hunt.raft.states import PROBES
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace
from tests.hunt.fault_kinds import FAULT_KINDS
from tests.searches import sizes

RIGHT = (PASSED, NOT_RECOVERABLE, UNKNOWN)
SEEDS = 25
RARE = ("joint configuration left by another leader", "keys written anew")
"""Seen about once in several hundred runs; only the slow tests require them."""


def counted(profile: str, seeds: range) -> tuple[Counter[str], Counter[str]]:
    """Run a hunt for each seed; count the events that they report, and their verdicts."""
    seen: Counter[str] = Counter()
    verdicts: Counter[str] = Counter()
    for seed in seeds:
        outcome = play(generate_plan(seed, profile))
        assert outcome.verdict in RIGHT, (profile, seed, outcome.invariant, outcome.message)
        verdicts[outcome.verdict] += 1
        seen.update(outcome.counters)
    return seen, verdicts


@pytest.fixture(scope="module", params=sizes(SEEDS))
def batch(request) -> Counter[str]:
    """Hunt with some seeds of each profile, and with up to `SEEDS` while a goal is missing."""
    goals = {*FAULT_KINDS, *PROBES} - set(RARE)
    total: Counter[str] = Counter()
    verdicts = {profile: Counter[str]() for profile in PROFILES}
    for seed in range(SEEDS):
        if seed >= request.param and all(total[goal] for goal in goals):
            break
        for profile in PROFILES:
            seen, verdict = counted(profile, range(seed, seed + 1))
            total += seen
            verdicts[profile] += verdict
    for profile, counts in verdicts.items():
        assert counts[PASSED] > counts.total() * 3 / 5, (profile, counts)
    return total


@pytest.mark.slow
def test_the_correct_code_passes_and_no_kind_of_fault_is_left_out(batch):
    assert [kind for kind in FAULT_KINDS if not batch[kind]] == []


@pytest.mark.slow
def test_hunts_reach_every_coverage_goal(batch):
    assert [probe for probe in PROBES if not batch[probe] and probe not in RARE] == []


@pytest.mark.soak
@pytest.mark.parametrize("profile", sorted(PROFILES))
def test_the_correct_code_passes_in_many_hunts(profile):
    counted(profile, range(100_000, 101_000))


@pytest.mark.soak
def test_the_default_profile_reaches_everything_by_itself():
    seen, _ = counted("swarm", range(50_000, 53_000))
    assert [name for name in (*PROBES, *FAULT_KINDS) if not seen[name]] == []


def test_every_fault_class_is_drawn_by_some_kind():
    drawn = {type(fault) for seed in range(150) for fault in generate_plan(seed, "swarm").faults}
    assert drawn == set(get_args(Fault))
    assert {kind for profile in PROFILES.values() for kind in profile.kinds} == set(KINDS)


def test_swarm_testing_leaves_features_out_and_uniform_does_not_choose_among_faults():
    swarm = [generate_plan(seed, "swarm") for seed in range(60)]
    for feature in ("snapshot_every", "segment_bytes", "encrypted", "spares", "value_bytes"):
        having = sum(bool(getattr(plan, feature)) for plan in swarm)
        assert 5 < having < 55, feature
    kinds = [len({type(fault) for fault in plan.faults}) for plan in swarm]
    assert min(kinds) < 5
    for seed in range(10):
        assert len({type(fault) for fault in generate_plan(seed, "uniform").faults}) > 8


def test_clocks_keep_to_what_leases_allow_and_disks_to_the_budget():
    for seed in range(300):
        plan = generate_plan(seed, "swarm")
        lost = [f for f in plan.faults if isinstance(f, Corrupt)]
        lost += [f for f in plan.faults if isinstance(f, Crash) and f.lose == "disk"]
        assert len(lost) <= plan.members - plan.majority + 1
        if plan.reads == "lease":
            drifts = [abs(f.drift) for f in plan.faults if isinstance(f, BadClock)]
            assert max(drifts, default=0) <= 4


@pytest.mark.parametrize(
    ("plan", "said"),
    [
        (Plan(reads="lease", check_quorum=False), "check_quorum"),
        (Plan(reads="guess"), "reads"),
        (Plan(reads="lease", faults=(BadClock(0, 100, "m1", 10),)), "drift"),
        (Plan(faults=(Change(0, "add", "m4"),)), "expected one of"),
        (Plan(spares=1, faults=(Change(0, "swap", "m4"),)), "change"),
        (Plan(faults=(Replay(0, 100, "Gossip", 100),)), "message"),
        (Plan(faults=(CrashOnEvent(0, "m1", "effect", "nothing", 10, 0),)), "nth"),
        (Plan(spares=9), "spares"),
    ],
)
def test_invalid_arguments_are_refused(plan, said):
    with pytest.raises(InvalidSpec, match=said):
        plan.validate()


def test_a_run_with_all_features_enabled_is_deterministic():
    plan = Plan(
        members=4,
        spares=2,
        snapshot_every=10,
        segment_bytes=400,
        encrypted=True,
        reads="lease",
        session_life=900,
        value_bytes=200,
        apply_bytes=100,
        faults=tuple(
            fault
            for seed in (3, 8)
            for fault in generate_plan(seed, "swarm").faults
            if not isinstance(fault, BadClock)
        ),
    )
    there = {*plan.machines, LEADER, ANY}
    known = [f for f in plan.faults if not isinstance(f, Change) and there.issuperset(targets(f))]
    plan = replace(plan, faults=(*known, Change(600, "learn", "m5")))
    first = play(plan)
    assert first.verdict in RIGHT
    assert play(plan) == first
