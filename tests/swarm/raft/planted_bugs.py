"""Checks that the fuzzer in `search/` finds a planted bug, and lists the mutants that it finds."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from simswarm.hunt.mutants import planted
from simswarm.swarm.raft import RawNode
from tests.hunt.raft_mutants import RAFT_MUTANTS
from tests.swarm.raft.search.runs import draw_plan, run

MAX_RUNS = 3_000


@dataclass(frozen=True)
class Bug:
    """A bug, a law that the bug violates, and a seed that shows it."""

    mutant: str | Callable[[pytest.MonkeyPatch], None]
    """An id of `RAFT_MUTANTS`, or a function that plants a bug which that catalog lacks."""
    law: str
    first_seed: int = 0

    def __str__(self) -> str:
        return self.mutant if isinstance(self.mutant, str) else self.mutant.__name__


CATALOG_BUGS = [
    Bug("D01", "a quorum stores what is committed"),
    Bug("D03", "a vote is durable"),
    Bug("D07", "state machine safety"),
    Bug("D14", "an acknowledgement is durable"),
    Bug("D15", "the persisted index is durable", 13),
    Bug("E01", "a vote is durable"),
    Bug("E04", "a vote lasts for its term"),
    Bug("E05", "a quorum elects a leader", 65),
    Bug("E06", "a message of an old term changes nothing", 6),
    Bug("E08", "a vote lasts for its term"),
    Bug("E09", "a quorum elects a leader"),
    Bug("E10", "a quorum elects a lasting leader", 39),
    Bug("E13", "a quorum elects a lasting leader", 143),
    Bug("E16", "a quorum elects a lasting leader"),
    Bug("E17", "a quorum elects a leader", 21),
    Bug("E18", "a quorum elects a lasting leader", 39),
    Bug("E20", "no call raises an exception (AssertionError in become_candidate)", 3),
    Bug("E22", "only an up-to-date log gets a vote"),
    Bug("E23", "only an up-to-date log gets a vote", 63),
    Bug("E24", "a vote lasts for its term"),
    Bug("E25", "a vote lasts for its term"),
    Bug("E26", "a vote is durable"),
    Bug("E27", "a vote lasts for its term", 5),
    Bug("E28", "a quorum elects a leader", 4),
    Bug("E29", "a leader without a quorum steps down"),
    Bug("E33", "a quorum elects a lasting leader"),
    Bug("E34", "a transfer needs no tick", 30),
    Bug("L01", "reads are linearizable", 388),
    Bug("L02", "a quorum confirms a read after it began"),
    Bug("L03", "a quorum confirms a read after it began", 13),
    Bug("L04", "reads are linearizable", 76),
    Bug("L09", "only an active leader accepts a write", 19),
    Bug("L13", "at rest, all reads have ended", 4),
    Bug("L15", "a quorum confirms a read after it began", 1),
    Bug("L17", "no leader is elected during a lease", 44),
    Bug("L19", "a quorum confirms a read after it began", 1),
    Bug("M02", "one membership change at a time"),
    Bug("M05", "a quorum stores what is committed", 12),
    Bug("M06", "at rest, no transfer or change is under way"),
    Bug("M07", "at rest, no transfer or change is under way"),
    Bug("M11", "the applied entries determine the configuration"),
    Bug("M14", "one membership change at a time", 1),
    Bug("M15", "one membership change at a time", 853),
    Bug("M16", "a quorum stores what is committed"),
    Bug("M17", "a quorum stores what is committed", 12),
    Bug("N02", "log matching", 513),
    Bug("N03", "a snapshot agrees with the log"),
    Bug("N05", "log matching", 10),
    Bug("N06", "no member stops"),
    Bug("N07", "at rest, all members have applied everything", 247),
    Bug("N12", "an acknowledgement is durable"),
    Bug("N13", "the applied entries determine the configuration"),
    Bug("N16", "the persisted index is durable"),
    Bug("R01", "a quorum stores what is committed", 15),
    Bug("R02", "log matching", 63),
    Bug("R05", "at rest, all members have applied everything", 10),
    Bug("R06", "a leader commits an entry of its term"),
    Bug("R07", "a quorum elects a leader"),
    Bug("R08", "a change needs no tick", 1),
    Bug("R09", "at rest, all members have applied everything", 10),
    Bug("R11", "log matching", 24),
    Bug("R12", "no member stops"),
    Bug("R13", "at rest, all members have applied everything"),
    Bug("R17", "a follower acknowledges only its leader's entries", 13),
    Bug("R18", "at rest, all members have applied everything"),
    Bug("R19", "at rest, all members have applied everything"),
    Bug("R20", "a quorum stores what is committed"),
    Bug("R21", "a message of an old term changes nothing", 5),
    Bug("R22", "a message of an old term changes nothing", 5),
    Bug("R23", "a quorum stores what is committed"),
    Bug("R24", "at rest, all members have applied everything", 18),
]
"""The mutants that the fuzzer finds. Each other one needs a predicate in `tests/hunt/mutants/`."""


def assert_found(bug: Bug, patch: pytest.MonkeyPatch) -> None:
    """Require a run that violates a bug's law only while the bug is planted.

    Raft's own `check_invariants` is disabled, so that the fuzzer's laws must detect the bug.
    """
    patch.setattr(RawNode, "check_invariants", lambda node: None)
    with _plant(bug):
        seed = _find_violating_seed(bug)
    assert run(draw_plan(seed)) is None, "the run also fails without the bug"


@contextmanager
def _plant(bug: Bug) -> Iterator[None]:
    if isinstance(bug.mutant, str):
        with planted(RAFT_MUTANTS[bug.mutant].id):
            yield
    else:
        with pytest.MonkeyPatch.context() as patch:
            bug.mutant(patch)
            yield


def _find_violating_seed(bug: Bug) -> int:
    other_laws = set()
    for seed in range(bug.first_seed, bug.first_seed + MAX_RUNS):
        if failure := run(draw_plan(seed)):
            if failure.law == bug.law:
                return seed
            other_laws.add(failure.law)
    pytest.fail(f"expected a violation of {bug.law!r}, found {sorted(other_laws)}")
