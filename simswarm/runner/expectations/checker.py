"""Checkers decide whether an expectation holds. They see the cluster whenever it changes.

    open ──observe…──> pass | fail | undecided      a checker may measure on after its verdict

An `EventuallyChecker` waits until something becomes true in time, an `AlwaysChecker` watches that
it remains true in a window. If a majority of the managers has lost its disks, an expectation that
isn't met in time is undecided, since no protocol could meet it.

Invariants:
    I1. A verdict is given once; `measured` and `margin` may be filled in later. At the end of the
        run it may be overruled, if a premise of the expectation didn't hold (`monitor.py`).
    I2. A checker whose start event never fired decides `undecided`, never `pass`.
    I3. If the run ends before a window does, the result is `partial` and never `pass`. A limit that
        was exceeded in that part is still a failure.

Not here: the expectations (`checks.py`), when checkers run (`monitor.py`).
"""

from __future__ import annotations

from typing import Any, Literal, TypeAlias

from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.moments import Moment, Window
from simswarm.scenario.model.expect import Always, Availability, Expectation, Running
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.base.words import plural

Verdict: TypeAlias = Literal["pass", "fail", "undecided"]
Measured: TypeAlias = float | int | str | bool | None


AFFECTED_BY_PAST_FAULTS = ("availability", "placement", "raft", "spread")
"""Expectations that an earlier fault of the host can still affect after it has ended."""
FIRST_DEPLOY_HINT = "the first deploy had not finished: add `begin: converged` to leave it out"
SEEN_BY = {
    "availability": "engines",
    "converged": "both",
    "data_kept": "engines",
    "exposure": "engines",
    "update": "managers",
}


class ExpectationResult(Value, frozen=True):
    """The result of an expectation. Times are in nanoseconds since the swarm was up."""

    name: str
    kind: str
    verdict: Verdict
    at: Instant | None
    measured: Measured
    margin: float | None
    """The distance of `measured` from its limit; None if there is no limit."""
    message: str
    line: int
    seen_by: str = ""
    """The source of the value: managers (committed state), engines (real containers), or both."""
    waited: float | None = None
    """A lower bound in seconds for a time that was still unknown when the run ended."""
    partial: bool = False
    """True if the run ended too early, so that `measured` and `margin` are at best of a part."""


class ExpectationChecker:
    """Base of all checkers."""

    verdict: Verdict | None = None
    at: Instant | None = None
    measured: Measured = None
    margin: float | None = None
    message = ""
    reported = False
    """True if the verdict has been written to the trace."""
    possible_cause = ""
    """The fault of the host that may have caused a failure."""
    partial = False
    """True if the run ended before the measurement was complete."""
    interruption = ""
    """The reason why the run was stopped before its end, if it was."""
    is_overruled = False
    """True if a premise didn't hold, so that nothing was measured."""

    def __init__(
        self, view: ClusterView, resolver: Resolver, expectation: Expectation, name: str
    ) -> None:
        self.view = view
        self.resolver = resolver
        self.expectation = expectation
        self.check: Any = expectation.check
        self.name = name

    def observe(self, now: Instant) -> None:
        """Evaluate the expectation: the cluster has changed, or one of `wakeup_times` has come."""
        raise NotImplementedError

    def finish(self, now: Instant) -> None:
        """Give a verdict at the end of the run, if there is none yet."""
        raise NotImplementedError

    def wakeup_times(self) -> tuple[Instant, ...]:
        """Return the known times at which to evaluate even if nothing changes."""
        raise NotImplementedError

    def required_until(self) -> Instant | None:
        """Return the time until which the run must continue for this checker, if known."""
        raise NotImplementedError

    def extension(self) -> Duration | None:
        """Return None if the run may end. Otherwise it goes on as if the swarm hadn't converged,
        and may exceed the limit for that by the time returned."""
        return None

    def is_measuring(self) -> bool:
        """Return True if the checker measures a time that a longer run could still reveal."""
        return False

    def requests_under_way(self, end_of_run: Instant) -> int:
        """Count the requests whose outcomes are still needed if the run ends at this time."""
        return 0

    def interrupt(self, why: str) -> None:
        """Note that the run is stopped before its end; decide `undecided` if still open."""
        self.interruption = why
        if self.verdict is None:
            self.partial = True
            self.decide("undecided", None, why)

    def decide(self, verdict: Verdict, at: Instant | None, message: str) -> None:
        """Set the verdict. In a live run, a failure after a fault of the host is undecided, since
        the fault may be its cause."""
        assert self.verdict is None, "a verdict is given once"
        if verdict == "fail":
            is_affected = self.expectation.kind in AFFECTED_BY_PAST_FAULTS
            self.possible_cause = self.view.past_host_fault if is_affected else self.view.host_fault
        self.verdict = "undecided" if self.possible_cause else verdict
        self.at = at
        self.message = message

    def never_began(self, start: Moment | Window | None) -> bool:
        """Decide `undecided` and return True if the event that starts the check never fired."""
        missing = self.view.event_times.missing(start)
        if missing is not None:
            self.decide("undecided", None, f"event '{missing}' never fired")
        return missing is not None

    def overrule(self, verdict: Verdict, message: str) -> None:
        """Replace the verdict and drop the measured value, because a premise didn't hold."""
        view = self.view
        self.possible_cause = (
            view.past_host_fault or view.unrecoverable() if verdict == "fail" else ""
        )
        self.verdict = "undecided" if self.possible_cause else verdict
        self.message = message
        self.at = self.measured = self.margin = None
        self.reported = self.partial = False
        self.is_overruled = True

    def outcome(self) -> ExpectationResult:
        """Return the result."""
        assert self.verdict is not None, "not decided yet"
        kind = self.expectation.kind
        possible_cause = f"perhaps because {self.possible_cause}" if self.possible_cause else ""
        return ExpectationResult(
            self.name,
            kind,
            self.verdict,
            self.at,
            self.measured,
            self.margin,
            ", ".join(words for words in (self.message, possible_cause) if words),
            self.expectation.line,
            seen_by=getattr(self.check, "seen_by", SEEN_BY.get(kind, "")),
            partial=self.partial,
        )


