"""Run all checkers: whenever the cluster changed, at their wake-up times, and at the end.

At the end, a verdict is replaced if what the expectation takes for granted didn't happen:

    its stack isn't deployed            fail, whatever was observed, with docker's message
    its event had no effect             undecided
    its patch didn't come to its end    undecided, unless it has failed
    its event's command was refused     undecided, unless an expectation is about the answer

Not here: recording what events and deploys did (`event_executor.py`, `client.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass

from simswarm.runner.expectations.checker import ExpectationChecker, ExpectationResult, Verdict
from simswarm.runner.state.events import ActionResults, Deployment
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.moments import AfterEvent, Between, Moment, Throughout, Window
from simswarm.scenario.model import expect as model
from simswarm.swarm.base.time import Instant

Announce = Callable[[ExpectationResult], None]


@dataclass(eq=False, repr=False)
class ExpectationMonitor:
    """All checkers of a run, in file order."""

    _view: ClusterView
    checkers: Sequence[ExpectationChecker]
    _announce: Announce
    """Called with every verdict at once."""

    def observe(self, now: Instant) -> None:
        """Let all checkers evaluate the cluster's state."""
        for checker in self.checkers:
            checker.observe(now)
            self._report(checker)

    def next_wakeup(self, now: Instant) -> Instant | None:
        """Return the next time at which to evaluate even if nothing changes."""
        later = [time for checker in self.checkers for time in checker.wakeup_times() if time > now]
        return min(later) if later else None

    def required_until(self) -> Instant:
        """Return the time until which the run must continue, as far as known now."""
        return max((checker.required_until() or 0 for checker in self.checkers), default=0)

    def awaits_requests(self, now: Instant) -> bool:
        """True if a window is over, but some of its requests are still under way."""
        return any(checker.requests_under_way(now) for checker in self.checkers)

    def finish(self, now: Instant) -> list[ExpectationResult]:
        """Evaluate once more at the end of the run, and return all results."""
        self._view.event_times.end = now
        on_answers = [one.check for one in self.checkers if _reads_answer(one.check)]
        may_fail = [id for check in on_answers for id in _events_of(check)]
        for checker in self.checkers:
            checker.observe(now)
            checker.finish(now)
            found = _corrected_verdict(checker.check, self._view.action_results, may_fail)
            if found is not None:
                checker.overrule(*found)
            elif checker.verdict != "fail":
                unfinished = self._view.action_results.unfinished
                for id in filter(unfinished.__contains__, _events_of(checker.check)):
                    checker.overrule("undecided", unfinished[id])
            self._report(checker)
        return [checker.outcome() for checker in self.checkers]

    def abandon(self, why: str) -> list[ExpectationResult]:
        """Leave all expectations undecided, because the scenario never began."""
        for checker in self.checkers:
            checker.overrule("undecided", why)
            self._report(checker)
        return [checker.outcome() for checker in self.checkers]

    def _report(self, checker: ExpectationChecker) -> None:
        if checker.verdict is not None and not checker.reported:
            checker.reported = True
            self._announce(checker.outcome())


def _corrected_verdict(
    check: model.Check, action_results: ActionResults, may_fail: Container[str]
) -> tuple[Verdict, str] | None:
    """Return the verdict to give instead, and why; None if the premises hold.

    `may_fail`: events whose commands may be refused, because an expectation is about the answer.
    """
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


def _reads_answer(check: model.Check) -> bool:
    paths = check.condition.paths if hasattr(check, "condition") else ()
    return any("last_command" in path.parts[2:3] for path in paths)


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
        case _:
            services = [check.service]
    return any(
        deployment.is_stack if name is None else deployment.has_service(name) for name in services
    )
