"""Implements a checker for each kind of expectation; `CHECKERS` maps kinds to checker classes.

`running`, `spread`, `placement` and `exposure` measure one number and compare it with bounds:
throughout a window, by a deadline, or at the end of the run. They count tasks that are committed as
running, or (`seen_by: engines`) healthy containers that really run. Behind a partition the two
differ.

`availability`, `converged` and `data_kept` are implemented in their own modules.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Any

from simswarm.runner.expectations.availability import AvailabilityChecker
from simswarm.runner.expectations.checker import (
    AlwaysChecker,
    EventuallyChecker,
    ExpectationChecker,
    ExpectationResult,
    seconds,
)
from simswarm.runner.expectations.converged import ConvergedChecker
from simswarm.runner.expectations.data_kept import DataKeptChecker
from simswarm.runner.state.gossip_tables import describe_first_difference
from simswarm.runner.state.ground_truth import LeaderChange, runs_image
from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.variables import build_variables
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.moments import Finally, Window
from simswarm.scenario.model import expect as model
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import label, replace
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.image_names import normalize_image_reference
from simswarm.swarm.model.specs import Availability


def build_checkers(
    expectations: Sequence[model.Expectation], view: ClusterView, resolver: Resolver
) -> list[ExpectationChecker]:
    """Return a checker for each expectation, in file order."""
    checkers = []
    for expectation, name in zip(
        expectations, model.derive_expectation_names(expectations), strict=True
    ):
        checker_class = CHECKERS[expectation.kind]
        if checker_class is StaysInBoundsChecker and not must_stay_in_bounds(expectation.check):
            checker_class = ReachesBoundsChecker
        checkers.append(checker_class(view, resolver, expectation, name))
    return checkers


def must_stay_in_bounds(check: model.Check) -> bool:
    """Return True if a count must stay within its bounds, False if it must reach them in time."""
    timing = (getattr(check, "after", None), getattr(check, "within", None))
    return getattr(check, "during", None) is not None or timing == (None, None)


# ── numbers with bounds ──────────────────────────────────────────────────────────────────────


def measure_count(check: Any, view: ClusterView, resolver: Resolver) -> int | None:
    """Return the current value of the count that an expectation checks, or None if undefined."""
    match check:
        case model.Running(service=service, image=name):
            image = None if name is None else normalize_image_reference(name)
            if check.seen_by == "engines":
                return view.truth.count(service, image)
            known = view.committed.services_by_name.get(service)
            if known is None:
                return 0
            if image is None:
                return known.running
            counts = known.images.items()
            return sum(count for actual, count in counts if runs_image(actual, image))
        case model.Spread():
            return _compute_imbalance(check, view)
        case model.Placement():
            allowed = None if check.only is None else resolver.nodes(check.only)
            banned = () if check.never is None else resolver.nodes(check.never)
            running = _count_running_by_node(check, view)
            return sum(
                count
                for id, count in running.items()
                if (name := view.committed.node_name(id)) in banned
                or (allowed is not None and name not in allowed)
            )
        case model.Exposure():
            # managers have everything in their encrypted stores; they count where they run a task
            key = ("secret", check.secret) if check.secret else ("config", check.config or "")
            secret_holders: Iterable[str] = view.truth.secret_holders.get(key, ())
            allowed = resolver.nodes(check.only) if secret_holders else ()
            return sum(name not in allowed for name in secret_holders)
    raise AssertionError("this kind of expectation has no count to measure")


def _count_running_by_node(
    check: model.Spread | model.Placement, view: ClusterView
) -> dict[str, int]:
    """Return the number of a service's running tasks on each node, keyed by node id."""
    if check.seen_by == "engines":
        nodes = view.committed.nodes.items()
        counts = {
            id: view.truth.count_healthy_on_node(check.service, facts.node.name)
            for id, facts in nodes
        }
        return {id: count for id, count in counts.items() if count}
    service = view.committed.services_by_name.get(check.service)
    return {} if service is None else service.per_node


