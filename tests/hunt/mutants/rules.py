"""Predicates that are true for the correct code and false with a planted bug.

A mutant without any effect would pass every hunt unnoticed. So each mutant that Raft's fuzzer
doesn't find (`tests/swarm/raft/planted_bugs.py`) has a predicate that distinguishes it from the
correct code.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.hunt.mutants import planted

Rule = Callable[[], bool]
RULES: dict[str, Rule] = {}


def rule(*ids: str) -> Callable[[Rule], Rule]:
    """The predicate below is what these mutants break."""

    def take(predicate: Rule) -> Rule:
        for id in ids:
            assert id not in RULES, id
            RULES[id] = predicate
        return predicate

    return take


def is_broken_by(id: str) -> bool:
    """Return True if a planted bug breaks its rule, or makes its test raise an exception."""
    with planted(id):
        try:
            return not RULES[id]()
        except Exception:
            return True
