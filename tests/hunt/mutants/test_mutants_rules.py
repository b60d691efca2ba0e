"""Each planted bug breaks the rule it is named for, and only while it is planted."""

from __future__ import annotations

import pytest

from simswarm.hunt.mutants import planted
from simswarm.hunt.mutants.patch import RARE
from tests.hunt.mutants import (  # noqa: F401 - they fill the table
    rules_of_clients,
    rules_of_disks,
    rules_of_elections,
    rules_of_groups,
    rules_of_logs,
)
from tests.hunt.mutants.rules import RULES, is_broken_by
from tests.hunt.raft_mutants import RAFT_MUTANTS
from tests.swarm.raft.planted_bugs import CATALOG_BUGS


def test_each_mutant_is_either_found_by_the_fuzzer_or_has_a_predicate():
    shown = [*RULES, *(bug.mutant for bug in CATALOG_BUGS)]
    assert sorted(shown) == [id for id in RAFT_MUTANTS if not id.endswith(RARE)]


@pytest.mark.parametrize("id", sorted(RULES))
def test_a_planted_bug_breaks_its_rule_while_it_is_planted(id):
    assert RULES[id](), "the right code keeps the rule"
    assert is_broken_by(id)
    assert RULES[id](), "afterwards it does again"


def test_n13_sends_a_snapshot_with_an_index_that_is_one_too_high():
    with planted("N13"):
        group, sent = rules_of_groups.catch_up_by_snapshot(more=1)
        assert sent[0].snapshot.index == group[1].raft.snapshot.index + 1


def test_a_planted_bug_is_always_removed_afterwards():
    with pytest.raises(ZeroDivisionError):
        fail_with_a_bug_planted()
    assert RULES["E31"]()


def fail_with_a_bug_planted():
    with planted("E31"):
        assert not RULES["E31"]()
        raise ZeroDivisionError
