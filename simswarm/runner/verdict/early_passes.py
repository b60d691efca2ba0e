"""Finds the deadlines without `after` that were met before the event that they seem to be about.

`converged: {within: 2m}` counts from time 0, so it passes before a later crash, and then ignores
whatever that crash does.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.expectations.checker import EventuallyChecker
from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.model import expect as model
from simswarm.swarm.base.time import Instant


def find_early_passes(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield the deadlines that were met before the first fault, or else before the first event."""
    simulation = run.simulation
    faults = simulation.actions.fault_times
    times = faults or simulation.view.event_times.changes
    if not times or run.end is None:
        return
    checkers = simulation.expectations.checkers
    early = [
        checker
        for checker in checkers
        if isinstance(checker, EventuallyChecker) and _has_passed_before(checker, times[0])
    ]
    others = [checker for checker in checkers if checker not in early]
    for checker in early:
        if any(_covers(other.check, checker.check) for other in others):
            continue
        # A scenario's only kind of check is more likely meant for its fault.
        if others and _times_earlier_change(checker, times[0], run):
            continue
        noun = "fault" if faults else "event"
        after = "add `after: nemesis`"
        if run.scenario.nemesis is None:
            after = f"give the {noun} an `id`, and add `after: ID`"
        message = (
            f"it passed before the first {noun}; to check what follows, {after} here, "
            "or `after: 0s` if you mean the start"
        )
        name = f"expectation '{checker.name}'"
        line = checker.expectation.line
        yield UnmetPremise(name, "untested", message, line=line, failed_at=times[0] / 1e9)


def _has_passed_before(checker: EventuallyChecker, time: Instant) -> bool:
    # An `update` can't pass without the release that it is about.
    is_anchored = checker.check.after is not None or isinstance(checker.check, model.UpdateReaches)
    has_passed = checker.verdict == "pass" and checker.at is not None and checker.at < time
    return has_passed and not is_anchored


def _times_earlier_change(checker: EventuallyChecker, time: Instant, run: RunFacts) -> bool:
    """Return True if a deadline ends by a time, and has waited for the first deploy or an event."""
    if checker.deadline is None or checker.deadline > time:
        return False
    first_event = run.simulation.view.event_times.changes[0]
    return run.scenario.begin is None or first_event < (checker.at or 0)


def _covers(other: model.Check, check: model.Check) -> bool:
    """Return True if another check is of the same kind, and about the same services."""
    if type(other) is not type(check):
        return False
    covered = _list_services(other)
    services = _list_services(check)
    return not covered or (bool(services) and set(services) <= set(covered))


def _list_services(check: model.Check) -> Sequence[str]:
    """Return the services that a check names; none if it is about all."""
    named: str | Sequence[str] | None = getattr(check, "service", None)
    return [named] if isinstance(named, str) else named or ()
