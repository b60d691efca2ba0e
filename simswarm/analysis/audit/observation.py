"""Runs one experiment in a worker, until nothing more will change, and notes what became of each
service."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

from simswarm.analysis.audit.evidence import Evidence, Fault, ImageRuns, find_pending_reason
from simswarm.analysis.work_limit import check_work_limit, describe_time_limit
from simswarm.runner.runner import ScenarioRunner, WorkLimitExceeded
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.dependencies import broken_dependency
from simswarm.runner.state.ground_truth import runs_image
from simswarm.runner.state.quorum import quorum_of
from simswarm.runner.state.readiness import unready_services
from simswarm.runner.state.requests import WHOLE_RUN
from simswarm.runner.state.shortages import shortages
from simswarm.runner.waiting import is_ready, time_to_start
from simswarm.scenario.loading.load import load_locked
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.model.objects import TaskState, UpdateState

FAULT = "fault"
"""The id of an experiment's main event."""
STEP: Duration = SECOND
SETTLED: Duration = 6 * SECOND
"""An experiment ends when all is well, and no container has changed for this time."""
ROUTED: Duration = 20 * SECOND
"""The same with requests: a proxy may need 15 s to notice a change."""
STUCK: Duration = 75 * SECOND
"""It also ends when no container has changed for this time beyond a task's start. That covers an
election, and the time for which a new leader waits for a dead node."""
LOOPING: Duration = 30 * SECOND
"""Tasks that still fail this long after an update has ended go on failing."""
LONGEST: Duration = 60 * MINUTE
"""The limit for the start of a stack, and for an experiment without a patch."""
_PER_PATCHED_NODE: Duration = 5 * MINUTE
_HOPELESS: Duration = 5 * MINUTE
"""After this time, an experiment gives up a wait that is known to exceed `LONGEST`."""
_ATTEMPTS = 3
"""With gossip, the tables of a new swarm stay wrong in rare seeds; the next seed is tried then."""


@dataclass(frozen=True)
class Job:
    """An experiment, ready to run."""

    scenario: str
    services: tuple[str, ...]
    """The services to observe. Each has the expectation `NAME is up`."""
    fault: Fault | None = None
    """The effect that the run must show, beyond each event finding its target."""


@dataclass(frozen=True)
class Effect:
    """The effect of an experiment on one service."""

    down: float
    """The longest time without a task that listens, in seconds; of a member of a quorum, the time
    without that quorum."""
    is_down: bool
    """True if it is down at the end."""
    failing: float
    """Failed requests, as the seconds that customers need to send so many."""
    is_failing: bool
    """True if requests still fail at the end."""
    has_lost_data: bool
    most_tasks: int
    """The most containers that ran at the same time."""
    shortage: str
    """The reason why it lacks tasks at the end; empty if it has all."""
    pending: str
    """The scheduler's reason for a task that has no node at the end."""
    update: str
    """The state of its update at the end, such as `completed`."""
    nodes: tuple[str, ...]
    """The node of each container at the end."""
    start_time: Duration
    """The time that a task is known to need to stop and to be ready again."""


@dataclass(frozen=True)
class Observation:
    """The outcome of one experiment."""

    seed: int
    fault_at: Instant
    end: Instant
    services: Mapping[str, Effect]
    leader: str
    """The leader at the end; empty if there is none with a quorum."""
    has_begun: bool
    """False if the stack never ran whole."""
    doubt: str
    """The reason why the experiment is incomplete; empty if it isn't."""
    is_conclusive: bool
    """False if its fault didn't take effect, or it was stopped at a limit. The state at its end
    then says nothing about the stack."""


def observe(job: Job) -> Observation:
    """Run an experiment.

    Raises:
        ScenarioError: the swarm refuses the stack.
    """
    scenario = load_locked(job.scenario)
    for attempt in range(_ATTEMPTS if scenario.traffic else 1):
        runner = ScenarioRunner(scenario, seed=scenario.seed + attempt, digest=False)
        observer = _Observer(job, runner)
        observer.run()
        if not runner.begin_failure or not observer.is_conclusive:
            break
    return observer.result()


def _find_update_pause(facts: ServiceFacts) -> Duration:
    """Return how long a service's update or rollback may wait without changing a container."""
    if facts.update is None or not facts.updating:
        return 0
    spec = facts.service.spec
    config = spec.rollback if facts.update.state is UpdateState.ROLLBACK_STARTED else spec.update
    return 0 if config is None else config.delay + (config.monitor or 0)