def _compute_imbalance(check: model.Spread, view: ClusterView) -> int | None:
    """Return the largest difference in running tasks between nodes, or between label values.

    Only nodes that are up and active are counted.
    """
    running = _count_running_by_node(check, view)
    by = check.by
    counts: dict[str, int] = {}
    for id, known in view.committed.nodes.items():
        node = known.node
        place = node.name if by == "node" else label(node.spec.labels, by.removeprefix("labels."))
        if place is None:
            continue
        if not known.is_down and node.spec.availability == Availability.ACTIVE:
            counts.setdefault(place, 0)
        if place in counts:
            counts[place] += running.get(id, 0)
    return max(counts.values()) - min(counts.values()) if counts else None


def get_bounds(check: Any) -> model.Bounds:
    """Return the lower and upper bounds that an expectation sets for its count."""
    if isinstance(check, model.Running):
        return model.get_task_count_bounds(check)
    return model.Bounds(None, check.max_difference if isinstance(check, model.Spread) else 0)


class ReachesBoundsChecker(EventuallyChecker):
    """Checks that a count is within its bounds by a deadline."""

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Check whether the measured count is within its bounds."""
        value = measure_count(self.check, self.view, self.resolver)
        if value is None or not get_bounds(self.check).holds(value):
            return None
        return now, f"{value} after "

    def describe_failure(self) -> str:
        """Return a failure message with the current count and its expected bounds."""
        return (
            f"{measure_count(self.check, self.view, self.resolver)}, not {get_bounds(self.check)},"
        )


class StaysInBoundsChecker(AlwaysChecker):
    """Checks that a count stays within its bounds throughout a window."""

    _first_value = _worst = 0
    _worst_at: Instant = 0
    _violated_since: Instant | None = None
    """The start of the current violation; None while the bounds hold."""
    _violated_for: Duration = 0
    """The total duration of earlier violations."""
    _first_violated_at: Instant | None = None

    @property
    def window(self) -> Window | None:
        """The time window to check; `running` and `spread` default to the end of the run."""
        if self.check.during is None and isinstance(self.check, model.Running | model.Spread):
            return Finally()
        return super().window

    def evaluate(self, now: Instant) -> None:
        """Track the worst value, and the time spent out of bounds."""
        value = measure_count(self.check, self.view, self.resolver)
        if value is None:
            return
        limits = get_bounds(self.check)
        if not self.has_evaluated or limits.margin(value) < limits.margin(self._worst):
            self._worst, self._worst_at = value, now
        if not self.has_evaluated:
            self.has_evaluated, self._first_value = True, value
        if limits.holds(value):
            self._end_violation(now)
        elif self._violated_since is None:
            self._violated_since = now
            if self._first_violated_at is None:
                self._first_violated_at = now

    def is_broken(self) -> bool:
        """Return True if the measured count has violated its bounds."""
        return self._violated_since is not None

    def close(self, now: Instant) -> None:
        """End any ongoing violation, and pass unless a verdict has already been set."""
        _, end = self.span
        self._end_violation(now if end is None else min(end, now))
        if self.verdict is None:
            self.decide("pass", now, "")

    def _end_violation(self, now: Instant) -> None:
        if self._violated_since is not None:
            self._violated_for += now - self._violated_since
            self._violated_since = None

    def describe(self) -> None:
        """Report the worst value and, after a failure, the duration of the violations."""
        limits = get_bounds(self.check)
        margin = limits.margin(self._worst)
        self.measured, self.margin = self._worst, float(margin)
        value = str(self._worst)
        if self.verdict == "fail":
            if self._first_value != self._worst:
                value = f"{self._first_value} -> {value}"
            value += f" at {seconds(self._worst_at)}"
            value += f" for {seconds(self._violated_for)}" if self._violated_for else ""
        self.message = f"{value} ({limits}, margin {margin})"

    def final_outcome(self) -> ExpectationResult:
        """Return the result, and say if the violations began before the worst value."""
        outcome, first = self.outcome(), self._first_violated_at
        if outcome.verdict != "fail" or first is None or self._worst_at - first < SECOND:
            return outcome
        remark = f"the duration covers all violations from {seconds(first)}"
        return replace(outcome, message=f"{outcome.message}; {remark}")


# ── conditions ───────────────────────────────────────────────────────────────────────────────


class ConditionHoldsChecker(AlwaysChecker):
    """Checks that a condition is true (`always`, `at_end`) or false (`never`) during a window."""

    def evaluate(self, now: Instant) -> None:
        """Fail at the first instant at which the condition has the wrong value."""
        self.has_evaluated = True
        if self.verdict is not None:
            return
        wanted = not isinstance(self.check, model.Never)
        if self.check.condition.evaluate(build_variables(self.view)) is not wanted:
            self.measured = not wanted
            message = f"{'false' if wanted else 'true'} at {seconds(now)}"
            self.decide("fail", now, "; ".join([message, *self._find_table_differences()]))

    def _find_table_differences(self) -> Iterator[str]:
        """Yield the mismatches in the nodes' routing tables that the condition refers to."""
        for path in self.check.condition.paths:
            match path.parts:
                case ("nodes", str(node), "gossip_mismatch") if node in self.view.nodes:
                    if difference := describe_first_difference(self.view, node):
                        yield f"{node}: {difference}"

    def close(self, now: Instant) -> None:
        """Pass when the window ends, unless the expectation has already failed."""
        if self.verdict is None:
            self.measured = not isinstance(self.check, model.Never)
            if isinstance(self.window, Finally):
                self.decide("pass", now, "true at the end")
            else:
                self.decide("pass", now, "always true" if self.measured else "never true")


