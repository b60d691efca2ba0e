"""One checker for each kind of expectation, and `CHECKERS` to find it.

`running`, `spread`, `placement` and `exposure` take a reading, one number, and compare it with
bounds: all through a window, or by a deadline, or at the last instant. They count tasks
that are committed as running, or (`seen_by: engines`) healthy containers that really run. Behind a
partition the two differ.

Not here: `converged` (`converged.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from types import MappingProxyType
from typing import Any

from simswarm.base.time import Duration, Instant
from simswarm.base.values import label
from simswarm.model.image_names import tagged
from simswarm.model.specs import Availability
from simswarm.runner.expectations.checker import (
    AlwaysChecker,
    EventuallyChecker,
    ExpectationChecker,
    seconds,
    spell,
)
from simswarm.runner.expectations.converged import Converged
from simswarm.runner.state.requests import RequestLog
from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.variables import snapshot, update_word
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.moments import Finally, Window
from simswarm.scenario.model import expect as model

WHOLE = 1_000_000
"""100 %, in millionths."""


def build_checkers(
    expectations: Sequence[model.Expectation], view: ClusterView, resolver: Resolver
) -> list[ExpectationChecker]:
    """Return a checker for each expectation, in file order.

    Raises:
        Unsupported: an expectation that needs what isn't built yet.
    """
    found = []
    for one, name in zip(expectations, model.expectation_names(expectations), strict=True):
        kind = CHECKERS.get(one.kind, Bounded)
        if kind is Bounded and not is_held(one.check):
            kind = Reached
        found.append(kind(view, resolver, one, name))
    return found


def is_held(check: model.Check) -> bool:
    """True if a count must stay within its bounds, False if it must reach them in time."""
    timing = (getattr(check, "after", None), getattr(check, "within", None))
    return getattr(check, "during", None) is not None or timing == (None, None)


# ── readings ─────────────────────────────────────────────────────────────────────────────────


def read(check: Any, view: ClusterView, resolver: Resolver) -> int | None:
    """Return the number that an expectation limits; None where there is nothing to read."""
    match check:
        case model.Running(service=service, image=name):
            image = None if name is None else tagged(name)
            if check.seen_by == "engines":
                return view.truth.count(service, image)
            known = view.committed.services_by_name.get(service)
            if known is None:
                return 0
            return known.running if image is None else known.images.get(image, 0)
        case model.Spread():
            return _unevenness(check, view)
        case model.Placement():
            allowed = None if check.only is None else resolver.nodes(check.only)
            banned = () if check.never is None else resolver.nodes(check.never)
            running = _running_by_node(check, view)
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
    raise AssertionError("a kind without a reading")


def _running_by_node(check: model.Spread | model.Placement, view: ClusterView) -> dict[str, int]:
    """Return the running tasks of a service by id of their node."""
    if check.seen_by == "engines":
        nodes = view.committed.nodes.items()
        found = {id: view.truth.healthy_on(check.service, one.node.name) for id, one in nodes}
        return {id: count for id, count in found.items() if count}
    service = view.committed.services_by_name.get(check.service)
    return {} if service is None else service.per_node


def _unevenness(check: model.Spread, view: ClusterView) -> int | None:
    """Return how many running tasks the fullest place has more than the emptiest. Places are those
    with a node that is up and takes tasks."""
    running = _running_by_node(check, view)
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


def bounds(check: Any) -> model.Bounds:
    """Return the limits of a reading."""
    if isinstance(check, model.Running):
        return model.bounds_of(check)
    return model.Bounds(None, check.max_difference if isinstance(check, model.Spread) else 0)


class Reached(EventuallyChecker):
    """A reading comes within its bounds in time."""

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Compare the reading with its bounds."""
        value = read(self.check, self.view, self.resolver)
        if value is None or not bounds(self.check).holds(value):
            return None
        return now, f"{value} after "

    def describe_failure(self) -> str:
        """Name the present reading."""
        return f"{read(self.check, self.view, self.resolver)}, not {bounds(self.check)},"


