"""Decides whether a run did what its scenario describes. If it didn't, the run can't pass.

"No request failed during the update" proves nothing if the update was refused. So every event must
take effect, unless its failure is intended:

- the event has `may_fail: true`;
- its command failed under a nemesis, whose random faults can break any command;
- its command failed, and a passing expectation has read the response.

Not here: recording what events did (`state/event_log.py`), the verdicts of expectations that count
from a failed event (`expectations/monitor.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

from simswarm.runner.expectations.checker import AlwaysChecker, ExpectationChecker
from simswarm.runner.state.event_log import Cause, ErrorResponse, FailedEvent
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.moments import AfterEvent
from simswarm.scenario.grammar.variables import LAST_COMMAND
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.trace import TraceRecord

MAY_FAIL_HINT = "if that is intended, add 'may_fail: true' to the event"


class UnmetPremise(NamedTuple):
    """Something that a scenario describes and that didn't happen in a run.

    Attributes:
        name: What didn't happen, such as `event 'upgrade'` or `event 2 (crash)`.
        cause: The kind of the reason.
        message: The reason.
        event: The index of the event among the scenario's events; None for other premises.
        line: The line of the event in the scenario file; 0 if unknown.
    """

    name: str
    cause: Cause | Literal["gossip"]
    message: str
    event: int | None = None
    line: int = 0

    def __str__(self) -> str:
        return f"{self.name}: {self.message}"

    @property
    def advice(self) -> str:
        """The message, followed for an event by the way to allow its failure."""
        return self.message if self.event is None else f"{self.message} ({MAY_FAIL_HINT})"


def find_unintended(
    failures: Iterable[FailedEvent],
    scenario: Scenario,
    checkers: Sequence[ExpectationChecker],
    trace: Sequence[TraceRecord],
) -> Iterator[UnmetPremise]:
    """Yield an unmet premise for each failed event whose failure isn't intended."""
    passed = [checker for checker in checkers if checker.verdict == "pass"]
    for failure in failures:
        event, number = failure.event, failure.number
        is_allowed = failure.cause == "command" and (
            scenario.nemesis is not None
            or any(_has_read(checker, failure, trace) for checker in passed)
        )
        if not event.may_fail and not is_allowed:
            name = f"event '{event.id}'" if event.id else f"event {number + 1} ({event.verb})"
            yield UnmetPremise(name, failure.cause, failure.reason, number, event.line)


def _has_read(
    checker: ExpectationChecker, failure: FailedEvent, trace: Sequence[TraceRecord]
) -> bool:
    """Return True if an expectation's condition has read the response to a failed command."""
    condition: Condition | None = getattr(checker.check, "condition", None)
    if condition is None or not failure.responses:
        return False
    paths = [path.parts for path in condition.paths]
    if any(path[:2] == ("events", failure.event.id) for path in paths):
        return True
    nodes = {path[1] for path in paths if path[0] == "nodes" and LAST_COMMAND in path[2:3]}
    # A macro such as `nodes.exists(n, nodes[n].last_command…)` names no node.
    reads_all_nodes = ("nodes",) in paths and LAST_COMMAND in condition.source
    responses = [
        response for response in failure.responses if reads_all_nodes or response.node in nodes
    ]
    after = getattr(checker.check, "after", None)
    reads_error = any(path[2:] == (LAST_COMMAND, "error") for path in paths)
    if reads_error and isinstance(after, AfterEvent) and after.id == failure.event.id:
        # If the previous command had the same error, this passes before the response arrives.
        return bool(responses)
    return _was_visible(responses, checker, trace)


def _was_visible(
    responses: Sequence[ErrorResponse], checker: ExpectationChecker, trace: Sequence[TraceRecord]
) -> bool:
    """Return True if a response was its node's `last_command` at a time that decided a check."""
    start, end = checker.span if isinstance(checker, AlwaysChecker) else (checker.at, checker.at)
    if not responses or start is None or end is None:
        return False
    latest = {
        record.node: record.t for record in trace if record.kind == "call" and record.t <= start
    }
    return any(latest.get(node, at) <= at <= end for node, at in responses)