class NeverTrueChecker(ConditionHoldsChecker):
    """Checks that a condition stays false throughout a time window (`never`).

    Every run begins without tasks. So without a window, a condition on the number of running tasks
    may be true from the start, if the first deploy makes it false before any event fires.
    """

    _true_since: Instant | None = None
    """The time since which the condition has been true during the first deploy."""
    _started: Instant | None = None
    """The time at which the first deploy made the condition false."""
    _has_run = False
    """True once a task of the condition's services has run."""

    def evaluate(self, now: Instant) -> None:
        """Fail as soon as the condition is true, ignoring the period of the initial deployment."""
        if self.verdict is None and self._started is None and self._counts_tasks:
            self._track_first_deploy(now)
        if self._true_since is None:
            super().evaluate(now)

    @cached_property
    def _counts_tasks(self) -> bool:
        names = {path.parts[2:] for path in self.check.condition.paths} - {("desired",)}
        return self.window is None and bool(names) and names <= {("running",), ("healthy",)}

    def _track_first_deploy(self, now: Instant) -> None:
        view, condition = self.view, self.check.condition
        self.has_evaluated = True
        self._has_run |= any(view.truth.healthy.get(path.parts[1]) for path in condition.paths)
        has_events = view.action_results.has_events
        if self._true_since is None:
            if not self._has_run and not has_events and condition.evaluate(build_variables(view)):
                self._true_since = now
        elif has_events:
            self.close(now)
        elif not condition.evaluate(build_variables(view)):
            self._true_since, self._started = None, now

    def close(self, now: Instant) -> None:
        """Fail if the condition is still true because the first deploy hasn't completed."""
        if self.verdict is None and self._true_since is not None:
            self.measured = True
            self.decide("fail", self._true_since, f"true at {seconds(self._true_since)}")
        elif self.verdict is None and self._started is not None:
            self.measured = False
            self.decide(
                "pass", now, f"never true after the first deploy ({seconds(self._started)})"
            )
        super().close(now)


class BecomesTrueChecker(EventuallyChecker):
    """Checks that a condition becomes true by a deadline (`eventually`)."""

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:

        return (
            (now, "true after ")
            if self.check.condition.evaluate(build_variables(self.view))
            else None
        )

    def describe_failure(self) -> str:

        return "not true"


