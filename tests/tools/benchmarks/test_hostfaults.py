"""The problems that the measurement of live runs on a failing machine reports."""

from __future__ import annotations

from collections import Counter

import pytest

from tools.benchmarks.hostfaults import CAUSES, Case, Outcome, draw, page, problems

SHORT = Case(1, "slow disk", 3.0, 2.0, ("m1",), True)


def test_every_fault_hits_scenarios_that_fail_and_that_pass() -> None:
    counted = Counter((case.fault, case.breaks) for case in map(draw, range(80)))
    assert counted == dict.fromkeys(((fault, bad) for fault in CAUSES for bad in (True, False)), 10)


@pytest.mark.parametrize(
    ("verdict", "cause", "unobserved", "problem"),
    [
        ("fail", "", (), ""),
        ("undecided", "m1 was stalled for 2.0 s", (), ""),
        ("pass", "", (), "the opposite"),
        ("fail", "", ("w1",), "although w1 was not observed"),
        ("undecided", "", (), "without naming the cause"),
        ("none", "refused: no such swarm", (), "without naming the cause"),
    ],
)
def test_wrong_and_unexplained_verdicts_are_problems(
    verdict: str, cause: str, unobserved: tuple[str, ...], problem: str
) -> None:
    outcome = Outcome(SHORT, verdict, cause, unobserved)
    found = " ".join(outcome.problems())
    assert problem in found
    assert bool(problem) is bool(found)


def test_four_of_five_short_faults_must_leave_a_verdict() -> None:
    decided, open_ = Outcome(SHORT, "fail"), Outcome(SHORT, "undecided", "m1 was stalled")
    assert problems([decided] * 4 + [open_]) == []
    assert problems([decided] * 3 + [open_]) == [
        "only 3 of 4 runs with a short fault have a verdict"
    ]
    assert "| slow disk | 4 | 0 | 3 | 1 | 0 |" in page([decided] * 3 + [open_])
