"""Report the parts of a scenario that are unsupported or unobservable on Docker's own swarm.

simswarm observes the leader's objects, the managers' roles and terms, containers, requests, and the
scenario's own faults and commands. An expectation that needs anything else is undecided, and an
event that waits for anything else is refused.

The limits of all live swarms are checked in `live/support.py`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import assert_never

from simswarm.docker.compose.stacks import DEFAULT_NETWORK
from simswarm.files.yamltext import Path
from simswarm.live.fault_support import Finding
from simswarm.runner.expectations.checker import ExpectationChecker
from simswarm.runner.expectations.checks import RaftStabilityChecker
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.model import Scenario, actions, expect
from simswarm.scenario.model.cluster import RaftTuning
from simswarm.scenario.programs.call_plans import plan_calls
from simswarm.scenario.programs.inference import infer_applications
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.specs import ServiceSpec

UNOBSERVED_VARIABLES = (
    "gossip_members",
    "gossip_mismatch",
    "gossip_false_tombstones",
    "gossip_deaths",
    "resolves",
)
"""The `nodes.NAME.*` condition variables that can't be observed on real Docker Swarm.

The only other unobservable variable is `raft.snapshots`.
"""
NOT_OBSERVABLE = "not observable in Docker's swarm"
FIXED_RAFT_SETTINGS = ("tick", "election_tick", "heartbeat_tick", "check_quorum", "pre_vote")
_VARIABLE = re.compile(rf"\b({'|'.join(UNOBSERVED_VARIABLES)})\b")
_SNAPSHOTS = re.compile(r"""\braft\s*(\.|\[\s*['"])snapshots\b""")
_UNTRANSLATED = re.compile(
    r"(?:docker +)?(?:(?:-H|--host)[ =]*\S+ +)?(?:system +)?(events|volume|swarm +ca)\b"
    r"|.* (--external-ca|--data-path-port)\b"
)


# ── expectations ─────────────────────────────────────────────────────────────────────────────


def describe_unobservable_state(check: expect.Check) -> str:
    """Describe the unobservable state that an expectation needs; return "" if there is none."""
    match check:
        case expect.Exposure():
            return "the secrets and configs that a node holds"
        case expect.Raft(committed_lost=int()):
            return "the entries of Raft's log"
        case expect.Always(condition) | expect.Never(condition) | expect.Eventually(condition):
            return _describe_unobservable_variable(condition)
        case (
            expect.Converged()
            | expect.LeaderElected()
            | expect.Availability()
            | expect.DataKept()
            | expect.Running()
            | expect.Spread()
            | expect.UpdateReaches()
            | expect.Raft()
            | expect.Placement()
        ):
            return ""
        case _:
            assert_never(check)


def _describe_unobservable_variable(condition: Condition) -> str:
    # The text, because a condition may compute the path of a variable.
    if _SNAPSHOTS.search(condition.source):
        return "the managers' snapshots"
    found = _VARIABLE.search(condition.source)
    return "" if found is None else f"the nodes' gossip ({found[1]})"


def restrict_to_observable(checker: ExpectationChecker) -> ExpectationChecker:
    """Return a version of an expectation checker that is usable on real Docker Swarm.

    A checker that needs unobservable state is replaced with one that never passes.
    """
    if not describe_unobservable_state(checker.check):
        return checker
    is_partly_observed = getattr(checker.check, "leader_changes", None) is not None
    kind = _LeaderChangeLimitChecker if is_partly_observed else _AlwaysUndecidedChecker
    return kind(checker.view, checker.resolver, checker.expectation, checker.name)


def _format_unobservable_reason(checker: ExpectationChecker) -> str:
    return f"{NOT_OBSERVABLE}: {describe_unobservable_state(checker.expectation.check)}"


class _AlwaysUndecidedChecker(ExpectationChecker):
    """A checker that always reports `undecided`, because it needs unobservable state."""

    def observe(self, now: Instant) -> None:
        if self.verdict is None:
            self.decide("undecided", None, _format_unobservable_reason(self))

    def finish(self, now: Instant) -> None:
        self.observe(now)

    def get_wakeup_times(self) -> tuple[Instant, ...]:
        return ()

    def get_required_end_time(self) -> Instant | None:
        return None


class _LeaderChangeLimitChecker(RaftStabilityChecker):
    """A `raft` expectation checker that enforces only the limit on leader changes.

    The limit on lost log entries can't be checked on real Docker Swarm.
    """

    def _count_against_limits(self) -> list[tuple[int, int, str]]:
        return super()._count_against_limits()[-1:]

    def explain_insufficient_data(self) -> str:
        return _format_unobservable_reason(self)


# ── before a run ─────────────────────────────────────────────────────────────────────────────


def check_docker_swarm_support(
    scenario: Scenario, services: Iterable[tuple[Path, ServiceSpec]]
) -> Iterator[Finding]:
    """Yield errors and warnings for features that Docker's swarm can't reproduce exactly.

    `services` lists all services that the scenario may run.
    """
    yield from _check_events(scenario)
    yield from _check_settings(scenario)
    yield from _check_called_names(scenario)
    for index, expectation in enumerate(scenario.expect):
        if part := describe_unobservable_state(expectation.check):
            message = f"{NOT_OBSERVABLE}, so an expectation will be undecided: {part}"
            yield "W401", ("expect", index, expectation.kind), message, ""
    for path, service in services:
        if service.task.reservations.nano_cpus or service.task.reservations.memory_bytes:
            message = (
                "in Docker's swarm each node reports the CPUs and memory of its machine, not the "
                "scenario's: tasks with reservations may be placed differently"
            )
            yield "W401", path, message, ""
            break


def _check_events(scenario: Scenario) -> Iterator[Finding]:
    for index, event in enumerate(scenario.events):
        if event.when is not None and (part := _describe_unobservable_variable(event.when)):
            yield "E401", ("events", index, "when"), f"{NOT_OBSERVABLE}: {part}", "use a time"
        path: Path = ("events", index, event.verb)
        match event.action:
            case actions.Docker(command=line) if found := _UNTRANSLATED.match(line):
                message = f"simswarm can't send '{found[1] or found[2]}' to Docker's swarm"
                yield "E401", path, message, "run the command manually after simswarm live env"
            case actions.Crash(containers="run"):
                message = (
                    "the real dockerd stops its containers when it restarts, so 'containers: run' "
                    "acts like 'stop'"
                )
                yield "W401", (*path, "containers"), message, ""


def _check_called_names(scenario: Scenario) -> Iterator[Finding]:
    """Yield an error for each `NAME.default`, because that network has another name in Docker."""
    inferred = infer_applications(scenario)
    for caller in inferred.services.by_name:
        plan = plan_calls(inferred, caller)
        needs = inferred.get_application(caller).needs
        for host in dict.fromkeys((*plan.called_names, *plan.cached_names, *needs)):
            name, _, network = host.lower().rpartition(".")
            if network == DEFAULT_NETWORK and inferred.services.find_by_name_or_alias(name):
                message = (
                    f"'{caller}' can't resolve '{host}' in Docker's swarm, "
                    f"which reserves the network name '{DEFAULT_NETWORK}'"
                )
                hint = "give the stack a name, as in stack: {NAME: FILE}, or use --swarm simswarm"
                yield "E402", ("stack",) if scenario.stack else (), message, hint


def _check_settings(scenario: Scenario) -> Iterator[Finding]:
    cluster = scenario.cluster
    is_alone = cluster.managers == 1
    for name in FIXED_RAFT_SETTINGS:
        if getattr(cluster.raft, name) == getattr(RaftTuning(), name):
            continue
        path: Path = ("cluster", "raft", name)
        if is_alone:
            yield "W401", path, f"Docker's swarm ignores the Raft setting '{name}'", ""
        else:
            yield (
                "E402",
                path,
                f"the Raft setting '{name}' can't be changed in Docker's swarm",
                "leave it out",
            )
    if not cluster.strategy.is_spread:
        message = f"Docker's swarm has only the strategy spread, not {cluster.strategy.name}"
        yield "E402", ("cluster", "strategy"), message, "use --swarm simswarm"
    if cluster.log_drivers:
        yield (
            "E402",
            ("cluster", "log_drivers"),
            "'log_drivers' is not supported: the hosts have no logging plugins",
            "",
        )
    for name, settings in cluster.nodes.items():
        if settings.platform is not None:
            message = "'platform' can't be set, since Docker nodes report their real platform"
            yield "E402", ("cluster", "nodes", name, "platform"), message, "use a label"
