"""Checks that the fuzzer in `search/` finds a planted bug."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import pytest

from simswarm.swarm.raft import RawNode
from tests.swarm.raft.search.runs import draw_plan, run

MAX_RUNS = 3_000


@dataclass(frozen=True)
class Bug:
    """A function that plants a bug, a law that the bug violates, and a seed that shows it."""

    plant: Callable[[pytest.MonkeyPatch], None]
    law: str
    first_seed: int = 0

    def __str__(self) -> str:
        return self.plant.__name__


def assert_found(bug: Bug, patch: pytest.MonkeyPatch) -> None:
    """Plant a bug, and require a violation of its law, without Raft's own `check_invariants`."""
    patch.setattr(RawNode, "check_invariants", lambda node: None)
    bug.plant(patch)
    other_laws = set()
    for seed in range(bug.first_seed, bug.first_seed + MAX_RUNS):
        if failure := run(draw_plan(seed)):
            if failure.law == bug.law:
                return
            other_laws.add(failure.law)
    pytest.fail(f"expected a violation of {bug.law!r}, found {sorted(other_laws)}")
