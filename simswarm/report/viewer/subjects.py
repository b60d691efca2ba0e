"""Describes what a page can be about: a cell of the table of sites, or a check that didn't pass.

A page's selection is a moment and the name of such a subject. The subject gives the headline, and
the service to mark and to scroll to.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Any, NamedTuple

from simswarm.report.sentences import format_time
from simswarm.report.site_table import count_seconds, describe_outage
from simswarm.report.viewer.page import Check
from simswarm.report.viewer.recording import Recording
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace.traffic import RequestFailed
from simswarm.swarm.base.words import plural

_Row = Mapping[str, Any]


class Subject(NamedTuple):
    """A site, a service or a check, at the moment that shows it best."""

    name: str
    t: Instant
    headline: str
    """An empty headline stands for the cause that the call graph shows for `flow`."""
    flow: str | None = None
    service: str | None = None
    """The service that is to blame."""
    mark: str = ""
    """A warning for the cards of that service's nodes."""


class _Failure(NamedTuple):
    sent: Instant
    failed: Instant
    callee: str
    """The service that the request didn't reach; empty if it never entered the swarm."""


class RunSubjects:
    """The subjects of one run."""

    def __init__(self, run: Recording) -> None:
        self._run = run
        self._turns: Sequence[_Row] = run.result.get("turns", ())
        flows = run.scenario.traffic
        intervals = (flow.rate.interval for flow in flows)
        self._intervals = dict(zip(list_flow_names(flows), intervals, strict=True))
        self._failures: defaultdict[str, list[_Failure]] = defaultdict(list)
        for record in run.records:
            if isinstance(record, RequestFailed):
                sent = record.t_ns - round(record.duration * SECOND)
                callee = "" if record.culprit == "entry_down" else record.callee or record.service
                self._failures[record.flow].append(_Failure(sent, record.t_ns, callee))
        self.cells = {
            (column, name): self._describe_cell(column, name)
            for column, turn in enumerate(self._turns)
            for name in (*turn["flows"], *turn["services"])
        }
        """The subject of each cell, by the index of its outage and the name of its row."""

    def __iter__(self) -> Iterator[Subject]:
        yield from self.cells.values()
        for check in self._run.objections:
            if check.at is not None:
                yield self._describe_check(check, _to_instant(check.at))

    def _describe_check(self, check: Check, t: Instant) -> Subject:
        if check.flow is None:
            mark = f"{check.service} has lost data" if check.kind == "data_kept" else ""
            is_lost = check.verdict == "fail"
            return Subject(check.name, t, check.text, None, check.service, mark if is_lost else "")
        begun = [column for column, turn in enumerate(self._turns) if _to_instant(turn["at"]) <= t]
        cell = self.cells.get((begun[-1], check.flow)) if begun else None
        if cell is None or not self._turns[begun[-1]]["flows"].get(check.flow, {}).get("cause"):
            return Subject(check.name, t, "", check.flow)
        return cell._replace(name=check.name, t=t)

    def _describe_cell(self, column: int, name: str) -> Subject:
        turn = self._turns[column]
        start = _to_instant(turn["at"])
        outage = describe_outage(turn, self._run.scenario.cluster.use_host_names)
        if name in turn["flows"]:
            following = self._turns[column + 1 : column + 2]
            end = _to_instant(following[0]["at"]) if following else inf
            failures = sorted(each for each in self._failures[name] if start <= each.sent < end)
            if failures:
                return self._describe_loss(name, turn["flows"][name], failures, outage)
            return Subject(name, start, f"no request of {name} fails {outage}", name)
        seconds = count_seconds(turn["services"][name])
        state = f"is down for {seconds:.1f} s" if seconds else "stays up"
        return Subject(name, start, f"{name} {state} {outage}", None, name)

    def _describe_loss(
        self, flow: str, loss: _Row, failures: Sequence[_Failure], outage: str
    ) -> Subject:
        count = round(count_seconds(loss) * SECOND / self._intervals[flow])
        first, last = (
            format_time(each.sent, self._run.end, unit=" s") for each in (failures[0], failures[-1])
        )
        period = f"at {first}" if first == last else f"from {first} to {last}"
        facts = f"{outage}: {plural(count, 'failed request')} {period}"
        t = failures[0].sent if loss.get("failed_at") is None else _to_instant(loss["failed_at"])
        if not (cause := loss.get("cause")):
            return Subject(flow, t, f"requests of {flow} fail {facts}", flow)
        # The largest burst of failures may begin with a minor cause.
        typical = [each for each in failures if each.callee == cause["service"]]
        if typical and not any(each.sent <= t <= each.failed for each in typical):
            t = next((each for each in typical if each.sent > t), typical[0]).sent
        text = self._run.scenario.cluster.use_host_names(cause["text"])
        headline = f"requests of {flow} fail: {text} ({facts})"
        return Subject(flow, t, headline, flow, cause["service"] or None)


def _to_instant(seconds: float) -> Instant:
    return round(seconds * SECOND)