# ── the others ───────────────────────────────────────────────────────────────────────────────


MIN_LEADERSHIP = SECOND
"""The time for which a leader must not step down for its election to count: one heartbeat interval.

Without pre-vote, a manager that was isolated has a higher term, and deposes a new leader with its
first response. The criterion is a time, because commits aren't observable on Docker's own swarm.
"""


def _is_brief(change: LeaderChange) -> bool:
    return change.led_for is not None and change.led_for < MIN_LEADERSHIP


class LeaderElectedChecker(EventuallyChecker):
    """Checks that a manager wins an election by a deadline.

    The first election after the start counts, unless its winner steps down within `MIN_LEADERSHIP`.
    It also passes if no election was needed, because at the deadline a leader is up and reaches a
    quorum.
    """

    _counted_at: Instant | None = None
    """The time of the election that counts, as far as is known."""
    _message_before = ""

    def _list_elections(self) -> list[LeaderChange]:
        return [] if self.start is None else self.view.truth.list_leader_changes_since(self.start)

    def observe(self, now: Instant) -> None:
        """Withdraw an election whose winner has stepped down at once, and await the next one.

        Waiting for `MIN_LEADERSHIP` before every verdict would leave short runs undecided.
        """
        if self._counted_at is not None and any(
            change.at == self._counted_at and _is_brief(change) for change in self._list_elections()
        ):
            if self.at == self._counted_at:
                self.verdict = self.at = None
                self.reported = False
            self.measured = self.margin = self._counted_at = None
            self.message = self._message_before
        super().observe(now)

    def outcome(self) -> ExpectationResult:
        """Return the result, and mention the first election that didn't count."""
        outcome = super().outcome()
        first = next(iter(self._list_elections()), None)
        if first is None or not _is_brief(first) or self.is_overruled:
            return outcome
        remark = (
            f"{first.leader} won term {first.term} at {seconds(first.at)}, "
            f"but stepped down after {(first.led_for or 0) / MILLISECOND:.1f} ms"
        )
        return replace(outcome, message=f"{outcome.message}; {remark}")

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Find the first election whose winner hasn't stepped down at once."""
        change = next((change for change in self._list_elections() if not _is_brief(change)), None)
        if change is None:
            return None
        self._counted_at, self._message_before = change.at, self.message
        return change.at, f"{change.leader} leads term {change.term}, "

    def describe_failure(self) -> str:

        return "no leader"

    def is_measuring(self) -> bool:
        """Return True while the swarm needs a leader and the election is still awaited."""
        return super().is_measuring() and not self.view.has_working_leader()

    def has_lower_bound(self) -> bool:
        """Return True if an election is certainly needed; otherwise the time may turn out to be 0.

        Until the deadline, a leader that has lost its quorum may regain it without an election.
        """
        if self.verdict == "pass":
            return False
        has_missed_deadline = self.deadline is not None and not self.partial
        return has_missed_deadline or not self.view.truth.leader

    def on_deadline_missed(self, now: Instant) -> None:
        """Pass if no election was needed."""
        if self.view.has_working_leader():
            since, leader = seconds(self.start or 0), self.view.truth.leader
            message = f"no election was needed after {since}; {leader} is the leader"
            self.decide("pass", now, message)
        else:
            super().on_deadline_missed(now)