class Bounded(AlwaysChecker):
    """A reading stays within its bounds all through a window."""

    _first_value = _worst = 0
    _worst_at: Instant = 0
    _since: Instant | None = None
    """Since when the bounds are broken; None while they hold."""
    _lasted: Duration = 0
    """The total time for which they were broken, without the present span."""

    @property
    def window(self) -> Window | None:
        """The window; without one, `running` and `spread` are checked at the last instant."""
        if self.check.during is None and isinstance(self.check, model.Running | model.Spread):
            return Finally()
        return super().window

    def evaluate(self, now: Instant) -> None:
        """Keep the worst value and how long the bounds were broken."""
        value = read(self.check, self.view, self.resolver)
        if value is None:
            return
        limits = bounds(self.check)
        if not self.has_evaluated or limits.margin(value) < limits.margin(self._worst):
            self._worst, self._worst_at = value, now
        if not self.has_evaluated:
            self.has_evaluated, self._first_value = True, value
        if limits.holds(value):
            self._end_breach(now)
        elif self._since is None:
            self._since = now

    def is_broken(self) -> bool:
        """True if the reading is out of bounds."""
        return self._since is not None

    def close(self, now: Instant) -> None:
        """Pass, if the bounds have held."""
        _, end = self.span
        self._end_breach(now if end is None else min(end, now))
        if self.verdict is None:
            self.decide("pass", now, "")

    def _end_breach(self, now: Instant) -> None:
        if self._since is not None:
            self._lasted += now - self._since
            self._since = None

    def describe(self) -> None:
        """Say how bad it was and, of a failure, for how long."""
        limits = bounds(self.check)
        margin = limits.margin(self._worst)
        self.measured, self.margin = self._worst, float(margin)
        value = str(self._worst)
        if self.verdict == "fail":
            if self._first_value != self._worst:
                value = f"{self._first_value} -> {value}"
            value += f" at {seconds(self._worst_at)}"
            value += f" for {seconds(self._lasted)}" if self._lasted else ""
        self.message = f"{value} ({limits}, margin {margin})"


# ── conditions ───────────────────────────────────────────────────────────────────────────────


class Holds(AlwaysChecker):
    """A condition is true (`always`, `at_end`) or false (`never`) all through a window."""

    def evaluate(self, now: Instant) -> None:
        """Fail at the first instant at which it does not hold."""
        self.has_evaluated = True
        if self.verdict is not None:
            return
        wanted = not isinstance(self.check, model.Never)
        if self.check.condition.evaluate(snapshot(self.view)) is not wanted:
            self.measured = not wanted
            self.decide("fail", now, f"{'false' if wanted else 'true'} at {seconds(now)}")

    def close(self, now: Instant) -> None:
        """Pass what held all along."""
        if self.verdict is None:
            self.measured = not isinstance(self.check, model.Never)
            if isinstance(self.window, Finally):
                self.decide("pass", now, "held at the end")
            else:
                self.decide("pass", now, "held" if self.measured else "never came true")


class NeverTrue(Holds):
    """A condition is false all through a window (`never`).

    Every run begins without tasks. So without a window, a condition on the number of running tasks
    may be true from the start, if the first deploy makes it false before any event fires.
    """

    _true_since: Instant | None = None
    """The time from which it has been true during the first deploy."""
    _started: Instant | None = None
    """The time at which the first deploy made it false."""
    _has_run = False
    """True once a task of the condition's services has run."""

    def evaluate(self, now: Instant) -> None:
        """Wait for the first deploy, then fail at the first instant at which it is true."""
        if self.verdict is None and self._started is None and self._counts_tasks:
            self._follow_deploy(now)
        if self._true_since is None:
            super().evaluate(now)

    @cached_property
    def _counts_tasks(self) -> bool:
        names = {path.parts[2:] for path in self.check.condition.paths} - {("desired",)}
        return self.window is None and bool(names) and names <= {("running",), ("healthy",)}

    def _follow_deploy(self, now: Instant) -> None:
        view, condition = self.view, self.check.condition
        self.has_evaluated = True
        self._has_run |= any(view.truth.healthy.get(path.parts[1]) for path in condition.paths)
        has_events = view.action_results.has_events
        if self._true_since is None:
            if not self._has_run and not has_events and condition.evaluate(snapshot(view)):
                self._true_since = now
        elif has_events:
            self.close(now)
        elif not condition.evaluate(snapshot(view)):
            self._true_since, self._started = None, now

    def close(self, now: Instant) -> None:
        """Fail if the first deploy hasn't made it false."""
        if self.verdict is None and self._true_since is not None:
            self.measured = True
            self.decide("fail", self._true_since, f"true at {seconds(self._true_since)}")
        elif self.verdict is None and self._started is not None:
            self.measured = False
            self.decide(
                "pass", now, f"never true after the first deploy ({seconds(self._started)})"
            )
        super().close(now)


