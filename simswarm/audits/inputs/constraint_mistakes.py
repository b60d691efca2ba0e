"""Finds placement constraints that no node of any swarm can satisfy.

Docker accepts them, and the service's tasks stay pending. Describing the cluster doesn't help.
"""

from __future__ import annotations

from itertools import permutations
from typing import NamedTuple

from simswarm.scenario.loading.placement import suggest_constraint_spelling
from simswarm.swarm.model.constraints import Constraint, Subject, fold, parse
from simswarm.swarm.model.specs import ServiceSpec


class ConstraintMistake(NamedTuple):
    """A constraint that can never be satisfied."""

    constraint: str
    explanation: str


def find_constraint_mistake(spec: ServiceSpec) -> ConstraintMistake | None:
    """Return a service's first constraint that is misspelled, or that contradicts another one."""
    texts = spec.task.placement.constraints
    constraints = dict(zip(texts, parse(texts), strict=True))
    for text, constraint in constraints.items():
        if hint := suggest_constraint_spelling(text, constraint):
            return ConstraintMistake(text, f"no node can ever satisfy '{text}'; {hint}")
    for first, second in permutations(constraints, 2):
        if _excludes(constraints[first], constraints[second]):
            return ConstraintMistake(second, f"no node can satisfy both '{first}' and '{second}'")
    return None


def _excludes(first: Constraint, second: Constraint) -> bool:
    is_same_key = (first.subject, first.label) == (second.subject, second.label)
    if not (is_same_key and first.equal) or first.subject is Subject.IP:  # Subnets can overlap.
        return False
    return (fold(first.value) == fold(second.value)) != second.equal
