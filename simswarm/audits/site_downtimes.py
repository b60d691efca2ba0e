"""Derives the downtime that a site's clients see from that of each service on their route.

The experiments run without the calls between services, so each effect is a service's own.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from simswarm.audits.checks.restarts import may_not_restart
from simswarm.audits.experiments.kinds import Crash, Experiment, Patch, Release
from simswarm.audits.experiments.observation import Observation
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import INDEFINITE, compute_downtime
from simswarm.audits.services.sites import RequiredCalls, Site
from simswarm.scenario.programs.polling import Polling
from simswarm.swarm.base.time import SECOND


class Cause(NamedTuple):
    """The service on a site's route whose downtime the clients see."""

    service: str
    node: str | None = None
    """The node that failed or was rebooted. None in a release, or if any node could be the one."""
    is_on_node: bool = False
    """False if the service may have run elsewhere, and lost its quorum or one of its `needs`."""
    includes_poll: bool = False
    """True if the downtime lasts until the proxy's next poll has found the new task."""
    kept_by: str | None = None
    """The caller that keeps the addresses of the service's old tasks."""
    is_guess: bool = False
    """True if the site is only guessed to need the service."""


class SiteDowntime(NamedTuple):
    """A time in which the requests to a site fail."""

    seconds: float
    cause: Cause


def lacks_manager_quorum(
    setup: Setup, experiment: Experiment, observation: Observation, name: str
) -> bool:
    """Return True if a service stays down after a crash, with no manager to move it."""
    return (
        isinstance(experiment, Crash)
        and compute_downtime(observation.services[name]) == INDEFINITE
        and not observation.leader
        and not set(setup.profiles[name].nodes) <= set(experiment.nodes)
    )


def list_site_downtimes(
    setup: Setup, observations: Sequence[tuple[Experiment, Observation]]
) -> dict[str, list[SiteDowntime]]:
    """Return the downtimes of each site in some complete experiments, the worst first.

    Of equal downtimes, the one that is hardest to end comes first, and then the one of the service
    that is nearest to the clients, beginning with the site's own.
    """
    ranked: dict[str, list[tuple[tuple[float, ...], SiteDowntime]]] = {}
    for experiment, observation in observations:
        tracer = _Tracer(setup, experiment, observation)
        for name in observation.services:
            if (site := setup.profiles[name].site) is None:
                continue
            order = list(dict.fromkeys((name, *site.list_required_services())))
            for downtime in tracer.list_downtimes(name, site):
                service = downtime.cause.service
                rank = (
                    downtime.seconds,
                    not downtime.cause.is_guess,
                    may_not_restart(setup.profiles[service]),
                    not lacks_manager_quorum(setup, experiment, observation, service),
                    downtime.cause.is_on_node,
                    -order.index(service) if service in order else -len(order),
                )
                ranked.setdefault(name, []).append((rank, downtime))
    return {
        name: [downtime for _, downtime in sorted(items, key=lambda item: item[0], reverse=True)]
        for name, items in ranked.items()
    }


