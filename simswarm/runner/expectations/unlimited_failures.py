"""Notes failed requests that a passing `max_downtime` may seem to rule out."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.runner.expectations.availability import AvailabilityChecker
from simswarm.runner.expectations.checker import ExpectationChecker
from simswarm.scenario.model.expect import Availability, Check


def format_unlimited_failure_notes(checkers: Sequence[ExpectationChecker]) -> list[str]:
    """Return a note for each `max_downtime` that passed with failed requests, but no downtime.

    There are no notes if an expectation limits failed requests.
    """
    if any(_limits_failed_requests(checker.check) for checker in checkers):
        return []
    failed = {checker.name for checker in checkers if checker.verdict == "fail"}
    notes = [
        f"line {checker.expectation.line}: '{checker.name}' passed although requests failed, "
        "because scattered failures aren't downtime; to limit them, add `failed_requests`"
        for checker in checkers
        if isinstance(checker, AvailabilityChecker)
        and checker.verdict == "pass"
        and checker.name not in failed
        and checker.has_failures_without_downtime()
    ]
    return list(dict.fromkeys(notes))  # Each occurrence of a repeated event has its own checker.


def _limits_failed_requests(check: Check) -> bool:
    if isinstance(check, Availability):
        return check.failed_requests is not None
    return hasattr(check, "condition") and "failed_requests" in check.condition.source