class ComesTrue(EventuallyChecker):
    """A condition becomes true in time (`eventually`)."""

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Evaluate the condition."""
        return (now, "true after ") if self.check.condition.evaluate(snapshot(self.view)) else None

    def describe_failure(self) -> str:
        """Say that it isn't true."""
        return "not true"


# ── the others ───────────────────────────────────────────────────────────────────────────────


class LeaderElected(EventuallyChecker):
    """A manager wins an election in time.

    The first election after the moment counts. Where none was won by the deadline because none was
    needed (a leader was up and in touch with a quorum), that passes too.
    """

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Look for a win."""
        change = self.view.truth.leader_since(start)
        if change is None:
            return None
        return change.at, f"{change.leader} leads term {change.term}, "

    def describe_failure(self) -> str:
        """Say that nobody leads."""
        return "no leader"

    def give_up(self, now: Instant) -> None:
        """Pass if no election was needed."""
        if self.view.has_working_leader():
            self.decide("pass", now, f"no election was needed, {self.view.truth.leader} leads")
        else:
            super().give_up(now)


class UpdateReaches(EventuallyChecker):
    """The update status of a service becomes what is expected."""

    _baseline: Instant | bool | None = False
    """The start of an update that had reached the state before; False: not has_evaluated yet."""

    def _current(self) -> tuple[str, Instant | None]:
        """Return the state of the service's update, and when the update started."""
        service = self.view.committed.services_by_name.get(self.check.service)
        update = None if service is None else service.update
        return update_word(update), None if update is None else update.started_at

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Look for the state, reached by an update that is newer than the clock's start."""
        state, begun = self._current()
        reached = state == self.check.state
        if self._baseline is False:
            self._baseline = begun if reached else None
        is_new = self._baseline is None or begun != self._baseline
        return (now, f"{state} after ") if reached and is_new else None

    def describe_failure(self) -> str:
        """Name the present state."""
        return f"{self._current()[0] or 'no update'} instead of {self.check.state}"


class RaftStable(AlwaysChecker):
    """Leader changes and lost committed entries stay below their maxima."""

    _lost_before = _lost = 0

    def evaluate(self, now: Instant) -> None:
        """Count the committed entries that were lost in the window."""
        lost = self.view.committed_lost
        if not self.has_evaluated:
            self.has_evaluated, self._lost_before = True, lost
        self._lost = lost - self._lost_before

    def _counted(self) -> list[tuple[int, int, str]]:
        """Return each count that has a maximum, with the maximum and words for the message."""
        found = []
        if self.check.committed_lost is not None:
            lost = self._lost
            what = f"{lost} committed entries were lost" if lost else "nothing was lost"
            found.append((lost, self.check.committed_lost, what))
        if self.check.leader_changes is not None:
            wins = self.view.truth.leader_changes
            changes = sum(win.at > 0 and self.is_open(win.at) for win in wins)
            what = f"{changes} leader {'change' if changes == 1 else 'changes'}"
            found.append((changes, self.check.leader_changes, what))
        return found

    def is_broken(self) -> bool:
        """True if a maximum is exceeded."""
        return any(count > most for count, most, _ in self._counted())

    def describe(self) -> None:
        """Name the counts."""
        counted = self._counted()
        self.measured, self.margin = counted[-1][0], float(counted[-1][1] - counted[-1][0])
        parts = [f"{what} (at most {most}, margin {most - n})" for n, most, what in counted]
        self.message = ", ".join(parts)


