"""Keeps an expectation about requests from passing on an outage that they may have missed.

Simulated requests notice only the services that they are known to call. If a site might need
another service (`scenario/programs/possible_needs.py`), and that service was down in the window,
the expectation is undecided. The loss of one of several tasks causes no downtime, but it can fail
requests, so it counts for the limits on those.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property

from simswarm.runner.expectations.checker import AlwaysChecker, ExpectationChecker
from simswarm.runner.expectations.request_subjects import find_request_subjects
from simswarm.runner.state.dependencies import is_unavailable_to
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.durations import LONGEST
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Call
from simswarm.scenario.model.expect import Availability, Check
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.scenario.programs.possible_needs import (
    PossibleNeed,
    PossibleNeeds,
    format_known_calls,
)
from simswarm.swarm.base.time import Instant


class UnknownNeeds:
    """Follows the services that the sites of a run might need."""

    def __init__(self, view: ClusterView, scenario: Scenario, inferred: InferenceResult) -> None:
        self._view = view
        self._scenario = scenario
        self._inferred = inferred
        self._finder = PossibleNeeds(scenario, inferred)
        self._exempt: set[str] = set()
        self._outages: defaultdict[PossibleNeed, list[tuple[Instant, Instant]]] = defaultdict(list)
        """The periods in which each callee was unavailable. An ongoing one ends at `LONGEST`."""
        self._serving: dict[str, int] = {}
        self._losses: defaultdict[str, list[Instant]] = defaultdict(list)
        """The times at which a task of each service stopped serving."""

    def exempt(self, callers: Iterable[str]) -> None:
        """Treat the calls of these services as known, before the scenario begins."""
        self._exempt.update(callers)

    def observe(self, now: Instant) -> None:
        """Record which of the services are down, or have lost a task."""
        view = self._view
        for need in self._needs:
            callee = need.callee.name
            exists = callee in view.committed.service_names
            is_down = exists and is_unavailable_to(view, need.caller.name, callee)
            outages = self._outages[need]
            was_down = bool(outages) and outages[-1][1] == LONGEST
            if is_down and not was_down:
                outages.append((now, LONGEST))
            elif was_down and not is_down:
                outages[-1] = outages[-1][0], now
        for name in self._serving:
            if view.truth.serving[name] < self._serving[name]:
                self._losses[name].append(now)
        self._serving = {name: view.truth.serving[name] for name in self._watched}

    def explain_doubtful_pass(self, checker: ExpectationChecker) -> str:
        """Return a reason if a possible need was unavailable in the window of a checker."""
        needs = self._list_needs(checker.check) if self._needs else []
        for need, event in self._find_disturbed(needs, checker):
            callers = dict.fromkeys(other.caller for other in needs)
            return (
                f"{event}, and {need.caller.name} may need {need.callee.name} ({need.reason}); "
                f"if it does, {self._describe_addition(need)}; "
                f"if not, write {format_known_calls(self._inferred, callers)}"
            )
        return ""

    @cached_property
    def _needs(self) -> list[PossibleNeed]:
        if self._exempt.issuperset(self._inferred.services.by_name):
            return []
        checks = (expectation.check for expectation in self._scenario.expect)
        return list(dict.fromkeys(need for check in checks for need in self._list_needs(check)))

    @cached_property
    def _watched(self) -> list[str]:
        callees = list(dict.fromkeys(need.callee for need in self._needs))
        return [service.name for service in self._inferred.list_needed_services(callees)]

    def _list_needs(self, check: Check) -> list[PossibleNeed]:
        flows, services = find_request_subjects(check, self._view.flows, self._inferred)
        finder = self._finder
        groups = (*map(finder.list_for_flow, flows), *map(finder.list_for_service, services))
        return [need for needs in groups for need in needs if need.caller.name not in self._exempt]

    def _find_disturbed(
        self, needs: Sequence[PossibleNeed], checker: ExpectationChecker
    ) -> Iterator[tuple[PossibleNeed, str]]:
        """Yield each need whose callee may have failed requests in a window, and what happened."""
        check = checker.check
        first, last = checker.span if isinstance(checker, AlwaysChecker) else (0, checker.at)
        start, end = first or 0, LONGEST if last is None else last
        accepted = check.unless_down if isinstance(check, Availability) else ()
        needs = [need for need in needs if need.callee.name not in accepted]
        for need in needs:
            if any(begin < end and start < until for begin, until in self._outages[need]):
                yield need, f"{need.callee.name} was down"
        if isinstance(check, Availability) and not check.has_request_limits:
            return
        for need in needs:
            for service in self._inferred.list_needed_services([need.callee]):
                if any(start <= time < end for time in self._losses[service.name]):
                    yield need, f"{service.name} lost a task"

    def _describe_addition(self, need: PossibleNeed) -> str:
        """Return the place for a new call. A proxy's call to one of its sites affects no other."""
        if need.callee.name in self._inferred.sites.get(need.caller.name, {}):
            return f"add {need.callee.name} to the calls of each site that it guards"
        line = format_known_calls(self._inferred, [need.caller], Call(to=need.callee.name))
        return f"write {line}"