class _Observer:
    def __init__(self, job: Job, runner: ScenarioRunner) -> None:
        self._job, self._runner, self._view = job, runner, runner.simulation.view
        self._without_quorum = Counter[str]()
        self._most_tasks = Counter[str]()
        self._evidence = Evidence(job.fault, self._view)
        self._doubt = ""
        self.is_conclusive = True

    def run(self) -> None:
        runner = self._runner
        try:
            runner.form(lambda _now, _end: check_work_limit(runner, LONGEST))
        except WorkLimitExceeded as limit:
            runner.begin_failure, self.is_conclusive = str(limit), False
        if runner.begin_failure:
            self._doubt = runner.begin_failure
            return
        try:
            self._play()
            gap = self._find_failed_event() or self._evidence.find_gap()
        except WorkLimitExceeded as limit:
            gap = str(limit)
        if gap is not None:
            self._doubt, self.is_conclusive = self._doubt or gap, False

    def _find_failed_event(self) -> str | None:
        """Describe the first event that didn't take effect, unless that is itself the result."""
        runner = self._runner
        if runner.simulation.actions.patches.failures:
            return None  # `_play` has reported it, and the checks ask why the patch stopped.
        is_short = any(name in unready_services(self._view) for name in self._job.services)
        for premise in runner.find_unmet_premises():
            event = None if premise.event is None else runner.scenario.events[premise.event]
            # Once Swarm has given up on a task, a repeated exit finds no container.
            is_repeated_exit = event is not None and event.verb == "container" and event.id != FAULT
            if not (is_repeated_exit and is_short):
                return str(premise)
        return None

    def _play(self) -> None:
        runner, view = self._runner, self._view
        changed_at = updated_at = 0
        containers = None
        has_patch = any(event.patch for event in runner.scenario.events)
        max_time = LONGEST + (_PER_PATCHED_NODE * len(runner.world.hosts) if has_patch else 0)
        while True:
            check_work_limit(runner, max_time)
            runner.advance(runner.end + STEP)
            now, fault_at = runner.end, view.event_times.fired.get(FAULT)
            self._evidence.collect(now, has_fired=fault_at is not None)
            if fault_at is not None and now > fault_at:
                self._without_quorum.update(filter(self._lacks_quorum, self._job.services))
            before, containers = containers, self._containers()
            self._most_tasks |= Counter(one.service for one in view.truth.containers.values())
            patches = runner.simulation.actions.patches
            if patches.failures:
                self._doubt = patches.failures[0]
                return
            if fault_at is None or now <= runner.known_end + STEP:
                changed_at = updated_at = now
                continue
            if containers != before:
                changed_at = now
            if not isinstance(self._job.fault, ImageRuns) or self._is_updating():
                updated_at = now
            if self._is_over(now - changed_at, now - updated_at):
                return

    def _containers(self) -> list[tuple[str, bool, bool]]:
        containers = self._view.truth.containers.values()
        return [(one.task, one.healthy, one.listening) for one in containers]

    def _is_updating(self) -> bool:
        return any(one.updating for one in self._view.committed.services.values())

    def _is_over(self, unchanged: Duration, since_update: Duration) -> bool:
        if unchanged < SETTLED and since_update < LOOPING:
            return False
        if is_ready(self._view) and not self._has_broken_task():
            return unchanged >= (ROUTED if self._runner.scenario.traffic else SETTLED)
        services = [self._view.committed.services_by_name[name] for name in self._job.services]
        start = max(time_to_start(self._runner.world, facts.service.spec) for facts in services)
        pause = max(map(_find_update_pause, services))
        if unchanged >= STUCK + start + pause or since_update >= LOOPING + start:
            return True
        if start + pause > LONGEST and max(unchanged, since_update) >= _HOPELESS:
            raise WorkLimitExceeded(describe_time_limit(LONGEST))
        return False

    def _has_broken_task(self) -> bool:
        fault = self._job.fault
        if not isinstance(fault, ImageRuns) or fault.listens_after is not None:
            return False
        return any(
            task.desired_state <= TaskState.RUNNING
            and runs_image(task.spec.container.image, fault.image)
            for service in self._view.committed.services.values()
            for task in service.tasks.values()
        )

    def _lacks_quorum(self, service: str) -> bool:
        members = quorum_of(self._view, service)
        reasons = (broken_dependency(self._view, one) for one in members)
        return bool(members) and all(reason.endswith("has no quorum") for reason in reasons)

    def result(self) -> Observation:
        runner, view = self._runner, self._view
        fault_at = view.event_times.fired.get(FAULT, 0)
        missing = [
            name for name in self._job.services if name not in view.committed.services_by_name
        ]
        outcomes = {one.name: one for one in runner.finish().expectations}
        short, unready = shortages(view, runner.world.trace), unready_services(view)
        requests = view.requests.log("customers")
        if requests.failed((None, fault_at - SECOND)):
            self._doubt = "requests failed before it began"
        seconds_each = sum(flow.rate.interval for flow in runner.scenario.traffic) / SECOND
        effects = {}
        for name in () if missing else self._job.services:
            service, up = view.committed.services_by_name[name], outcomes[f"{name} is up"].measured
            data = outcomes.get(f"{name} keeps its data")
            is_member = bool(quorum_of(view, name))
            effects[name] = Effect(
                down=self._without_quorum[name] * STEP / SECOND if is_member else float(up or 0),
                is_down=self._lacks_quorum(name) if is_member else not view.truth.answering[name],
                failing=requests.failed(WHOLE_RUN) * seconds_each,
                is_failing=requests.failed((runner.end - LOOPING, None)) > 0
                and self._has_broken_task(),
                has_lost_data=data is not None and data.verdict == "fail",
                most_tasks=self._most_tasks[name],
                shortage=short[name][1] if name in short else unready.get(name, ""),
                pending=find_pending_reason(view, name),
                update=service.update.state.name.lower() if service.update else "",
                nodes=tuple(
                    sorted(c.node for c in view.truth.containers.values() if c.service == name)
                ),
                start_time=time_to_start(runner.world, service.service.spec),
            )
        leader = view.truth.leader if view.has_working_leader() else ""
        return Observation(
            seed=runner.seed,
            fault_at=fault_at,
            end=runner.end,
            services=effects,
            leader=leader,
            has_begun=not runner.begin_failure,
            doubt=self._doubt,
            is_conclusive=self.is_conclusive,
        )