class UpdateStateChecker(EventuallyChecker):
    """Checks that a service's update reaches the expected state by a deadline."""

    _baseline: Instant | bool | None = False
    """The start time of an earlier update that was already in the expected state.

    False means that the check hasn't been evaluated yet.
    """

    _last_state = ""
    _cleared: tuple[str, Instant] | None = None
    """The last update state that a change to the service has cleared, and when."""

    def observe(self, now: Instant) -> None:
        """Also track whether the update status is cleared, as every change to a service does."""
        state, _ = self._get_update_state()
        if state or self.check.service not in self.view.committed.services_by_name:
            self._cleared = None
        elif self._last_state:
            self._cleared = self._last_state, now
        self._last_state = state
        super().observe(now)

    def on_deadline_missed(self, now: Instant) -> None:
        """Record the state that was found instead as the cause of the failure."""
        self.cause = "cleared" if self._cleared else self._last_state or "no update"
        super().on_deadline_missed(now)

    def _get_update_state(self) -> tuple[str, Instant | None]:
        """Return the state of the service's update, and when the update started.

        A rollback keeps its state here even if Swarm has overwritten it with `completed`.
        """
        service = self.view.committed.services_by_name.get(self.check.service)
        if service is None or service.update is None:
            return "", None
        return service.update_outcome, service.update.started_at

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Check whether an update that began after `start` has reached the expected state."""
        state, begun = self._get_update_state()
        reached = state == self.check.state
        if self._baseline is False:
            self._baseline = begun if reached else None
        is_new = self._baseline is None or begun != self._baseline
        return (now, f"{state} after ") if reached and is_new else None

    def describe_failure(self) -> str:
        """Return the current and the expected update state."""
        if self._cleared is not None:
            state, at = self._cleared
            return (
                f"a change to {self.check.service} at {seconds(at)} cleared the update status "
                f"'{state}', as in Docker: no status instead of {self.check.state}"
            )
        return f"{self._get_update_state()[0] or 'no update'} instead of {self.check.state}"


class RaftStabilityChecker(AlwaysChecker):
    """Checks that leader changes and lost committed entries don't exceed their limits."""

    _lost_before = _lost = 0

    def evaluate(self, now: Instant) -> None:
        """Count the committed entries that were lost in the window."""
        lost = self.view.committed_lost
        if not self.has_evaluated:
            self.has_evaluated, self._lost_before = True, lost
        self._lost = lost - self._lost_before

    def _count_against_limits(self) -> list[tuple[int, int, str]]:
        """Return the count, the maximum and a description for each configured limit."""
        counts = []
        if self.check.committed_lost is not None:
            lost = self._lost
            entries = plural(lost, "committed entry was", "committed entries were")
            description = f"{entries} lost" if lost else "nothing was lost"
            counts.append((lost, self.check.committed_lost, description))
        if self.check.leader_changes is not None:
            wins = self.view.truth.leader_changes
            changes = sum(win.at > 0 and self.is_open(win.at) for win in wins)
            description = plural(changes, "leader change")
            counts.append((changes, self.check.leader_changes, description))
        return counts

    def is_broken(self) -> bool:
        """Return True if a maximum is exceeded."""
        return any(count > maximum for count, maximum, _ in self._count_against_limits())

    def describe(self) -> None:
        """Report each count with its limit."""
        counted = self._count_against_limits()
        self.measured, self.margin = counted[-1][0], float(counted[-1][1] - counted[-1][0])
        parts = [
            f"{what} (at most {maximum}, margin {maximum - n})" for n, maximum, what in counted
        ]
        self.message = ", ".join(parts)


CHECKERS: dict[str, type[ExpectationChecker]] = {
    "converged": ConvergedChecker,
    "leader_elected": LeaderElectedChecker,
    "availability": AvailabilityChecker,
    "data_kept": DataKeptChecker,
    "running": StaysInBoundsChecker,
    "spread": StaysInBoundsChecker,
    "placement": StaysInBoundsChecker,
    "exposure": StaysInBoundsChecker,
    "update": UpdateStateChecker,
    "raft": RaftStabilityChecker,
    "always": ConditionHoldsChecker,
    "never": NeverTrueChecker,
    "eventually": BecomesTrueChecker,
    "at_end": ConditionHoldsChecker,
}
"""The checker class for each kind of expectation.

`ReachesBoundsChecker` replaces `StaysInBoundsChecker` if the bounds need only be reached once.
"""
