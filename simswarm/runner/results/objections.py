"""Decides the verdict of a run, from everything that keeps it from passing.

    expectations, premises, invariants, `x-digest` ──> objections ──> verdict

`run`, pytest and `sweep` count every objection. Where faults are random, some objections say
nothing about the scenario. This module names each such exception.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

from simswarm.check.invariant import Invariant, describe_stopped_checkers
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.swarm.base.trace.scenario import Verdict


class Objection(NamedTuple):
    """A reason why a run doesn't pass."""

    kind: Literal[
        "expectation",
        "unrecoverable",  # An expectation failed after lost disks had left no quorum.
        "failed event",  # A command or a release failed.
        "premise",  # Any other premise is unmet.
        "invariant",
        "check gave up",  # The checker of an invariant reached a limit.
        "check raised",
        "no verdict",  # See `Run.why_undecided`.
        "digest",
    ]
    verdict: Verdict
    message: str
    """The reason, which starts with the name of its subject if it has one."""
    line: int = 0
    """The line in the scenario file; 0 if unknown."""
    quirks: Sequence[str] = ()


def find_objections(
    expectations: Iterable[ExpectationResult] = (),
    premises: Iterable[UnmetPremise] = (),
    invariants: Sequence[Invariant] = (),
) -> Iterator[Objection]:
    """Yield an objection for each check that hasn't passed, and for each unmet premise."""
    for result in expectations:
        if result.verdict != "pass":
            yield Objection(
                "unrecoverable" if result.unrecoverable else "expectation",
                result.verdict,
                f"{result.name}: {result.message}",
                result.line,
                result.quirks,
            )
    for premise in premises:
        yield Objection(
            "failed event" if premise.cause in ("command", "release") else "premise",
            "undecided",
            f"{premise.name}: {premise.advice}",
            premise.line,
        )
    for invariant in invariants:
        for violation in invariant.violations:
            yield Objection("invariant", "fail", f"{invariant.name}: {violation}")
    for has_raised in (True, False):
        reasons = (
            (item.name, item.stopped) for item in invariants if item.has_raised == has_raised
        )
        for line in describe_stopped_checkers(reasons):
            yield Objection("check raised" if has_raised else "check gave up", "undecided", line)


def decide_verdict(objections: Iterable[Objection]) -> Verdict:
    """Return `fail` if any objection is a failure, `pass` if there is none, or else `undecided`."""
    verdict: Verdict = "pass"
    for objection in objections:
        if objection.kind == "no verdict":
            return "undecided"  # A live run that departs from its scenario proves no failure.
        if verdict != "fail":
            verdict = objection.verdict
    return verdict


# ── the exceptions ───────────────────────────────────────────────────────────────────────────


def is_excused_in_hunt(objection: Objection) -> bool:
    """Return True for an objection that a hunt's random faults can cause in any scenario.

    `hunt` therefore refuses a file whose event fails without these faults.
    """
    return objection.kind in ("failed event", "unrecoverable")


def is_excused_in_example(objection: Objection) -> bool:
    """Return True if `simulate` ignores an objection to a generated or Raft-only scenario.

    Its random faults may leave no way to recover, or no time to decide a check.
    """
    if objection.kind == "expectation":
        return objection.verdict == "undecided"
    return objection.kind in ("unrecoverable", "check gave up", "no verdict")
