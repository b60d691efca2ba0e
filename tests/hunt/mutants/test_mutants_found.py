"""A hunt finds its planted bug, and the same hunt passes on the correct code.

Each seed is known to find its bug, and each bug is in a different mechanism. A change to the
generation of sparse plans invalidates the seeds.
"""

from __future__ import annotations

import pytest

from simswarm.hunt.mutants import planted
from simswarm.hunt.raft.draw import generate_sparse_plan
from simswarm.hunt.raft.run import play
from tests.hunt.raft_mutants import RAFT_MUTANTS

SEEDS = {
    "D01": 7,  # durability
    "E01": 1,  # elections
    "L13": 5,  # reads
    "M10": 7,  # an id used twice
    "M18": 37,  # joint membership
    "M20": 2,  # learners
    "N05": 54,  # compaction
    "N10": 1_286,  # a snapshot half written
    "R12": 1,  # heartbeats
}


@pytest.mark.parametrize(("id", "seed"), SEEDS.items())
@pytest.mark.slow
def test_a_hunt_finds_the_bug_and_nothing_else(id, seed):
    plan = generate_sparse_plan(seed, "swarm")
    with planted(id):
        found = play(plan)
    assert found.violated
    assert found.invariant in RAFT_MUTANTS[id].caught_by
    assert not play(plan).violated


BEGINNINGS = {
    "E02": (1, "one vote per term"),
    "L01": (46, "commits need a current-term entry"),
    "L17": (8, "a lease is exclusive"),
    "N01": (172, "snapshots retain later entries"),
    "N05": (361, "entries come from leaders"),
    "R21": (8, "only elected leaders are followed"),
}


@pytest.mark.parametrize(
    ("id", "seed", "invariant"), [(id, *row) for id, row in BEGINNINGS.items()]
)
def test_a_bug_is_detected_at_its_cause_not_at_its_symptom(id, seed, invariant):
    with planted(id):
        assert play(generate_sparse_plan(seed, "swarm")).invariant == invariant
