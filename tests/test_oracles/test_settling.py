"""After its scenario, a swarm keeps running until no outcome check is pending."""

from __future__ import annotations

import pytest

from simswarm.hunt.raft.run import NOT_RECOVERABLE
from simswarm.hunt.swarm.failures import summarize_run
from simswarm.swarm.base.time import SECOND
from tests.oracles import checks
from tests.oracles.base import OutcomeCheck
from tests.oracles.runner import run_checked
from tools.fuzz.target import add_outcome_checks

SCENARIO = """\
simswarm: 1
name: settling
cluster: {managers: 1, workers: 1}
until: 5s
events: [%s]
"""


class WaitsUntilTen(OutcomeCheck):
    rule = "ten seconds pass"

    def find_unmet_condition(self) -> str:
        return "it is too early" if self.view.now < 10 * SECOND else ""


@pytest.fixture(autouse=True)
def one_check(monkeypatch):
    monkeypatch.setattr(checks, "CHECKS", (WaitsUntilTen,))


def test_a_run_continues_until_nothing_is_missing():
    run = run_checked(SCENARIO % "{at: 7s, crash: w1, may_fail: true}")
    assert (run.verdict, run.result["simulated_seconds"]) == ("pass", 10)
    assert run.result["outcome"] == {"settling_began": 5, "not_evaluated": None, "quirks": []}
    assert run.result["nodes"]["w1"]["up"], "no event fires after the end"


def test_a_check_still_pending_at_the_limit_is_a_violation(monkeypatch):
    monkeypatch.setattr(checks, "SETTLING_LIMIT", 2 * SECOND)
    run = run_checked(SCENARIO % "")
    [violation] = run.invariants[-1].violations
    assert (run.verdict, violation.message) == ("fail", "2s after the last fault, it is too early")


def test_the_swarm_settles_only_after_its_last_fault():
    run = run_checked(SCENARIO % "{at: 1s, pause: w1, for: 20s}")
    assert (run.result["simulated_seconds"], run.result["outcome"]["not_evaluated"]) == (21, None)


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("pause: w1", "w1 is paused"),
        ("crash: m1", "the managers have no quorum"),
        ("slow: {target: w1, service_time: 10ms}", "w1 is slow"),
        ("clock: {target: m1, jump: 2h}", "the clock of m1 is wrong"),
        (
            "link: {drop: Assignments}, for: 1s",
            "a link has dropped Assignments, which is never retransmitted",
        ),
    ],
)
def test_the_result_says_why_an_end_was_not_evaluated(fault, reason):
    run = run_checked(SCENARIO % f"{{at: 1s, {fault}}}")
    assert run.result["outcome"]["not_evaluated"] == reason
    assert run.verdict == "undecided"
    assert run.expectations[-1].message == f"the final state was not evaluated: {reason}"
    assert add_outcome_checks(summarize_run(run)).verdict == NOT_RECOVERABLE


def test_a_check_that_breaks_leaves_the_run_undecided(monkeypatch):
    monkeypatch.setattr(WaitsUntilTen, "find_unmet_condition", lambda self: 1 / 0)
    assert run_checked(SCENARIO % "").verdict == "undecided"
