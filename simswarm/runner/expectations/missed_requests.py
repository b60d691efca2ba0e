"""Detects verdicts that are unreliable because a run on real containers left requests unmeasured.

`availability.py` handles unmeasured requests itself, by evaluating the best and the worst case.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from simswarm.runner.expectations.checker import ExpectationChecker
from simswarm.runner.state.requests import RequestLog
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.model.expect import Never

_COUNTS_OF_SERVICES = ("failed_requests", "broken_connections")
_LOWER_BOUND = re.compile(r"""\s*\w+(\.\w+|\[['"][^'"]*['"]\])+\s*>=?\s*\d+\s*""")
"""A condition such as `flows.web.failed_requests > 5`: further requests can't make it false."""


def find_unmeasured_reason(
    view: ClusterView, checker: ExpectationChecker, triggers: Sequence[Condition]
) -> str:
    """Return the reason why unmeasured requests make a verdict unreliable, or an empty string.

    `triggers` are the events' conditions. They matter because an event that failed to fire changes
    the run.
    """
    own: list[Condition] = []
    if hasattr(checker.check, "condition"):
        was_true = checker.verdict == ("fail" if isinstance(checker.check, Never) else "pass")
        if not (was_true and _LOWER_BOUND.fullmatch(checker.check.condition.source)):
            own.append(checker.check.condition)
    period = (None, None if checker.at is None else checker.at + 1)
    for subject, conditions in (("it", own), ("the condition of an event", triggers)):
        for log in (
            log for condition in conditions for log in _find_referenced_logs(view, condition)
        ):
            if log.missed(period):
                reason = log.get_first_miss_reason(period)
                return f"{subject} counts requests that weren't measured: {reason}"
    return ""


def _find_referenced_logs(view: ClusterView, condition: Condition) -> Iterator[RequestLog]:
    names_count = any(name in condition.source for name in _COUNTS_OF_SERVICES)
    for path in condition.paths:
        match path.parts:
            case ("flows", flow, *_):
                yield view.requests.log(flow)
            case ("services", service, count, *_) if count in _COUNTS_OF_SERVICES:
                yield from view.requests.get_service_logs(service)
            case ("services", service) if names_count:
                yield from view.requests.get_service_logs(service)
            case (root,) if root == "flows" or (root == "services" and names_count):
                yield from map(view.requests.log, view.flows)
