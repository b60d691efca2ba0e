"""Run all checkers: whenever the cluster changed, at their wake-up times, and at the end.

At the end, a verdict is replaced if what the expectation takes for granted didn't happen:

    its stack isn't deployed            fail, whatever was observed, with docker's message
    its event had no effect             undecided, unless the event has `may_fail`
    its patch didn't come to its end    undecided, unless it has failed
    its event's command was refused     likewise, unless an expectation is about the answer
    requests weren't measured           undecided, if its condition or an event's counts them

A run can go on after its end, until the requests of all windows have ended. Checkers see nothing
else of that time.

Not here: recording what events and deploys did (`event_executor.py`, `client.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from simswarm.runner.expectations.checker import ExpectationChecker, ExpectationResult, Verdict
from simswarm.runner.expectations.missed_requests import why_unknown
from simswarm.runner.state.events import Deployment
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.moments import AfterEvent, Between, Moment, Throughout, Window
from simswarm.scenario.model import expect as model
from simswarm.swarm.base.time import Duration, Instant

Announce = Callable[[ExpectationResult], None]


@dataclass(eq=False, repr=False)
class ExpectationMonitor:
    """All checkers of a run, in file order."""

    _view: ClusterView
    checkers: Sequence[ExpectationChecker]
    _announce: Announce
    """Called with every verdict at once."""
    _triggers: Sequence[Condition] = ()
    """The conditions of the scenario's events."""
    _optional_events: Sequence[str] = ()
    """The ids of the events with `may_fail`."""
    _waiting: list[ExpectationChecker] = field(default_factory=list)
    """The checkers that wait for requests after the end of the run."""

    def observe(self, now: Instant) -> None:
        """Let all checkers evaluate the cluster's state."""
        if self._view.starting_services:
            self._view.update_starting_services()
        for checker in self.checkers if self._view.event_times.end is None else ():
            checker.observe(now)
            self._report(checker)

    def next_wakeup(self, now: Instant) -> Instant | None:
        """Return the next time at which to evaluate even if nothing changes."""
        later = [time for checker in self.checkers for time in checker.wakeup_times() if time > now]
        return min(later) if later else None

    def required_until(self) -> Instant:
        """Return the time until which the run must continue, as far as known now."""
        return max((checker.required_until() or 0 for checker in self.checkers), default=0)

    def extension(self) -> Duration | None:
        """Return the longest extension of the run that a checker asks for; None if none does."""
        asked = (checker.extension() for checker in self.checkers)
        return max((time for time in asked if time is not None), default=None)

    def awaits_requests(self, end_of_run: Instant) -> bool:
        """True if requests that were sent in a window, before this time, are still under way."""
        return any(checker.requests_under_way(end_of_run) for checker in self.checkers)

    def end(self, now: Instant) -> None:
        """Fix the end of the run, and decide all expectations that wait for no request."""
        self._view.event_times.end = now
        for checker in self.checkers:
            checker.observe(now)
            if checker.requests_under_way(now):
                self._waiting.append(checker)
            else:
                self._decide(checker, now)

    def finish(self, now: Instant) -> list[ExpectationResult]:
        """End the run unless `end` has done so, and return all results."""
        end = self._view.event_times.end
        if end is None:
            self.end(end := now)
        while self._waiting:
            self._decide(self._waiting.pop(0), end)
        return [checker.outcome() for checker in self.checkers]

    def abandon(self, why: str) -> list[ExpectationResult]:
        """Leave all expectations undecided, because the scenario never began."""
        for checker in self.checkers:
            checker.overrule("undecided", why)
            self._report(checker)
        return [checker.outcome() for checker in self.checkers]

    def _decide(self, checker: ExpectationChecker, end: Instant) -> None:
        checker.finish(end)
        found = _corrected_verdict(checker.check, self._view, self._may_fail)
        if found is not None:
            checker.overrule(*found)
        elif unknown := why_unknown(self._view, checker, self._triggers):
            checker.overrule("undecided", unknown)
        elif checker.verdict != "fail":
            unfinished = self._view.action_results.unfinished
            for id in filter(unfinished.__contains__, _events_of(checker.check)):
                checker.overrule("undecided", unfinished[id])
        self._report(checker)

    @cached_property
    def _may_fail(self) -> list[str]:
        """The events whose commands may be refused: they say so, or an expectation is about the
        answer."""
        read = [id for checker in self.checkers for id in _answers_read(checker.check)]
        return [*self._optional_events, *read]

    def _report(self, checker: ExpectationChecker) -> None:
        if checker.verdict is not None and not checker.reported:
            checker.reported = True
            self._announce(checker.outcome())


def _corrected_verdict(
    check: model.Check, view: ClusterView, may_fail: Container[str]
) -> tuple[Verdict, str] | None:
    """Return the verdict to give instead, and why; None if the premises hold."""
    action_results = view.action_results
    if isinstance(check, model.Availability) and check.service is None:
        check = check.model_copy(update={"service": view.flows[check.flow or ""].service})
    missing = [
        f"{deployment.words} was not deployed: {error}"
        for deployment, error in action_results.not_deployed.items()
        if _is_about(check, deployment)
    ]
    if missing:
        return "fail", "; ".join(missing)
    for id in _events_of(check):
        if id in action_results.idle and not (id in action_results.refused and id in may_fail):
            return "undecided", f"event '{id}' did nothing: {action_results.idle[id]}"
    return None


def _answers_read(check: model.Check) -> Iterator[str]:
    """Yield the ids of the events whose answers a condition reads."""
    for path in check.condition.paths if hasattr(check, "condition") else ():
        match path.parts:
            case ("events", id, *_):
                yield id
            case ("nodes", _, "last_command", *_):
                yield from _events_of(check)


def _events_of(part: model.Check | Moment | Window | None) -> Iterator[str]:
    """Yield the ids of the events that a check, moment or window depends on."""
    match part:
        case AfterEvent(id) | Throughout(id):
            yield id
        case Between(start, end):
            yield from _events_of(start)
            yield from _events_of(end)
        case _:
            for name in ("after", "during"):
                if getattr(part, name, None) is not None:
                    yield from _events_of(getattr(part, name))


def _is_about(check: model.Check, deployment: Deployment) -> bool:
    """True if a check is about a service, secret or config of the deployment, or about all
    services."""
    services: list[str | None]
    match check:
        case model.LeaderElected() | model.Raft():
            return False
        case model.Exposure(secret=secret, config=config):
            return (secret or config) in deployment.secrets_and_configs
        case model.Converged(service=names):
            services = [None] if names is None else list(names)
        case model.Always() | model.Never() | model.Eventually():
            paths = [path.parts for path in check.condition.paths if path.parts[0] == "services"]
            services = [parts[1] if len(parts) > 1 else None for parts in paths]
            tasks = [path.parts[1:2] for path in check.condition.paths if path.parts[0] == "tasks"]
            services += [name[0].rpartition(".")[0] if name else None for name in tasks]
        case _:
            services = [check.service]
    return any(
        deployment.is_stack if name is None else deployment.has_service(name) for name in services
    )
