"""The expectation `converged`: the swarm has reached its desired state and keeps it.

Every service has exactly its desired tasks of the current spec, their containers really run, and no
update is in progress. There is a leader, and every node that reaches it is ready. All this must
last for the monitoring period; the verdict gets the time at which it began.

Source: docker/cli cli/command/service/progress/progress.go waits for the same period (the update's
`monitor`, or 5 s). Not checked: whether the nodes' gossiped tables agree.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from simswarm.runner.expectations.checker import EventuallyChecker
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.durations import LONGEST
from simswarm.scenario.model.expect import Expectation
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.objects import UpdateState


def monitoring_period(service: ServiceFacts) -> Duration:
    """Return the monitoring period of a service."""
    spec, status = service.service.spec, service.update
    rolled_back = status is not None and status.state is UpdateState.ROLLBACK_COMPLETED
    config = spec.rollback if rolled_back else spec.update
    return UPDATE_MONITOR if config is None or config.monitor is None else config.monitor


@dataclass(eq=False, repr=False)
class StableSpan:
    """The span for which some or all services have been settled."""

    _view: ClusterView
    _services: Sequence[str] | None
    """None: all."""
    _period: Duration | None = None
    """The monitoring period; None: the longest of the services' own."""
    needs_services: bool = False
    """True if a swarm without any service isn't settled."""
    boots_until: Instant = LONGEST
    """Machines that were switched on up to this time must have booted."""
    since: Instant | None = field(default=None, init=False)
    monitor: Duration = field(init=False)

    def __post_init__(self) -> None:
        self.monitor = UPDATE_MONITOR if self._period is None else self._period

    def observe(self, now: Instant) -> None:
        """Begin, continue or end the span, depending on the present state."""
        selected = self._selected_services()
        view = self._view
        settled = selected is not None and all(map(view.is_settled, selected))
        if self.needs_services and (not selected or self._awaited()):
            settled = False
        if selected is None or not settled or not view.is_cluster_ready() or self._booting():
            self.since = None
            return
        if self._period is None:
            self.monitor = max(
                (monitoring_period(service) for service in selected), default=UPDATE_MONITOR
            )
        if self.since is None:
            self.since = now

    def is_stable(self, now: Instant) -> bool:
        """True if the span has lasted long enough."""
        return self.since is not None and now - self.since >= self.monitor

    def unconverged_reason(self) -> str:
        """Describe what keeps the services from being settled."""
        selected = self._selected_services()
        if selected is None:
            known = self._view.committed.services_by_name
            missing = [name for name in self._services or () if name not in known]
            return f"there is no service {' or '.join(missing)}"
        parts = [
            self._describe_service(service)
            for service in selected
            if not self._view.is_settled(service)
        ]
        parts += [f"{stack} is not deployed yet" for stack in self._awaited()]
        parts += [f"{name} is still booting" for name in self._booting()]
        if not self._view.has_working_leader():
            parts.append("there is no leader")
        elif not self._view.is_cluster_ready():
            parts.append("a node in touch with the leader is not ready yet")
        return ", ".join(parts) or "it did not last"

    def _describe_service(self, service: ServiceFacts) -> str:
        if service.updating:
            return f"{service.name} is being updated"
        if service.is_job:
            return f"{service.name} {service.completed}/{service.desired} complete"
        running = min(service.good, self._view.really_running(service))
        if nodes := self._view.committed.nodes_missing_task(service):
            return f"{service.name} does not run on {', '.join(nodes)}"
        if running == service.desired:
            return f"{service.name} has tasks in excess"
        return f"{service.name} {running}/{service.desired}"

    def _booting(self) -> list[str]:
        return [name for name, at in self._view.truth.booting.items() if at <= self.boots_until]

    def _awaited(self) -> list[str]:
        return self._view.action_results.awaited() if self._services is None else []

    def _selected_services(self) -> list[ServiceFacts] | None:
        services = self._view.committed.services_by_name
        if self._services is None:
            return list(services.values())
        selected = [services[name] for name in self._services if name in services]
        return selected if len(selected) == len(self._services) else None


class Converged(EventuallyChecker):
    """The services settle in time and stay settled for their monitoring period."""

    def __init__(
        self, view: ClusterView, resolver: Resolver, expectation: Expectation, name: str
    ) -> None:
        super().__init__(view, resolver, expectation, name)
        self._span = StableSpan(view, self.check.service, self.check.stable, needs_services=True)
        self.stable_for = self._span.monitor

    def observe(self, now: Instant) -> None:
        """Update the time for which the services have been settled."""
        if self.verdict == "pass":
            return
        self._span.boots_until = self.start or 0
        self._span.observe(now)
        self.stable_for = self._span.monitor
        if self.verdict != "undecided":
            super().observe(now)

    def evaluate(self, start: Instant, now: Instant) -> tuple[Instant, str] | None:
        """Return the time since which the services are settled, once that is long enough."""
        since = self._span.since
        if since is None or now - max(since, start) < self._span.monitor:
            return None
        return max(since, start), ""

    def is_late(self, now: Instant) -> bool:
        """True if the span can't begin in time any more."""
        since, deadline = self._span.since, self.deadline
        return super().is_late(now) and (since is None or since > (deadline or 0))

    def wakeup_times(self) -> tuple[Instant, ...]:
        """Add the time at which the swarm has been stable for long enough."""
        wakeup_times, since = super().wakeup_times(), self._span.since
        if since is None or self.start is None:
            return wakeup_times
        return (*wakeup_times, max(since, self.start) + self._span.monitor)

    def finish(self, now: Instant) -> None:
        """Decide `undecided` if the run ends during the monitoring period."""
        start, is_open = self.start, self.verdict is None and self._span.since is not None
        if is_open and start is not None and now >= start:
            self.end_early(now, "it had lasted long enough")
        super().finish(now)

    def give_up(self, now: Instant) -> None:
        """Fail, unless there is no service that could converge."""
        if self.check.service is None and not self.view.committed.services_by_name:
            self.decide("undecided", now, "there is no service that could converge")
        else:
            super().give_up(now)

    def describe_failure(self) -> str:
        """Say what keeps the services from being settled."""
        return f"not converged ({self._span.unconverged_reason()})"