class Available(AlwaysChecker):
    """A service stays available in a window, by what the engines know.

    Its share is healthy containers / desired tasks, in millionths; a downtime is a span in which no
    container was healthy, or all requests failed.
    """

    _lowest = WHOLE
    _lowest_at: Instant = 0
    _down_since: Instant | None = None
    _longest: Duration = 0
    _latencies: Mapping[int, Duration | None] = MappingProxyType({})
    """By percentage of the requests, when the window is over."""

    def evaluate(self, now: Instant) -> None:
        """Keep the lowest share and the longest downtime."""
        self.has_evaluated = True
        service = self.view.committed.services_by_name.get(self.check.service)
        desired = 0 if service is None else service.desired
        healthy = self.view.truth.healthy.get(self.check.service, 0)
        share = min(WHOLE, healthy * WHOLE // desired) if desired else WHOLE
        if share < self._lowest:
            self._lowest, self._lowest_at = share, now
        if self._down_since is not None:
            self._longest = max(self._longest, now - self._down_since)
        self._longest = max(self._longest, self._requests.longest_outage(self.span))
        if healthy:
            self._down_since = None
        elif self._down_since is None:
            self._down_since = now

    def wakeup_times(self) -> tuple[Instant, ...]:
        """Add the time at which the present downtime becomes too long."""
        limit = self.check.max_downtime
        if self._down_since is None or limit is None:
            return super().wakeup_times()
        return (*super().wakeup_times(), self._down_since + limit + 1)

    def close(self, now: Instant) -> None:
        """End the present downtime, and measure latencies, which only a whole window shows."""
        if self._down_since is not None:
            _, end = self.span
            last = now if end is None else min(now, end)
            self._longest = max(self._longest, last - self._down_since)
            self._down_since = None
        self._longest = max(self._longest, self._requests.longest_outage(self.span))
        if not self._latencies:  # Every look after the window closes it again.
            log, limits = self._requests, self._latency_limits
            self._latencies = {percent: log.latency(self.span, percent) for percent in limits}

    @property
    def _requests(self) -> RequestLog:
        return self.view.requests[self.check.service]

    @property
    def _latency_limits(self) -> dict[int, Duration]:
        return self.check.latency.limits if self.check.latency else {}

    def _counts(self) -> list[tuple[int, int, str]]:
        """Return each count that has a maximum, with the maximum and its name."""
        counts = (
            (self._requests.broken, self.check.broken_connections, "broken connections"),
            (self._requests.failed, self.check.failed_requests, "failed requests"),
        )
        return [(count(self.span), most, name) for count, most, name in counts if most is not None]

    def missing(self) -> str:
        """Return a reason if limits for requests have none to judge."""
        check = self.check
        if not self._counts() and check.latency is None:
            return ""
        if not self._requests.sent(self.span):
            return f"no request was sent to '{check.service}' in the window"
        if None in self._latencies.values():
            return f"no request to '{check.service}' succeeded in the window"
        return ""

    def is_broken(self) -> bool:
        """True if the share was too low, a downtime too long, or too many requests failed."""
        least, longest = self.check.min, self.check.max_downtime
        if any(count > most for count, most, _ in self._counts()):
            return True
        for percent, limit in self._latency_limits.items():
            if (self._latencies.get(percent) or 0) > limit:
                return True
        return (least is not None and self._lowest < least) or (
            longest is not None and self._longest > longest
        )

    def describe(self) -> None:
        """Name the longest downtime and the lowest share, as far as they are limited."""
        parts: list[str] = []
        if (limit := self.check.max_downtime) is not None:
            room = limit - self._longest
            self.measured, self.margin = self._longest / 1e9, room / 1e9
            limits = f"at most {spell(limit)}, margin {seconds(room)}"
            parts.append(f"down for {seconds(self._longest)} ({limits})")
        if (least := self.check.min) is not None:
            room = self._lowest - least
            self.measured, self.margin = self._lowest / 1e4, room / 1e4
            at = f" at {seconds(self._lowest_at)}" if self._lowest < WHOLE else ""
            limits = f"at least {_percent(least)}, margin {_percent(room)}"
            parts.append(f"{_percent(self._lowest)}{at} ({limits})")
        for count, most, name in self._counts():
            self.measured, self.margin = float(count), float(most - count)
            parts.append(f"{count} {name} (at most {most})")
        for percent, measured in self._latencies.items():
            if measured is not None:
                limit = self._latency_limits[percent]
                self.measured, self.margin = measured / 1e9, (limit - measured) / 1e9
                parts.append(f"p{percent} of latencies {spell(measured)} (at most {spell(limit)})")
        self.message = ", ".join(parts) or "nothing was asked for"


def _percent(millionths: int) -> str:
    return f"{millionths / 1e4:.1f}".removesuffix(".0") + "%"


CHECKERS: dict[str, type[ExpectationChecker]] = {
    "converged": Converged,
    "leader_elected": LeaderElected,
    "availability": Available,
    "update": UpdateReaches,
    "raft": RaftStable,
    "always": Holds,
    "never": NeverTrue,
    "eventually": ComesTrue,
    "at_end": Holds,
}
"""By kind; all others have a reading with bounds."""