class _Tracer:
    """Follows the required calls of the sites through the effects of one experiment."""

    def __init__(self, setup: Setup, experiment: Experiment, observation: Observation) -> None:
        self._profiles = setup.profiles
        self._experiment = experiment
        self._effects = observation.services
        self._seconds = {
            name: seconds
            for name, effect in observation.services.items()
            if (seconds := compute_downtime(effect))
        }
        self._keepers: dict[str, str] = {}
        for name in observation.services:
            route = setup.profiles[name].route
            if route is not None and route.kept_host is not None and self._has_only_new_tasks(name):
                self._keepers[name] = route.path[-2]
                cache_time = route.kept_host.cache_time
                kept_for = INDEFINITE if cache_time is None else cache_time / SECOND
                self._seconds[name] = max(self._seconds.get(name, 0), kept_for)
        self._blockers: dict[str, dict[str, None]] = {}

    def _has_only_new_tasks(self, name: str) -> bool:
        """Return True if a service runs again, but with none of the tasks that it began with."""
        effect = self._effects[name]
        is_released = isinstance(self._experiment, Release) and effect.update == "completed"
        is_replaced = is_released or isinstance(self._experiment, Patch) or effect.down > 0
        return is_replaced and not effect.is_down

    def list_downtimes(self, name: str, site: Site) -> Iterator[SiteDowntime]:
        """Yield a downtime for each service that keeps the site `name` from responding."""
        blockers = dict.fromkeys(proxy for proxy in site.proxies if proxy in self._seconds)
        for entry in site.entries:
            blockers |= self._find_blockers(entry, site.calls)
        for blocker in blockers:
            cause = self._build_cause(blocker)._replace(is_guess=blocker in site.guessed)
            yield SiteDowntime(self._seconds[blocker], cause)
        # Failed requests already include the wait for a poll, so it is added only to the gap.
        gap = self._effects[name].down
        intervals = [poll.interval for poll in site.polls if self._waits_for_timer(name, poll)]
        if gap and intervals and self._seconds[name] < INDEFINITE:
            cause = self._build_cause(name)._replace(includes_poll=True)
            yield SiteDowntime(gap + max(intervals) / SECOND, cause)

    def _waits_for_timer(self, name: str, polling: Polling) -> bool:
        """Return True if a whole interval can pass until a proxy finds a service's new task."""
        if polling.event_source is None:
            return True
        if isinstance(self._experiment, Release):
            return False  # The update's events set the times of the polls, so no run is luckier.
        profile = self._profiles[name]
        is_local = profile.nodes == self._profiles[polling.event_source].nodes
        # A container's start prompts a poll, but its first successful health check doesn't.
        return profile.has_health_check or not is_local or len(profile.nodes) > 1

    def _find_blockers(self, name: str, calls: RequiredCalls) -> dict[str, None]:
        """Return the services during whose downtime the requests to a service fail."""
        if name not in self._blockers:
            blockers = self._blockers[name] = {name: None} if name in self._seconds else {}
            for callees in calls[name]:
                alternatives = [self._find_blockers(callee, calls) for callee in callees]
                blockers |= self._find_blockers_of_all(alternatives)
        return self._blockers[name]

    def _find_blockers_of_all(self, alternatives: Sequence[dict[str, None]]) -> dict[str, None]:
        """Return the blockers during whose downtime every alternative of a call is blocked."""
        return {
            blocker: None
            for blockers in alternatives
            for blocker in blockers
            if all(
                blocker in others or any(self._is_down_during(other, blocker) for other in others)
                for others in alternatives
            )
        }

    def _is_down_during(self, name: str, other: str) -> bool:
        """Return True if a service that went down was down for as long as another, at that time."""
        if self._seconds[name] < self._seconds[other]:
            return False
        if isinstance(self._experiment, Crash) or self._seconds[other] == INDEFINITE:
            return True
        # Maintenance takes one node at a time.
        first, second = self._profiles[name], self._profiles[other]
        return other in first.quorum or (len(first.nodes) == 1 and first.nodes == second.nodes)

    def _build_cause(self, name: str) -> Cause:
        if name in self._keepers:
            return Cause(name, kept_by=self._keepers[name])
        profile = self._profiles[name]
        # Otherwise, a service goes down only together with the node of its last task.
        may_be_indirect = bool(profile.quorum or self._effects[name].failed_needs)
        # A task that recovers elsewhere was on the node only by the scheduler's choice.
        is_lasting = self._seconds[name] == INDEFINITE
        match self._experiment:
            case Crash(nodes) if is_lasting:
                return Cause(name, nodes[0], profile.nodes == nodes or not may_be_indirect)
            case Patch() if len(profile.nodes) == 1 and not may_be_indirect:
                return Cause(name, profile.nodes[0], is_on_node=True)
        return Cause(name)
