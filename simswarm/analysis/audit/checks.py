"""Says what an observation means: which service has which weakness, and for how long.

    data      a task starts without its predecessor's data
    outage    it lasts until somebody acts or a node returns
    blip      it heals by itself

Invariants:
    I1. A weakness is reported only as the experiment has shown it.
    I2. What depends on the number or size of nodes is reported only if the cluster is known.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Literal, NamedTuple, get_args

from simswarm.analysis.audit.experiments import (
    BROKEN_FOR,
    REBOOT,
    START_TIMES,
    Baseline,
    Crash,
    Exits,
    Experiment,
    Patch,
    Release,
    Setup,
)
from simswarm.analysis.audit.observation import FAULT, Effect, Observation
from simswarm.analysis.audit.profiles import Profile
from simswarm.runner.results.result import Json
from simswarm.scenario.model.audit import Check
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.specs import RestartCondition, UpdateConfig
from simswarm.worlds.sim.machine.health import first_health_result

Severity = Literal["data", "outage", "blip"]
SEVERITIES: tuple[Severity, ...] = get_args(Severity)
"""The worst first."""
FOR_GOOD = math.inf
NO_ELIGIBLE_NODE = "no available node satisfies its constraints"
Observations = Mapping[Experiment, Observation]

_CONSTRAINTS = ("deploy", "placement", "constraints")
_REPLICAS = ("deploy", "replicas")
_UPDATE = ("deploy", "update_config")
_ONE_NODE = "only one node may run it"
_ONE_REPLICA = "it has one replica, and Swarm needs that time to replace it"
_MOVES = (
    "after a deploy, a restart, a drain or the loss of a node, Swarm may start the task on another "
    "node; the data doesn't follow"
)


class Weakness(NamedTuple):
    """A weakness that one experiment shows."""

    check: Check
    message: str
    """The consequence."""
    cause: str
    keys: tuple[str, ...] = ()
    """The path of the service's key that causes it."""
    seconds: float = FOR_GOOD
    guesses: tuple[str, ...] = ()
    expectation: Json | None = None
    """One that fails; by default, that the service is up and no request fails."""
    needs_node: bool = False
    """True if it has ended only because a node has returned."""

    @property
    def severity(self) -> Severity:
        """`data`, `outage` or `blip`."""
        if self.check in ("data-left-behind", "two-writers"):
            return "data"
        return "outage" if self.seconds == FOR_GOOD or self.needs_node else "blip"


def duration(seconds: float) -> str:
    """Return `26 s`, `0.4 s` or `for good`."""
    if seconds == FOR_GOOD:
        return "for good"
    return f"{seconds:.1f} s" if 0 < seconds < 1 else f"{seconds:.0f} s"


def loss(effect: Effect) -> float:
    """Return the seconds for which a service was down or requests failed."""
    return FOR_GOOD if effect.is_down or effect.is_failing else max(effect.down, effect.failing)


