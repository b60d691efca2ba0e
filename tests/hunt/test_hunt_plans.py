"""Generated plans are valid."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.hunt.raft.draw import PROFILES, generate_plan
from simswarm.hunt.raft.plan import MAX_MEMBERS, Crash, CrashOnEvent, Link, Partition, Plan
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace


@settings(max_examples=60, deadline=None)
@given(st.integers(0), st.sampled_from(sorted(PROFILES)), st.none() | st.integers(1, MAX_MEMBERS))
def test_every_plan_drawn_is_valid(seed, profile, members):
    plan = generate_plan(seed, profile, members=members)
    plan.validate()
    assert members in (None, plan.members)


def test_a_seed_gives_the_same_plan_in_every_generator():
    assert generate_plan(7, "swarm") == generate_plan(7, "swarm")
    assert generate_plan(7, "swarm") != generate_plan(8, "swarm")


def test_swarm_testing_leaves_whole_kinds_out():
    kinds = [
        frozenset(type(fault) for fault in generate_plan(n, "swarm").faults) for n in range(60)
    ]
    for kind in (Crash, CrashOnEvent, Partition, Link):
        have = sum(kind in found for found in kinds)
        assert 5 < have < 55, kind


def test_the_simplest_plan_is_harmless():
    assert Plan().faults == ()
    Plan().validate()


def test_a_member_in_two_groups_is_refused():
    plan = replace(Plan(), faults=(Partition(0, 10, (("m1",), ("m1", "m2"))),))
    with pytest.raises(InvalidSpec, match="two groups"):
        plan.validate()
