"""Waits until the swarm is at rest, which ends a run without `until`, and a turn of `each(…)`.

    events and windows ──> work under way ──> at rest ──> converged, and requests succeed
                           (30 min at most)               (60 s at most, in a run)

`progress/pending_work.py` finds that work.
"""

from __future__ import annotations

from simswarm.runner.progress.pending_work import (
    Attempt,
    Cycle,
    Step,
    TaskWork,
    Work,
    find_node_work,
)
from simswarm.runner.progress.waiting import GOSSIP_PATIENCE, WORK_LIMIT
from simswarm.runner.simulation import Simulation
from simswarm.swarm.base.time import SECOND, Duration, Instant

SLICE: Duration = SECOND
"""The interval at which a run without `until` may end."""
GRACE: Duration = 60 * SECOND
"""The maximum time that a run without `until` continues at rest."""
LOOP_LIMIT: Duration = 10 * 60 * SECOND
"""The maximum wait for a crash loop. A longer one would dilute percentages of failed requests."""
LONGEST_GAP: Duration = 5 * SECOND
"""The longest pause within one piece of work, such as between two steps of an update."""


class RestDetector:
    """Follows the work under way, from the last event and window until the swarm is at rest."""

    def __init__(
        self, simulation: Simulation, now: Instant, limit: Duration, last_event: Instant
    ) -> None:
        """Begin to follow the work, for at most `limit` nanoseconds from `now`."""
        self._simulation = simulation
        self._event_count = simulation.view.event_times.change_count
        self.last_event = last_event
        self._limit = limit
        self.latest_end = now + limit
        self.last_progress = max(
            self.last_event,
            simulation.actions.boots.last_end,
            simulation.view.committed.changed_at,
            *(change.at for change in simulation.view.truth.leader_changes),
        )
        """The latest time of any work, except for attempts that haven't succeeded."""
        self._last_step = self.last_progress
        """The same without crash loops."""
        attempts = find_node_work(simulation.view, simulation.scenario.cluster, now)
        self._attempts = {attempt.description: self.last_progress for attempt in attempts}
        """Description → the time at which a current attempt began."""
        self._last_seen: dict[str, Instant] = {}
        """Description → the latest time at which that work was under way."""

    def poll(self, now: Instant) -> list[Work]:
        """Return the work that prolongs the run now. Call this once in every `SLICE`."""
        found = self._find_work(now)
        attempts = [work.description for work in found if isinstance(work, Attempt)]
        has_succeeded = bool(self._attempts.keys() - attempts)
        self._attempts = {name: self._attempts.get(name, now) for name in attempts}
        awaited = [work for work in found if self._is_awaited(work, now)]
        self._last_seen.update((work.description, now) for work in awaited)
        if has_succeeded or any(isinstance(work, Step) for work in awaited):
            self._last_step = self.last_progress = now
        elif any(isinstance(work, Cycle) for work in awaited):
            self.last_progress = now
        return awaited

    def _find_work(self, now: Instant) -> list[Work]:
        simulation = self._simulation
        view = simulation.view
        tasks = TaskWork(
            world=simulation.world, view=view, last_event=self.last_event, last_step=self._last_step
        )
        attempts = find_node_work(view, simulation.scenario.cluster, now)
        found: list[Work] = [*tasks.find(), *attempts]
        if view.event_times.change_count == self._event_count:
            return found
        # An endless event has fired. It keeps causing work, so only earlier work is followed.
        recent = {name for name, at in self._last_seen.items() if now - at <= LONGEST_GAP}
        return [
            Cycle(work.description, work.due) if isinstance(work, Step) else work
            for work in found
            if work.description in recent
        ]

    def _is_awaited(self, work: Work, now: Instant) -> bool:
        match work:
            case Step(due=due):
                return due - now <= self._limit
            case Cycle(due=due):
                return max(now, due) < self._last_step + LOOP_LIMIT
            case Attempt(description, timeout):
                return now < self._attempts[description] + timeout


class RestWait:
    """The wait for the effects of events. All times are nanoseconds since t = 0."""

    grace: Duration = GRACE
    """The maximum wait at rest, for convergence and for requests to succeed."""
    quiet_time: Duration = 2 * SECOND
    """The time without a failed request after which a flow counts as served again."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self.work_limit = WORK_LIMIT
        """The maximum time by which work under way prolongs the wait."""
        self.unfinished_work = ""
        """The work that `work_limit` has cut short, such as `the update of web`, if any."""
        self._rest: RestDetector | None = None

    @property
    def last_event(self) -> Instant:
        """The time of the last event whose effects are awaited."""
        raise NotImplementedError

    def is_at_rest(self, now: Instant, known_end: Instant) -> bool:
        """Return True if the wait is over. It lasts until `known_end` at least."""
        rest = self._update_detector(now, known_end)
        if rest is None:
            return False
        work = rest.poll(now)
        if not work:
            return self._may_end_at_rest(now, known_end, rest.last_progress)
        if now < rest.latest_end:
            return False
        finite = (item.description for item in work if not isinstance(item, Cycle))
        self.unfinished_work = next(finite, "")
        return True

    def _update_detector(self, now: Instant, known_end: Instant) -> RestDetector | None:
        """Return the detector to poll now, or None if the wait can't end now."""
        if now < known_end:
            self._rest = None
        if now < known_end or now % SLICE:  # Only a complete slice ends a run (I1).
            return None
        if self._rest is None or self._rest.last_event != self.last_event:
            self._rest = RestDetector(self._simulation, now, self.work_limit, self.last_event)
        return self._rest

    def _may_end_at_rest(self, now: Instant, known_end: Instant, since: Instant) -> bool:
        simulation = self._simulation
        extension = self._get_extra_run_time()
        is_settled = (
            extension is None
            and now - known_end >= max(simulation.convergence.monitor, LONGEST_GAP)
            and simulation.convergence.is_stable(now)
            and not simulation.clients.open
            and not self._are_requests_failing()
        )
        if not is_settled and now < since + self.grace + (extension or 0):
            return False
        # Comparing the tables of all nodes is costly, so it comes last.
        return now >= since + GOSSIP_PATIENCE or not self._is_gossip_spreading()

    def _get_extra_run_time(self) -> Duration | None:
        return self._simulation.expectations.get_extra_run_time()

    def _list_awaited_flows(self) -> list[str]:
        return list(self._simulation.view.flows)

    def _are_requests_failing(self) -> bool:
        logs = map(self._simulation.view.requests.log, self._list_awaited_flows())
        return any(
            log.has_failed_within(self.quiet_time) or log.has_stalled_request() for log in logs
        )

    def _is_gossip_spreading(self) -> bool:
        """Return True if routes are out of date, and no fault keeps them so."""
        view = self._simulation.view
        can_agree = view.has_working_leader() and not (view.has_network_faults or view.truth.paused)
        return can_agree and bool(self._simulation.describe_stale_routes())
