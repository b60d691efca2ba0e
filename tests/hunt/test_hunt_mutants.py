"""Planted bugs are found, shrunk, and removed afterwards."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from simswarm.hunt.mutants import mutant, planted
from simswarm.hunt.planfile import read
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import PASSED, play
from simswarm.hunt.search import Chunk, Search, run_chunk
from simswarm.hunt.target import ManagersTarget
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft.raft import Raft
from tests.hunt.raft_mutants import RAFT_MUTANTS

QUICK = ("D03", "E04", "E24", "L10", "R07", "R17", "R18")
"""Found within about a hundred hunts."""
SLOW = [id for id, found in RAFT_MUTANTS.items() if not found.equivalent and id not in QUICK]


def found_within(id: str, seeds: int):
    totals = run_chunk(Chunk(ManagersTarget("swarm", id), 1, seeds))
    return totals.failed[0] if totals.failed else None


@pytest.mark.parametrize("id", QUICK)
@pytest.mark.slow
def test_a_planted_bug_is_found_by_the_invariant_it_breaks(id):
    failure = found_within(id, 400)
    assert failure is not None
    assert failure[1] in RAFT_MUTANTS[id].caught_by


@pytest.mark.soak
@pytest.mark.parametrize("id", SLOW)
def test_every_planted_bug_is_found_in_time(id):
    assert found_within(id, 8000) is not None


def test_a_planted_bug_is_removed_afterwards():
    before = Raft.send_durable
    with planted("D03"):
        assert Raft.send_durable is not before
        assert play(Plan()).violated
    assert Raft.send_durable is before
    assert play(Plan()).verdict == PASSED


def test_every_mutant_can_be_planted_and_removed():
    for id in RAFT_MUTANTS:
        with planted(id):
            pass
    assert play(Plan()).verdict == PASSED


def test_an_unknown_mutant_is_refused_with_the_list_of_known_ones():
    with pytest.raises(Unsupported, match="E05"):
        mutant("X99")


@pytest.mark.slow
def test_a_shrunk_plan_still_fails_and_each_fault_is_necessary():
    seed, invariant, _ = found_within("D01", 400)
    caught = ManagersTarget("swarm", "D01").shrink(seed)
    again = read(caught.text)
    small = again.plan
    assert caught.invariant == invariant
    assert 0 < len(small.faults) < caught.original_count
    assert all(caught.necessary)
    with planted(again.mutant):
        outcome = play(small)
        assert (outcome.invariant, outcome.digest) == (invariant, caught.digest)
        for position in range(len(small.faults)):
            rest = small.faults[:position] + small.faults[position + 1 :]
            assert play(replace(small, faults=rest)).invariant != invariant


@pytest.mark.slow
def test_a_search_stops_at_the_first_violation_and_can_resume():
    # in this process, so that nothing is planted in another test's worker
    with ThreadPoolExecutor(1) as pool:
        found = Search(ManagersTarget("swarm", "R07"), 1, 400)
        found.run(pool, 1)
        assert found.totals.failed
        clean = Search(ManagersTarget("no-faults"), 1, 25)
        clean.run(pool, 1)
    assert not clean.totals.failed
    assert clean.totals.runs == 25
    assert clean.next_seed == 26