class EventuallyChecker(ExpectationChecker):
    """Checks that something becomes true within a time after a moment (default: by the end)."""

    stable_for: Duration = 0
    """The decision may take this long after the deadline (a span that must stay stable)."""
    _start: Instant | None = None

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Return the time at which it became true and the start of a message; None if false."""
        raise NotImplementedError

    def describe_failure(self) -> str:
        """Return the message for a failure: the state that was found instead."""
        raise NotImplementedError

    @property
    def start(self) -> Instant | None:
        """The time from which the deadline counts, if known."""
        if self._start is None:
            self._start = self.view.event_times.moment(self.check.after)
        return self._start

    @property
    def deadline(self) -> Instant | None:
        """The time by which it must have come true, if known and given."""
        start, within = self.start, self.check.within
        return None if start is None or within is None else start + within

    def observe(self, now: Instant) -> None:
        """Decide once it is true or the deadline has passed. A late success is still measured."""
        start = self.start
        if start is None or now < start or isinstance(self.measured, float):
            return
        found = self.evaluate(start, now)
        if found is not None:
            self._on_true(*found)
        elif self.verdict is None and self.is_late(now):
            self.give_up(now)

    def finish(self, now: Instant) -> None:
        """Fail if it is still false, unless the run ended before the start or the deadline."""
        if self.verdict is not None or self.never_began(self.check.after):
            return
        if self.deadline is not None and now < self.deadline:
            self.end_early(now, f"the {format_limit(self.check.within)} were over")
        elif self.start is not None and now < self.start:
            self.end_early(now, f"the check began, at {seconds(self.start)}")
        else:
            self.give_up(now)

    def end_early(self, now: Instant, what: str) -> None:
        """Decide `undecided`, because the run ended before `what` happened."""
        self.partial = True
        self.decide("undecided", now, f"the run ended before {what}")

    def wakeup_times(self) -> tuple[Instant, ...]:
        """Return the start, and the time when the deadline is over."""
        start = self.start
        if start is None:
            return ()
        deadline = self.deadline
        if deadline is None:
            return (start,)
        return start, deadline + 1, deadline + 1 + self.stable_for

    def required_until(self) -> Instant | None:
        """Return the deadline, or the start if there is none."""
        if self.verdict is not None:
            return None
        return self.start if self.deadline is None else self.deadline + self.stable_for

    def is_measuring(self) -> bool:
        """Return True from the start until the expected state is reached, however late."""
        return self.start is not None and self.measured is None and self.verdict in (None, "fail")

    def outcome(self) -> ExpectationResult:
        """Return the result; if it did not come true, with a lower bound for the time."""
        outcome, start = super().outcome(), self.start
        if self.measured is not None or start is None or self.is_overruled:
            return outcome
        end = self.view.event_times.end or self.view.now
        if self.verdict == "undecided" and self.at is not None:
            end = self.at
        # A state that was reached within the last `stable_for` couldn't be confirmed any more.
        return replace(outcome, waited=max(0, end - self.stable_for - start) / 1e9)

    def is_late(self, now: Instant) -> bool:
        """True if the deadline has passed; the deadline itself is still in time."""
        return self.deadline is not None and now > self.deadline

    def _on_true(self, at: Instant, what: str) -> None:
        """Compare the time at which it became true with the deadline."""
        start, within = self.start, self.check.within
        assert start is not None
        took = at - start
        self.measured = took / 1e9
        message = f"{what}{seconds(took)}"
        if within is not None:
            self.margin = (within - took) / 1e9
            message += f" (within {format_limit(within)}, margin {seconds(within - took)})"
        if self.verdict is None:
            self.decide("fail" if within is not None and took > within else "pass", at, message)
        else:
            self.message = message

    def give_up(self, now: Instant) -> None:
        """Fail: the deadline has passed (or the run has ended) and it did not come true."""
        within = self.check.within
        limit = "by the end" if within is None else f"within {format_limit(within)}"
        message = f"{self.describe_failure()} {limit}"
        deadline = now if self.deadline is None else min(now, self.deadline)
        why = self.view.unrecoverable()
        if why:
            self.decide("undecided", deadline, f"{why} ({message})")
        else:
            self.decide("fail", deadline, message)


class AlwaysChecker(ExpectationChecker):
    """Checks that something stays true during a window (by default the whole run).

    The first instant of a window belongs to it, the last one doesn't, unless the window ends
    with the run.
    """

    has_evaluated = False
    """True once a value was evaluated in the window."""
    _failed_in_first_deploy = False

    def evaluate(self, now: Instant) -> None:
        """Evaluate the expectation at a time within the window."""
        raise NotImplementedError

    def close(self, now: Instant) -> None:
        """End the window."""

    def is_broken(self) -> bool:
        """True if a limit has been exceeded so far."""
        return False

    def missing(self) -> str:
        """Return the reason why a limit that holds so far can't be judged, or an empty string."""
        return ""

    def describe(self) -> None:
        """Set `measured`, `margin` and `message`."""

    @property
    def window(self) -> Window | None:
        """The window in which it must be true."""
        window: Window | None = self.check.during
        return window

    @property
    def span(self) -> tuple[Instant | None, Instant | None]:
        """The start and end of the window, as far as known."""
        return self.view.event_times.window(self.window)

    def observe(self, now: Instant) -> None:
        """Evaluate the expectation if the time is within the window."""
        if self.is_open(now):
            self.evaluate(now)
            if self.verdict is None and self.is_broken():
                self.decide("fail", now, "")
            if self.verdict == "fail" and self.at == now and self._is_first_deploy(now):
                self._failed_in_first_deploy = True
        elif self.has_evaluated and self._is_over(now):
            self.close(now)

    def finish(self, now: Instant) -> None:
        """Pass if the whole window was evaluated and no limit was exceeded."""
        why_partial = self._why_partial(now)
        self.partial = bool(why_partial)
        if not self.has_evaluated:
            if self.verdict is None and not self.never_began(self.window):
                self.decide("undecided", None, why_partial or "nothing to look at in the window")
            return
        if self.verdict is None and self.partial and not self.is_broken():
            self.decide("undecided", None, why_partial)
        self.close(now)
        if self.verdict is None and not self.is_broken() and (missing := self.missing()):
            self.decide("undecided", None, missing)
            return
        if self.verdict is None:
            self.decide("fail" if self.is_broken() else "pass", now, "")
        self.describe()
        if why_partial not in self.message:
            self.message = f"{why_partial}; partial result: {self.message}"
        if self._failed_in_first_deploy:
            self.message += f"; {FIRST_DEPLOY_HINT}"

    def _is_first_deploy(self, now: Instant) -> bool:
        """Return True if the window began with the run, and its service is still starting."""
        starting = self.view.starting_services
        if not starting or self.span[0] != 0:
            return False
        match self.check:
            case Availability(service=service, flow=flow):
                return (service or self.view.flows[flow or ""].service) in starting
            # These fail at the very first instant if they need running tasks.
            case Running():
                return now == 0
            case Always(condition=condition):
                return now == 0 and any(path.parts[0] == "services" for path in condition.paths)
        return False

    def _why_partial(self, now: Instant) -> str:
        """Return the reason why a part of the window wasn't measured, or an empty string."""
        times = self.view.event_times
        end = times.planned_end(self.window)
        if self.interruption and (self.partial or end is None or now < end):
            return self.interruption
        if (event := times.missing(self.window)) is not None:
            return f"event '{event}' never fired"
        if end is not None and now < end:
            return f"the run ended {format_limit(end - now)} before the window did"
        if count := self.requests_under_way(now):
            return f"the run ended with {plural(count, 'request')} of the window under way"
        return ""

    def is_open(self, now: Instant) -> bool:
        """True if this instant lies in the window."""
        start, end = self.span
        return start is not None and start <= now and self._is_before(end, now)

    def _is_before(self, end: Instant | None, now: Instant) -> bool:
        if end is None or now < end:
            return True
        return now == end and self.view.event_times.ends_with_run(self.window)

    def _is_over(self, now: Instant) -> bool:
        """True if the window has been closed before the run ends."""
        ends_with_run = self.view.event_times.ends_with_run(self.window)
        return not ends_with_run and not self._is_before(self.span[1], now)

    def wakeup_times(self) -> tuple[Instant, ...]:
        """Return both ends of the window."""
        return tuple(instant for instant in self.span if instant is not None)

    def required_until(self) -> Instant | None:
        """Return the end of the window, unless that is the end of the run.

        A failure doesn't shorten the run: the measured value is that of the whole window.
        """
        return self.view.event_times.planned_end(self.window)


def seconds(span: Duration) -> str:
    """Format a measured span: `14.2 s`."""
    return f"{span / 1e9:.1f} s"


def format_limit(span: Duration) -> str:
    """Format a span from the file: `25 s`, `1.5 s`, `300 ms`."""
    return f"{span / 1e6:g} ms" if 0 < span < 1_000_000_000 else f"{span / 1e9:g} s"
