"""Checks that the fuzzer in `search/` finds a planted bug, and lists the mutants that it finds."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from simswarm.hunt.mutants import planted
from simswarm.hunt.raft.steps.checked_node import RULES
from simswarm.swarm.raft import RawNode
from tests.hunt.raft_mutants import RAFT_MUTANTS
from tests.swarm.raft.search import state_laws
from tests.swarm.raft.search.runs import draw_plan, run

MAX_RUNS = 3_000
STEP_RULES = frozenset(rule.name for rule in RULES)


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
    Bug("E05", "elected by a majority", 65),
    Bug("E06", "outdated messages change nothing", 6),
    Bug("E08", "a vote lasts for its term"),
    Bug("E09", "elected by a majority"),
    Bug("E10", "election timers restart for a reason", 39),
    Bug("E12", "pre-votes are answered", 5),
    Bug("E13", "deposed leaders are told", 143),
    Bug("E14", "live leaders keep their followers", 4),
    Bug("E16", "a quorum elects a lasting leader"),
    Bug("E17", "elected by a majority", 20),
    Bug("E18", "a quorum elects a lasting leader", 39),
    Bug("E20", "no call raises an exception (AssertionError in become_candidate)", 3),
    Bug("E21", "deserved votes are granted", 28),
    Bug("E22", "only up-to-date logs get votes", 4),
    Bug("E23", "deserved votes are granted", 63),
    Bug("E24", "only free votes are granted", 4),
    Bug("E25", "a vote lasts for its term"),
    Bug("E26", "a vote is durable"),
    Bug("E27", "only free votes are granted", 5),
    Bug("E28", "elected by a majority", 4),
    Bug("E29", "leaders without a quorum step down"),
    Bug("E30", "members follow the leader they hear", 27),
    Bug("E33", "a quorum elects a lasting leader"),
    Bug("E34", "targets start an election at once", 30),
    Bug("L01", "reads are linearizable", 388),
    Bug("L02", "forwarded reads are confirmed", 9),
    Bug("L03", "served reads are confirmed", 13),
    Bug("L04", "reads are linearizable", 76),
    Bug("L08", "active leaders accept proposals", 261),
    Bug("L09", "only active leaders accept proposals", 19),
    Bug("L13", "at rest, all reads have ended", 4),
    Bug("L15", "served reads are confirmed", 1),
    Bug("L16", "a quorum grants each lease", 26),
    Bug("L17", "no leader is elected during a lease", 44),
    Bug("L19", "served reads are confirmed", 1),
    Bug("M02", "one membership change at a time"),
    Bug("M05", "a quorum stores what is committed", 12),
    Bug("M06", "at rest, no transfer or change is under way"),
    Bug("M07", "at rest, no transfer or change is under way"),
    Bug("M11", "the applied entries determine the configuration"),
    Bug("M14", "one membership change at a time", 1),
    Bug("M15", "a log has one uncommitted change at most", 853),
    Bug("M16", "a quorum stores what is committed"),
    Bug("M17", "leaders commit what a quorum stores", 2),
    Bug("M20", "only voters start elections"),
    Bug("N01", "snapshots retain later entries", 29),
    Bug("N02", "log matching", 513),
    Bug("N03", "a snapshot agrees with the log"),
    Bug("N05", "log matching", 10),
    Bug("N06", "no member stops"),
    Bug("N07", "at rest, all members have applied everything", 247),
    Bug("N12", "an acknowledgement is durable"),
    Bug("N13", "the applied entries determine the configuration"),
    Bug("N16", "the persisted index is durable"),
    Bug("R01", "followers store what matches", 15),
    Bug("R02", "followers reject what doesn't match", 63),
    Bug("R04", "followers acknowledge what matches", 1),
    Bug("R05", "at rest, all members have applied everything", 10),
    Bug("R06", "leaders commit only what a quorum stores", 4),
    Bug("R07", "elected by a majority", 1),
    Bug("R08", "a term begins with an entry", 1),
    Bug("R09", "at rest, all members have applied everything", 10),
    Bug("R11", "log matching", 24),
    Bug("R12", "no member stops"),
    Bug("R13", "appends come from the log"),
    Bug("R17", "a follower acknowledges only its leader's entries", 13),
    Bug("R18", "at rest, all members have applied everything"),
    Bug("R19", "at rest, all members have applied everything"),
    Bug("R20", "a quorum stores what is committed"),
    Bug("R21", "outdated messages change nothing", 5),
    Bug("R22", "outdated messages change nothing", 5),
    Bug("R23", "match indexes are acknowledged", 4),
    Bug("R24", "at rest, all members have applied everything", 18),
]
"""The mutants that the fuzzer finds. Each other one needs a predicate in `tests/hunt/mutants/`."""


def assert_found(bug: Bug, patch: pytest.MonkeyPatch) -> None:
    """Require a run that violates a bug's law only while the bug is planted.

    Raft's own `check_invariants` is disabled, so that the fuzzer's laws must detect the bug. The
    step rules would report most bugs first, so they are disabled unless the law is one of them.
    """
    if bug.law not in STEP_RULES:
        patch.setattr(state_laws, "check_steps", lambda host: None)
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
