"""The expectation `availability`: a service has containers that answer, and its requests succeed.

    min                   healthy containers: their number, or their share of the desired tasks
    max_downtime          no container is healthy and listens; or all requests of a flow fail; or,
                          where no flow tells, a quorum or a service that it calls is down
    the other limits      the requests that were sent in the window

Invariants:
    I1. Each flow is judged by itself, and the worst one decides.
    I2. A limit that is exceeded fails. One that the requests can't confirm is undecided.
    I3. Shares and percentiles can fall again, so they are judged only on a whole window.
    I4. If a live run has missed requests, a verdict must hold whether they failed or succeeded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from simswarm.runner.expectations.checker import (
    AlwaysChecker,
    ExpectationResult,
    format_limit,
    seconds,
)
from simswarm.runner.expectations.downtime import RESOLUTION_OF_ZERO, Downtime, FailureSeries
from simswarm.runner.state.dependencies import broken_dependency, called_services
from simswarm.runner.state.requests import FAILED, RequestLog
from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.quantities import WHOLE, Portion, write_share
from simswarm.scenario.model.expect import Availability, Expectation
from simswarm.scenario.model.traffic import Flow
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import plural

NO_CAPACITY = "no capacity is set, so load slows nothing down"


class Reading(NamedTuple):
    """A measured value against its limit."""

    is_broken: bool
    measured: float | None
    margin: float | None
    words: str


@dataclass(slots=True, eq=False)
class WatchedFlow:
    """A flow, and those of its requests that count for the expectation."""

    name: str
    flow: Flow
    log: RequestLog
    failures: FailureSeries
    is_certain: bool
    """True if it names the expectation's service, or the expectation names it."""


