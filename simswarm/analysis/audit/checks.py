"""Derives the weaknesses of a stack's services from the results of the audit's experiments.

Each weakness has one of three severities:

    data      a task starts without its predecessor's data
    outage    the service is down until an operator intervenes or a node returns
    blip      the service recovers automatically

Invariants:
    I1. A weakness is reported only if an experiment has demonstrated it.
    I2. What depends on the number or size of nodes is reported only if the cluster is known.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Literal, NamedTuple, get_args

from simswarm.analysis.audit.experiments import (
    BROKEN_RELEASE_LIFETIME,
    REBOOT,
    START_TIMES,
    Baseline,
    Crash,
    Experiment,
    Patch,
    Release,
    Setup,
    TaskExit,
)
from simswarm.analysis.audit.observation import FAULT, Effect, Observation
from simswarm.analysis.audit.profiles import Profile
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.node_traits import get_max_tasks_per_node
from simswarm.scenario.model.audit import Check
from simswarm.scenario.shared_directories import find_directory_shared_by_replicas
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.specs import RestartCondition, UpdateConfig
from simswarm.worlds.sim.machine.health import predict_first_health_result

Severity = Literal["data", "outage", "blip"]
SEVERITIES: tuple[Severity, ...] = get_args(Severity)
"""All severities, worst first."""
INDEFINITE = math.inf
"""The duration of a failure from which the service does not recover automatically."""
NO_ELIGIBLE_NODE = "no available node satisfies the service's constraints"
Observations = Mapping[Experiment, Observation]

_CONSTRAINTS = ("deploy", "placement", "constraints")
_REPLICAS = ("deploy", "replicas")
_UPDATE = ("deploy", "update_config")
_SINGLE_NODE_CAUSE = (
    "only one node is eligible to run the service, so that node is a single point of failure"
)
_SINGLE_REPLICA_CAUSE = (
    "the service's only replica is a single point of failure until Swarm has replaced it"
)
_RESCHEDULING_CAUSE = (
    "after a deploy, a restart, a drain or the loss of a node, Swarm may start the task on another "
    "node; the data stays behind"
)


class Weakness(NamedTuple):
    """A weakness of a stack, such as downtime or data loss, revealed by an audit experiment."""

    check: Check
    message: str
    """The impact on the service, as shown to the user."""
    cause: str
    keys: tuple[str, ...] = ()
    """The path, within the service definition, of the key that causes the weakness."""
    seconds: float = INDEFINITE
    assumptions: tuple[str, ...] = ()
    expectation: Json | None = None
    """A scenario expectation that fails because of the weakness. None selects the default: the
    service stays up, or no request fails.
    """
    needs_node: bool = False
    """True if the service recovered only because an unavailable node became available again."""

    @property
    def severity(self) -> Severity:
        """The severity: `data`, `outage` or `blip`."""
        if self.check in ("data-left-behind", "two-writers"):
            return "data"
        return "outage" if self.seconds == INDEFINITE or self.needs_node else "blip"


def format_seconds(seconds: float) -> str:
    """Format a duration for a report: `26 s`, `0.4 s` or `indefinite`."""
    if seconds == INDEFINITE:
        return "indefinite"
    return f"{seconds:.1f} s" if 0 < seconds < 1 else f"{seconds:.0f} s"


def compute_downtime(effect: Effect) -> float:
    """Return the seconds for which a service was down or requests failed."""
    return INDEFINITE if effect.is_down or effect.is_failing else max(effect.down, effect.failing)


@dataclass(frozen=True)
class WeaknessDetector:
    """Detects weaknesses of a stack in the result of one audit experiment.

    The results of the other experiments serve as context.
    """

    setup: Setup
    observations: Observations
    experiment: Experiment

    @property
    def _observation(self) -> Observation:
        return self.observations[self.experiment]

    @property
    def _is_cluster_known(self) -> bool:
        return self.setup.audit_input.is_cluster_known

    def find_weaknesses(self) -> Iterator[tuple[str | None, Weakness]]:
        """Yield a (service name, weakness) pair for each weakness that the experiment revealed.

        The service name is None if the weakness affects the whole swarm.
        """
        experiment, observation = self.experiment, self._observation
        if not observation.has_begun and experiment != Baseline():
            return
        if isinstance(experiment, Crash) and observation.is_conclusive and not observation.leader:
            yield None, self._report_no_leader(experiment)
        for name, effect in observation.services.items():
            profile = self.setup.profiles[name]
            yield from ((name, weakness) for weakness in self._check_data_safety(profile, effect))
            if (
                observation.is_conclusive
                and (weakness := self._check_availability(profile, effect)) is not None
            ):
                yield name, weakness

    def _check_availability(self, profile: Profile, effect: Effect) -> Weakness | None:
        match self.experiment:
            case Baseline() if profile.is_global_without_nodes:
                return self._check_eligible_nodes(profile)
            case Baseline() if not self._observation.has_begun and effect.shortage:
                return self._check_startup(profile, effect)
            case Crash() as crash:
                return self._check_crash_impact(crash, profile, effect)
            case Patch():
                return self._check_maintenance(profile, effect)
            case TaskExit(code=code, times=times) if effect.shortage:
                event = f"has failed {plural(times, 'time')}" if code else "exits with 0"
                return self._report_not_restarted(profile, effect, event)
            case Release(kind="broken") if not self._observation.incomplete_reason:
                return self._check_broken_release(profile, effect)
            case Release(kind="slow", listen=int(listen)) if effect.shortage:
                return self._check_slow_start(profile, listen)
            case Release(kind="good", listen=None) if not self._observation.incomplete_reason:
                return self._check_good_release(profile, effect)
        return None

    def _list_node_assumptions(self, profile: Profile) -> tuple[str, ...]:
        constraints = profile.spec.task.placement.constraints
        if self._is_cluster_known or (profile.is_pinned_by_name and len(profile.nodes) == 1):
            return ()
        if not constraints:
            return ("the swarm has several nodes",)
        return (f"{' and '.join(constraints)} matches {plural(len(profile.nodes), 'node')}",)

    # ── data ─────────────────────────────────────────────────────────────────────────────────

    def _check_data_safety(self, profile: Profile, effect: Effect) -> Iterator[Weakness]:
        name, storage = profile.name, profile.storage
        is_deploy = self.experiment == Release(name, "good")
        if storage.is_volume_missing and is_deploy and effect.update == "completed":
            unchanged = f"services['{name}'].update_state != 'completed'"
            yield Weakness(
                "data-left-behind",
                f"{name} has no volume for its data, so each new task starts empty",
                "every deploy and restart creates a new container",
                ("volumes",),
                expectation={"name": f"{name} keeps its container", "always": unchanged},
            )
        if effect.has_lost_data and not storage.is_volume_missing:
            yield self._report_data_loss(profile)
        if is_deploy and (weakness := self._check_shared_directory(profile)):
            yield weakness
        elif storage.is_exclusive and is_deploy and effect.peak_tasks > profile.tasks == 1:
            yield Weakness(
                "two-writers",
                f"a deploy runs two tasks of {name} at once, which can damage its data",
                "with start-first, the new task starts while the old one still writes",
                _UPDATE,
                expectation={"always": f"services['{name}'].healthy <= 1"},
            )

    def _check_shared_directory(self, profile: Profile) -> Weakness | None:
        """Return a weakness if the replicas of a server always share one data directory."""
        must_share_node = (
            profile.tasks > len(profile.nodes) and get_max_tasks_per_node(profile.spec) != 1
        )
        directory = find_directory_shared_by_replicas(
            profile.spec, profile.storage.data, must_share_node=must_share_node
        )
        if directory is None or profile.tasks < 2:
            return None
        return Weakness(
            "two-writers",
            f"several tasks of {profile.name} write to {directory.location}, which can damage it",
            "each replica runs its own server on the same files",
            ("volumes",),
            expectation={"data_kept": {"service": profile.name}},
        )

    def _report_data_loss(self, profile: Profile) -> Weakness:
        name, data = profile.name, profile.storage.local
        assumptions: tuple[str, ...] = ()
        if unnamed := profile.storage.unnamed:
            message = f"each new task of {name} starts without its {unnamed[0]}"
            cause = "every deploy and restart creates a new volume"
        else:
            message, cause = (
                f"{name} starts without its data: {', '.join(map(str, data))}",
                _RESCHEDULING_CAUSE,
            )
            assumptions = self._list_node_assumptions(profile)
            if any(location.kind == "directory" for location in data):
                assumptions += ("the directory is not on shared storage (audit.shared)",)
        expectation = self.setup.expect_data_kept(self.experiment, name)
        return Weakness(
            "data-left-behind", message, cause, ("volumes",), INDEFINITE, assumptions, expectation
        )

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def _report_no_leader(self, crash: Crash) -> Weakness:
        managers = self.setup.audit_input.scenario.cluster.manager_names
        lost = sum(node in managers for node in crash.nodes)
        return Weakness(
            "managers",
            f"the swarm cannot accept commands or replace tasks while {crash.description} is down",
            f"without {lost} of {plural(len(managers), 'manager')}, the Raft quorum is lost",
            expectation={"name": "there is a quorum", "at_end": "raft.members_reachable > 0"},
        )

    def _check_eligible_nodes(self, profile: Profile) -> Weakness | None:
        if not self._is_cluster_known:
            return None
        return Weakness(
            "never-starts",
            f"{profile.name} cannot run on any node of this cluster",
            NO_ELIGIBLE_NODE,
            _CONSTRAINTS,
            expectation={"at_end": f"services['{profile.name}'].running > 0"},
        )

    def _check_startup(self, profile: Profile, effect: Effect) -> Weakness | None:
        name = profile.name
        if not effect.pending:
            too_slow = self._check_slow_start(profile, self.setup.get_start_up_time(name))
            return too_slow or Weakness(
                "never-starts", f"{name} never has all replicas running", effect.shortage
            )
        if not self._is_cluster_known:
            return None
        message = f"{name} can't run all its tasks on this cluster"
        if profile.nodes:
            return Weakness("no-room", message, effect.pending, ("deploy", "resources"))
        return Weakness("never-starts", message, effect.pending, _CONSTRAINTS)

    def _check_crash_impact(
        self, crash: Crash, profile: Profile, effect: Effect
    ) -> Weakness | None:
        name = profile.name
        if profile.quorum and effect.down:
            return self._check_quorum(crash, profile, effect)
        if set(profile.nodes) <= set(crash.nodes):
            return self._report_single_failure_domain(crash, profile) if effect.is_down else None
        if not self._observation.leader or (effect.pending and not self._is_cluster_known):
            return None
        if effect.pending:
            message = f"{name} can't replace its tasks while {crash.description} is down"
            converged = {"converged": {"service": name, "after": FAULT}}
            keys = "deploy", "resources"
            return Weakness("no-room", message, effect.pending, keys, expectation=converged)
        if effect.shortage and _may_not_restart(profile):
            return self._report_not_restarted(profile, effect, "is lost in a node failure")
        return (
            self._report_failover_downtime(crash, profile, compute_downtime(effect))
            if effect.down
            else None
        )

    def _report_single_failure_domain(self, crash: Crash, profile: Profile) -> Weakness:
        down, assumptions = f"{profile.name} is down until", self._list_node_assumptions(profile)
        if len(profile.nodes) == 1:
            message = f"{down} its failed node returns"
            return Weakness(
                "single-node", message, _SINGLE_NODE_CAUSE, _CONSTRAINTS, assumptions=assumptions
            )
        cause = f"the service can only run in {crash.domain}, which is a single point of failure"
        return Weakness("single-zone", f"{down} {crash.domain} returns", cause, _CONSTRAINTS)

    def _report_failover_downtime(self, crash: Crash, profile: Profile, seconds: float) -> Weakness:
        name, check = profile.name, _classify_replica_loss(crash, profile)
        message = f"{name} is down for {format_seconds(seconds)} when {crash.description} fails"
        cause = "Swarm may place all tasks of the service there, creating a single point of failure"
        if check == "single-replica":
            usual = self._compute_downtime_without_election(name)
            downtime = f"{format_seconds(seconds)} after a node failure"
            if 0 < usual < seconds - UPDATE_MONITOR / SECOND:
                downtime = (
                    f"{format_seconds(usual)} after a node failure "
                    f"({format_seconds(seconds)} if that node is the leader)"
                )
            message, cause = f"{name} is down for {downtime}", _SINGLE_REPLICA_CAUSE
        elif check == "patching":
            cause = (
                "maintenance leaves all replicas on that node, and Swarm does not rebalance them"
            )
        return Weakness(check, message, cause, _REPLICAS, seconds, _list_start_assumptions(profile))

    def _compute_downtime_without_election(self, name: str) -> float:
        leader = self.setup.baseline and self.setup.baseline.leader
        times = (
            observation.services[name].down
            for crash, observation in self.observations.items()
            if isinstance(crash, Crash)
            and not observation.incomplete_reason
            and leader not in crash.nodes
        )
        return max(times, default=0)

    def _check_quorum(self, crash: Crash, profile: Profile, effect: Effect) -> Weakness | None:
        members = [self.setup.profiles[name] for name in profile.quorum]
        affected = [member for member in members if set(member.nodes) & set(crash.nodes)]
        constraints = {member.spec.task.placement.constraints for member in affected}
        if len(constraints) == len(affected) > 1 and not self._is_cluster_known:
            return None  # They share a node only because of the assumed node labels.
        seconds = compute_downtime(effect)
        length = "while" if seconds == INDEFINITE else f"for {format_seconds(seconds)} when"
        message = f"{_describe_lost_quorum(profile)} {length} {crash.description} is down"
        cause = "Swarm may place too many quorum members in the same place"
        if crash.is_after_patch:
            cause += " after rolling maintenance"
        return Weakness(
            "quorum", message, cause, _CONSTRAINTS, seconds, self._list_node_assumptions(profile)
        )

    def _check_maintenance(self, profile: Profile, effect: Effect) -> Weakness | None:
        if self._observation.incomplete_reason and effect.shortage and _may_not_restart(profile):
            return self._report_not_restarted(profile, effect, "is moved during maintenance")
        if effect.is_down or not effect.down:
            return None
        state = _describe_lost_quorum(profile) if profile.quorum else f"{profile.name} is down"
        message = f"{state} for {format_seconds(effect.down)} during rolling maintenance"
        if len(profile.nodes) == 1 or effect.down * SECOND >= REBOOT + effect.start_time:
            cause = (
                _SINGLE_NODE_CAUSE
                if len(profile.nodes) == 1
                else "no other node can run the service's task"
            )
            off = (f"maintenance takes a node offline for {format_seconds(REBOOT / SECOND)}",)
            return Weakness(
                "patching", message, cause, _CONSTRAINTS, effect.down, off, needs_node=True
            )
        if profile.route is None:
            return None
        cause = (
            _SINGLE_REPLICA_CAUSE
            if profile.tasks == 1
            else "a drain doesn't wait for the replacement tasks to start"
        )
        return Weakness(
            "patching", message, cause, _REPLICAS, effect.down, _list_start_assumptions(profile)
        )

    # ── containers ───────────────────────────────────────────────────────────────────────────

    def _report_not_restarted(self, profile: Profile, effect: Effect, event: str) -> Weakness:
        restart = profile.restart
        setting = f"max_attempts: {restart.max_attempts}; rescheduling also counts as an attempt"
        if restart.condition == RestartCondition.NONE or self.experiment == TaskExit(profile.name):
            setting = f"condition: {restart.condition.name.lower().replace('_', '-')}"
        count = {"service": profile.name, "at_least": len(effect.nodes) + 1, "seen_by": "engines"}
        return Weakness(
            "never-restarted",
            f"a task of {profile.name} that {event} is never replaced",
            f"the service's restart policy has {setting}",
            ("deploy", "restart_policy"),
            assumptions=() if profile.route else ("the service is long-running (audit.one_shot)",),
            expectation={"running": count},
        )

    def _check_slow_start(self, profile: Profile, listen: Duration) -> Weakness | None:
        limit, _ = predict_first_health_result(profile.spec.task.container.health, None)
        if not profile.has_health_check or listen <= limit:
            return None
        assumption = f"start-up can take {format_seconds(listen / SECOND)}"
        return Weakness(
            "slow-start",
            f"a task of {profile.name} never becomes healthy if it takes over "
            f"{format_seconds(limit / SECOND)} to start",
            "the health check runs out of retries, and Swarm stops each new task as unhealthy",
            ("healthcheck",),
            assumptions=(assumption,) if self._observation.has_begun else (),
            expectation={"converged": {"service": profile.name, "after": FAULT}},
        )

    # ── releases ─────────────────────────────────────────────────────────────────────────────

    def _check_broken_release(self, profile: Profile, effect: Effect) -> Weakness | None:
        seconds = compute_downtime(effect)
        if not seconds or (seconds != INDEFINITE and profile.route is None):
            return None
        is_full_outage = effect.is_down or (not effect.is_failing and effect.down >= effect.failing)
        impact = "takes it down" if is_full_outage else "fails requests"
        length = (
            "until an operator intervenes"
            if seconds == INDEFINITE
            else f"for {format_seconds(seconds)}"
        )
        message = f"a broken release of {profile.name} {impact} {length}"
        broken = (
            "the new version never accepts connections, and exits after "
            f"{format_seconds(BROKEN_RELEASE_LIFETIME / SECOND)}"
        )
        cause, assumptions = (
            _explain_broken_release(profile, effect),
            (broken, *_list_health_assumptions(profile)),
        )
        return Weakness("broken-release", message, cause, _UPDATE, seconds, assumptions)

    def _check_good_release(self, profile: Profile, effect: Effect) -> Weakness | None:
        name, seconds = profile.name, compute_downtime(effect)
        is_sure = self._is_cluster_known or not profile.is_replicated or len(profile.nodes) == 1
        if effect.update == "updating" and effect.pending and is_sure:
            cause = f"the new task cannot be scheduled while the old one runs: {effect.pending}"
            completes = {"update": {"service": name, "state": "completed", "after": FAULT}}
            message = f"a deploy of {name} never completes"
            return Weakness("update-stuck", message, cause, _UPDATE, expectation=completes)
        if effect.update != "completed" or not 0 < seconds < INDEFINITE or profile.route is None:
            return None
        message = f"every deploy of {name} fails requests for {format_seconds(seconds)}"
        start = (
            assumption + self._describe_other_start_times(name)
            for assumption in _list_start_assumptions(profile)
        )
        cause, assumptions = (
            _explain_failed_requests(profile, effect),
            (*start, *_list_health_assumptions(profile)),
        )
        return Weakness("deploy-loses-requests", message, cause, _UPDATE, seconds, assumptions)

    def _describe_other_start_times(self, name: str) -> str:
        varied = [self.observations.get(Release(name, "good", time)) for time in START_TIMES]
        holds = [
            compute_downtime(observation.services[name]) > 0
            for observation in varied
            if observation and not observation.incomplete_reason
        ]
        if len(holds) < len(START_TIMES):
            return ""
        if all(holds):
            return " (the finding also occurs with 1 s and with 60 s)"
        return f" (no request to {name} fails with {'60 s' if holds[0] else '1 s'})"


def _list_start_assumptions(profile: Profile) -> tuple[str, ...]:
    return () if profile.is_start_time_known else ("a server starts listening after 2 s",)


def _list_health_assumptions(profile: Profile) -> tuple[str, ...]:
    is_written = profile.has_health_check or profile.spec.task.container.health is not None
    return () if is_written else ("the image has no health check (images.IMAGE.healthy)",)


def _classify_replica_loss(crash: Crash, profile: Profile) -> Check:
    """Return the audit check to report when a node crash takes down all tasks of a service.

    This applies only to services that could run on other nodes.
    """
    if profile.tasks == 1:
        return "single-replica"
    if crash.is_after_patch:
        return "patching"
    return "single-zone" if crash.domain else "single-node"


def _describe_lost_quorum(profile: Profile) -> str:
    return f"{', '.join(profile.quorum)} {'have' if profile.quorum[1:] else 'has'} no quorum"


def _may_not_restart(profile: Profile) -> bool:
    restart = profile.restart
    return restart.condition == RestartCondition.NONE or restart.max_attempts > 0


def _explain_broken_release(profile: Profile, effect: Effect) -> str:
    monitor = (profile.spec.update or UpdateConfig()).monitor or UPDATE_MONITOR
    match effect.update:
        case "completed" if not profile.has_health_check and monitor <= BROKEN_RELEASE_LIFETIME:
            period = format_seconds(monitor / SECOND)
            return f'the update monitors each new task for only {period}, and then "completes"'
        case "completed":
            return 'the update continues although its tasks fail, and "completes"'
        case "paused":
            return "the update pauses, and leaves the broken tasks in place"
        case "rollback_completed":
            return "the update is rolled back, but only after good tasks were stopped"
    return f"the update ends in state {effect.update}"


def _explain_failed_requests(profile: Profile, effect: Effect) -> str:
    if effect.down and (profile.tasks == 1 or profile.has_health_check):
        return "the old task stops before the new one listens"
    if not profile.has_health_check:
        return "without a health check, a new task counts as ready before it listens"
    if profile.is_polled:
        return "the proxy sends requests to a stopped task until it polls the managers again"
    return "requests still reach tasks that have stopped"