@dataclass(frozen=True)
class Checks:
    """Reads the observation of one experiment, with the others at hand."""

    setup: Setup
    observations: Observations
    experiment: Experiment

    @property
    def _seen(self) -> Observation:
        return self.observations[self.experiment]

    @property
    def _is_cluster_known(self) -> bool:
        return self.setup.subject.is_cluster_known

    def weaknesses(self) -> Iterator[tuple[str | None, Weakness]]:
        """Yield each weakness with its service; None stands for the whole swarm."""
        experiment, seen = self.experiment, self._seen
        if not seen.has_begun and experiment != Baseline():
            return
        if isinstance(experiment, Crash) and seen.is_conclusive and not seen.leader:
            yield None, self._no_leader(experiment)
        for name, effect in seen.services.items():
            profile = self.setup.profiles[name]
            yield from ((name, weakness) for weakness in self._of_data(profile, effect))
            if seen.is_conclusive and (weakness := self._of_service(profile, effect)) is not None:
                yield name, weakness

    def _of_service(self, profile: Profile, effect: Effect) -> Weakness | None:
        match self.experiment:
            case Baseline() if profile.is_global_without_nodes:
                return self._has_no_node(profile)
            case Baseline() if not self._seen.has_begun and effect.shortage:
                return self._never_runs(profile, effect)
            case Crash() as crash:
                return self._after_crash(crash, profile, effect)
            case Patch():
                return self._after_patch(profile, effect)
            case Exits(code=code, times=times) if effect.shortage:
                event = f"has failed {plural(times, 'time')}" if code else "exits with 0"
                return self._not_restarted(profile, effect, event)
            case Release(kind="broken") if not self._seen.doubt:
                return self._after_broken_release(profile, effect)
            case Release(kind="slow", listen=int(listen)) if effect.shortage:
                return self._slow_start(profile, listen)
            case Release(kind="good", listen=None) if not self._seen.doubt:
                return self._after_release(profile, effect)
        return None

    def _guessed_nodes(self, profile: Profile) -> tuple[str, ...]:
        constraints = profile.spec.task.placement.constraints
        if self._is_cluster_known or (profile.names_its_node and len(profile.nodes) == 1):
            return ()
        if not constraints:
            return ("the swarm has several nodes",)
        return (f"{' and '.join(constraints)} holds on {plural(len(profile.nodes), 'node')}",)

    # ── data ─────────────────────────────────────────────────────────────────────────────────

    def _of_data(self, profile: Profile, effect: Effect) -> Iterator[Weakness]:
        name, storage = profile.name, profile.storage
        is_deploy = self.experiment == Release(name, "good")
        if storage.lacks_volume and is_deploy and effect.update == "completed":
            unchanged = f"services['{name}'].update_state != 'completed'"
            yield Weakness(
                "data-left-behind",
                f"{name} has no volume for its data, so each new task starts empty",
                "every deploy and restart creates a new container",
                ("volumes",),
                expectation={"name": f"{name} keeps its container", "always": unchanged},
            )
        if effect.has_lost_data and not storage.lacks_volume:
            yield self._lost_data(profile)
        has_files = storage.is_store and storage.is_writable and profile.may_hold_state
        if has_files and is_deploy and effect.most_tasks > profile.tasks == 1:
            yield Weakness(
                "two-writers",
                f"a deploy runs two tasks of {name} at once, which can damage its data",
                "with start-first, the new task starts while the old one still writes",
                _UPDATE,
                expectation={"always": f"services['{name}'].healthy <= 1"},
            )

    def _lost_data(self, profile: Profile) -> Weakness:
        name, data = profile.name, profile.storage.local
        guesses: tuple[str, ...] = ()
        if unnamed := profile.storage.unnamed:
            message = f"each new task of {name} starts without its {unnamed[0]}"
            cause = "every deploy and restart creates a new volume"
        else:
            message, cause = f"{name} starts without its data: {', '.join(map(str, data))}", _MOVES
            guesses = self._guessed_nodes(profile)
            if any(one.kind == "folder" for one in data):
                guesses += ("the folder is not on shared storage (audit.shared)",)
        keeps_data = self.setup.keeps_data(self.experiment, name)
        return Weakness(
            "data-left-behind", message, cause, ("volumes",), FOR_GOOD, guesses, keeps_data
        )

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def _no_leader(self, crash: Crash) -> Weakness:
        managers = self.setup.subject.scenario.cluster.manager_names
        lost = sum(node in managers for node in crash.nodes)
        return Weakness(
            "managers",
            f"the swarm accepts no command and replaces no task while {crash.words} is down",
            f"without {lost} of {plural(len(managers), 'manager')}, no majority is left",
            expectation={"name": "there is a quorum", "at_end": "raft.members_reachable > 0"},
        )

    def _has_no_node(self, profile: Profile) -> Weakness | None:
        if not self._is_cluster_known:
            return None
        return Weakness(
            "never-starts",
            f"{profile.name} runs on no node of this cluster",
            NO_ELIGIBLE_NODE,
            _CONSTRAINTS,
            expectation={"at_end": f"services['{profile.name}'].running > 0"},
        )

    def _never_runs(self, profile: Profile, effect: Effect) -> Weakness | None:
        name = profile.name
        if not effect.pending:
            too_slow = self._slow_start(profile, self.setup.start_up_time(name))
            return too_slow or Weakness("never-starts", f"{name} never runs whole", effect.shortage)
        if not self._is_cluster_known:
            return None
        message = f"{name} can't run all its tasks on this cluster"
        if profile.nodes:
            return Weakness("no-room", message, effect.pending, ("deploy", "resources"))
        return Weakness("never-starts", message, effect.pending, _CONSTRAINTS)

    def _after_crash(self, crash: Crash, profile: Profile, effect: Effect) -> Weakness | None:
        name = profile.name
        if profile.quorum and effect.down:
            return self._lost_quorum(crash, profile, effect)
        if set(profile.nodes) <= set(crash.nodes):
            return self._confined(crash, profile) if effect.is_down else None
        if not self._seen.leader or (effect.pending and not self._is_cluster_known):
            return None
        if effect.pending:
            message = f"{name} can't replace its tasks while {crash.words} is down"
            converged = {"converged": {"service": name, "after": FAULT}}
            keys = "deploy", "resources"
            return Weakness("no-room", message, effect.pending, keys, expectation=converged)
        if effect.shortage and _may_not_restart(profile):
            return self._not_restarted(profile, effect, "is lost with its node")
        return self._down_until_replaced(crash, profile, loss(effect)) if effect.down else None

    def _confined(self, crash: Crash, profile: Profile) -> Weakness:
        down, guesses = f"{profile.name} is down for as long as", self._guessed_nodes(profile)
        if len(profile.nodes) == 1:
            message = f"{down} its node is"
            return Weakness("single-node", message, _ONE_NODE, _CONSTRAINTS, guesses=guesses)
        cause = f"only nodes of {crash.domain} may run it"
        return Weakness("single-zone", f"{down} {crash.domain} is", cause, _CONSTRAINTS)

    def _down_until_replaced(self, crash: Crash, profile: Profile, seconds: float) -> Weakness:
        name, check = profile.name, _check_of_replicas(crash, profile)
        message = f"{name} is down for {duration(seconds)} when {crash.words} fails"
        cause = "Swarm may place all its tasks there"
        if check == "single-replica":
            usual = self._downtime_without_election(name)
            times = duration(seconds)
            if 0 < usual < seconds - UPDATE_MONITOR / SECOND:
                times = f"{duration(usual)} ({times} on the leader)"
            message, cause = f"{name} is down for {times} when its node dies", _ONE_REPLICA
        elif check == "patching":
            cause = "a patch leaves all its tasks on that node, and Swarm doesn't spread them again"
        return Weakness(check, message, cause, _REPLICAS, seconds, _guessed_start(profile))

    def _downtime_without_election(self, name: str) -> float:
        leader = self.setup.baseline and self.setup.baseline.leader
        times = (
            seen.services[name].down
            for one, seen in self.observations.items()
            if isinstance(one, Crash) and not seen.doubt and leader not in one.nodes
        )
        return max(times, default=0)

    def _lost_quorum(self, crash: Crash, profile: Profile, effect: Effect) -> Weakness | None:
        members = [self.setup.profiles[name] for name in profile.quorum]
        there = [one for one in members if set(one.nodes) & set(crash.nodes)]
        constraints = {one.spec.task.placement.constraints for one in there}
        if len(constraints) == len(there) > 1 and not self._is_cluster_known:
            return None  # They share a node only because their labels were made up so.
        seconds = loss(effect)
        length = "while" if seconds == FOR_GOOD else f"for {duration(seconds)} when"
        message = f"{_without_quorum(profile)} {length} {crash.words} is down"
        cause = "too many members can be there together" + " after a patch" * crash.is_after_patch
        return Weakness(
            "quorum", message, cause, _CONSTRAINTS, seconds, self._guessed_nodes(profile)
        )

    def _after_patch(self, profile: Profile, effect: Effect) -> Weakness | None:
        if self._seen.doubt and effect.shortage and _may_not_restart(profile):
            return self._not_restarted(profile, effect, "is moved by a patch")
        if effect.is_down or not effect.down:
            return None
        state = _without_quorum(profile) if profile.quorum else f"{profile.name} is down"
        message = f"{state} for {duration(effect.down)} when nodes are patched in turn"
        if len(profile.nodes) == 1 or effect.down * SECOND >= REBOOT + effect.start_time:
            cause = _ONE_NODE if len(profile.nodes) == 1 else "no other node can take its task"
            off = (f"a patched node is off for {duration(REBOOT / SECOND)}",)
            return Weakness(
                "patching", message, cause, _CONSTRAINTS, effect.down, off, needs_node=True
            )
        if profile.route is None:
            return None
        cause = _ONE_REPLICA if profile.tasks == 1 else "a drain doesn't wait for the new tasks"
        return Weakness("patching", message, cause, _REPLICAS, effect.down, _guessed_start(profile))

    # ── containers ───────────────────────────────────────────────────────────────────────────

    def _not_restarted(self, profile: Profile, effect: Effect, event: str) -> Weakness:
        restart = profile.restart
        setting = f"max_attempts: {restart.max_attempts}; a move counts as an attempt too"
        if restart.condition == RestartCondition.NONE or self.experiment == Exits(profile.name):
            setting = f"condition: {restart.condition.name.lower().replace('_', '-')}"
        count = {"service": profile.name, "at_least": len(effect.nodes) + 1, "seen_by": "engines"}
        return Weakness(
            "never-restarted",
            f"a task of {profile.name} that {event} is never replaced",
            f"its restart policy has {setting}",
            ("deploy", "restart_policy"),
            guesses=() if profile.route else ("it is meant to run all the time (audit.one_shot)",),
            expectation={"running": count},
        )

    def _slow_start(self, profile: Profile, listen: Duration) -> Weakness | None:
        limit, _ = first_health_result(profile.spec.task.container.health, None)
        if not profile.has_health_check or listen <= limit:
            return None
        return Weakness(
            "slow-start",
            f"a task of {profile.name} never comes up if it needs over {duration(limit / SECOND)}",
            "its health check gives up then, and Swarm stops each new task as unhealthy",
            ("healthcheck",),
            guesses=(f"a start can take {duration(listen / SECOND)}",) * self._seen.has_begun,
            expectation={"converged": {"service": profile.name, "after": FAULT}},
        )

    # ── releases ─────────────────────────────────────────────────────────────────────────────

    def _after_broken_release(self, profile: Profile, effect: Effect) -> Weakness | None:
        seconds = loss(effect)
        if not seconds or (seconds != FOR_GOOD and profile.route is None):
            return None
        is_whole = effect.is_down or (not effect.is_failing and effect.down >= effect.failing)
        what = "takes it down" if is_whole else "fails requests"
        length = "until somebody acts" if seconds == FOR_GOOD else f"for {duration(seconds)}"
        message = f"a broken release of {profile.name} {what} {length}"
        broken = f"the release never serves, and exits after {duration(BROKEN_FOR / SECOND)}"
        cause, guesses = _why_release_harms(profile, effect), (broken, *_guessed_check(profile))
        return Weakness("broken-release", message, cause, _UPDATE, seconds, guesses)

    def _after_release(self, profile: Profile, effect: Effect) -> Weakness | None:
        name, seconds = profile.name, loss(effect)
        is_sure = self._is_cluster_known or not profile.is_replicated or len(profile.nodes) == 1
        if effect.update == "updating" and effect.pending and is_sure:
            cause = f"the new task finds no place beside the old one: {effect.pending}"
            completes = {"update": {"service": name, "state": "completed", "after": FAULT}}
            message = f"a deploy of {name} never ends"
            return Weakness("update-stuck", message, cause, _UPDATE, expectation=completes)
        if effect.update != "completed" or not 0 < seconds < FOR_GOOD or profile.route is None:
            return None
        message = f"every deploy of {name} fails requests for {duration(seconds)}"
        start = (guess + self._with_other_start_times(name) for guess in _guessed_start(profile))
        cause, guesses = _why_requests_fail(profile, effect), (*start, *_guessed_check(profile))
        return Weakness("deploy-loses-requests", message, cause, _UPDATE, seconds, guesses)

    def _with_other_start_times(self, name: str) -> str:
        varied = [self.observations.get(Release(name, "good", time)) for time in START_TIMES]
        holds = [loss(one.services[name]) > 0 for one in varied if one and not one.doubt]
        if len(holds) < len(START_TIMES):
            return ""
        if all(holds):
            return " (the finding holds with 1 s and with 60 s too)"
        return f" (no request to {name} fails with {'60 s' if holds[0] else '1 s'})"


