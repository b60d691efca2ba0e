"""Finds the verdicts that rest on a count of requests, some of which a live run didn't measure.

Not here: `availability`, which judges such requests as if they had failed, and as if they hadn't.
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


def why_unknown(
    view: ClusterView, checker: ExpectationChecker, triggers: Sequence[Condition]
) -> str:
    """Return why a checker's verdict can't be trusted; empty if it can.

    `triggers` are the conditions of events: without its event, a run isn't that of the scenario.
    """
    own = [checker.check.condition] if hasattr(checker.check, "condition") else []
    was_true = checker.verdict == ("fail" if isinstance(checker.check, Never) else "pass")
    own = [one for one in own if not (was_true and _LOWER_BOUND.fullmatch(one.source))]
    period = (None, None if checker.at is None else checker.at + 1)
    for subject, conditions in (("it", own), ("the condition of an event", triggers)):
        for log in (log for one in conditions for log in _logs_read(view, one)):
            if log.missed(period):
                reason = log.why_missed(period)
                return f"{subject} counts requests that weren't measured: {reason}"
    return ""


def _logs_read(view: ClusterView, condition: Condition) -> Iterator[RequestLog]:
    names_count = any(name in condition.source for name in _COUNTS_OF_SERVICES)
    for path in condition.paths:
        match path.parts:
            case ("flows", flow, *_):
                yield view.requests.log(flow)
            case ("services", service, count, *_) if count in _COUNTS_OF_SERVICES:
                yield from view.requests.to_service(service)
            case ("services", service) if names_count:
                yield from view.requests.to_service(service)
            case (root,) if root == "flows" or (root == "services" and names_count):
                yield from map(view.requests.log, view.flows)