class Available(AlwaysChecker):
    """A service, or a flow of requests, stays available in a window."""

    check: Availability

    def __init__(
        self, view: ClusterView, resolver: Resolver, expectation: Expectation, name: str
    ) -> None:
        super().__init__(view, resolver, expectation, name)
        self._watched = list(self._watch_flows())
        self._lowest = WHOLE
        """The fewest healthy tasks so far, in the unit of `min`: tasks or millionths."""
        self._lowest_at: Instant = 0
        self._own = Downtime()
        """By the service's containers."""
        self._inferred = Downtime()
        """By its containers and its dependencies; it counts if no flow measures the service."""
        self._is_finished = False
        self._is_down_at_end = False
        self._latencies: dict[str, list[Duration]] = {}
        """By flow, in ascending order; empty until the run has ended."""

    def _watch_flows(self) -> Iterator[WatchedFlow]:
        check = self.check
        if not check.has_request_limits and check.max_downtime is None:
            return
        for name, flow in self.view.flows.items():
            if check.flow in (None, name):
                log = self.view.requests.log(name, check.service)
                failures = FailureSeries(log, flow.rate.interval, check.max_downtime)
                is_named = check.service in (flow.service, flow.through)
                yield WatchedFlow(name, flow, log, failures, is_named or check.flow is not None)

    @property
    def _period(self) -> tuple[Instant, Instant]:
        """The part of the window up to the end of the run, or up to now."""
        (start, end), last = self.span, self.view.event_times.end
        if last is None:
            last = self.view.now + 1
        return last if start is None else start, last if end is None else min(end, last)

    @property
    def _flows(self) -> list[WatchedFlow]:
        """The flows that are judged: others than the certain ones if they went to the service."""
        period = self._period
        return [
            one
            for one in self._watched
            if one.is_certain
            or one.log.sent(period)
            or one.log.missed(period)
            or one.log.skipped(*period)
        ]

    # ── measuring ────────────────────────────────────────────────────────────────────────────

    def evaluate(self, now: Instant) -> None:
        """Keep the lowest share and the longest downtimes."""
        self.has_evaluated = True
        view, check = self.view, self.check
        if check.min is not None:
            self._measure_healthy(now)
        if check.service is not None and check.max_downtime is not None:
            is_down = not view.truth.answering[check.service]
            is_deaf = is_down and view.truth.healthy.get(check.service)
            cause = "no container listens" if is_deaf else ""
            self._own.observe(now, is_down=is_down, cause=cause)
            if not is_down and not any(one.is_certain for one in self._watched):
                cause = broken_dependency(view, check.service)
            self._inferred.observe(now, is_down=is_down or bool(cause), cause=cause)
        self._read_requests()

    def _measure_healthy(self, now: Instant) -> None:
        name = self.check.service or self.view.flows[self.check.flow or ""].service or ""
        service = self.view.committed.services_by_name.get(name)
        desired = 0 if service is None else service.desired
        healthy = self.view.truth.healthy.get(name, 0)
        share = healthy * WHOLE // desired if desired else WHOLE
        value = share if isinstance(self.check.min, Portion) else healthy
        if value < self._lowest:
            self._lowest, self._lowest_at = value, now

    def _read_requests(self) -> None:
        for one in self._watched:
            one.failures.read(self.span, is_final=self._is_finished)

    def close(self, now: Instant) -> None:
        """End the present downtime."""
        for downtime in (self._own, self._inferred):
            downtime.observe(min(now, self._period[1]), is_down=False)

    def finish(self, now: Instant) -> None:
        """Measure shares and latencies only now, when the slowest requests have ended too."""
        self._is_finished = True
        for one in self._flows if self.has_evaluated else ():
            one.failures.read(self._period, is_final=True)
            if self.check.latency is not None:
                self._latencies[one.name] = one.log.latencies(self._period)
        self._is_down_at_end = self._is_still_down(now)
        super().finish(now)

    def _is_still_down(self, now: Instant) -> bool:
        """Return True if a downtime continues, and a longer run would count more of it."""
        if not self.has_evaluated or not self.view.event_times.ends_with_run(self.window):
            return False
        flows = self._flows
        return (self._own if flows else self._inferred).since is not None or any(
            watched.failures.is_ongoing(now, watched.flow.timeout) for watched in flows
        )

    @property
    def _downtime(self) -> Downtime:
        """The downtime that counts beside that of the flows."""
        known = self.view.committed.services_by_name
        # A flow to a selector or an alias may still go to the service.
        is_open = not self._is_finished and any(
            one.flow.service not in known for one in self._watched
        )
        return self._own if self._flows or is_open else self._inferred

    # ── the length of the run ────────────────────────────────────────────────────────────────

    def wakeup_times(self) -> tuple[Instant, ...]:
        """Add the time at which the present downtime becomes too long."""
        since, limit = self._downtime.since, self.check.max_downtime
        if since is None or limit is None:
            return super().wakeup_times()
        return (*super().wakeup_times(), since + limit + 1)

    def extension(self) -> Duration | None:
        """Ask for more time while an outage goes on in a window that ends with the run: enough for
        it to exceed `max_downtime`."""
        if not self.has_evaluated or not self.view.event_times.ends_with_run(self.window):
            return None
        self._read_requests()
        flows = self._flows
        is_down = (self._own if flows else self._inferred).since is not None
        is_down |= any(one.failures.since is not None or one.log.hangs() for one in flows)
        if not is_down:
            return None
        return 0 if self.verdict is not None else self.check.max_downtime or 0

    def is_measuring(self) -> bool:
        """Return True while the measured value is a downtime that hasn't ended."""
        if not self.has_evaluated or not self.check.measures_downtime:
            return False
        self._read_requests()
        return self._is_still_down(self.view.now)

    def requests_under_way(self, end_of_run: Instant) -> int:
        """Count the window's requests that haven't ended; 0 if the run ends before the window."""
        start, end = self.span
        planned = self.view.event_times.planned_end(self.window)
        if start is None or (planned is not None and end_of_run < planned):
            return 0
        last = end_of_run if end is None else min(end, end_of_run)
        return sum(one.log.under_way(start, last) for one in self._watched)

    # ── the verdict ──────────────────────────────────────────────────────────────────────────

    def is_broken(self) -> bool:
        """True if any limit is exceeded."""
        return any(reading.is_broken for reading in self._readings())

    def missing(self) -> str:
        """Return the reason why the requests can't confirm a limit, or an empty string."""
        flows = self._flows
        if not flows and self.check.has_request_limits:
            return f"no request was sent to '{self.check.service}' in the window"
        return next(filter(None, map(self._missing_in, flows)), "")

    def _missing_in(self, watched: WatchedFlow) -> str:
        check, interval = self.check, watched.flow.rate.interval
        if (missed := watched.log.missed(self._period)) and self._may_be_broken(watched):
            reason = watched.log.why_missed(self._period)
            return f"{plural(missed, 'request')} of '{watched.name}' went unmeasured: {reason}"
        counts = check.failed_requests is not None or check.latency is not None
        counts |= check.broken_connections is not None and watched.flow.connections == "kept"
        resolution = RESOLUTION_OF_ZERO if check.max_downtime == 0 else check.max_downtime
        if resolution is not None and interval > resolution:
            return (
                f"the requests of '{watched.name}' are {format_limit(interval)} apart, so they "
                f"can miss a downtime of {format_limit(resolution)}: raise their rate"
            )
        lasted = watched.failures.longest
        if check.max_downtime and lasted + interval > check.max_downtime:
            return (
                f"the requests of '{watched.name}' failed for {seconds(lasted)} and are "
                f"{format_limit(interval)} apart, so the downtime may have been longer than "
                f"{format_limit(check.max_downtime)}: raise their rate"
            )
        for first, last, reason in watched.log.skipped(*self._period):
            if counts or (resolution is not None and last - first + 2 * interval > resolution):
                return (
                    f"requests of '{watched.name}' were not sent from {seconds(first)} to "
                    f"{seconds(last)}: {reason}"
                )
        if (counts or check.flow is not None) and not watched.log.sent(self._period):
            to = "" if check.service is None else f" to '{check.service}'"
            return f"no request{self._of(watched)} was sent{to} in the window"
        return ""

    def _may_be_broken(self, watched: WatchedFlow) -> bool:
        """True if a limit is exceeded in case all missed requests have failed."""
        check, period, interval = self.check, self._period, watched.flow.rate.interval
        log = watched.log.at_worst()
        counts_breaks = check.broken_connections is not None and watched.flow.connections == "kept"
        if counts_breaks or not watched.log.sent(period):
            return True
        if check.max_downtime is not None:
            series = FailureSeries(log, interval, check.max_downtime)
            series.read(period, is_final=True)
            if series.longest and series.longest + interval > check.max_downtime:
                return True
        match check.failed_requests:
            case int(limit) if log.failed(period) > limit:
                return True
            case Portion(millionths) if log.failed(period) * WHOLE > millionths * log.sent(period):
                return True
        limits = check.latency.limits.items() if check.latency else ()
        return any(_percentile(log.latencies(period), percent) > most for percent, most in limits)

    def describe(self) -> None:
        """Name each limit with its worst value; `measured` and `margin` are those of the last."""
        readings = list(self._readings())
        parts = [reading.words for reading in readings]
        self.message = ", ".join(parts) or self.missing() or "nothing was asked for"
        if readings:
            self.measured, self.margin = readings[-1].measured, readings[-1].margin
        if self._latencies and not self._has_capacity():
            self.message += f"; {NO_CAPACITY}"

    def outcome(self) -> ExpectationResult:
        """Return the result, with a lower bound if the measured time is unknown.

        The bound is the downtime so far if it hasn't ended, or the clients' timeout for a
        percentile that falls on a failed request.
        """
        outcome = super().outcome()
        if self._is_down_at_end and isinstance(self.measured, float):
            if self.check.max_downtime is not None:
                outcome = replace(outcome, message=f"{outcome.message}; still down at the end")
            if self.check.measures_downtime:
                return replace(outcome, waited=self.measured)
        if self.verdict == "undecided" or self.measured is not None or not self._latencies:
            return outcome
        return replace(outcome, waited=max(one.flow.timeout for one in self._flows) / 1e9)

    def _has_capacity(self) -> bool:
        """True if a service on the way of the requests has a `capacity`."""
        view, period = self.view, self._period
        entered = [name for one in self._flows for name in view.requests.services(one.name, period)]
        applications = map(view.applications.get, called_services(view, entered))
        return any(one is not None and one.capacity is not None for one in applications)

    def _readings(self) -> Iterator[Reading]:
        """Yield a reading for each limit, from the flow that is worst in it."""
        check, flows, period = self.check, self._flows, self._period
        if check.max_downtime is not None:
            yield self._longest_downtime(check.max_downtime, flows)
        match check.min:
            case int(count):
                yield self._lowest_count(count)
            case Portion(millionths):
                yield self._lowest_share(millionths)
        if check.broken_connections is not None:
            limit = check.broken_connections
            yield self._most("broken connection", lambda log: log.broken(period), limit, flows)
        match check.failed_requests:
            case int(limit):
                yield self._most("failed request", lambda log: log.failed(period), limit, flows)
            case Portion(millionths) if self._is_finished:
                if used := [one for one in flows if one.log.sent(period)]:
                    yield self._highest_share(millionths, used)
        measured = [one for one in flows if self._latencies.get(one.name)]
        for percent, limit in check.latency.limits.items() if check.latency and measured else ():
            yield self._highest_latency(percent, limit, measured)

    def _longest_downtime(self, limit: Duration, flows: list[WatchedFlow]) -> Reading:
        longest, cause = self._downtime.longest, self._downtime.cause
        cause = f" because {cause}" if cause else ""
        for one in flows:
            if one.failures.longest > longest:
                longest = one.failures.longest
                cause = f" for '{one.name}'" if len(flows) > 1 else ""
        margin = limit - longest
        limits = f"at most {format_limit(limit)}, margin {seconds(margin)}"
        words = f"down for {seconds(longest)}{cause} ({limits})"
        return Reading(margin < 0, longest / 1e9, margin / 1e9, words)

    def _lowest_count(self, least: int) -> Reading:
        margin = self._lowest - least
        found = f"{plural(self._lowest, 'healthy task')} at {seconds(self._lowest_at)}"
        words = f"{found} (at least {least}, margin {margin})"
        return Reading(margin < 0, float(self._lowest), float(margin), words)

    def _lowest_share(self, least: int) -> Reading:
        margin = self._lowest - least
        at = f" at {seconds(self._lowest_at)}" if self._lowest < WHOLE else ""
        limits = f"at least {_percent(least)}, margin {_percent(margin)}"
        words = f"{_percent(self._lowest)}{at} ({limits})"
        return Reading(margin < 0, self._lowest / 1e4, margin / 1e4, words)

    def _most(
        self, what: str, count: Callable[[RequestLog], int], limit: int, flows: list[WatchedFlow]
    ) -> Reading:
        worst = max(flows, key=lambda one: count(one.log), default=None)
        most = 0 if worst is None else count(worst.log)
        of = self._of(worst) if worst is not None and most else ""
        words = f"{plural(most, what)}{of} (at most {limit})"
        return Reading(most > limit, float(most), float(limit - most), words)

    def _highest_share(self, limit: int, flows: list[WatchedFlow]) -> Reading:
        period = self._period
        worst = max(flows, key=lambda one: one.log.failed(period) / one.log.sent(period))
        failed, sent = worst.log.failed(period), worst.log.sent(period)
        percent = 100 * failed / sent
        words = f"{failed} of {plural(sent, 'request')}{self._of(worst) if failed else ''} failed"
        words += f" ({percent:.3g}%, at most {write_share(limit)})"
        is_broken = not self.partial and failed * WHOLE > limit * (sent + worst.log.missed(period))
        return Reading(is_broken, percent, limit / 1e4 - percent, words)

    def _highest_latency(self, percent: int, limit: Duration, flows: list[WatchedFlow]) -> Reading:
        worst = max(flows, key=lambda one: _percentile(self._latencies[one.name], percent))
        latencies = self._latencies[worst.name]
        value = _percentile(latencies, percent)
        at_best = [0] * worst.log.missed(self._period) + latencies
        is_broken = not self.partial and _percentile(at_best, percent) > limit
        name, bound = f"p{percent} of latencies{self._of(worst)}", f"at most {format_limit(limit)}"
        if value == FAILED:
            failed = f"{latencies.count(FAILED)} of {plural(len(latencies), 'request')} failed"
            return Reading(is_broken, None, None, f"{name} is too slow, since {failed} ({bound})")
        words = f"{name} {format_limit(value)} ({bound})"
        return Reading(is_broken, value / 1e9, (limit - value) / 1e9, words)

    def _of(self, watched: WatchedFlow) -> str:
        """Return words that name a flow if there are several."""
        return f" of '{watched.name}'" if len(self._flows) > 1 else ""


def _percentile(ascending: list[Duration], percent: int) -> Duration:
    return ascending[-(-len(ascending) * percent // 100) - 1]


def _percent(millionths: int) -> str:
    return f"{millionths / 1e4:.1f}".removesuffix(".0") + "%"