def _guessed_start(profile: Profile) -> tuple[str, ...]:
    return () if profile.is_start_time_known else ("a server listens after 2 s",)


def _guessed_check(profile: Profile) -> tuple[str, ...]:
    is_written = profile.has_health_check or profile.spec.task.container.health is not None
    return () if is_written else ("the image has no health check (images.IMAGE.healthy)",)


def _check_of_replicas(crash: Crash, profile: Profile) -> Check:
    """Return the reason why a crash has taken all tasks of a service that other nodes may run."""
    if profile.tasks == 1:
        return "single-replica"
    if crash.is_after_patch:
        return "patching"
    return "single-zone" if crash.domain else "single-node"


def _without_quorum(profile: Profile) -> str:
    return f"{', '.join(profile.quorum)} {'have' if profile.quorum[1:] else 'has'} no quorum"


def _may_not_restart(profile: Profile) -> bool:
    restart = profile.restart
    return restart.condition == RestartCondition.NONE or restart.max_attempts > 0


def _why_release_harms(profile: Profile, effect: Effect) -> str:
    monitor = (profile.spec.update or UpdateConfig()).monitor or UPDATE_MONITOR
    match effect.update:
        case "completed" if not profile.has_health_check and monitor <= BROKEN_FOR:
            watched = duration(monitor / SECOND)
            return f'the update watches a new task for {watched} only, and then "completes"'
        case "completed":
            return 'the update goes on although its tasks fail, and "completes"'
        case "paused":
            return "the update pauses, and leaves the broken tasks in place"
        case "rollback_completed":
            return "the update is rolled back, but only after good tasks were stopped"
    return f"the update ends as {effect.update}"


def _why_requests_fail(profile: Profile, effect: Effect) -> str:
    if effect.down and (profile.tasks == 1 or profile.has_health_check):
        return "the old task stops before the new one listens"
    if not profile.has_health_check:
        return "without a health check, a new task counts as good before it listens"
    if profile.is_polled:
        return "its proxy sends requests to a stopped task until it polls the managers again"
    return "requests still reach tasks that have stopped"
